/** The schedule and retention of backups on a machine whose clock is set back. Time is virtual, and the files are real. */
import { mkdirSync, readdirSync, utimesSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { expect, onTestFinished, test, vi } from 'vitest';
import { BackupFiles } from '../../src/cli/daemons/upkeep/backup-files.ts';
import { Backups } from '../../src/cli/daemons/upkeep/backups.ts';
import type { JobThreads } from '../../src/cli/daemons/upkeep/job-threads.ts';
import { saveBackup, type BackupJob } from '../../src/cli/daemons/upkeep/save-backup.ts';
import type { RunningMember } from '../../src/store/index.ts';
import { snapshotParts } from '../store/disk/support.ts';
import { temporaryDirectory } from './support/command.ts';

const [minuteMs, yearMs] = [60_000, 365 * 86_400_000];
const [everyMs, keep] = [4 * minuteMs, 3];
const clusterId = 'a'.repeat(32);

async function machine() {
  const root = temporaryDirectory();
  onTestFinished(() => root.remove());
  const [directory, dataDirectory] = [join(root.path, 'backups'), join(root.path, 'data')];
  for (const path of [directory, dataDirectory]) mkdirSync(path);
  const publicKeys = [await identityToRecipient(await generateX25519Identity())];
  const [part] = await snapshotParts(9, 3, new Map([['f/a', 'b']]));
  const answer = { ...part, part: 0, snapshot: 1, clusterId, epoch: 1, revision: 1, index: 9, term: 3 };
  const client = { ask: () => Promise.resolve({ part: answer }) } as unknown as Parameters<
    typeof saveBackup
  >[0];
  const time = { elapsedMs: 0, offsetMs: Date.UTC(2030, 0, 1) };
  const spies = [
    vi.spyOn(Date, 'now').mockImplementation(() => time.offsetMs + time.elapsedMs),
    vi.spyOn(performance, 'now').mockImplementation(() => time.elapsedMs),
  ];
  onTestFinished(() => spies.forEach((spy) => spy.mockRestore()));
  const saved: { readonly name: string; readonly elapsedMs: number }[] = [];
  const run = async (job: BackupJob): Promise<void> => {
    // Another disk, so that the free space of this machine is irrelevant.
    await saveBackup(client, { ...job, dataDirectory: '/dev' });
    saved.push({ name: basename(job.file), elapsedMs: time.elapsedMs });
  };
  const member = { status: () => ({ leader: 1 }) } as unknown as RunningMember;
  const self = { id: 1, name: 'one', peers: { host: 'one', port: 1 }, agents: 'wss://one:2' };
  const server = { clusterId, self, dataDirectory, file: join(root.path, 'server.yaml'), join: false };
  const start = () => new Backups({ publicKeys, directory, everyMs, keep }, server, { info() {}, warn() {} });
  const createData = (): void => {
    writeFileSync(join(dataDirectory, 'LOCK'), '');
    utimesSync(join(dataDirectory, 'LOCK'), Date.now() / 1000, Date.now() / 1000);
  };
  createData();
  const runFor = async (backups: Backups, ms: number): Promise<void> => {
    const endMs = time.elapsedMs + ms;
    while (time.elapsedMs < endMs) {
      const delayMs = await backups.saveIfDue(member, { run } as unknown as JobThreads);
      time.elapsedMs += delayMs;
    }
  };
  return { directory, time, saved, start, createData, runFor, present: () => readdirSync(directory).sort() };
}

const namesOf = (saved: readonly { readonly name: string }[]): string[] =>
  saved.map(({ name }) => name).sort();

test.each([
  ['by less than the last backup’s age', 2 * minuteMs, false],
  ['to the second of an earlier backup', everyMs + 3 * minuteMs, false],
  ['by several intervals', 2.5 * everyMs, true],
  ['to before the data was created', yearMs, false],
  ['to before the data was created, with restarts', yearMs, true],
])('backups keep their interval and number if the clock is set back %s', async (_, backMs, restarts) => {
  const { time, saved, start, runFor, present } = await machine();
  let backups = start();
  await runFor(backups, 3 * everyMs + 3 * minuteMs);
  const before = saved.length;
  time.offsetMs -= backMs;
  for (let round = 0; round < 10; round += 1) {
    if (restarts) backups = start();
    await runFor(backups, everyMs / 2);
    expect(present()).toEqual(namesOf(saved.slice(-keep)));
    expect(backups.warnings).toEqual([]);
  }
  const gaps = saved
    .slice(before)
    .map(({ elapsedMs }, at) => elapsedMs - (saved[before + at - 1]?.elapsedMs ?? 0));
  expect(gaps[0]).toBeLessThanOrEqual(everyMs);
  expect(gaps.slice(1)).toEqual([everyMs, everyMs, everyMs, everyMs]);

  time.offsetMs += backMs;
  await runFor((backups = start()), everyMs);
  expect([present(), backups.warnings], 'once it is corrected').toEqual([namesOf(saved.slice(-keep)), []]);
});

test.each([
  ['was right', 0, 0],
  ['was ahead for a while', yearMs, 0],
  ['is set back', 0, yearMs],
])("an earlier cluster's backups are kept if the clock %s", async (_, aheadMs, backMs) => {
  const { time, saved, start, createData, runFor, present } = await machine();
  time.offsetMs += aheadMs;
  await runFor(start(), everyMs);
  time.offsetMs -= aheadMs;
  await runFor(start(), 3 * everyMs);
  const earlier = present();
  time.offsetMs -= backMs;
  createData();
  const backups = start();
  await runFor(backups, 4 * everyMs);
  expect(present()).toEqual([...earlier, ...namesOf(saved.slice(-keep))].sort());
  expect(backups.warnings).toEqual([expect.stringContaining("older than this server's data")]);
});

test('the files of an earlier release that are dated in the future displace none, and are deleted in their turn', async () => {
  const { directory, saved, start, runFor, present } = await machine();
  const files = new BackupFiles(directory, clusterId, 1);
  const earlier = [-1, 100, 101].map((intervals) => {
    const path = files.pathAt(Date.now() + intervals * everyMs);
    writeFileSync(path, '');
    return basename(path);
  });
  await runFor(start(), 2 * everyMs);
  expect(present()).toEqual([...earlier, ...namesOf(saved)].sort());
  await runFor(start(), everyMs);
  expect(present()).toEqual(namesOf(saved));
});
