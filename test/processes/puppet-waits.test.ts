/** Puppet runs that wait for each other, and what others see of a run. */
import { readFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { jsonOf, type Client } from '../../src/client/index.ts';
import { eventually, ProcessCluster, run as runCommand } from '../support/process-cluster.ts';
import { PuppetAgents, puppetVersion } from '../support/puppet-agents.ts';
import { ask } from '../relay/support/site.ts';

if (!puppetVersion) {
  console.warn('SKIPPED: there is no puppet on this machine (Debian: puppet-agent)');
}

const policy = `
realms:
  agents: { tls: { issuer: ca/agents.pem, identity: cn }, vars: { node: cn } }
policies:
  agent:
    - { allow: [get, await, list, subscribe], on: 'nodes/**' }
    - { allow: [declare, resolve, reject, touch, delete], on: ['nodes/\${node}/**', 'shared/**'] }
    - { allow: [get], on: 'shared/**' }
    - { allow: [get, await], on: 'elsewhere/**' }
  admin:
    - { allow: ['*'], on: '**' }
bindings:
  - { realm: agents, policies: [agent] }
  - { realm: agents, principal: admin, policies: [admin] }
`;

describe.skipIf(!puppetVersion)(`waits of Puppet ${puppetVersion}`, () => {
  let cluster: ProcessCluster;
  let agents: PuppetAgents;
  let admin: Client;

  beforeAll(async () => {
    cluster = await ProcessCluster.create({ servers: 1 });
    writeFileSync(cluster.path('policy.yaml'), policy);
    cluster.startServer(1);
    await cluster.ready();
    agents = new PuppetAgents(cluster);
    await Promise.all(['a', 'b', 'c', 'd'].map((name) => agents.add(name)));
    admin = await cluster.connect();
  });
  afterAll(async () => {
    await agents?.close();
    await cluster?.close();
  });

  /** Publishes its own address only when it has that of the other node. */
  const registering = (name: string, other: string): string => `
    file { '${agents.path(name, 'work', 'peer')}': ensure => file,
      content => Deferred('futurestore::await', ['nodes/${other}/out/url']) }
    -> exec { 'start the app': command => '/bin/true' }
    -> futurestore_value { 'nodes/${name}/out/url': value => 'http://${name}:8080' }
    notify { 'something independent': }`;

  const runAll = async (names: readonly string[]): Promise<readonly string[]> => {
    const next = (at: number): string => names[(at + 1) % names.length] ?? '';
    const runs = names.map((name, at) => agents.apply(name, registering(name, next(at))));
    const ended = await Promise.all(runs.map((run) => run.ended));
    return ended.map(({ output }) => output);
  };

  const outcomeOf = async (name: string): Promise<{ outcome?: string; cause?: string }> => {
    const published = await admin.get(`nodes/${name}/run`);
    return published === undefined ? {} : (jsonOf(published) as { outcome?: string; cause?: string });
  };

  const expectExplained = (outputs: readonly string[], names: readonly string[]): void => {
    const isTold = (output: string): boolean =>
      /^Error: .*work\/peer\]: these wait for each other/m.test(output);
    const told = outputs.filter(isTold);
    expect(told, outputs.join('\n---\n')).toHaveLength(1);
    for (const name of names) expect(told[0]).toContain(`nodes/${name}/out/url`);
    // The others learn the cause from what they have waited for, and everything else is applied.
    for (const output of outputs) {
      expect(output).toContain('wait for each other');
      expect(output).toContain('something independent');
    }
  };

  test.each([[['a', 'b']], [['a', 'b', 'c', 'd']]])(
    '%j in a deadlock exit, and report who waits for whom',
    async (names) => {
      for (const name of names) await admin.delete(`nodes/${name}/out/url`).catch(() => undefined);
      expectExplained(await runAll(names), names);
      const outcomes = await Promise.all(names.map((name) => outcomeOf(name)));
      const withOutcome = (word: string) => outcomes.filter(({ outcome }) => outcome === word);
      expect([withOutcome('stuck').length, withOutcome('failed').length]).toEqual([1, names.length - 1]);
      for (const { cause } of outcomes) expect(cause).toContain('these wait for each other');
    },
  );

  test('a run with too many waits warns once that its deadlocks are not detected', async () => {
    const manifest = `Integer[1, 1025].each |$n| {
      notify { "n\${n}": message => Deferred('futurestore::await', ["nodes/b/out/many\${n}"]) } }`;
    const run = agents.apply('a', manifest);
    const warning = /Warning: .*cannot detect deadlocks.*1024/g;
    await expect.poll(() => run.output()).toMatch(warning);
    await Promise.all(Array.from({ length: 1025 }, (_, n) => admin.resolve(`nodes/b/out/many${n + 1}`, 'x')));
    expect((await run.ended).output.match(warning)).toHaveLength(1);
  });

  /** Publishes `own` only after an await of `other`. */
  const linked = (own: string, other: string, options = ''): string => `
    notify { '${own}': message => Deferred('sprintf', ['got %s', Deferred('futurestore::await', ['${other}', { ${options} }])]) }
    -> futurestore_value { '${own}': value => 'real' }`;
  const withDefault = "'default' => 'spare'";

  test('an await with a default ends a deadlock, although the other waits started later', async () => {
    const key = (name: string): string => `nodes/${name}/out/ring`;
    const first = agents.apply('a', linked(key('a'), key('b'), withDefault));
    await eventually('it waits', async () => (await admin.list('nodes/a/waiting/*')).futures.length === 1);
    const runs = [
      first,
      agents.apply('b', linked(key('b'), key('c'))),
      agents.apply('c', linked(key('c'), key('a'))),
    ];
    const ended = await Promise.all(runs.map((run) => run.ended));
    expect(ended.map(({ code, output }) => [code, /got (\w+)/.exec(output)?.[1] ?? output])).toEqual([
      [2, 'spare'],
      [2, 'real'],
      [2, 'real'],
    ]);
  });

  test('so it does inside one catalog', async () => {
    const [x, y, z] = ['nodes/a/out/x', 'nodes/a/out/y', 'nodes/a/out/z'] as const;
    const manifest = linked(x, y) + linked(y, x, withDefault) + linked(z, z, withDefault);
    const { code, output } = await agents.apply('a', manifest).ended;
    expect(code, output).toBe(2);
    expect(output.match(/(?<=Notice: got )\w+/g)).toEqual(['spare', 'spare', 'real']);
  });

  test('a misspelt key is distinguished from a late one, also when the time is over', async () => {
    await admin.declare('nodes/c/out/port');
    const ended = agents.apply(
      'a',
      `notify { 'x': message => Deferred('futurestore::await', ['nodes/c/out/prot', { 'timeout' => 8 }]) }`,
    ).ended;
    await eventually('the cluster explains it', async () => {
      const { stdout } = await runCommand(['waits', '--profile', cluster.path('admin.yaml')]);
      return /nodes\/c\/out\/prot has not been declared; the most similar .* nodes\/c\/out\/port\n.*a has waited.* at Notify\[x\]/.test(
        stdout,
      );
    });
    expect((await ended).output).toContain(
      'no value for nodes/c/out/prot within 8s: nodes/c/out/prot has not been declared',
    );
    expect(await outcomeOf('a')).toMatchObject({ outcome: 'timed_out', status: 'failed' });
  });

  test('a resource that waits for what a later one publishes fails at once', async () => {
    const { output } = await agents.apply(
      'b',
      `notify { 'early': message => Deferred('futurestore::await', ['nodes/b/out/own']) }
       -> futurestore_value { 'nodes/b/out/own': value => 'v' }
       notify { 'something independent': }`,
    ).ended;
    expect(output).toMatch(
      /Error: .*Notify\[early\]: this resource waits for nodes\/b\/out\/own, which Futurestore_value/,
    );
    expect(output).toContain('something independent');
  });

  test('a run waits for ten of the keys that match a pattern, and for any two of three', async () => {
    const file = agents.path('a', 'work', 'balancer');
    const run = agents.apply(
      'a',
      `$web = Deferred('futurestore::list', ['nodes/*/out/web', { 'at_least' => 10 }])
       file { '${file}': ensure => file,
         content => Deferred('inline_epp', ['<% $web.each |$key, $at| { %><%= $at %>,<% } %>', { 'web' => $web }]) }
       futurestore_wait { 'databases': keys => ['nodes/x/out/db', 'nodes/y/out/db', 'nodes/z/out/db'], at_least => 2 }
       -> notify { 'two databases': }`,
    );
    for (let number = 0; number < 9; number += 1)
      await admin.resolve(`nodes/w${number}/out/web`, `${number}`);
    await admin.resolve('nodes/x/out/db', 'v');
    await eventually(
      'it is seen to wait',
      async () => (await admin.list('nodes/a/waiting/*')).futures.length === 1,
    );
    expect(run.output()).not.toContain('two databases');
    await admin.resolve('nodes/z/out/db', 'v');
    await admin.resolve('nodes/w9/out/web', '9');
    const { code, output } = await run.ended;
    expect(code, output).toBe(2);
    expect(output).toContain('two databases');
    expect(readFileSync(file, 'utf8')).toBe('0,1,2,3,4,5,6,7,8,9,');
  });

  test('one of several nodes is chosen, and the others read which', async () => {
    const claiming = `notify { 'p': message => Deferred('sprintf', ['the primary is %s',
      Deferred('futurestore::claim', ['shared/primary'])]) }`;
    const runs = ['a', 'b'].map((name) => agents.apply(name, claiming));
    const outputs = (await Promise.all(runs.map(({ ended }) => ended))).map(({ output }) => output);
    const winners = outputs.map((output) => /the primary is (\w+)/.exec(output)?.[1]);
    expect(winners[0], outputs.join('\n---\n')).toMatch(/^[ab]$/);
    expect(winners[1]).toBe(winners[0]);
  });

  test('a run is seen while it lasts, and afterwards by its outcome and what it used', async () => {
    const key = 'elsewhere/late';
    // The relay has seen a value, and may not subscribe to its deletion.
    await admin.resolve(key, 'early');
    const available = { body: { alternatives: [[key]] } };
    expect(await ask(agents.socket('c'), '/v1/available', available)).toMatchObject({
      body: { available: [0] },
    });
    await admin.delete(key);
    const run = agents.apply('c', `notify { 'x': message => Deferred('futurestore::await', ['${key}']) }`);
    const runs = async () => (await admin.list('nodes/c/runs/*', { values: true })).futures;
    await eventually('it is seen', async () => (await runs()).some(({ state }) => state === 'pending'));
    await eventually(
      'it is seen to wait',
      async () => (await admin.list('nodes/c/waiting/*')).futures.length === 1,
    );
    await admin.resolve(key, 'v');
    expect(await run.ended).toMatchObject({ code: 2 });
    const last = [...(await runs())].sort((one, other) => other.revision - one.revision)[0];
    expect(last && jsonOf(last)).toMatchObject({
      outcome: 'changed',
      status: 'changed',
      used: [{ key, generation: 2 }],
    });
    expect((await admin.list('nodes/c/waiting/**')).futures).toEqual([]);
  });

  test('a run that is killed takes back what it has announced', async () => {
    const manifest = `exec { '/bin/sleep 300': } -> futurestore_value { 'nodes/d/out/lost': value => 'v' }`;
    const run = agents.apply('d', manifest, { env: { FUTURESTORE_RUN: 'chosen' } });
    await eventually(
      'it is announced',
      async () => (await admin.get('nodes/d/out/lost'))?.state === 'pending',
    );
    process.kill(run.pid, 'SIGKILL');
    await expect(admin.await('nodes/d/out/lost')).rejects.toMatchObject({
      rejection: { code: 'PRODUCER_LOST' },
    });
    await expect(admin.await('nodes/d/runs/chosen')).rejects.toMatchObject({
      rejection: { code: 'PRODUCER_LOST' },
    });
  });

  test('so does a run that is killed together with its relay, as soon as that is back', async () => {
    const manifest = `exec { '/bin/sleep 300': } -> futurestore_value { 'nodes/d/out/both': value => 'v' }`;
    const run = agents.apply('d', manifest, { env: { FUTURESTORE_RUN: 'both' } });
    await eventually(
      'it is announced',
      async () => (await admin.get('nodes/d/out/both'))?.state === 'pending',
    );
    await agents.stopRelay('d');
    process.kill(run.pid, 'SIGKILL');
    agents.startRelay('d');
    for (const key of ['nodes/d/out/both', 'nodes/d/runs/both'])
      await expect(admin.await(key)).rejects.toMatchObject({ rejection: { code: 'PRODUCER_LOST' } });
  });
});
