/** A relay whose directory is damaged sends and serves nothing that nobody wrote, and reports what it has lost. */
import { cpSync, mkdtempSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Level } from 'level';
import { describe, expect, onTestFinished, test } from 'vitest';
import { checkSocket } from '../../src/cli/doctor/relay.ts';
import { openLevel } from '../../src/relay/state-database.ts';
import { silentLogger } from '../../src/store/server/index.ts';
import { crash } from '../store/disk/crash.ts';
import { deleteLogs, filesOf, flipBit, flipText } from '../support/damaged-files.ts';
import { isLong } from '../support/length.ts';
import { eventually, Site } from './support/site.ts';

const temporary = (): string => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-relay-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
};

const queued = (number: number): string => `queue/${String(number).padStart(16, '0')}`;
const writes = (count: number, length = 0): Map<string, string> =>
  new Map(
    Array.from({ length: count }, (_, at) => [queued(at + 1), `"write ${at + 1}${'.'.repeat(length)}"`]),
  );

/** Writes each record in a batch of its own. */
const stored = async (records: ReadonlyMap<string, string | undefined>, directory = temporary()) => {
  const database = await openLevel(directory);
  for (const record of records) await database.write(new Map([record]), { sync: true });
  return { directory, database };
};

const stopped = async (records: ReadonlyMap<string, string>): Promise<string> => {
  const { directory, database } = await stored(records);
  await database.close();
  return directory;
};

/** Starts and stops. */
const found = async (directory: string, prefix = 'queue/') => {
  const database = await openLevel(directory);
  const records = new Map<string, string>();
  for await (const [name, text] of database.entries(prefix)) records.set(name, text);
  const [report, doubtful] = [await database.damageReport?.(), await database.get('doubtful')];
  await database.close();
  return { records, report, doubtful };
};

/** As a release without checksums does. */
const writeUnchecked = async (directory: string, records: ReadonlyMap<string, string | undefined>) => {
  const level = new Level(directory);
  for (const [name, text] of records) await (text === undefined ? level.del(name) : level.put(name, text));
  await level.close();
  await level.open();
  await level.close();
};

// Promise: relay-queue
describe("a relay's records", () => {
  test.each([
    ['with checksums', () => stopped(writes(8))],
    [
      'of an earlier release',
      async () => {
        const directory = temporary();
        await writeUnchecked(directory, writes(8, 5000));
        return directory;
      },
    ],
  ])(
    '%s are never changed or lost silently, whichever bit of their table flips',
    async (_, make) => {
      const original = await make();
      const copy = join(temporary(), 'copy');
      const restore = (): string => {
        rmSync(copy, { recursive: true, force: true });
        cpSync(original, copy, { recursive: true });
        return filesOf(copy, '.ldb')[0] ?? '';
      };
      const { size } = statSync(restore());
      const { records: intact, report: falseAlarm } = await found(copy);
      expect([intact.size, falseAlarm]).toEqual([8, undefined]);
      const step = Math.ceil(size / (isLong ? 400 : 40));
      for (let at = 0; at < size; at += step) {
        flipBit(restore(), at, at % 8);
        const { records, report } = await found(copy);
        for (const [name, text] of records) expect(text, `byte ${at}`).toBe(intact.get(name));
        if (report?.lost_writes !== null)
          expect(report?.lost_writes ?? 0, `byte ${at}`).toBe(8 - records.size);
        expect(await found(copy), `the start after that, byte ${at}`).toMatchObject({ records, report });
      }
    },
    540_000,
  );

  test('lose only the damaged write, which stays reported until the report is removed', async () => {
    const directory = await stopped(writes(20));
    flipText(directory, '.ldb', '"write 13');
    for (const _ of [1, 2]) {
      const { records, report, doubtful } = await found(directory);
      expect([records.size, records.has(queued(13)), doubtful]).toEqual([19, false, undefined]);
      expect(report).toEqual({ lost_writes: 1, message: expect.stringContaining(directory) });
    }
    rmSync(join(directory, 'damaged'), { recursive: true });
    expect((await found(directory)).report).toBeUndefined();
  });

  test('are verified if a compaction has given the damaged table new checksums', async () => {
    const directory = await stopped(writes(3));
    flipText(directory, '.ldb', '"write 2');
    const level = new Level(directory) as Level & { compactRange(from: string, to: string): Promise<void> };
    await level.put('next', '4');
    await level.put('servers', '[]');
    await level.compactRange('a', 'z');
    await level.close();
    const { records, report } = await found(directory);
    expect([[...records.values()], report?.lost_writes]).toEqual([['"write 1"', '"write 3"'], null]);
  });

  test.each([
    ['deleted', (path: string) => rmSync(path)],
    ['truncated', (path: string) => truncateSync(path, 100)],
  ])('are reported as lost if their table is %s', async (_, damage) => {
    const directory = await stopped(writes(3));
    for (const path of filesOf(directory, '.ldb')) damage(path);
    expect(await found(directory)).toMatchObject({ records: new Map(), report: { lost_writes: null } });
  });

  test.each(['CURRENT', 'manifest'])('are refused, and not deleted, without the %s', async (file) => {
    const directory = await stopped(writes(3));
    const manifest = readFileSync(join(directory, 'CURRENT'), 'utf8').trim();
    if (file === 'CURRENT') rmSync(join(directory, file));
    else flipBit(join(directory, manifest), 20);
    await expect(openLevel(directory)).rejects.toMatchObject({ code: 'DATA_DAMAGED' });
    expect(filesOf(directory, '.ldb')).not.toEqual([]);
  });

  test('survive the deletion of *.log before or after an orderly stop', async () => {
    const { directory, database } = await stored(writes(3));
    deleteLogs(directory);
    await database.close();
    deleteLogs(directory);
    expect(await found(directory)).toEqual({ records: writes(3) });
  });

  test.each([
    ['is deleted', deleteLogs, null],
    ['is damaged at its end', (directory: string) => flipText(directory, '.log', '"write 39'), null],
    ['is damaged in its middle', (directory: string) => flipText(directory, '.log', '"write 2'), 'some'],
  ])('are reported as lost after a crash, if the log %s', async (_, damage, count) => {
    const { directory, database } = await stored(writes(40, 1000));
    await crash(database);
    damage(directory);
    const { records, report } = await found(directory);
    expect(records.size).toBeLessThan(40);
    expect(report?.lost_writes).toBe(count === null ? null : 40 - records.size);
  });

  test('raise no alarm after a power failure, wherever it cuts the unsynced writes', async () => {
    const { directory, database } = await stored(writes(3));
    const [log = ''] = filesOf(directory, '.log');
    const syncedBytes = statSync(log).size;
    for (const number of [1, 2])
      await database.write(new Map([[queued(number), undefined]]), { sync: false });
    await crash(database);
    const bytes = readFileSync(log);
    for (let length = syncedBytes; length <= bytes.length; length += 23) {
      const copy = temporary();
      cpSync(directory, copy, { recursive: true });
      writeFileSync(filesOf(copy, '.log')[0] ?? '', bytes.subarray(0, length));
      expect((await found(copy)).report).toBeUndefined();
    }
  });

  test('raise no alarm after an earlier release has only deleted one', async () => {
    const directory = await stopped(writes(3));
    await writeUnchecked(directory, new Map([[queued(1), undefined]]));
    for (const _ of [1, 2]) {
      const { records, report } = await found(directory);
      expect([records.size, report]).toEqual([2, undefined]);
    }
  });

  test('do not bring back a finished write whose deletion is damaged', async () => {
    const directory = await stopped(writes(2));
    const finishing = new Map([
      [queued(1), undefined],
      [queued(1).replace('queue', 'outcome'), '{}'],
    ]);
    await (await stored(finishing, directory)).database.close();
    // The newer table has the deletion, which then names a write that never was.
    const newer = filesOf(directory, '.ldb').toSorted().at(-1) ?? '';
    flipBit(newer, readFileSync(newer).indexOf(queued(1)) + queued(1).length - 1);
    const { records, report } = await found(directory);
    expect([[...records.keys()], report?.lost_writes]).toEqual([[queued(2)], 0]);
  });

  test('put all queued writes in doubt if it is unknown which was sent', async () => {
    const directory = await stopped(new Map([...writes(2), ['mark', '{"id":1,"session":"abc"}']]));
    flipText(directory, '.ldb', '"abc');
    expect(await found(directory)).toMatchObject({ records: writes(2), doubtful: '3' });
  });

  test('have no cache if it is unknown whether the servers have refused the relay', async () => {
    const directory = await stopped(new Map(Object.entries({ 'cache/key': '1', refused: 'true' })));
    flipText(directory, '.ldb', 'true');
    expect(await found(directory, 'cache/')).toMatchObject({
      records: new Map(),
      report: { lost_writes: 0 },
    });
  });
});

test('a relay sends the intact writes, serves no damaged value, and reports the loss in its log, its status and doctor', async () => {
  const site = await Site.start();
  onTestFinished(() => site.close());
  await site.connect().resolve('shared/db', 'db7.example.net');
  const first = await site.relay();
  await first.connected();
  await first.ask('/v1/futures/shared/db');
  await site.away();
  await first.connected(false);
  for (const name of ['one', 'two', 'three'])
    await first.post('/v1/resolve', { key: `shared/${name}`, value: `value ${name}`, wait: 'queued' });
  await first.close();
  const directory = join(site.directory, 'state');
  for (const value of ['value two', 'db7.example.']) flipText(directory, '.ldb', btoa(value));

  const errors: string[] = [];
  const relay = await site.relay({ logger: { ...silentLogger, error: (_, text) => void errors.push(text) } });
  expect((await relay.ask('/v1/futures/shared/db?timeout_ms=500')).status).toBe(503);
  await site.back();
  await eventually('the queue is empty', async () => (await relay.status()).queue.entries === 0);
  const { futures } = await site.connect().list('shared/*');
  expect(futures.map(({ key }) => key)).toEqual(['shared/db', 'shared/one', 'shared/three']);

  const message = expect.stringMatching(new RegExp(`${directory} was damaged.*1 accepted write is lost`));
  expect(errors).toEqual([message]);
  expect(await relay.status()).toMatchObject({ damage: { lost_writes: 1, message } });
  expect((await checkSocket(relay.socket, undefined)).findings).toContainEqual({ status: 'failed', message });
  rmSync(join(directory, 'damaged'), { recursive: true });
  expect(await relay.status()).not.toHaveProperty('damage');
});
