/** What a run does with manifests that are wrong, producers that fail, and runs that are cut short. */
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { jsonOf, textOf, type Client } from '../../src/client/index.ts';
import { eventually, ProcessCluster } from '../support/process-cluster.ts';
import { PuppetAgents, puppetVersion, type Application } from '../support/puppet-agents.ts';

if (!puppetVersion) {
  console.warn('SKIPPED: there is no puppet on this machine (Debian: puppet-agent)');
}

const policy = `
realms:
  agents: { tls: { issuer: ca/agents.pem, identity: cn }, vars: { node: cn } }
policies:
  agent:
    - { allow: [get, await, list, subscribe], on: 'nodes/**' }
    - { allow: [declare, resolve, reject, touch, delete], on: 'nodes/\${node}/**' }
  admin:
    - { allow: ['*'], on: '**' }
    - { allow: [acl.change] }
bindings:
  - { realm: agents, policies: [agent] }
  - { realm: agents, principal: admin, policies: [admin] }
`;

const secret = 'tr0ub4dor';
const awaiting = (key: string, options = ''): string =>
  `Deferred('futurestore::await', ['${key}'${options === '' ? '' : `, { ${options} }`}])`;

describe.skipIf(!puppetVersion)(`runs of Puppet ${puppetVersion}`, () => {
  let cluster: ProcessCluster;
  let agents: PuppetAgents;
  let admin: Client;

  beforeAll(async () => {
    cluster = await ProcessCluster.create({ servers: 1 });
    writeFileSync(cluster.path('policy.yaml'), policy);
    cluster.startServer(1);
    await cluster.ready();
    agents = new PuppetAgents(cluster);
    await Promise.all(['a', 'b', 'c'].map((name) => agents.add(name)));
    admin = await cluster.connect();
  });
  afterAll(async () => {
    await agents?.close();
    await cluster?.close();
  });

  const work = (name: string, file: string): string => agents.path(name, 'work', file);
  const content = (name: string, file: string): string | undefined =>
    existsSync(work(name, file)) ? readFileSync(work(name, file), 'utf8') : undefined;
  const file = (name: string, title: string, value: string, more = ''): string =>
    `file { '${work(name, title)}': ensure => file, content => ${value}, ${more} }\n`;
  const errorOf = (output: string, resource: string): string =>
    output.split('\n').find((line) => line.startsWith('Error: ') && line.includes(resource)) ?? '';
  /** In one write, because the relay would refuse an order that it saw without a result. */
  const orderInProgress = (run: string, sections: readonly object[]): Promise<unknown> =>
    admin.batch((batch) => {
      batch.declare(`nodes/c/orders/${run}/shop/result`);
      batch.resolve(`nodes/c/orders/${run}/shop`, { json: { work: { kind: 'apply', sections } } });
    });
  /** Until it has nothing left to do but wait. */
  const waits = async (application: Application): Promise<void> => {
    const said = (): Promise<boolean> =>
      Promise.resolve(application.output().includes('nothing else is left to do'));
    const over = application.ended.then(({ output }) => {
      throw new Error(`it did not wait: ${output}`);
    });
    await Promise.race([eventually('it waits', said), over]);
  };

  test('what a manifest gets wrong fails that resource, with its name and what to do, and nothing else', async () => {
    await admin.resolve('nodes/b/out/host', 'db1');
    await admin.resolve('nodes/b/out/password', secret, { sensitive: true });
    await admin.resolve('nodes/b/out/data', { json: { port: 5432 } });
    await admin.resolve('nodes/b/out/list', { json: ['x', 'y'] });
    writeFileSync(work('a', 'control'), Buffer.alloc(1_000_000, 1));
    const host = awaiting('nodes/b/out/host');
    const password = `Sensitive(${awaiting('nodes/b/out/password')})`;
    const { code, output } = await agents.apply(
      'a',
      `$host = ${host}
       include faulty
       class faulty {
       ${file('a', 'text', '"http://${host}/"')}
       ${file('a', 'template', "inline_template('<%= @host %>')")}
       ${file('a', 'argument', 'Deferred(\'sprintf\', ["%s at ${host}", 5])')}
       ${file('a', 'mode', "'x'", 'mode => "0${host}"')}
       ${file('a', 'data', awaiting('nodes/b/out/data'))}
       ${file('a', 'list', awaiting('nodes/b/out/list'))}
       notify { "on \${host}": }
       strict { 'refused': word => ${password} }
       }
       class url { futurestore_value { 'nodes/a/out/url': value => "http://\${host}/" } }
       include url
       exec { 'check': command => '/bin/true', unless => Deferred('sprintf', ['/bin/test -e %s', $host]) }
       notify { 'fragment': message => $host }
       collector { '${work('a', 'collected')}': parts => 'fragment', before => Notify['fragment'] }
       exec { 'environment': provider => shell, command => 'echo $A $HOST > ${work('a', 'environment')}',
         environment => ['A=1', Deferred('sprintf', ['HOST=%s', $host])] }
       ${file('a', 'else', "'x'")}
       futurestore_value { 'nodes/a/out/other': value => 'y' }
       futurestore_value { 'nodes/a/out/control': source => '${work('a', 'control')}' }
       futurestore_value { 'nodes/a/out/binary': value => { 'key' => Binary('/+8=') } }
       futurestore_value { 'nodes/a/out/user': command => '/usr/bin/id -un', user => 'nobody' }`,
      { args: ['--debug'] },
    ).ended;
    expect(code, output).toBe(6);
    expect(agents.report('a')).toContain('transaction_completed: true');
    const call = "Deferred('futurestore::await', ['nodes/b/out/host'])";
    for (const resource of ['text]', 'template]', 'argument]', 'mode]', 'Futurestore_value[nodes/a/out/url]'])
      expect(errorOf(output, resource), resource).toContain(`=> Deferred('sprintf', ['…%s…', ${call}])`);
    expect(errorOf(output, 'Notify[on ')).toContain('the title contains the value of nodes/b/out/host');
    for (const title of ['data', 'list'])
      expect(errorOf(output, `${title}]`)).toContain('not String, because the future is JSON');
    expect(content('a', 'collected')).toBe('db1');
    expect(errorOf(output, 'Strict[refused]')).toContain('a sensitive value (redacted) is not valid');
    expect(output).not.toContain(secret);
    expect(output).toContain('Exec[check]/returns: executed successfully');
    for (const title of ['text', 'template', 'argument', 'mode', 'data', 'list'])
      expect(content('a', title), title).toBeUndefined();
    expect(content('a', 'environment')).toBe('1 db1\n');
    expect(content('a', 'else')).toBe('x');

    const published = async (key: string): Promise<string | undefined> => {
      const future = await admin.get(`nodes/a/out/${key}`);
      return future?.state === 'resolved' ? textOf(future) : future?.rejection?.code;
    };
    expect(await published('url')).toBe('PRODUCER_FAILED');
    expect(await published('other')).toBe('y');
    expect(await published('control')).toBe('\u0001'.repeat(1_000_000));
    expect(await published('binary')).toBe('{"key":"/+8="}');
    expect(await published('user')).toBe('nobody');
  });

  test('without futures a run ends where Puppet ends it, also at a schedule that does not exist', async () => {
    const manifest = `${file('a', 'plain', "'x'")} -> notify { 'scheduled': schedule => 'missing' }`;
    const { code, output } = await agents.apply('a', manifest).ended;
    expect(code, output).toBe(1);
    expect(output).toContain('Could not find schedule missing');
    expect(content('a', 'plain'), output).toBe('x');
  });

  test('Deferreds without futures are resolved when this Puppet does it, and a function in its own language can have a future', async () => {
    const running = agents.apply(
      'a',
      `${file('a', 'secret', "Deferred('tested::secret', [])")}
       exec { 'command': command => Deferred('sprintf', ['/bin/touch %s', '${work('a', 'touched')}']) }
       ${file('a', 'greeting', `Deferred('tested::greeting', [${awaiting('nodes/b/out/name')}])`)}`,
      { args: ['--verbose'] },
    );
    await waits(running);
    expect(content('a', 'secret')).toBe(secret);
    expect(content('a', 'touched')).toBe('');
    await admin.resolve('nodes/b/out/name', 'db1');
    const { code, output } = await running.ended;
    expect(code, output).toBe(2);
    expect(content('a', 'greeting')).toBe('hello db1');
    // Puppet 8 resolves late, and does not know then that it is a secret.
    if (!puppetVersion?.startsWith('8.')) expect(output).toContain('secret]/ensure: changed [redacted]');
  });

  test('a resource whose tool the run itself installs is applied while another one waits', async () => {
    const tool = work('b', 'tool');
    const waiting = agents.apply(
      'b',
      `tooled { 'x': } -> futurestore_value { 'nodes/b/out/mine': value => 'x' }
       ${file('b', 'tool', '"#!/bin/sh\\n"', "mode => '0755'")}
       ${file('b', 'peer', awaiting('nodes/c/out/peer'))}`,
      { env: { TEST_TOOL: tool } },
    );
    await admin.await('nodes/b/out/mine');
    await admin.resolve('nodes/c/out/peer', 'c');
    const { code, output } = await waiting.ended;
    expect(code, output).toBe(2);
    expect(content('b', 'peer')).toBe('c');
  });

  test('what an earlier run of the producers rejected does not count: a repaired chain of nodes is done in one run', async () => {
    const failed = { code: 'PRODUCER_FAILED', message: 'Exec[make] failed' };
    await admin.reject('nodes/a/out/link', failed);
    await admin.reject('nodes/b/out/link', failed);
    await admin.reject('nodes/c/out/gone', failed);
    await admin.reject('nodes/c/out/never', { code: 'NO_CA', message: 'there is none' });
    const args = ['--verbose'];
    const last = agents.apply('c', file('c', 'link', awaiting('nodes/b/out/link')), { args });
    const middle = agents.apply(
      'b',
      `${file('b', 'link', awaiting('nodes/a/out/link'))}
       -> futurestore_value { 'nodes/b/out/link': value => 'b' }
       ${file('b', 'gone', awaiting('nodes/c/out/gone', "'timeout' => 1"))}
       ${file('b', 'never', awaiting('nodes/c/out/never'))}`,
      { args },
    );
    await Promise.all([waits(last), waits(middle)]);
    const first = agents.apply('a', "futurestore_value { 'nodes/a/out/link': value => 'a' }");
    const [a, b, c] = await Promise.all([first.ended, middle.ended, last.ended]);
    expect(a.code, a.output).toBe(2);
    expect(b.code, b.output).toBe(6);
    expect(b.output).toContain('Exec[make] failed (in an earlier Puppet run; no new one started within 1s)');
    expect(b.output).toContain('with NO_CA: there is none');
    expect(c.code, c.output).toBe(2);
    expect([content('b', 'link'), content('c', 'link')]).toEqual(['a', 'b']);
  });

  test('a restart that a cancelled or a failed run could not deliver is delivered by the next one, once', async () => {
    const count = (): number => content('a', 'restarts')?.length ?? 0;
    const manifest = `
      ${file('a', 'app.conf', "'version=2'")}
      ~> exec { 'restart': command => '/bin/sh -c "printf x >> ${work('a', 'restarts')}"', refreshonly => true,
           require => File['${work('a', 'token')}'] }
      ${file('a', 'token', awaiting('nodes/a/in/token'))}`;
    const cancelled = agents.apply('a', manifest, { args: ['--verbose'] });
    await waits(cancelled);
    process.kill(cancelled.pid, 'SIGTERM');
    await cancelled.ended;
    const ended = await admin.get('nodes/a/run');
    expect(ended && jsonOf(ended)).toMatchObject({
      outcome: 'cancelled',
      cause: 'the Puppet run was stopped by SIGTERM',
      completed: false,
    });
    await admin.reject('nodes/a/in/token', { code: 'NO', message: 'not yet' });
    const failed = await agents.apply('a', manifest).ended;
    expect(failed.code, failed.output).toBe(4);
    expect(count()).toBe(0);
    const outcome = await admin.get('nodes/a/run');
    expect(outcome && jsonOf(outcome)).toMatchObject({ restarts_due: ['Exec[restart]'], partial: false });
    await admin.resolve('nodes/a/in/token', 'x');
    const tagged = await agents.apply('a', manifest, { args: ['--tags', 'other'] }).ended;
    expect(tagged.code, tagged.output).toBe(0);
    const partial = await admin.get('nodes/a/run');
    expect(partial && jsonOf(partial)).toMatchObject({ restarts_due: ['Exec[restart]'], partial: true });
    const repaired = await agents.apply('a', manifest).ended;
    expect(repaired.code, repaired.output).toBe(2);
    expect(count()).toBe(1);
    const again = await agents.apply('a', manifest).ended;
    expect(again.code, again.output).toBe(0);
    expect(count()).toBe(1);
  });

  test('a run that leaves a resource out because of noop is not ok, and one in noop is not published', async () => {
    const manifest = file('c', 'never', "'x'", 'noop => true') + file('c', 'always', "'x'");
    const { code, output } = await agents.apply('c', manifest).ended;
    expect(code, output).toBe(2);
    const outcome = await admin.get('nodes/c/run');
    expect(outcome && jsonOf(outcome)).toMatchObject({
      outcome: 'failed',
      cause: expect.stringContaining(
        `a resource is set to noop, so these changes were not applied: File[${work('c', 'never')}]/ensure: `,
      ) as string,
      status: 'changed',
      failed: [],
    });
    const later = manifest + file('c', 'later', "'x'");
    await agents.apply('c', later, { args: ['--noop'] }).ended;
    const configuration = agents.path('c', 'conf', 'puppet.conf');
    writeFileSync(configuration, '[main]\nnoop = true\n');
    await agents.apply('c', later).ended;
    rmSync(configuration);
    expect(content('c', 'later')).toBeUndefined();
    expect(await admin.get('nodes/c/run')).toEqual(outcome);
  });

  test('a restart that is due survives a catalog without futures, but not for ever', async () => {
    const notes = agents.path('c', 'var', 'state', 'futurestore_restarts.json');
    const note = (days: number) => ({
      from: 'File[x]',
      since: new Date(Date.now() - days * 86_400_000).toISOString(),
    });
    writeFileSync(notes, JSON.stringify({ 'Exec[old]': note(8), 'Exec[recent]': note(6) }));
    const { code, output } = await agents.apply('c', "notify { 'by hand': }").ended;
    expect(code, output).toBe(2);
    const outcome = await admin.get('nodes/c/run');
    expect(outcome && jsonOf(outcome)).toMatchObject({ restarts_due: ['Exec[recent]'] });
  });

  test('a run says nothing about a key whose resource is out of its schedule, also if that ends during the run', async () => {
    await admin.reject('nodes/c/out/closed', { code: 'PRODUCER_FAILED', message: 'earlier' });
    const { code, output } = await agents.apply(
      'c',
      `schedule { 'never': period => never }
       schedule { 'ending': period => hourly, repeat => 1000 }
       closing { 'ending': }
       -> futurestore_value { 'nodes/c/out/ended': value => 'x', schedule => 'ending' }
       futurestore_value { 'nodes/c/out/closed': value => 'x', schedule => 'never' }`,
    ).ended;
    expect(code, output).toBe(2);
    expect(output).toContain('nodes/c/out/ended stays pending: the schedule of');
    expect(await admin.get('nodes/c/out/ended')).toMatchObject({ state: 'pending' });
    expect(await admin.get('nodes/c/out/closed')).toMatchObject({ state: 'rejected', generation: 1 });
  });

  test('a relay that is revoked during a run fails at once what needs a value, and the event of a write says why it waits', async () => {
    const waiting = agents.apply(
      'c',
      `${file('c', 'awaited', awaiting('nodes/b/out/nobody'))}
       futurestore_wait { 'gate': keys => ['nodes/b/out/nobody', 'nodes/b/out/gate'], any => true }`,
      { args: ['--verbose'] },
    );
    await waits(waiting);
    await admin.revoke({ kind: 'principal', realm: 'agents', name: 'c' });
    const { code, output } = await waiting.ended;
    expect(code, output).toBe(4);
    for (const resource of ['awaited]', 'Futurestore_wait[gate]'])
      expect(errorOf(output, resource), resource).toContain('must run futurestore acl restore');
    const published = await agents.apply('c', "futurestore_value { 'nodes/c/out/later': value => 'x' }")
      .ended;
    expect(published.output).toContain('published (queued: the servers refuse this relay');
    await admin.restore({ kind: 'principal', realm: 'agents', name: 'c' });
    expect(await admin.await('nodes/c/out/later')).toMatchObject({ state: 'resolved' });
  });

  test('while the servers give no answer, nothing is rejected, and what is published or awaited arrives later', async () => {
    await admin.resolve('nodes/c/out/token', 'first');
    const waiting = agents.apply('b', file('b', 'stalled', awaiting('nodes/a/out/stalled')), {
      args: ['--verbose'],
    });
    await waits(waiting);
    const started = work('a', 'started');
    const producing = agents.apply(
      'a',
      `exec { '/bin/touch ${started}': } -> exec { '/bin/sh -c "until test -e ${work('a', 'go')}; do sleep 0.1; done"': }
       -> futurestore_value { 'nodes/a/out/stalled': value => 'x' }`,
    );
    await eventually('the run has begun', () => Promise.resolve(existsSync(started)));
    cluster.pause(1, 'SIGSTOP');
    writeFileSync(work('a', 'go'), '');
    const a = await producing.ended;
    cluster.pause(1, 'SIGCONT');
    expect(a.code, a.output).toBe(2);
    expect(a.output).toContain('published (queued');
    const b = await waiting.ended;
    expect(b.code, b.output).toBe(2);
    expect(content('b', 'stalled')).toBe('x');
    expect(await admin.get('nodes/a/out/stalled')).toMatchObject({ state: 'resolved', generation: 1 });
  });

  test('a run waits for a frozen relay once, and uses it again as soon as it answers', async () => {
    const socket = work('a', 'frozen.sock');
    const requests: string[] = [];
    const held: Socket[] = [];
    const pass = (connection: Socket): unknown =>
      connection.pipe(connect(agents.socket('a'))).pipe(connection);
    const thawed = work('a', 'thawed');
    const proxy = createServer((connection) => {
      connection.on('error', () => undefined);
      if (existsSync(thawed)) pass(connection);
      else {
        held.push(connection);
        connection.once('data', (data) => requests.push(String(data).split(' ')[1] ?? ''));
      }
    }).listen(socket);
    onTestFinished(() => void proxy.close());
    await once(proxy, 'listening');
    const frozenPart = work('a', 'frozen-part');
    const { ended } = agents.apply(
      'a',
      `exec { '/bin/sh -c "touch ${frozenPart}; until test -e ${thawed}; do sleep 0.1; done"': }
       -> futurestore_value { 'nodes/a/out/thawed': value => 'x' }`,
      { env: { FUTURESTORE_SOCKET: socket } },
    );
    await eventually('the run has begun', () => Promise.resolve(existsSync(frozenPart)));
    // The fact, and the request that stays open. The lease and the declaration have not waited.
    expect(requests).toEqual(['/v1/status', '/v1/queue/0']);
    writeFileSync(thawed, '');
    for (const connection of held) connection.end('HTTP/1.1 404 Not Found\r\n\r\n');
    const { code, output } = await ended;
    expect(code, output).toBe(2);
    expect(await admin.get('nodes/a/out/thawed')).toMatchObject({ state: 'resolved' });
  });

  test('a node tells its classes when they are others than before, also without changing anything', async () => {
    const told = async (manifest: string, env = {}) => {
      const { code, output } = await agents.apply('c', manifest, { args: ['--noop'], env }).ended;
      expect(code, output).toBe(0);
      const classes = await admin.get('nodes/c/classes');
      return classes && { names: jsonOf(classes), revision: classes.revision };
    };
    const one = 'class app { }\nclass app::web { contain app }\n';
    const first = await told(`${one} include app::web`);
    expect(first?.names).toEqual(['app', 'app::web']);
    expect(await told(`${one} include app::web`)).toEqual(first);
    // A class that somebody has ordered is none of its own.
    expect(await told('class ordered { } include ordered', { FUTURESTORE_RUN: 'r1' })).toEqual(first);
    expect((await told(`${one} include app`))?.names).toEqual(['app']);
  });

  test('a wrong setting fails only what needs futures', async () => {
    await agents.add('misspelt', 'timeuot: 5m\n');
    const { code, output } = await agents.apply(
      'misspelt',
      `futurestore_value { 'nodes/misspelt/out/x': value => 'x' }
       ${file('misspelt', 'awaited', awaiting('nodes/b/out/never'))} ${file('misspelt', 'plain', "'x'")}`,
    ).ended;
    expect([code, content('misspelt', 'plain')], output).toEqual([6, 'x']);
    for (const resource of ['out/x]', 'awaited]'])
      expect(errorOf(output, resource), output).toContain('has the unknown setting "timeuot"');
  });

  test('the output of a command becomes a secret when the manifest says so, without running it again', async () => {
    const printed = agents.path('a', 'work', 'printed');
    const publisher = (name: string, sensitive: boolean): string =>
      `futurestore_value { 'nodes/a/out/${name}': command => '/bin/cat ${printed}', sensitive => ${sensitive} }`;
    writeFileSync(printed, secret);
    await agents.apply('a', `${publisher('token', false)} ${publisher('rotated', false)}`).ended;
    writeFileSync(printed, 'another');
    const manifest = publisher('token', true);
    const { code, output } = await agents.apply('a', manifest).ended;
    const token = await admin.get('nodes/a/out/token');
    expect([code, token?.sensitive, token && textOf(token)], output).toEqual([2, true, secret]);
    expect((await agents.apply('a', manifest).ended).code).toBe(0);
    // A notification in the same run is not lost.
    await agents.apply('a', `notify { 'rotate': } ~> ${publisher('rotated', true)}`).ended;
    const rotated = await admin.get('nodes/a/out/rotated');
    expect([rotated?.sensitive, rotated && textOf(rotated)]).toEqual([true, 'another']);
  });

  test('a run in noop renews no ttl', async () => {
    await admin.resolve('nodes/a/out/renewed', 'holds', { ttlMs: 600_000 });
    const before = await admin.get('nodes/a/out/renewed');
    const manifest =
      "futurestore_value { 'nodes/a/out/renewed': value => 'holds', ttl => '1h', renew => true }";
    const { code, output } = await agents.apply('a', manifest, { args: ['--noop'] }).ended;
    expect(code, output).toBe(0);
    expect((await admin.get('nodes/a/out/renewed'))?.expiresAtMs).toBe(before?.expiresAtMs);
  });

  test('a command that takes too long is ended', async () => {
    const script = `trap "touch ${work('a', 'ended')}; exit" TERM; for i in $(seq 600); do sleep 0.1; done`;
    const { output } = await agents.apply(
      'a',
      `futurestore_value { 'nodes/a/out/slow': command => '${script}', command_timeout => 2 }`,
    ).ended;
    expect(output).toContain('took longer than 2 s');
    await expect.poll(() => content('a', 'ended')).toBe('');
  });

  test('a secret that a provider quotes does not get into the store, and what the module itself says does', async () => {
    await admin.resolve('nodes/b/out/hidden', `/${secret}/awaited`, { sensitive: true });
    await admin.resolve('nodes/b/out/nowhere', '/nowhere');
    await admin.resolve('nodes/b/out/level', 'notice');
    const hidden = `Sensitive(${awaiting('nodes/b/out/hidden')})`;
    const late = `Sensitive(${awaiting('nodes/b/out/never', 'timeout => 0.1')})`;
    const { output } = await agents.apply(
      'c',
      `notify { 'changed': } ~> futurestore_turn { 'quoted': }
       ~> exec { 'quoted': command => '/bin/true', cwd => ${hidden} }
       -> futurestore_value { 'nodes/c/out/quoted': value => 'x' }
       class literal { exec { '/bin/true': cwd => Sensitive('/${secret}') } }
       strict { 'literal': word => Sensitive('${secret}'), loglevel => ${awaiting('nodes/b/out/level')} }
       class open { exec { 'open': command => '/bin/true', cwd => ${awaiting('nodes/b/out/nowhere')} } }
       ${file('c', 'late', late)}
       class publisher { futurestore_value { 'nodes/c/out/false': command => '/bin/false', sensitive => true } }
       include literal, open, publisher`,
    ).ended;
    const outcome = textOf(await admin.await('nodes/c/run'));
    const rejected = await admin.get('nodes/c/out/quoted');
    const kept = await admin.get('nodes/c/turns/quoted/at_work');
    expect(output).toContain(`/${secret} does not exist`);
    expect(errorOf(output, 'Exec[quoted]')).toContain('[redacted] does not exist');
    for (const text of [outcome, rejected?.rejection?.message, kept?.rejection?.message]) {
      expect(text).not.toContain(secret);
      expect(text).toMatch(/quoted\][^{}]*see the Puppet log/);
    }
    for (const harmless of ['/nowhere does not exist', 'nodes/b/out/never', 'exited with code 1'])
      expect(outcome).toContain(harmless);
  });

  test('the outcome does not quote a secret that a resource in noop would have set', async () => {
    await admin.resolve('nodes/b/out/mode', '0700', { sensitive: true });
    mkdirSync(work('c', 'tree'), { mode: 0o700 });
    writeFileSync(work('c', 'tree/leaf'), '');
    const { output } = await agents.apply(
      'c',
      `file { '${work('c', 'tree')}': recurse => true, mode => Sensitive(${awaiting('nodes/b/out/mode')}), noop => true }`,
    ).ended;
    expect(output).toMatch(/leaf\]\/mode: .*should be \[redacted\]/);
    expect(textOf(await admin.await('nodes/c/run'))).toContain('leaf]/mode: the message may quote');
  });

  test('an ordered class gets its parameters also if its name begins with ::', async () => {
    const sections = [{ kind: 'class', name: '::shop', parameters: { version: '2' } }];
    await orderInProgress('r1', sections);
    // Only a Puppet server gets as far in futurestore::orders().
    const compile = `require "${agents.modules}/futurestore/lib/puppet_x/futurestore/ordered_class"
      PuppetX::Futurestore::OrderedClass.compile(scope.compiler, "r1/shop/1", nil)`;
    const { output } = await agents.apply(
      'c',
      `inline_template('<% ${compile} %>')
       class shop ($version = '1') { notify { "version \${version}": } }`,
    ).ended;
    expect(output).toContain('Notice: version 2');
  });

  // Promise: puppet-values-stay-text
  test('the parameter of an ordered class stays text in Hiera data', async () => {
    const version = "%{lookup('password')}";
    await orderInProgress('r9', [{ kind: 'class', name: 'shop', parameters: { version } }]);
    const config = work('c', 'hiera.yaml');
    const level = { name: 'data', data_hash: 'json_data', datadir: '.', path: 'data.json' };
    writeFileSync(config, JSON.stringify({ version: 5, hierarchy: [level] }));
    writeFileSync(work('c', 'data.json'), JSON.stringify({ password: secret, url: 'v/%{shop::version}' }));
    const compile = `require "${agents.modules}/futurestore/lib/puppet_x/futurestore/ordered_class"
      PuppetX::Futurestore::OrderedClass.compile(scope.compiler, "r9/shop/1", nil)`;
    const manifest = `inline_template('<% ${compile} %>') class shop ($version) { notice(lookup('url')) }`;
    const { output } = await agents.apply('c', manifest, { args: ['--hiera_config', config] }).ended;
    expect(output).toContain(`v/${version}`);
  });

  test('an ordered class can use the defaults of site.pp that name other resources', async () => {
    const sections = [{ kind: 'class', name: 'shop', parameters: {} }];
    await orderInProgress('r2', sections);
    writeFileSync(work('c', 'shop.conf'), 'old');
    const compile = `require "${agents.modules}/futurestore/lib/puppet_x/futurestore/ordered_class"
      PuppetX::Futurestore::OrderedClass.compile(scope.compiler, "r2/shop/1", nil)`;
    const { code, output } = await agents.apply(
      'c',
      `inline_template('<% ${compile} %>')
       filebucket { 'main': path => '${work('c', 'bucket')}' }
       stage { 'first': } -> Stage['main']
       notify { 'not ordered': }
       File { backup => 'main', require => [Notify['not ordered'], Notify['before the file']] }
       node default {
         schedule { 'closed': period => never, require => Notify['not ordered'] }
         Exec { schedule => 'closed', subscribe => Class['base'] }
         include base
       }
       class base { }
       class early { notify { 'first stage': } }
       class shop {
         file { '${work('c', 'shop.conf')}': content => 'new' }
         notify { 'before the file': }
         exec { '/bin/false': }
         class { 'early': stage => 'first' }
       }`,
    ).ended;
    expect(code, output).toBe(2);
    expect(output).toMatch(/first stage.*before the file.*content changed/s);
    expect(output).not.toContain('not ordered');
    expect(readdirSync(work('c', 'bucket'))).toHaveLength(1);
  });

  test('an ordered class may have its own filebucket, schedule or stage with a name of site.pp', async () => {
    const sections = [{ kind: 'class', name: 'shop', parameters: {} }];
    await orderInProgress('r3', sections);
    const compile = `require "${agents.modules}/futurestore/lib/puppet_x/futurestore/ordered_class"
      PuppetX::Futurestore::OrderedClass.compile(scope.compiler, "r3/shop/1", nil)`;
    const { code, output } = await agents.apply(
      'c',
      `inline_template('<% ${compile} %>')
       filebucket { 'main': path => '${work('c', 'bucket')}' }
       schedule { 'window': period => never }
       stage { 'first': } -> Stage['main']
       class early { notify { 'first stage': } }
       class shop {
         filebucket { 'main': path => '${work('c', 'own-bucket')}' }
         schedule { 'window': range => '0:00 - 23:59:59' }
         stage { 'first': before => Stage['main'] }
         notify { 'in its own window': schedule => 'window' }
         class { 'early': stage => 'first' }
       }`,
    ).ended;
    expect(code, output).toBe(2);
    expect(output).toMatch(/first stage.*in its own window/s);
  });
});
