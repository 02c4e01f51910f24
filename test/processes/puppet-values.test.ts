/** When a real Puppet publishes values, and what readers get. */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { textOf, type Client } from '../../src/client/index.ts';
import type { PolicyDocument } from '../../src/protocol/scopes/index.ts';
import { command, eventually, ProcessCluster, run as runCommand } from '../support/process-cluster.ts';
import { PuppetAgents, puppetVersion } from '../support/puppet-agents.ts';

if (!puppetVersion) console.warn('SKIPPED: no values of Puppet runs, because this machine lacks puppet');

const awaiting = (key: string): string => `Deferred('futurestore::await', ['${key}'])`;

/** The last segment of the title of each resource that changed or was refreshed, in order. */
const sequence = (output: string): string =>
  [...output.matchAll(/([\w-]+)\](?:\/(?:ensure|message|returns)|: Triggered)/g)]
    .map(([, title]) => title)
    .join(' ');

/** The module's default rules, and one explicit rule for the node `a`. */
const useModulePolicies = (file: string, modules: string): void => {
  const values = '{ administrators => [] }';
  const args = ['epp', 'render', 'futurestore/policy.yaml.epp', '--modulepath', modules, '--values', values];
  const { policies } = parse(
    execFileSync('puppet', args, { encoding: 'utf8', stdio: 'pipe' }),
  ) as PolicyDocument;
  const { realms, bindings } = parse(readFileSync(file, 'utf8')) as PolicyDocument;
  const reader = [{ allow: ['await'], on: 'nodes/db/out/granted' }];
  const binding = { realm: 'agents', principal: 'a', policies: ['reader'] };
  writeFileSync(
    file,
    stringify({ realms, policies: { ...policies, reader }, bindings: [...bindings, binding] }),
  );
};

describe.skipIf(!puppetVersion)(`values of Puppet ${puppetVersion}`, () => {
  let cluster: ProcessCluster;
  let agents: PuppetAgents;
  let admin: Client;

  beforeAll(async () => {
    cluster = await ProcessCluster.create({ servers: 1 });
    agents = new PuppetAgents(cluster);
    useModulePolicies(cluster.path('policy.yaml'), agents.modules);
    cluster.startServer(1);
    await cluster.ready();
    await Promise.all([agents.add('a'), agents.add('eager', 'publish_first: true\n')]);
    admin = await cluster.connect();
  });
  afterAll(async () => {
    await agents?.close();
    await cluster?.close();
  });

  const work = (file: string): string => agents.path('a', 'work', file);
  const value = async (name: string): Promise<string | undefined> => {
    const future = await admin.get(`nodes/a/out/${name}`);
    return future?.state === 'resolved' ? textOf(future) : future?.state;
  };
  const apply = async (manifest: string, expected = 2, node = 'a'): Promise<string> => {
    const { code, output } = await agents.apply(node, manifest).ended;
    expect(code, output).toBe(expected);
    return output;
  };

  test("the module's Deferreds are lazy, and all others keep this Puppet's default", async () => {
    const output = await apply(`
      file { '${work('marker')}': content => '' }
      -> futurestore_value { 'nodes/a/out/lazy': value => 'published' }
      -> file {
        '${work('ours')}': content => Deferred('upcase', [Deferred('futurestore::get', ['nodes/a/out/lazy', { 'default' => 'early' }])]);
        '${work('other')}': content => Deferred('sprintf', ['%s', Deferred('find_file', ['${work('marker')}'])]);
      }
      notice("preprocess_deferred is \${settings::preprocess_deferred}")`);
    const isEager = !puppetVersion.startsWith('8.');
    expect(output).toContain(`preprocess_deferred is ${isEager}`);
    expect(readFileSync(work('ours'), 'utf8')).toBe('PUBLISHED');
    expect(readFileSync(work('other'), 'utf8')).toBe(isEager ? '' : work('marker'));
  });

  test('publish_first applies prerequisites first, within stages, and returns to them when a value arrives', async () => {
    await admin.resolve('shared/present', 'yes');
    const resolve = `${process.execPath} ${command} resolve --profile ${cluster.path('admin.yaml')} shared/db 5432`;
    const output = await apply(`
      stage { 'early': before => Stage['main'] }
      class repository { notify { 'repository': } }
      class base {
        notify { ['base1', 'user']: }
        exec { 'arrives': command => '${resolve} && /bin/sleep 1' }
        notify { 'base2': }
      }
      class app {
        notify { 'install': require => Notify['user'] }
        -> notify { 'config': message => ${awaiting('shared/db')} }
        -> notify { 'service': message => ${awaiting('shared/present')} }
      }
      include base, app
      class { 'repository': stage => 'early' }
      futurestore_value { 'nodes/a/out/ordinary': value => 'x' }
      futurestore_value { 'nodes/a/out/url': value => 'x', require => Class['app'], publish_first => true }`);
    expect(sequence(output)).toBe('repository user install base1 arrives config service url base2 ordinary');
  });

  test('publish_first for a node lets a value opt out, and moves a turn together with its check', async () => {
    const manifest = `
      notify { 'base': }
      futurestore_value { 'nodes/eager/out/late': value => 'x', publish_first => false }
      notify { 'config': } ~> exec { 'restart': command => '/bin/true', refreshonly => true }
      exec { 'check': command => '/bin/true', refreshonly => true }
      futurestore_turn { 'app': guards => Exec['restart'], until => Exec['check'] }
      futurestore_value { 'nodes/eager/out/url': value => 'x', require => Exec['restart'] }
      # Keeps the unrelated work from filling the wait for the turn.
      Exec['restart'] -> [Notify['base'], Futurestore_value['nodes/eager/out/late']]`;
    const output = await apply(manifest, 2, 'eager');
    expect(sequence(output)).toBe('config restart check url base late');
    expect(output).toMatch(/acquired the turn[^]*restart\][^]*released the turn[^]*Notify\[base\]/);
  });

  test('a bad output of a command does not stay, and a changed definition is published again', async () => {
    await admin.resolve('nodes/a/out/was-empty', '');
    const manifest = (isNew: boolean): string => `futurestore_value {
      'nodes/a/out/token': command => 'cat ${work('token')} | head -1';
      'nodes/a/out/json': command => 'cat ${work('token')} || echo oops', content_type => 'application/json';
      'nodes/a/out/was-empty': command => 'echo healed';
      'nodes/a/out/command': command => 'echo ${isNew}';
      'nodes/a/out/secret': command => 'echo ${isNew}', sensitive => true;
      'nodes/a/out/kind': ${isNew ? "command => 'echo true'" : "value => 'false'"};
      'nodes/a/out/protected': command => 'cat ${work('token')} || echo first', sensitive => ${isNew};
      'nodes/a/out/gains-ttl': value => 'x', ttl => ${isNew ? "'1h'" : 'undef'};
      'nodes/a/out/loses-ttl': value => 'x', ttl => ${isNew ? 'undef' : "'1h'"};
      'nodes/a/out/sealed-loses-ttl': value => 'x', sealed_for => 'eager', ttl => ${isNew ? 'undef' : "'1h'"};
    }`;
    const values = async (names: string): Promise<string> =>
      (await Promise.all(names.split(' ').map(value))).join(' ');
    expect(await apply(manifest(false), 6)).toMatch(/token printed nothing[^]*json did not print JSON/);
    expect(await values('token json was-empty')).toBe('rejected rejected healed');

    writeFileSync(work('token'), '123\n');
    await apply(manifest(true));
    expect(await values('token json command secret kind protected loses-ttl')).toBe(
      '123 123 true true true first x',
    );
    for (const name of ['gains-ttl', 'loses-ttl', 'sealed-loses-ttl']) {
      const future = await admin.get(`nodes/a/out/${name}`);
      expect([future?.state, future?.expiresAtMs !== undefined], name).toEqual([
        'resolved',
        name === 'gains-ttl',
      ]);
    }
    await apply(manifest(true), 0);
  });

  test('each data type reaches the reader unchanged, or the publisher gets an error; a list causes no warning', async () => {
    const exact = [
      "''",
      "'1'",
      '"\\u00e9"',
      '0',
      '-9223372036854775807',
      '1.0',
      '1.5e300',
      'true',
      'false',
      '[]',
      "['one']",
      '[[1], [[]]]',
      '{}',
      "{ 'b' => undef, 'a' => [undef] }",
    ];
    const converted = Object.entries({
      'Integer hash keys': "{ 443 => 'https' }",
      'Boolean hash keys': "{ 'deep' => [{ true => 1 }] }",
      'Binary values': "[Binary('/w==')]",
      'Timestamp values': "Timestamp('2020-01-02')",
      'Timespan values': '[Timespan(90)]',
      'SemVer values': "SemVer('1.2.3')",
      'SemVerRange values': "SemVerRange('1.x')",
      'Regexp values': '/a+/',
      'URI values': "URI('https://example.com/')",
      'Type values': 'Integer[1]',
      'Resource values': "[Stage['main']]",
      'Default values': '[default]',
    });
    const output = await apply(
      `[${exact.join(', ')}].each |$index, $data| {
         futurestore_value { "nodes/a/out/exact/\${index}": value => $data }
         $read = Deferred('futurestore::await', ["nodes/a/out/exact/\${index}"])
         notify { "exact \${index}": message => Deferred('inline_epp', [
           'same: <%= String($read, "%p") == $written %>', { read => $read, written => String($data, '%p') }]) }
       }
       [${converted.map(([, data]) => data).join(', ')}].each |$index, $data| {
         futurestore_value { "nodes/a/out/converted/\${index}": value => $data }
       }
       futurestore_value {
         'nodes/a/out/bytes': value => Binary('/wA=');
         'nodes/a/out/secret-key': value => { Sensitive('hunter2') => 1 };
         'nodes/a/out/collision': value => { 1 => 'a', '1' => 'b' };
         'nodes/a/out/deferred-key': value => { ${awaiting('nodes/a/out/exact/1')} => 1 };
       }
       notify { 'list': message => Deferred('sprintf', ['%s', Deferred('futurestore::list', ['nodes/*/out/exact/*'])]) }`,
      6,
    );
    expect(output.match(/Notice: same: true/g), output).toHaveLength(exact.length);
    const warnings = output.match(/Warning: .*Futurestore.*/g) ?? [];
    expect(
      warnings.map((line) => /get its (.*) as strings/.exec(line)?.[1] ?? line),
      output,
    ).toEqual(converted.map(([kind]) => kind));
    expect(await value('converted/0')).toBe('{"443":"https"}');
    expect([...((await admin.get('nodes/a/out/bytes'))?.value ?? [])]).toEqual([255, 0]);
    expect(await value('secret-key')).toBe('{"hunter2":1}');
    expect(await admin.get('nodes/a/out/secret-key')).toMatchObject({ sensitive: true });
    expect([await value('collision'), await value('deferred-key')]).toEqual(['rejected', 'rejected']);
  });

  // Promise: sensitive-values
  test("a node reads another node's secret only if it is sealed or a rule allows it", async () => {
    await admin.resolve('nodes/db/out/plain', 'plain');
    const sealed = await runCommand([
      'resolve',
      '--profile',
      cluster.path('admin.yaml'),
      '--sealed-for',
      'a',
      'nodes/db/out/sealed',
      'sealed',
    ]);
    expect(sealed.code, sealed.stderr).toBe(0);
    for (const name of ['granted', 'early'])
      await admin.resolve(`nodes/db/out/${name}`, name, { sensitive: true });
    const files = ['late', 'early', 'plain', 'sealed', 'granted'].map(
      (name) => `file { '${work(name)}': content => Sensitive(${awaiting(`nodes/db/out/${name}`)}) }`,
    );
    for (const name of ['await', 'get']) {
      const read = `Deferred('futurestore::${name}', ['nodes/db/out/early', { 'default' => 'default' }])`;
      files.push(`file { '${work(`${name}-default`)}': content => ${read} }`);
    }
    const run = agents.apply('a', `${files.join('\n')}\nnotify { 'idle': }`);
    await eventually('the run waits', async () => run.output().includes('idle'));
    await admin.resolve('nodes/db/out/late', 'late', { sensitive: true });
    const { code, output } = await run.ended;
    expect(code, output).toBe(6);
    for (const name of ['plain', 'sealed', 'granted']) expect(readFileSync(work(name), 'utf8')).toBe(name);
    for (const name of ['early', 'late'])
      expect(output).toMatch(new RegExp(`${name} is sensitive.*sealed_for.*add a rule`));
    for (const name of ['await', 'get']) {
      expect(output).toMatch(new RegExp(`${name}-default.*early is sensitive`));
      expect(existsSync(work(`${name}-default`))).toBe(false);
    }

    const node = await cluster.connect({ profile: cluster.path('agents', 'eager.yaml') });
    await expect(node.get('nodes/db/out/granted')).rejects.toMatchObject({ code: 'PERMISSION_DENIED' });
    const seen: unknown[] = [];
    for await (const event of node.subscribe('nodes/*/out/early')) {
      if (event.kind === 'caught_up') break;
      if (event.kind === 'future') seen.push(event.future.value);
    }
    expect(seen).toEqual([undefined]);
  });
});
