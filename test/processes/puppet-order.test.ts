/** What a real Puppet applies while a resource waits, and what many waits cost. */
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { command, eventually, ProcessCluster } from '../support/process-cluster.ts';
import { publicModules } from '../support/public-modules.ts';
import { PuppetAgents, puppetVersion, type Application } from '../support/puppet-agents.ts';

if (!puppetVersion) console.warn('SKIPPED: no order of resources, because this machine lacks puppet');

const concat = publicModules('Debian', ['concat', 'stdlib']);

/** The last segment of the title of each resource that changed, in order. */
const sequence = (output: string): string =>
  [...output.matchAll(/^Notice: .*?([\w-]+)\]\/(?:ensure|message|returns):/gm)]
    .map(([, title]) => title)
    .join(' ');

const skipped = (output: string): string =>
  [...output.matchAll(/([\w-]+)\]: Skipping because of failed/g)].map(([, title]) => title).join(' ');

const policy = `
realms:
  agents: { tls: { issuer: ca/agents.pem, identity: cn } }
policies:
  all: [{ allow: ['*'], on: '**' }]
bindings:
  - { realm: agents, principal: a, policies: [all] }
  - { realm: agents, principal: b, policies: [all] }
  - { realm: agents, principal: admin, policies: [all] }
`;

const prelude = `
  function await($key, $options = {}) { Deferred('futurestore::await', [$key, $options]) }
  Exec { command => '/bin/true' }
  Service { ensure => running, provider => base, start => '/bin/true', status => '/bin/false', hasstatus => true }
  Futurestore_value { value => 'x' }`;

describe.skipIf(!puppetVersion)(`the order of Puppet ${puppetVersion}`, () => {
  let cluster: ProcessCluster;
  let agents: PuppetAgents;
  let admin: Client;

  beforeAll(async () => {
    cluster = await ProcessCluster.create({ servers: 1 });
    writeFileSync(cluster.path('policy.yaml'), policy);
    agents = new PuppetAgents(cluster);
    for (const [name, directory] of concat.found) symlinkSync(directory, join(agents.modules, name));
    cluster.startServer(1);
    await cluster.ready();
    await Promise.all([agents.add('a'), agents.add('b')]);
    // The provider `base` requires this program, which a minimal Debian lacks. No test stops a service.
    symlinkSync('/bin/false', work('kill'));
    admin = await cluster.connect();
  });
  afterAll(async () => {
    await agents?.close();
    await cluster?.close();
  });

  const work = (file: string): string => agents.path('a', 'work', file);
  const start = (manifest: string, args: readonly string[] = [], node = 'a'): Application =>
    agents.apply(node, `${prelude}\n${manifest}`, {
      args,
      env: { PATH: `${process.env['PATH']}:${work('')}` },
    });
  const apply = async (manifest: string, expected: number, args: readonly string[] = []): Promise<string> => {
    const { code, output } = await start(manifest, args).ended;
    expect(code, output).toBe(expected);
    return output;
  };
  /** Publishes the key when Puppet logs the sign, by default that it waits. Returns what it applied until then, and afterwards. */
  const withLate = async (
    key: string,
    manifest: string,
    sign = 'nothing else is left',
  ): Promise<string[]> => {
    const run = start(manifest, ['--verbose']);
    await Promise.race([
      run.ended,
      eventually('Puppet waits', async () => run.output().includes(sign), 120_000),
    ]);
    await admin.resolve(key, 'x');
    const { code, output } = await run.ended;
    expect(code, output).toBe(2);
    const at = output.indexOf(sign);
    return [sequence(output.slice(0, at)), sequence(output.slice(at))];
  };

  // Promise: puppet-waits-last
  test('a service, an exec and a publisher without require stay behind a wait in their class, and all else overtakes', async () => {
    const applied = await withLate(
      'shared/plain',
      `define nested { exec { 'nested': } }
       class app {
         exec { 'earlier': }
         notify { 'config': message => await('shared/plain') }
         service { 'service': }
         exec { 'exec': }
         file { '${work('file')}': content => 'x' }
         nested { 'one': }
         futurestore_value {
           'nodes/a/out/bare': ;
           'nodes/a/out/automatic': value => undef, source => '${work('file')}';
           'nodes/a/out/ready': require => Service['service'];
           'nodes/a/out/ready-first': require => Service['service'], publish_first => true;
           'nodes/a/out/first': publish_first => true;
           'nodes/a/out/required': require => Exec['earlier'];
           'nodes/a/out/arrow': ;
         }
         File['${work('file')}'] -> Futurestore_value['nodes/a/out/arrow']
       }
       class other { exec { 'other': } }
       include app, other`,
    );
    expect(applied).toEqual([
      'first earlier file required arrow other nested',
      'config service ready-first exec bare automatic ready',
    ]);
  });

  test('a resource also waits if something in it does, or its prerequisite in another class, which may be held itself', async () => {
    const applied = await withLate(
      'shared/chain',
      `define setting { notify { 'inner': message => await('shared/chain') } }
       class gate { futurestore_wait { 'shared/chain': } exec { 'gated': } }
       class chained { notify { 'needs-gated': require => Exec['gated'] } exec { 'chained': } }
       class wrapped { setting { 'one': } exec { 'wrapped': } }
       class below {
         notify { 'needs-below': require => Notify['below'] }
         exec { 'between': }
         notify { 'below': message => await('shared/chain') }
       }
       include gate, chained, wrapped, below`,
    );
    expect(applied).toEqual(['', 'gated needs-gated chained below needs-below between inner wrapped']);
  });

  test('relationships against manifest order win, and release only the resources that they name', async () => {
    const applied = await withLate(
      'shared/against',
      `stage { 'early': before => Stage['main'] }
       class early { exec { 'early': } }
       class outside { notify { 'outside': require => Exec['indirect'] } }
       class app {
         notify { 'one': message => await('shared/against'), require => [Exec['direct'], Class['outside']] }
         notify { 'two': message => await('shared/against'), require => Exec['behind-one'] }
         service { 'service': }
         exec { 'direct': before => Notify['two'] }
         exec { 'indirect': before => Notify['two'] }
         exec { 'behind-one': }
       }
       include app, outside
       class { 'early': stage => 'early' }`,
    );
    expect(applied).toEqual(['early direct indirect outside', 'one behind-one two service']);
  });

  test.skipIf(concat.missing)(
    'a file that turns out to need a fragment of another class holds the service',
    async () => {
      const applied = await withLate(
        'shared/fragment',
        `class app { concat_file { '${work('joined')}': } service { 'service': } }
       class member {
         concat_fragment { 'member': target => '${work('joined')}', content => futurestore::placeholder('shared/fragment') }
       }
       include app, member`,
      );
      expect(applied).toEqual(['', 'joined service']);
    },
  );

  test('a restart that waits for its turn holds a publisher, and a check does not wait for a value', async () => {
    const applied = await withLate(
      'shared/turn',
      `class app {
         notify { 'changed': } ~> exec { 'restart': }
         futurestore_value { 'nodes/a/out/version': }
         notify { 'unrelated': message => await('shared/turn') }
         exec { 'check': }
         futurestore_turn { 'app': guards => Exec['restart'], until => Exec['check'] }
       }
       class waiting {
         notify { 'changed-too': } ~> futurestore_turn { 'waiting': }
         notify { 'config': message => await('shared/turn') }
         exec { 'restart-too': subscribe => Futurestore_turn['waiting'] }
       }
       include app, waiting`,
      'released the turn',
    );
    expect(applied).toEqual(['changed changed-too restart version check', 'unrelated config restart-too']);
  });

  test('a failed wait skips what it holds, and the failure of a held resource skips nothing', async () => {
    await admin.resolve('shared/present', 'x');
    const output = await apply(
      `class late {
         notify { 'late': message => await('shared/never', { 'timeout' => '1s' }) }
         notify { 'beside': message => await('shared/present') }
         service { 'service': }
         futurestore_value { 'nodes/a/out/never-ready': }
       }
       class defaulted {
         notify { 'defaulted': message => await('shared/never', { 'timeout' => '1s', 'default' => 'x' }) }
         exec { 'fails': command => '/bin/false'; 'follows': }
       }
       include late, defaulted`,
      6,
    );
    expect([skipped(output), sequence(output)]).toEqual(['service never-ready', 'beside defaulted follows']);
    expect(await admin.get('nodes/a/out/never-ready')).toMatchObject({ state: 'rejected' });
  });

  test('the key of a skipped publisher is rejected before the run waits again', async () => {
    const output = await apply(
      `notify { 'late': message => await('shared/never', { 'timeout' => 0 }) }
       futurestore_value { 'nodes/a/out/skipped': }
       notify { 'own': message => await('nodes/a/out/skipped', { 'timeout' => '2m' }) }`,
      4,
    );
    expect(output).toMatch(/Notify\[own\]: nodes\/a\/out\/skipped was rejected .*PRODUCER_FAILED/);
  });

  test('an automatic relationship that follows from a value wins over manifest order', async () => {
    await admin.resolve('shared/script', work('script'));
    const applied = await withLate(
      'shared/automatic',
      `notify { 'earlier': message => await('shared/automatic') }
       exec { 'run': command => await('shared/script') }
       exec { 'prepare': } -> file { '${work('script')}': content => "#!/bin/sh\n", mode => '0755' }
       exec { 'last': }`,
    );
    expect(applied).toEqual(['', 'earlier prepare script run last']);
  });

  test("the relay's service, and what it requires, stay behind no wait", async () => {
    const applied = await withLate(
      'shared/relayed',
      `notify { 'config': message => await('shared/relayed') }
       exec { 'install': } -> service { 'futurestore-relay': }
       exec { 'held': }`,
    );
    expect(applied).toEqual(['install futurestore-relay', 'config held']);
  });

  test("a default or a pattern that goes without the node's own later value says how to get it", async () => {
    await admin.resolve('nodes/b/out/peer', 'x');
    const output = await apply(
      `class own { notify { 'own': message => await('nodes/a/out/default', { 'default' => 'x' }) } futurestore_value { 'nodes/a/out/default': } }
       class peers { notify { 'peers': message => Deferred('futurestore::list', ['nodes/*/out/peer']) } futurestore_value { 'nodes/a/out/peer': } }
       include own, peers`,
      2,
    );
    for (const name of ['own', 'peers'])
      expect(output).toContain(`only after Notify[${name}]: set publish_first => true`);
  });

  test('a wait that tags or noop leave out holds nothing', async () => {
    const manifest = `notify { ['one', 'two']: message => await('shared/never') } exec { 'tagged': tag => 'only' }`;
    expect(sequence(await apply(manifest, 2, ['--tags', 'only']))).toBe('tagged');
    expect(sequence(await apply(manifest, 0, ['--noop']))).toContain('tagged');
  });

  test('a deadlock that manifest order causes says how to end it, within a catalog and between nodes', async () => {
    const own = await apply(
      `class bare { notify { 'bare': message => await('nodes/a/out/own') } futurestore_value { 'nodes/a/out/own': } }
       class made {
         notify { 'made': message => await('nodes/a/out/made') }
         exec { 'make': } -> futurestore_value { 'nodes/a/out/made': publish_first => true }
       }
       class real { notify { 'real': message => await('nodes/a/out/real') } -> futurestore_value { 'nodes/a/out/real': } }
       include bare, made, real`,
      4,
    );
    expect(own).toMatch(/only after Notify\[bare\]: set publish_first => true/);
    expect(own).toMatch(/only after Notify\[made\]: move Exec\[make\] before the wait/);
    expect(own).toMatch(/only after Notify\[real\]: publish it earlier/);

    const peer = (name: string, other: string): string =>
      `notify { 'peer': message => await('nodes/${other}/out/key') } -> futurestore_value { 'nodes/${name}/out/joined': }
       notify { 'joined': message => await('nodes/${other}/out/joined') }
       futurestore_value { 'nodes/${name}/out/key': }`;
    const ended = await Promise.all([start(peer('a', 'b')).ended, start(peer('b', 'a'), [], 'b').ended]);
    expect(ended.map(({ output }) => output).join()).toMatch(
      /these wait for each other: .*out\/key\] \(set publish_first => true/,
    );
  });

  // Objects stand for CPU time, which depends on the machine's load.
  test.for(['present', 'late'])('the cost of %s values is linear', { timeout: 300_000 }, async (when) => {
    const allocated = async (count: number): Promise<number> => {
      const name = `${when}-${count}`;
      const lines = Array.from({ length: count }, (_, at) =>
        JSON.stringify({ key: `shared/${name}/${at}`, value: 'x' }),
      );
      mkdirSync(work(name));
      writeFileSync(work(`${name}.jsonl`), lines.join('\n'));
      const publish = `${process.execPath} ${command} import --profile ${cluster.path('admin.yaml')} ${work(`${name}.jsonl`)}`;
      const output = await apply(
        `class publish { exec { '${publish}': command => '${publish}' } }
         class app {
           ${count}.each |$at| {
             file { "${work(name)}/\${at}": content => futurestore::placeholder("shared/${name}/\${at}"), require => Exec["before \${at}"] }
             exec { ["before \${at}", "after \${at}"]: refreshonly => true }
           }
         }
         class free { ${count}.each |$at| { exec { "free \${at}": refreshonly => true } } }
         class measure { notify { 'objects': message => Deferred('inline_template', ['objects=<%= GC.stat(:total_allocated_objects) %>']) } }
         include ${when === 'late' ? 'app, free, publish' : 'publish, app, free'}, measure
         Class['app'] -> Class['measure']`,
        2,
        ['--no-preprocess_deferred'],
      );
      return Number(/objects=(\d+)/.exec(output)?.[1]);
    };
    const [none, few, many] = [await allocated(1), await allocated(100), await allocated(800)];
    expect((many - none) / (few - none)).toBeLessThan(12);
  });
});
