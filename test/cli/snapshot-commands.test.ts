import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { readServerConfiguration, readServerFiles } from '../../src/cli/daemons/server-files.ts';
import type { SnapshotReadPart } from '../../src/protocol/index.ts';
import { FuturestoreError } from '../../src/protocol/index.ts';
import { asLogIndex, asTerm, initialConfiguration } from '../../src/store/raft/index.ts';
import { MemoryDisk, openMemoryStorage, openStorage } from '../../src/store/disk/index.ts';
import { Store } from '../../src/store/state/index.ts';
import { nowMs, runCommand, temporaryDirectory } from './support/command.ts';

const clusterId = '0123456789abcdef0123456789abcdef';
const session = 'ab'.repeat(16);
const principal = 'agents:web1';

let directory: ReturnType<typeof temporaryDirectory>;
const at = (...path: string[]): string => join(directory.path, ...path);
const run = (commandLine: string[], client = {}) =>
  runCommand(commandLine, { workingDirectory: directory.path, client });
/** Everything takes seconds. */
const runSlowly = (commandLine: string[], stderrIsTTY: boolean, client = {}) =>
  runCommand(commandLine, { workingDirectory: directory.path, client, stderrIsTTY, msPerLook: 1000 });

beforeEach(() => {
  directory = temporaryDirectory();
});
afterEach(() => directory.remove());

/** The record of a future with a secret value. */
const stateOfOneFuture = (): Store => {
  const store = new Store({ clusterId });
  const origin = { member: 1, incarnation: 1, request: 1 };
  const operation = {
    kind: 'resolve',
    key: 'nodes/web1/out/token',
    preconditions: {},
    value: Buffer.from('hunter2'),
    contentType: 'text/plain',
    sensitive: true,
    supersede: false,
  } as const;
  const commands = [
    { origin, kind: 'session_open', session, principal, graceMs: 5000, resume: false, connection: 1 },
    { origin, kind: 'write', session, principal, sequence: 1, answeredBelow: 1, operations: [operation] },
  ] as const;
  store.apply({ timeMs: nowMs, commands }, 1);
  return store;
};

/** The parts of a snapshot, as a server sends them. */
const snapshotParts = async (): Promise<SnapshotReadPart[]> => {
  const store = stateOfOneFuture();
  const point = { index: asLogIndex(1), term: asTerm(1) };
  const storage = await openMemoryStorage({ disk: new MemoryDisk(), identity: { clusterId, member: 1 } });
  await storage.write({
    hardState: { term: point.term, vote: undefined, commit: point.index },
    entries: [{ ...point, kind: 'empty', payload: new Uint8Array() }],
    stateWrites: store.takeStateWrites(),
    applied: point,
    sync: true,
  });
  const reader = await storage.openSnapshot(initialConfiguration([1]));
  const parts: SnapshotReadPart[] = [];
  for (let part = await reader.next(); part !== undefined; part = await reader.next()) {
    const { number, ...rest } = part;
    const { epoch, revision } = store;
    parts.push({ ...rest, ...point, snapshot: 5, part: number, clusterId, epoch, revision });
  }
  await reader.close();
  await storage.close();
  return parts;
};

const serving = (parts: readonly SnapshotReadPart[], error?: Error) => ({
  readSnapshot: async function* () {
    yield* parts;
    await Promise.resolve();
    if (error !== undefined) throw error;
  },
});

const saved = async (): Promise<void> => {
  const outcome = await run(['snapshot', 'save', 'backup'], serving(await snapshotParts()));
  expect(outcome).toMatchObject({ code: 0, stderr: '' });
};

test("restoring a Puppet site's snapshot into a directory explains how to restore the site", async () => {
  const siteId = createHash('sha256').update('futurestore futurestore').digest('hex').slice(0, 32);
  const parts = (await snapshotParts()).map((part) => ({ ...part, clusterId: siteId }));
  await run(['snapshot', 'save', 'backup'], serving(parts));
  const { code, stdout } = await run(['snapshot', 'restore', 'backup', 'copy', '--servers', '1']);
  expect([code, stdout]).toEqual([0, expect.stringContaining('futurestore::server::restore:')]);
  expect(stdout).not.toContain('agents need new certificates');
  // Every node could download an unencrypted snapshot from a module.
  expect(stdout).not.toContain('puppet:///');
});

test('without a directory, restore prints the Hiera entry, and says that nothing is restored', async () => {
  await run(['snapshot', 'save', 'backup'], serving(await snapshotParts()));
  expect(await run(['snapshot', 'restore', 'backup'])).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('futurestore::server::restore:'),
    stderr: expect.stringContaining('Nothing is restored yet'),
  });
  expect((await run(['snapshot', 'restore', 'missing'])).code).not.toBe(0);
});

describe('snapshot save', () => {
  test('writes a file that only its owner may read, and that verify accepts', async () => {
    const outcome = await run(['snapshot', 'save', 'backup'], serving(await snapshotParts()));
    expect(outcome).toMatchObject({ code: 0, stderr: '' });
    expect(outcome.calls[0]).toEqual([
      'readSnapshot',
      expect.objectContaining({ timeoutMs: 30_000, stale: false }),
    ]);
    expect(outcome.stdout).toMatch(
      new RegExp(
        `^${at('backup')} is saved: revision 1 of cluster ${clusterId} \\(epoch 1\\), saved at 2026-01-02T03:04:05\\.000Z, \\d records, \\d+ B\\n$`,
      ),
    );
    expect(statSync(at('backup')).mode & 0o777).toBe(0o600);
    const verified = await run(['snapshot', 'verify', 'backup', '--json']);
    expect(JSON.parse(verified.stdout)).toMatchObject({
      file: at('backup'),
      clusterId,
      epoch: 1,
      revision: 1,
      index: 1,
      term: 1,
      savedAt: '2026-01-02T03:04:05.000Z',
      bytes: statSync(at('backup')).size,
    });
    expect(verified.calls).toEqual([]);
    expect(verified.stdout + outcome.stdout).not.toContain('hunter2');
  });

  test('leaves no incomplete file behind', async () => {
    const lost = new FuturestoreError('UNAVAILABLE', 'the snapshot cannot be read on');
    const parts = (await snapshotParts()).map((part) => ({ ...part, last: false }));
    const broken = await run(['snapshot', 'save', 'backup'], serving(parts, lost));
    expect(broken).toMatchObject({ code: 6, stdout: '' });
    expect(broken.calls.filter(([method]) => method === 'readSnapshot')).toHaveLength(3);
    const cut = await run(['snapshot', 'save', 'backup'], serving(parts));
    expect(cut).toMatchObject({ code: 9, stderr: expect.stringContaining('the last part') });
    const none = await run(['snapshot', 'save', 'backup'], serving([]));
    expect(none.code).toBe(1);
    expect(readdirSync(directory.path)).toEqual([]);
  });

  test('starts again if the server has stopped', async () => {
    const parts = await snapshotParts();
    const lost = new FuturestoreError('UNAVAILABLE', 'the snapshot cannot be read on');
    let tries = 0;
    const readSnapshot = () => {
      tries += 1;
      return tries === 1 ? serving(parts, lost).readSnapshot() : serving(parts).readSnapshot();
    };
    expect((await run(['snapshot', 'save', 'backup'], { readSnapshot })).code).toBe(0);
    expect(readdirSync(directory.path)).toEqual(['backup']);
  });

  test('replaces a file only with --force', async () => {
    writeFileSync(at('backup'), 'the only backup');
    const refused = await run(['snapshot', 'save', 'backup']);
    expect(refused).toMatchObject({ code: 2, calls: [] });
    expect(refused.stderr).toMatch(/backup already exists: .* --force/);
    expect(readFileSync(at('backup'), 'utf8')).toBe('the only backup');
    const forced = await run(['snapshot', 'save', 'backup', '--force'], serving(await snapshotParts()));
    expect(forced.code).toBe(0);
    expect((await run(['snapshot', 'verify', 'backup'])).code).toBe(0);
  });
});

describe('snapshot verify', () => {
  test('says what is wrong with a damaged file, and where', async () => {
    await saved();
    const bytes = readFileSync(at('backup'));
    bytes[bytes.length - 60] = (bytes[bytes.length - 60] ?? 0) ^ 1;
    writeFileSync(at('backup'), bytes);
    const outcome = await run(['snapshot', 'verify', 'backup']);
    expect(outcome).toMatchObject({ code: 9, stdout: '' });
    expect(outcome.stderr).toContain(at('backup'));
  });

  test('of a missing file is a usage error', async () => {
    expect((await run(['snapshot', 'verify', 'nothing'])).code).toBe(2);
  });
});

describe('snapshot restore', () => {
  test('makes a new cluster with another id, whose servers have the data', async () => {
    await saved();
    const outcome = await run([
      'snapshot',
      'restore',
      'backup',
      'new',
      '--servers',
      '2',
      '--port',
      '9000',
      '--json',
    ]);
    expect(outcome).toMatchObject({ code: 0, stderr: '' });
    const made = JSON.parse(outcome.stdout) as { clusterId: string; serverConfigurations: string[] };
    expect(made).toMatchObject({
      epoch: 2,
      keys: 1,
      snapshot: { clusterId, revision: 1 },
      adminProfile: at('new', 'admin.yaml'),
      serverConfigurations: [1, 2].map((id) => at('new', `server-${id}`, 'server.yaml')),
    });
    expect(made.clusterId).not.toBe(clusterId);
    for (const [index, file] of made.serverConfigurations.entries()) {
      const configuration = readServerConfiguration(file);
      expect(configuration).toMatchObject({ clusterId: made.clusterId, join: false });
      expect(configuration.self.agents).toBe(`wss://127.0.0.1:${9000 + index}`);
      expect(() => readServerFiles(configuration, nowMs)).not.toThrow();
      const storage = await openStorage({
        directory: configuration.dataDirectory,
        identity: { clusterId: made.clusterId, member: index + 1 },
      });
      expect(storage.recovered.snapshot?.configuration.voters).toEqual([1, 2]);
      await storage.close();
    }
    expect(readdirSync(directory.path).toSorted()).toEqual(['backup', 'new']);
  });

  test.each(['init', 'snapshot restore backup'])(
    'a shell can run the commands that %s prints',
    async (command) => {
      await saved();
      const name = "Ann's $new cluster";
      const { stdout } = await run([...command.split(' '), name, '--servers', '1']);
      const script = [
        'futurestore() { echo "$3"; }',
        ...(stdout.match(/^ +futurestore (server|status) .*/gm) ?? []),
      ];
      expect(spawnSync('sh', ['-c', script.join('\n')], { encoding: 'utf8' }).stdout).toBe(
        `${at(name, 'server-1', 'server.yaml')}\n${at(name, 'admin.yaml')}\n`,
      );
    },
  );

  test('says what to do next', async () => {
    await saved();
    const { stdout } = await run(['snapshot', 'restore', 'backup', 'new', '--servers', '1']);
    expect(stdout).toContain(`from revision 1 of cluster ${clusterId}, with 1 key`);
    expect(stdout).toContain(`futurestore server --config ${at('new', 'server-1', 'server.yaml')}\n`);
    expect(stdout).toMatch(/policy\.yaml is the default: replace it with your own/);
    expect(stdout).toContain('agents need new certificates');
    expect(stdout).not.toMatch(/cancelled|paused/);
  });

  test("the guide's script keeps the old files, moves no others, and can be run again until it has started a server", async () => {
    await saved();
    await run(['snapshot', 'restore', 'backup', 'restored', '--servers', '1']);
    for (const old of ['cluster', 'etc/futurestore']) await run(['init', old, '--servers', '1']);
    const state = 'var/lib/futurestore-server';
    const others = [
      'backups/theirs',
      'data/lost+found/theirs',
      'data/theirs.log',
      'data-2026-copy/CURRENT',
    ].map((name) => at(state, name));
    for (const file of [
      ...others,
      at(state, 'data/000900.ldb'),
      at(state, 'data-4/CURRENT'),
      at('root/.profile'),
    ]) {
      mkdirSync(dirname(file), { recursive: true });
      writeFileSync(file, 'old');
    }
    const authorityOf = (place: string): string => readFileSync(at(place, 'ca/servers.pem'), 'utf8');
    const [ofHost, ofOld, ofNew] = ['etc/futurestore', 'cluster', 'restored'].map(authorityOf);
    const packed = await run(['host-files', 'server-1', '--dir', 'restored', '--with-data']);
    const script = (
      readFileSync('docs/guides/backup.md', 'utf8')
        .split('```')
        .find((block) => block.includes('--with-data')) ?? ''
    )
      .replaceAll('1 2 3', '1')
      .replaceAll(/ \/(?=etc|root|var|")/g, ` ${directory.path}/`);
    /** `hostFilesCode`: 1 if the archive is cut off. */
    const follow = (time: number, bytes: Uint8Array, hostFilesCode = 0): string => {
      writeFileSync(at('server-1.tar'), bytes);
      const standIns = `futurestore() { [ $1 = status ] || { cat server-1.tar; return ${hostFilesCode}; }; }
        ssh() { (shift; eval "$*"); }; systemctl() { echo "$1"; }; date() { echo ${time}; }`;
      return spawnSync('bash', ['-c', standIns + script], { cwd: directory.path, encoding: 'utf8' }).stdout;
    };

    expect(follow(1, packed.stdoutBytes.subarray(0, -1024), 1)).toBe('disable\n');
    expect(authorityOf('cluster')).toBe(ofOld);
    expect(follow(2, packed.stdoutBytes)).toBe('disable\nenable\n');
    expect(follow(3, packed.stdoutBytes)).toMatch(/^There is no restored.*\n$/);

    expect(readdirSync(at(state, 'data'))).toContain('CURRENT');
    expect(readdirSync(at(state, 'data'))).not.toContain('000900.ldb');
    expect(readdirSync(at('root/before-restore-1/data'))).toEqual(['000900.ldb']);
    // A later replacement gets this directory, and would not start with the old cluster's data.
    expect(readdirSync(at(state, 'data-4'))).toEqual([]);
    expect(readdirSync(at('root/before-restore-1/data-4'))).toEqual(['CURRENT']);
    expect(others.map((file) => readFileSync(file, 'utf8'))).toEqual(others.map(() => 'old'));
    expect(
      ['root/before-restore-1/settings', 'cluster-before-restore-2', 'cluster', 'etc/futurestore'].map(
        authorityOf,
      ),
    ).toEqual([ofHost, ofOld, ofNew, ofNew]);
    expect(await run(['host-files', 'server-1', '--dir', 'cluster', '--with-data'])).toMatchObject({
      code: 2,
    });
  });

  test('of a damaged file, or into a directory that is not empty, leaves nothing behind', async () => {
    await saved();
    mkdirSync(at('used'));
    writeFileSync(at('used', 'something'), '');
    const used = await run(['snapshot', 'restore', 'backup', 'used']);
    expect(used).toMatchObject({ code: 2, stderr: expect.stringContaining('is not empty') });
    const swapped = await run(['snapshot', 'restore', 'new', 'backup']);
    expect(swapped).toMatchObject({ code: 2, stderr: expect.stringContaining('specify the snapshot first') });
    writeFileSync(at('backup'), readFileSync(at('backup')).subarray(0, -1));
    expect((await run(['snapshot', 'restore', 'backup', 'new'])).code).toBe(9);
    expect(readdirSync(directory.path).toSorted()).toEqual(['backup', 'used']);
    expect(readdirSync(at('used'))).toEqual(['something']);
  });
});

describe('an encrypted snapshot', () => {
  const newKey = async (file: string): Promise<string> => {
    const made = await run(['snapshot', 'new-key', file, '--json']);
    expect(made).toMatchObject({ code: 0, stderr: '' });
    expect(statSync(at(file)).mode & 0o777).toBe(0o600);
    return (JSON.parse(made.stdout) as { publicKey: string }).publicKey;
  };
  const savedFor = async (...keys: string[]) => {
    const options = keys.flatMap((key) => ['--to-key', key]);
    return run(['snapshot', 'save', 'backup', ...options], serving(await snapshotParts()));
  };

  test('is saved with the public key, verified without a key, and restored with the secret one', async () => {
    const publicKey = await newKey('backup.key');
    expect(await savedFor(publicKey)).toMatchObject({
      code: 0,
      stdout: expect.stringContaining(
        `is saved, encrypted for ${publicKey}: revision 1 of cluster ${clusterId}`,
      ),
    });
    expect(readFileSync(at('backup')).includes('hunter2')).toBe(false);
    for (const key of [[], ['--key', 'backup.key']]) {
      const { code, stdout } = await run(['snapshot', 'verify', 'backup', ...key]);
      expect([code, stdout]).toEqual([
        0,
        expect.stringContaining(`is intact, encrypted for ${publicKey}: revision 1`),
      ]);
    }
    expect((await run(['check-config', 'backup'])).stdout).toContain('a snapshot');
    const restored = await run(['snapshot', 'restore', 'backup', 'new', '--key', 'backup.key', '--json']);
    expect(restored).toMatchObject({ code: 0, stderr: '' });
    expect(JSON.parse(restored.stdout)).toMatchObject({ keys: 1, snapshot: { clusterId, revision: 1 } });
  });

  test('is not restored without its key, nor with another one, and a plain one is not restored with a key', async () => {
    const publicKey = await newKey('backup.key');
    await newKey('other.key');
    await savedFor(publicKey);
    const restore = ['snapshot', 'restore', 'backup', 'new'];
    expect(await run(restore)).toMatchObject({ code: 2, stderr: expect.stringContaining('--key') });
    expect(await run([...restore, '--key', 'other.key'])).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(`encrypted for ${publicKey}`),
    });
    expect((await run(['snapshot', 'verify', 'backup', '--key', 'other.key'])).code).toBe(2);
    expect((await run(['snapshot', 'save', 'backup', '--force'], serving(await snapshotParts()))).code).toBe(
      0,
    );
    expect(await run([...restore, '--key', 'backup.key'])).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('it is not encrypted'),
    });
    expect(readdirSync(directory.path).toSorted()).toEqual(['backup', 'backup.key', 'other.key']);
  });

  test('can be saved for the keys in a file, but needs public ones', async () => {
    const publicKey = await newKey('backup.key');
    writeFileSync(at('team'), `# who may restore\n${publicKey}\n\n${await newKey('other.key')}\n`);
    expect((await savedFor('team')).code).toBe(0);
    expect((await run(['snapshot', 'verify', 'backup', '--key', 'other.key'])).code).toBe(0);
    const fromWindows = `\uFEFF${readFileSync(at('other.key'), 'utf8').replaceAll('\n', '\r\n')}`;
    writeFileSync(at('windows.key'), fromWindows, 'utf16le');
    expect((await run(['snapshot', 'verify', 'backup', '--key', 'windows.key'])).code).toBe(0);
    const secretKey = /^AGE-SECRET-KEY-.*$/m.exec(readFileSync(at('backup.key'), 'utf8'))?.[0] ?? '';
    for (const [key, said] of [
      ['backup.key', `use --to-key ${publicKey}`],
      [secretKey, 'needs the public key'],
      [`${publicKey}x`, 'is truncated or mistyped'],
      ['nothing', 'cannot read the keys'],
    ] as const) {
      const refused = await run(['snapshot', 'save', 'more', '--to-key', key]);
      expect(refused).toMatchObject({ code: 2, calls: [], stderr: expect.stringContaining(said) });
      expect(refused.stderr).not.toContain(secretKey.slice(15));
    }
  });

  test('new-key never replaces a key', async () => {
    await newKey('backup.key');
    const before = readFileSync(at('backup.key'), 'utf8');
    expect((await run(['snapshot', 'new-key', 'backup.key'])).code).toBe(2);
    expect(readFileSync(at('backup.key'), 'utf8')).toBe(before);
  });
});

test('an interrupted save or restore leaves no part of the values behind', async () => {
  const parts = await snapshotParts();
  await saved();
  const interrupted = new AbortController();
  const client = {
    readSnapshot: async function* ({ signal }: { readonly signal?: AbortSignal }) {
      yield* parts;
      interrupted.abort();
      signal?.throwIfAborted();
    },
  };
  const options = { workingDirectory: directory.path, client, interruption: interrupted.signal };
  for (const words of [
    ['save', 'second'],
    ['restore', 'backup', 'new'],
  ]) {
    const outcome = await runCommand(['snapshot', ...words], options);
    expect(outcome).toMatchObject({ code: 1, stderr: 'futurestore: interrupted: nothing was created\n' });
    expect(readdirSync(directory.path)).toEqual(['backup']);
  }
});

test('long work with a snapshot says on a terminal how far it is, and leaves nothing there', async () => {
  const parts = await snapshotParts();
  const steps = [
    [['snapshot', 'save', 'backup'], /\d+ B saved/],
    [['snapshot', 'verify', 'backup'], /100 % of the file verified/],
    [['snapshot', 'restore', 'backup', 'new'], /33 % of the servers' data restored.*100 %/s],
  ] as const;
  for (const [command, said] of steps) {
    const { code, stderr } = await runSlowly([...command], true, serving(parts));
    expect(code).toBe(0);
    expect(stderr).toMatch(said);
    expect(stderr.endsWith('\r\u001b[K')).toBe(true);
  }
  expect(await runSlowly(['snapshot', 'verify', 'backup'], false)).toMatchObject({ code: 0, stderr: '' });
});
