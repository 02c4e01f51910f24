/** The files of scheduled snapshots. test/processes/upkeep.test.ts has real servers. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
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

test('a partial file is no backup', async () => {
  write(`${files.pathAt(day(5))}.0123abcd.partial`);
  expect(await files.newest(day(6))).toBeUndefined();
});

test('a server saves nothing until it has a leader', async () => {
  const leaders = [undefined, 2];
  const status = vi.fn(() => ({ leader: leaders.shift() }));
  const member = { status, addGauge() {}, addCounter: () => () => undefined } as unknown as RunningMember;
  const stopping = new AbortController();
  const self = { id: 1, name: 'one', peers: { host: 'one', port: 1 }, agents: 'wss://one:2' };
  const backups = new Backups(
    { publicKeys: [], directory, everyMs: 60_000, keep: 1 },
    { clusterId: cluster, self, dataDirectory: directory },
    { info() {}, warn() {} },
  );
  await new Promise((run) => {
    backups.start(member, { stopping: stopping.signal, run } as unknown as JobThreads);
  });
  stopping.abort();
  expect(status).toHaveBeenCalledTimes(2);
});
