/** What a real Puppet does with a stored value: one from another machine, one that loses its protection, and one that must go. */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { textOf, type Client } from '../../src/client/index.ts';
import { eventually, ProcessCluster, run } from '../support/process-cluster.ts';
import { PuppetAgents, puppetVersion } from '../support/puppet-agents.ts';

describe.skipIf(!puppetVersion)(`publishers of Puppet ${puppetVersion}`, () => {
  let cluster: ProcessCluster;
  let agents: PuppetAgents;
  let admin: Client;

  beforeAll(async () => {
    cluster = await ProcessCluster.start({ servers: 1 });
    agents = new PuppetAgents(cluster);
    // No publisher is skipped because an earlier one has failed.
    await agents.add('db', 'publish_first: true\n');
    admin = await cluster.connect();
  });
  afterAll(async () => {
    await agents?.close();
    await cluster?.close();
  });

  const keyOf = (name: string): string => `nodes/db/out/${name}`;
  const work = (name: string): string => agents.path('db', 'work', name);
  const stateFile = (): string => agents.path('db', 'var', 'state', 'state.yaml');
  const apply = async (manifest: string, expected: number, ...args: string[]): Promise<string> => {
    const { code, output } = await agents.apply('db', manifest, { args }).ended;
    expect(code, output).toBe(expected);
    return output;
  };
  /** As the node reads it. */
  const value = async (name: string): Promise<string> =>
    (await run(['get', keyOf(name), '--profile', cluster.path('agents', 'db.yaml')])).stdout.trim();
  /** Its command counts its runs, and prints the password. */
  const publisher = (name: string, more = ''): string =>
    `futurestore_value { '${keyOf(name)}': command => 'printf x >> ${work(name)}; cat ${work('password')}', ${more} }\n`;
  const retitled = (name: string): string =>
    publisher(name, `key => '${keyOf(name)}'`).replace(keyOf(name), 'other');
  const runsOf = (name: string): number => (existsSync(work(name)) ? readFileSync(work(name)).length : 0);
  const setPassword = (password: string): void => writeFileSync(work('password'), password);
  const deletion = (name: string): string => `run 'futurestore delete ${keyOf(name)}'`;
  const duringOutage = async (block: () => Promise<unknown>): Promise<void> => {
    await cluster.kill(1);
    await agents.connected('db', false);
    await block();
    cluster.startServer(1);
    await agents.connected('db');
    // The relay sends its writes in order.
    const sent = await run(['resolve', keyOf('sent'), 'x'], {
      env: { FUTURESTORE_SOCKET: agents.socket('db') },
    });
    expect(sent.code, sent.stderr).toBe(0);
  };

  test('a rebuilt machine runs its commands, and fails instead of replacing a different value', async () => {
    const kinds = { plain: '', secret: "sensitive => true, ttl => '1h'", sealed: "sealed_for => 'db'" };
    const names = [...Object.keys(kinds), 'notified'];
    const manifest = Object.entries(kinds)
      .map(([name, more]) => publisher(name, more))
      .join('');
    const all = manifest + publisher('notified');
    setPassword('old-s3cr3t');
    await apply(all, 2);
    await apply(all, 0);
    expect(names.map(runsOf)).toEqual([1, 1, 1, 1]);
    expect(readFileSync(stateFile(), 'utf8')).not.toContain('s3cr3t');

    // The same output makes a new record.
    rmSync(stateFile());
    await apply(all, 0);
    await apply(all, 0);
    expect(names.map(runsOf)).toEqual([2, 2, 2, 2]);

    rmSync(stateFile());
    setPassword('new-s3cr3t');
    expect(await apply(all, 0, '--noop')).toContain('no record of publishing the stored value');
    expect(names.map(runsOf)).toEqual([2, 2, 2, 2]);
    for (const failing of [all, `${manifest} notify { 'installed': } ~> ${publisher('notified')}`]) {
      const output = await apply(failing, failing === all ? 4 : 6);
      for (const name of names) expect(output).toContain(deletion(name));
      expect(output).not.toContain('s3cr3t');
    }
    for (const name of names) {
      expect(await value(name), name).toBe('old-s3cr3t');
      await admin.delete(keyOf(name));
    }
    await apply(all, 2);
    for (const name of names) expect(await value(name), name).toBe('new-s3cr3t');
  });

  test('a value that has gone back to an earlier output, as after a restore, fails', async () => {
    setPassword('first');
    await apply(publisher('restored'), 2);
    setPassword('second');
    await apply(`notify { 'rotate': } ~> ${publisher('restored')}`, 2);
    expect(await value('restored')).toBe('second');
    await admin.resolve(keyOf('restored'), 'first', { supersede: true });
    expect(await apply(publisher('restored'), 4)).toContain(deletion('restored'));
  });

  test('a record of version 0.5 covers the stored value, so an upgrade runs no command', async () => {
    setPassword('first');
    await apply(retitled('upgraded'), 2);
    const key = keyOf('upgraded');
    const record = readFileSync(stateFile(), 'utf8').replace(
      `futurestore ${key}:`,
      `Futurestore_value[${key}]:`,
    );
    const older = record.replaceAll(/^ {4}outputs:\n(?: {4}- .*\n)+ {4}generation: \d+\n/gm, '');
    expect([record.includes('outputs'), older.includes('outputs')]).toEqual([true, false]);
    writeFileSync(stateFile(), older);
    setPassword('second');
    await apply(publisher('upgraded'), 0);
    expect([runsOf('upgraded'), await value('upgraded')]).toEqual([1, 'first']);
    // From then on, the record identifies the value.
    await admin.resolve(keyOf('upgraded'), 'another', { supersede: true });
    await apply(publisher('upgraded'), 4);
  });

  test("the record survives a new title, and Puppet's pruning of resources that it no longer sees", async () => {
    setPassword('first');
    await apply(publisher('kept'), 2);
    setPassword('second');
    await apply('', 0, '--statettl', '1');
    await apply(retitled('kept'), 0);
    expect(runsOf('kept')).toBe(1);
  });

  test('the record survives a run that is killed after publishing', async () => {
    setPassword('first');
    const killed = agents.apply('db', `${publisher('killed')} -> futurestore_wait { '${keyOf('never')}': }`);
    await eventually('the value is published', async () => (await value('killed')) === 'first');
    process.kill(killed.pid, 'SIGKILL');
    await killed.ended;
    await apply(publisher('killed'), 0);
    expect(runsOf('killed')).toBe(1);
  });

  test('a value keeps its protection until its key is deleted', async () => {
    setPassword('first');
    const manifest = (sealed: string, sensitive: string): string =>
      `${publisher('unsealed', sealed)} ${publisher('exposed', sensitive)}
       futurestore_value { '${keyOf('literal')}': value => 'x', ${sealed} }`;
    const names = ['unsealed', 'exposed', 'literal'];
    await apply(manifest("sealed_for => 'db'", 'sensitive => true'), 2);
    const lowered = manifest('sensitive => true', '');
    const output = await apply(lowered, 4);
    for (const name of names) expect(output).toContain(`${deletion(name)} to drop the protection`);
    expect([runsOf('unsealed'), runsOf('exposed')]).toEqual([1, 1]);
    for (const name of names) await admin.delete(keyOf(name));
    await apply(lowered, 2);
    const futures = await Promise.all(names.map((name) => admin.get(keyOf(name))));
    expect(futures.map((one) => one && [textOf(one), one.sensitive])).toEqual([
      ['first', true],
      ['first', false],
      ['x', true],
    ]);
  });

  test('ensure => absent deletes a key in any state, and neither declares nor rejects it', async () => {
    await admin.resolve(keyOf('gone/resolved'), 'x', { sensitive: true });
    await admin.reject(keyOf('gone/rejected'), 'no');
    await admin.declare(keyOf('gone/pending'));
    const manifest = `futurestore_value {
      default: ensure => absent;
      '${keyOf('gone/resolved')}': command => 'printf x >> ${work('gone')}', sealed_for => 'nobody';
      '${keyOf('gone/rejected')}': source => '/nowhere';
      ['${keyOf('gone/pending')}', '${keyOf('gone/absent')}']: ;
    }`;
    const left = async (): Promise<number> => (await admin.list(keyOf('gone/*'))).futures.length;
    const preview = await apply(manifest, 0, '--noop');
    expect([preview.match(/should be 'absent'/g)?.length, await left()]).toEqual([3, 3]);
    expect((await apply(manifest, 2)).match(/ensure: deleted/g)).toHaveLength(3);
    await apply(manifest, 0);
    await apply(`exec { '/bin/false': } -> ${manifest}`, 4);
    expect([await left(), runsOf('gone')]).toEqual([0, 0]);
  });

  test('an outage queues a deletion once, and leaves the records of commands right', async () => {
    setPassword('first');
    await apply(publisher('steady'), 2);
    for (const name of ['leaves', 'foreign']) await admin.resolve(keyOf(name), 'of another machine');
    const absent = `futurestore_value { ['${keyOf('leaves')}', '${keyOf('left')}']: ensure => absent }`;
    const own = `${absent} ${publisher('steady')} ${publisher('queued')}`;
    await duringOutage(async () => {
      setPassword('second');
      expect(await apply(own + publisher('foreign'), 2)).toContain('deleted (queued: no server is reachable');
      setPassword('third');
      await apply(own, 0);
    });
    expect(await admin.get(keyOf('leaves'))).toBeUndefined();
    await apply(own, 0);
    expect([await value('steady'), await value('queued')]).toEqual(['first', 'second']);
    expect(await apply(publisher('foreign'), 4)).toContain(deletion('foreign'));
  });

  test('a node with a new key seals its own output again, unless it has also lost its record', async () => {
    const newKey = async (): Promise<void> => {
      await agents.stopRelay('db', 'SIGTERM');
      const key = 'nodes/db/relay/certificate';
      const before = await admin.get(key);
      for (const file of ['db.pem', 'db.key', 'db.yaml']) rmSync(cluster.path('agents', file));
      await agents.add('db');
      await admin.await([key], { leastGeneration: (before?.generation ?? 0) + 1 });
    };
    const manifest = publisher('rekeyed', "sealed_for => 'db'");
    setPassword('first');
    await apply(manifest, 2);
    await newKey();
    await apply(manifest, 2);
    expect(await value('rekeyed')).toBe('first');
    await newKey();
    rmSync(stateFile());
    expect(await apply(manifest, 4)).toMatch(/cannot open it.*futurestore delete/);
    expect([runsOf('rekeyed'), (await admin.get(keyOf('rekeyed')))?.generation]).toEqual([2, 2]);
  });
});
