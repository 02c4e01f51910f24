/** A damaged history skips what it has lost, reports a gap, names its directory, and continues. */
import { randomBytes } from 'node:crypto';
import { cpSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Level } from 'level';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { HistoryDatabase } from '../../../src/console/history/database.ts';
import { History } from '../../../src/console/history/history.ts';
import { OutputStore } from '../../../src/console/history/output/store.ts';
import type { NodeOutput } from '../../../src/console/history/output/records.ts';
import type { PageQuery } from '../../../src/console/history/search.ts';
import { PlanCluster } from '../../orchestration/orchestrator/support/plan-cluster.ts';
import { crash } from '../../store/disk/crash.ts';
import { deleteLogs, filesOf, flipBit, flipText } from '../../support/damaged-files.ts';
import { isLong } from '../../support/length.ts';
import { makeHistory, type MadeRun } from '../support/made-history.ts';
import { Rig } from '../support/rig.ts';
import { failedRun, settled, VirtualClient } from '../support/virtual-client.ts';

const admin = { allows: (): boolean => true };
let parent: string;
let directory: string;
let errors: string[];

beforeEach(() => {
  parent = mkdtempSync(join(tmpdir(), 'futurestore-history-'));
  directory = join(parent, 'history');
  errors = [];
});
afterEach(() => rmSync(parent, { recursive: true }));

const logger = { error: (_: object, text: string): void => void errors.push(text) };
const using = async <Result>(use: (history: History) => Promise<Result>): Promise<Result> => {
  const history = await History.open(directory, 400, logger);
  try {
    return await use(history);
  } finally {
    await history.close();
  }
};

const runs = (count: number): MadeRun[] =>
  Array.from({ length: count }, (_, at) => ({
    plan: 'shop',
    run: `r${at}`,
    atMs: 1000 + at,
    by: 'sso:ann',
    nodes: ['web1'],
  }));

const search = async (history: History, query: PageQuery = {}) => {
  const { entries, gaps } = await history.search(admin, { limit: 500, ...query });
  return { entries, isReported: gaps.some(({ reason }) => reason === 'damaged') };
};

/** Changes records as a compaction of a damaged table does: LevelDB's own checksums are right. */
const changeRecords = async (prefix: string, change: (record: string) => string): Promise<void> => {
  const level = new Level(directory);
  for (const [key, record] of await level.iterator({ gte: prefix, lt: `${prefix}~` }).all())
    await level.put(key, change(record));
  await level.close();
};

// Promise: history-reports-gaps
test.each([
  ['with checksums', (record: string) => record],
  ['of an earlier release', (record: string) => record.trimEnd()],
])(
  'no flipped bit changes or hides an entry %s silently',
  async (_, change) => {
    await makeHistory(directory, runs(100));
    for (const prefix of ['s/', 'd/']) await changeRecords(prefix, change);
    const level = new Level(directory) as Level & { compactRange(from: string, to: string): Promise<void> };
    await level.compactRange('a', 'z');
    await level.close();
    const intact = await using((history) => search(history));
    expect([intact.entries.length, intact.isReported, errors]).toEqual([100, false, []]);
    const original = join(parent, 'original');
    cpSync(directory, original, { recursive: true });
    const [table = ''] = filesOf(directory, '.ldb').toSorted(
      (one, other) => statSync(other).size - statSync(one).size,
    );
    const { size } = statSync(table);
    const step = Math.ceil(size / (isLong ? 150 : 20));
    for (let at = 0; at < size - 48; at += step) {
      rmSync(directory, { recursive: true });
      cpSync(original, directory, { recursive: true });
      flipBit(table, at, at % 8);
      errors = [];
      await using(async (history) => {
        const { entries, isReported } = await search(history);
        expect([isReported, history.isDamaged], `byte ${at}`).toEqual([true, false]);
        expect(errors).toEqual([expect.stringContaining(`the history in ${directory} was damaged`)]);
        for (const { isPartial: _partial, ...entry } of entries)
          expect(
            intact.entries.find(({ id }) => id === entry.id),
            `byte ${at}`,
          ).toMatchObject(entry);
        expect((await search(history, { plan: 'shop' })).entries, `the index, byte ${at}`).toEqual(entries);
      });
    }
  },
  540_000,
);

test.each([
  ['leaves valid JSON', (record: string) => record.replace('"r1"', '"r0"')],
  ['breaks the JSON of an earlier release', (record: string) => record.trimEnd().replace(':"r1"', ';"r1"')],
])('a search skips only the record whose damage %s', async (_, change) => {
  await makeHistory(directory, runs(3));
  await changeRecords('s/', change);
  const { entries, isReported } = await using((history) => search(history));
  expect([entries.map(({ run }) => run), isReported]).toEqual([['r2', 'r0'], true]);
  expect(errors).toEqual([expect.stringContaining(directory)]);
  const level = new Level(directory);
  expect(await level.keys({ gt: 'n/', lt: 'n0' }).all(), 'nothing remains of it').toHaveLength(2);
  await level.close();
});

test('an entry whose details are damaged is partial', async () => {
  await makeHistory(directory, runs(1));
  await changeRecords('d/', (record) => record.replace('web1', 'web0'));
  await using(async (history) => {
    expect(JSON.stringify(await history.run(admin, 'shop', 'r0'))).not.toContain('web0');
    expect(await search(history)).toMatchObject({ entries: [{ isPartial: true }], isReported: true });
  });
});

test('damaged output is dropped, and no longer counts as used space', async () => {
  await makeHistory(directory, runs(1));
  const id = (await using((history) => search(history))).entries[0]?.id ?? '';
  const outputOf = (node: string) => ({ node, outputs: [{ text: randomBytes(30_000).toString('hex') }] });
  const outputs = [outputOf('web1'), outputOf('web2'), outputOf('web3')] as unknown as NodeOutput[];
  const database = await HistoryDatabase.open(directory, logger);
  const store = new OutputStore(database);
  await store.dequeue(id, outputs);
  const bytes = await store.totalBytes();
  await database.files.compact('a', 'z');
  const table = filesOf(directory, '.ldb').find((path) => statSync(path).size > 60_000) ?? '';
  flipBit(table, Math.round(statSync(table).size / 2));
  const kept = await Promise.all(outputs.map(async ({ node }) => (await store.node(id, node))?.node));
  expect(kept).toEqual(['web1', undefined, 'web3']);
  expect(await store.totalBytes()).toBeLessThan(0.7 * bytes);
  expect((await database.gaps()).map(({ reason }) => reason)).toContain('damaged');
  await database.close();
});

const damages: readonly (readonly [string, (history: History) => Promise<void>])[] = [
  [
    'its cursor is damaged',
    (history) =>
      history
        .close()
        .then(() => changeRecords('progress', (record) => record.replace('"after":"', '"after":"9'))),
  ],
  [
    'its tables are deleted',
    (history) => history.close().then(() => filesOf(directory, '.ldb').forEach((path) => rmSync(path))),
  ],
  [
    'its tables are overwritten',
    (history) =>
      history
        .close()
        .then(() =>
          filesOf(directory, '.ldb').forEach((path) => writeFileSync(path, readFileSync(path).fill(7))),
        ),
  ],
  ['its log is deleted after a crash', (history) => crash(history).then(() => deleteLogs(directory))],
  [
    'its log is damaged after a crash',
    (history) => crash(history).then(() => flipText(directory, '.log', '"run":"before')),
  ],
];

test.each(damages)(
  'archiving continues, and restores what the servers still have, if %s',
  async (_, damage) => {
    const cluster = await PlanCluster.begin({ servers: 1 });
    const client = new VirtualClient(cluster.servers);
    const run = async (name: string): Promise<void> => {
      await cluster.servers.time.run(10);
      await cluster.write(failedRun(name), await cluster.operator('ann'));
    };
    const first = await History.open(directory, 400, logger);
    await run('before');
    await settled(cluster.servers, first.catchUp(client));
    await damage(first);
    await run('after');
    await using(async (history) => {
      await settled(cluster.servers, history.catchUp(client));
      const { entries, gaps } = await history.search(admin, {});
      expect(entries).toMatchObject([
        { run: 'after', isPartial: false },
        { run: 'before', isPartial: false },
      ]);
      expect(
        gaps.filter(({ reason }) => reason !== 'before_first_start' && reason !== 'retention'),
      ).toMatchObject([{ reason: 'damaged' }]);
    });
    expect(errors).toEqual([expect.stringContaining(directory)]);
  },
);

test('neither a crash nor the deletion of *.log around an orderly stop loses anything', async () => {
  await makeHistory(directory, runs(2));
  deleteLogs(directory);
  const database = await HistoryDatabase.open(directory, logger);
  await database.write({ gaps: [{ reason: 'restored', fromMs: 1, untilMs: 2 }] });
  await crash(database);
  expect(await using((history) => search(history))).toMatchObject({
    entries: { length: 2 },
    isReported: false,
  });
  expect(errors).toEqual([]);
});

test('a console is not ready while damage that it cannot repair stops the archiving', async () => {
  const rig = await Rig.start();
  onTestFinished(() => rig.close());
  const readiness = async (): Promise<number> => (await rig.visitor().fetch('/readyz')).status;
  await expect.poll(readiness, { timeout: 50_000 }).toBe(200);
  const corruption = Object.assign(new Error('Corruption: bad entry in block'), { code: 'LEVEL_CORRUPTION' });
  const get = vi.spyOn(Level.prototype, 'get').mockRejectedValue(corruption);
  onTestFinished(() => get.mockRestore());
  await expect
    .poll(() => rig.log.join(), { timeout: 50_000 })
    .toMatch(/history is damaged, and cannot be repaired/);
  expect(await readiness()).toBe(503);
});
