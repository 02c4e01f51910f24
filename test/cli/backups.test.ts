/** The files of scheduled snapshots. test/processes/upkeep.test.ts has real servers. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { BackupDirectory } from '../../src/cli/daemons/upkeep/backup-directory.ts';
import { BackupFiles } from '../../src/cli/daemons/upkeep/backup-files.ts';
import { Backups } from '../../src/cli/daemons/upkeep/backups.ts';
import type { JobThreads } from '../../src/cli/daemons/upkeep/job-threads.ts';
import type { RunningMember } from '../../src/store/index.ts';

const cluster = 'a'.repeat(32);
const day = (number: number): number => Date.UTC(2030, 0, number, 2, 30, 5);
let directory: string;
let files: BackupFiles;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'futurestore-backups-'));
  files = new BackupFiles(directory, cluster, 1);
});
afterEach(() => rmSync(directory, { recursive: true }));

const write = (...paths: readonly string[]): readonly string[] =>
  paths.map((path) => {
    writeFileSync(path, '');
    return basename(path);
  });
const present = (): readonly string[] => readdirSync(directory).sort();

test('retention deletes the oldest snapshots of this server, and nothing else', async () => {
  write(files.pathAt(day(2)), files.pathAt(day(3)), `${files.pathAt(day(6))}.0123abcd.partial`);
  const kept = write(
    files.pathAt(day(4)),
    files.pathAt(day(5)),
    new BackupFiles(directory, cluster, 11).pathAt(day(1)),
    new BackupFiles(directory, 'b'.repeat(32), 1).pathAt(day(1)),
    `${files.pathAt(day(1))}.keep`,
    join(directory, 'by-hand.age'),
    join(directory, 'by-hand.age.0123abcd.partial'),
  );
  mkdirSync(files.pathAt(day(1)));
  await files.removePartial();
  await files.prune(day(5), 2);
  expect(present()).toEqual([...kept, basename(files.pathAt(day(1)))].sort());
});

test('files from a clock that was ahead neither delay a backup nor displace it', async () => {
  const all = write(files.pathAt(day(5)), files.pathAt(day(20)), files.pathAt(day(21)));
  expect(await files.newest(day(6))).toBe(day(5));
  await files.prune(day(5) + 999, 1);
  expect(present()).toEqual(all);
});

test("an unreadable snapshot from before the server's data is kept", async () => {
  writeFileSync(files.pathAt(day(1)), 'age-encryption.org/v1\n');
  write(files.pathAt(day(3)), files.pathAt(day(4)));
  await new BackupFiles(directory, cluster, 1, () => day(2)).prune(day(4), 1);
  expect(present()).toEqual([1, 4].map((date) => basename(files.pathAt(day(date)))));
});

test('a partial file is no backup', async () => {
  write(`${files.pathAt(day(5))}.0123abcd.partial`);
  expect(await files.newest(day(6))).toBeUndefined();
});

test('a server waits for a leader, and deletes the snapshots beyond keep before it saves', async () => {
  const [newest] = write(...[3, 2, 1].map((date) => files.pathAt(Date.UTC(2020, 0, date))));
  const leaders = [undefined, 2];
  const status = vi.fn(() => ({ leader: leaders.shift() }));
  const member = { status, addGauge() {}, addCounter: () => () => undefined } as unknown as RunningMember;
  const stopping = new AbortController();
  const self = { id: 1, name: 'one', peers: { host: 'one', port: 1 }, agents: 'wss://one:2' };
  const backups = new Backups(
    { publicKeys: [], directory, everyMs: 60_000, keep: 1 },
    { clusterId: cluster, self, dataDirectory: directory, file: join(directory, 'server.yaml'), join: false },
    { info() {}, warn() {} },
  );
  await backups.load();
  expect(backups.newestAtMs, 'known before the first status').toBe(Date.UTC(2020, 0, 3));
  await new Promise((run) => {
    backups.start(member, { stopping: stopping.signal, run } as unknown as JobThreads);
  });
  stopping.abort();
  expect(status).toHaveBeenCalledTimes(2);
  expect(present()).toEqual([newest]);
});

/** A backup directory on a machine with the empty mount point `my nas`. */
const backupsIn = (
  path: string,
  fstab = '',
  isMounted?: (path: string) => Promise<boolean>,
): BackupDirectory => {
  mkdirSync(join(directory, 'my nas'));
  symlinkSync('my nas', join(directory, 'link'));
  writeFileSync(
    join(directory, 'fstab'),
    `/dev/a / ext4 defaults\n${fstab.replace('NAS', `${directory}/my\\040nas`).replace('LINK', `${directory}/link`)}\n`,
  );
  return new BackupDirectory(
    join(directory, path),
    join(directory, 'server/data'),
    join(directory, 'fstab'),
    isMounted,
  );
};

test.each([
  ['my nas/backups/futurestore', '', 'my nas/backups does not exist'],
  ['my nas/futurestore', 'host:/a NAS nfs nofail 0 0', 'my nas is not mounted'],
  ['link/futurestore', 'host:/a NAS nfs', 'my nas is not mounted'],
  ['link/futurestore', 'host:/a LINK nfs', 'my nas is not mounted'],
  ['my nas', '  host:/a\tNAS/\tnfs', 'my nas/ is not mounted'],
])('%s is refused while its share is not mounted', async (path, fstab, problem) => {
  await expect(backupsIn(path, fstab).prepare()).rejects.toThrow(problem);
  expect(readdirSync(join(directory, 'my nas'))).toEqual([]);
});

test.each([
  ['server/saved/daily', ''],
  ['my nas 2', 'host:/a NAS nfs'],
  ['my nas/futurestore', '#host:/a NAS nfs'],
  ['my nas/futurestore', '/srv NAS none rw,bind'],
])('%s is created, with "%s" in fstab', async (path, fstab) => {
  await backupsIn(path, fstab).prepare();
  expect(readdirSync(join(directory, path))).toEqual([]);
});

test('a share that disappears is refused until it is back, even if fstab does not list it', async () => {
  const mounted = new Set<string>();
  const backups = backupsIn('my nas/futurestore', '', (path) => Promise.resolve(mounted.has(path)));
  mounted.add(join(directory, 'my nas'));
  await backups.prepare();
  mounted.clear();
  await expect(backups.prepare()).rejects.toThrow('my nas is not mounted');
  mounted.add(join(directory, 'my nas'));
  await backups.prepare();
});
