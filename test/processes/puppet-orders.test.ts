/** A node whose relay carries out orders with a real Puppet. */
import {
  appendFileSync,
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  writeFileSync,
} from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { orderKey, orderResultKey } from '../../src/protocol/keys/index.ts';
import { readOrderResult, writeOrder } from '../../src/orchestration/plans/records/index.ts';
import {
  WholeFloat,
  type ClassSection,
  type OrderResult,
} from '../../src/orchestration/plans/model/index.ts';
import { makeOperatorKey } from '../../src/orchestration/work/index.ts';
import { ProcessCluster, run } from '../support/process-cluster.ts';
import { PuppetAgents, puppetVersion } from '../support/puppet-agents.ts';

if (!puppetVersion) {
  console.warn('SKIPPED: there is no puppet on this machine (Debian: puppet-agent)');
}

/** Would leave a text in quotes, or mean something to Puppet, a shell or YAML. */
const nasty = `' \\' \\\\ "$\{facts}" $x \${1 + 1}\n\`id\` %{x} é \u{1f600} #\t; \\`;

const classes = {
  write: `class ordered::write(String $file, Hash $data, Float $share, Integer $count, Boolean $flag, $any) {
    file { $file: content => $data['list'][1] }
    file { "\${file}.typed": content => "\${share} \${count} \${flag} \${any}" }
  }`,
  wait: `class ordered::wait(String $file, String $from) {
    exec { "/bin/echo begun >> \${file}": }
    -> file { "\${file}.value": content => Deferred('futurestore::await', [$from]) }
  }`,
  restart: `class ordered::restart(String $file, String $from) {
    file { "\${file}.conf": content => 'new' }
    ~> exec { "/bin/echo restarted >> \${file}": refreshonly => true, require => File["\${file}.value"] }
    file { "\${file}.value": content => Deferred('futurestore::await', [$from]) }
  }`,
};

describe.skipIf(!puppetVersion)(`orders for Puppet ${puppetVersion}`, () => {
  let cluster: ProcessCluster;
  let agents: PuppetAgents;
  let admin: Client;
  const file = (name: string): string => agents.path('web1', 'work', name);

  beforeAll(async () => {
    cluster = await ProcessCluster.create({ servers: 1 });
    cluster.startServer(1);
    await cluster.ready();
    agents = new PuppetAgents(cluster);
    // As on a node with a Puppet server: of our module it has only the plugins.
    const manifests = cluster.path('classes', 'ordered', 'manifests');
    mkdirSync(manifests, { recursive: true });
    for (const [name, text] of Object.entries(classes)) writeFileSync(`${manifests}/${name}.pp`, text);
    await agents.add('web1');
    await agents.stopRelay('web1');
    cpSync('puppet/lib', agents.path('web1', 'var', 'lib'), { recursive: true });
    const places = `--confdir ${agents.path('web1', 'conf')} --vardir ${agents.path('web1', 'var')} --certname web1`;
    writeFileSync(file('puppet'), `#!/bin/sh\ncommand="$1"\nshift\nexec puppet "$command" ${places} "$@"\n`);
    chmodSync(file('puppet'), 0o755);
    const { privateKey, publicKey } = makeOperatorKey();
    writeFileSync(cluster.path('ops.key'), privateKey);
    writeFileSync(cluster.path('agents', 'ops.pub'), publicKey);
    appendFileSync(
      cluster.path('agents', 'web1.yaml'),
      `orders: { take: [apply], keys: { ops: ops.pub }, puppet: '${file('puppet')}', modulepath: '${cluster.path('classes')}' }\n`,
    );
    agents.startRelay('web1');
    await agents.connected('web1');
    admin = await cluster.connect();
  });
  afterAll(async () => {
    await agents?.close();
    await cluster?.close();
  });

  const give = async (
    step: string,
    name: string,
    parameters: ClassSection['parameters'],
  ): Promise<string> => {
    const key = orderKey('web1', 'r1', step);
    const value = writeOrder({
      work: { kind: 'apply', sections: [{ kind: 'class', name, parameters }] },
      noop: false,
      beginByMs: (await admin.clock()) + 600_000,
      timeoutMs: 600_000,
      purpose: 'a test',
    });
    await admin.resolve(key, value);
    return key;
  };
  const resultOf = async (order: string): Promise<OrderResult> => {
    const read = readOrderResult((await admin.await(orderResultKey(order))).value ?? new Uint8Array());
    if (!read.ok) throw new Error(read.problem);
    return read.value;
  };

  test('a class gets its parameters as they are, and the outcome is that of the report', async () => {
    const data = { list: [null, nasty], "it's": 1e-7, $x: -1.5 };
    const typed = { share: new WholeFloat(4), count: 4, flag: false, any: '2.10' };
    const parameters = { file: file('nasty'), data, ...typed };
    expect(await resultOf(await give('nasty', 'ordered::write', parameters))).toMatchObject({
      outcome: 'changed',
    });
    expect(readFileSync(file('nasty'), 'utf8')).toBe(nasty);
    expect(readFileSync(file('nasty.typed'), 'utf8')).toBe('4.0 4 false 2.10');
    expect(await resultOf(await give('none', 'ordered::absent', {}))).toMatchObject({
      outcome: 'failed',
      cause: expect.stringContaining('ordered::absent') as string,
    });
  });

  test('a run continues while its relay is killed, and is not repeated by the next one', async () => {
    const order = await give('killed', 'ordered::wait', { file: file('killed'), from: 'shared/x' });
    await expect.poll(async () => (await admin.list('nodes/web1/waiting/*')).futures.length).toBe(1);
    await agents.stopRelay('web1', 'SIGKILL');
    agents.startRelay('web1');
    await expect.poll(async () => (await admin.list('nodes/web1/waiting/*')).futures.length).toBe(1);
    await admin.resolve('shared/x', 'now');
    const result = await resultOf(order);
    expect(readFileSync(file('killed'), 'utf8')).toBe('begun\n');
    expect(result).toMatchObject({ outcome: 'changed', runs: [expect.any(String)] });
  });

  test('a run that waits ends when it is cancelled, and the next one delivers the restart that was due', async () => {
    const parameters = { file: file('due'), from: 'shared/later' };
    const order = await give('cancelled', 'ordered::restart', parameters);
    const waiting = async (): Promise<number> => (await admin.list('nodes/web1/waiting/*')).futures.length;
    await expect.poll(waiting).toBe(1);
    const { stdout } = await run(['cancel', 'web1', '--profile', cluster.path('admin.yaml')]);
    expect(stdout).toBe('web1: 1 order cancelled\n');
    expect(await resultOf(order)).toMatchObject({ outcome: 'cancelled' });
    await expect.poll(waiting).toBe(0);
    expect(existsSync(file('due'))).toBe(false);
    await admin.resolve(parameters.from, 'now');
    expect(await resultOf(await give('next', 'ordered::restart', parameters))).toMatchObject({
      outcome: 'changed',
    });
    expect(readFileSync(file('due'), 'utf8')).toBe('restarted\n');
  });

  test('signed catalogs are applied one after the other, and nobody can read them in the store', async () => {
    // Facter must not ask a cloud's metadata service in tests: see test/support/ruby.
    const guard = '<%= Facter::Util::Resolvers::Http.method(:get_request).source_location.first %>';
    const content = `inline_template('${guard}')`;
    const secret = 'only-for-web1';
    const manifest = `file { '${file('first')}': content => ${content} }
      file { '${file('first')}.secret': content => '${secret}' }
      file { '${file('first')}.awaited': content => Deferred('futurestore::await', ['shared/signed']) }`;
    const first = await agents.compile('web1', manifest);
    const second = cluster.path('second.json');
    writeFileSync(second, readFileSync(first, 'utf8').replaceAll(file('first'), file('second')));
    const signed = ['--catalog', first, second, '--key', cluster.path('ops.key')];
    const ran = run(['run', 'web1', ...signed, '--profile', cluster.path('admin.yaml')]);
    await expect.poll(async () => (await admin.list('nodes/web1/waiting/*')).futures.length).toBe(1);
    const { futures } = await admin.list('**', { values: true, limit: 1000 });
    const packages = futures.filter(({ key }) => key.startsWith('shared/futurestore/'));
    const exposed = futures.filter(({ value }) => Buffer.from(value ?? []).includes(secret));
    expect([packages.length, exposed]).toEqual([2, []]);
    await admin.resolve('shared/signed', 'awaited');
    expect(await ran).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('run: web1 changed\n') as string,
      stderr: '',
    });
    for (const name of ['first', 'second']) {
      expect(readFileSync(file(name), 'utf8')).toMatch(/test\/support\/ruby\/without_metadata_services\.rb$/);
      expect(readFileSync(file(`${name}.secret`), 'utf8')).toBe(secret);
      expect(readFileSync(file(`${name}.awaited`), 'utf8')).toBe('awaited');
    }
    await expect.poll(async () => (await admin.list('shared/futurestore/**')).futures).toEqual([]);
  });
});
