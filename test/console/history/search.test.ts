import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { History } from '../../../src/console/history/history.ts';
import { HistoryQueryError, type HistoryPage, type PageQuery } from '../../../src/console/history/search.ts';
import type { HistoryReader } from '../../../src/console/history/visibility.ts';
import { compilePolicies, type RuleDocument } from '../../../src/protocol/scopes/index.ts';
import { makeHistory, type MadeRun } from '../support/made-history.ts';
import { hasPrograms } from '../../support/requirements.ts';

const directory = mkdtempSync(join(tmpdir(), 'futurestore-history-'));
const opened: History[] = [];

const historyOf = async (runs: readonly MadeRun[]): Promise<History> => {
  const own = join(directory, String(opened.length));
  await makeHistory(own, runs);
  const history = await History.open(own, 400);
  opened.push(history);
  return history;
};

const readerWith = (...rules: RuleDocument[]): HistoryReader =>
  compilePolicies({
    realms: { sso: { tls: { issuer: 'a CA', identity: 'cn' } } },
    policies: { own: rules },
    bindings: [{ realm: 'sso', policies: ['own'] }],
  }).scopeFor({ realm: 'sso', name: 'reader' });

const admin = readerWith({ allow: ['get'], on: '**' });

// Some names are prefixes of others, and several runs start in the same millisecond.
const runs = Array.from({ length: 300 }, (_, index): MadeRun => ({
  plan: ['shop', 'shop2', 'secret'][index % 3] ?? '',
  run: `r${index}`,
  atMs: 1000 + Math.floor(index / 4),
  by: index % 5 === 0 ? 'sso:ann' : 'ci:anna',
  nodes: index % 2 === 0 ? ['web1', 'web10'] : ['web10'],
  cause: index % 7 === 0 ? 'exit 1' : undefined,
  approver: index % 11 === 0 ? 'sso:bob' : undefined,
}));

let history: History;

beforeAll(async () => {
  history = await historyOf(runs);
});

afterAll(async () => {
  for (const one of opened) await one.close();
  rmSync(directory, { recursive: true });
});

const pagesOf = async (of: History, reader: HistoryReader, query: PageQuery): Promise<HistoryPage[]> => {
  const pages: HistoryPage[] = [];
  do pages.push(await of.search(reader, { ...query, after: pages.at(-1)?.next }));
  while (pages.at(-1)?.next !== undefined);
  return pages;
};

const maybe = <Value>(...values: Value[]) =>
  fc.option(fc.constantFrom(...values), { nil: undefined, freq: 2 });

const queries = fc.record({
  node: maybe('web1', 'web10', 'web', 'web1/', ''),
  plan: maybe('shop', 'secret'),
  person: maybe('ann', 'sso:ann', 'ci:ann', 'bob', 'anna'),
  status: maybe('ok' as const, 'failed' as const),
  fromMs: maybe(-5, 1010),
  untilMs: maybe(1011, 1050, Infinity),
  limit: fc.constantFrom(7, 25, 500),
});

describe('a search', () => {
  test('returns each matching run once, the newest first, over all pages', async () => {
    const matches = (run: MadeRun, query: PageQuery): boolean =>
      (query.node === undefined || run.nodes.includes(query.node)) &&
      (query.plan ?? run.plan) === run.plan &&
      (query.person === undefined ||
        [run.by, run.approver].some((by) => by === query.person || by?.split(':')[1] === query.person)) &&
      (query.status === undefined || query.status === (run.cause === undefined ? 'ok' : 'failed')) &&
      run.atMs >= (query.fromMs ?? 0) &&
      run.atMs < (query.untilMs ?? Infinity);
    await fc.assert(
      fc.property(queries, async (query) => {
        const entries = (await pagesOf(history, admin, query)).flatMap((page) => page.entries);
        const expected = runs.filter((run) => matches(run, query));
        expect(entries.map(({ run = '' }) => run).sort()).toEqual(expected.map(({ run }) => run).sort());
        expect(entries.map(({ startedAtMs }) => startedAtMs)).toEqual(
          expected.map(({ atMs }) => atMs).reverse(),
        );
      }),
      { numRuns: 50 },
    );
  });

  test('matches names in any case and encoding, and merges their spellings in order', async () => {
    const spellings = ['console:j=u00F6rg', 'sso:J=u00D6RG', 'sso:Jo=u0308rg', 'sso:jorg'];
    const made = Array.from({ length: 400 }, (_, index): MadeRun => ({
      plan: 'shop',
      run: `r${index}`,
      atMs: 5000 - index,
      by: spellings[index % 4] ?? '',
      approver: index % 4 === 0 ? spellings[1] : undefined,
      nodes: ['web1'],
    }));
    const own = await historyOf(made);
    const found = async (query: PageQuery) =>
      (await own.search(admin, { ...query, limit: 500 })).entries.map(({ run }) => run);
    const expected = made.filter(({ by }) => by !== 'sso:jorg').map(({ run }) => run);
    for (const person of ['Jörg', 'JO\u0308RG', 'j=u00F6rg'])
      expect(await found({ person })).toEqual(expected);
    expect(await found({ person: 'Console:Jörg' })).toHaveLength(100);
    expect(await found({ person: 'Jörg', node: 'WEB1', plan: 'Shop' })).toEqual(expected);
  });

  test('finds a run by the person who triggered its CI job', async () => {
    const own = await historyOf([
      { plan: 'shop', run: 'r', atMs: 1, by: 'console:ci', triggeredBy: 'github:Bea', nodes: [] },
    ]);
    expect((await own.search(admin, { person: 'bea' })).entries).toHaveLength(1);
  });

  test('lists each Bolt process once on request, with only the operations that match and are visible', async () => {
    const operation = (run: string, atMs: number, rest: Partial<MadeRun> = {}): MadeRun => ({
      plan: 'bolt',
      run,
      atMs,
      by: 'sso:ann',
      nodes: ['web1'],
      bolt: 'one',
      ...rest,
    });
    const own = await historyOf([
      ...Array.from({ length: 199 }, (_, index) => operation(`b${index}`, 1000 + 2 * index)),
      operation('bad', 999, { nodes: ['web2'], cause: 'exit 1' }),
      operation('between', 1101, { plan: 'shop', bolt: undefined }),
      operation('other-process', 1051, { bolt: 'two' }),
      operation('other-person', 1001, { by: 'sso:bob' }),
    ]);
    const lines = async (query: PageQuery, reader = admin) =>
      (await pagesOf(own, reader, { group: 'bolt', ...query }))
        .flatMap(({ entries }) => entries)
        .map(({ run, group }) => (group === undefined ? run : `${group.status} ${group.title}`));
    const others = ['between', 'other-process', 'other-person'];
    for (const limit of [1, 50])
      expect(await lines({ limit })).toEqual(['failed bolt: 200 operations on 2 nodes, 1 not ok', ...others]);
    const withoutBad = ['ok bolt: 199 operations on web1', ...others];
    expect(await lines({ node: 'web1' })).toEqual(withoutBad);
    const reader = readerWith({ allow: ['get'], on: '**' }, { deny: ['get'], on: 'plans/bolt/runs/bad' });
    expect(await lines({}, reader)).toEqual(withoutBad);
    expect(await lines({ group: undefined })).toHaveLength(203);
    const { boltProcess } = (await own.search(admin, { group: 'bolt' })).entries[0]?.group ?? {};
    expect(await lines({ group: undefined, boltProcess })).toHaveLength(200);
    expect((await own.search(admin, { boltProcess, node: 'web2' })).entries).toMatchObject([
      { run: 'bad', nodeStatus: 'failed' },
    ]);
  });

  test('lists the reruns of each change once on request', async () => {
    const changes = [
      ['a', 'web1'],
      ['b', 'db1'],
      ['a', 'web2'],
      ['a', 'web3'],
      ['a', 'web2'],
      ['a', 'web1'],
    ];
    const own = await historyOf(
      changes.map(([key, node = ''], index) => ({
        plan: 'auto-rerun',
        run: `r${index}`,
        atMs: 1000 + index,
        by: 'system:orchestrator',
        nodes: [node],
        reason: `lb1 published ${key}`,
        cause: index === 2 ? 'exit 1' : undefined,
      })),
    );
    for (const limit of [1, 50]) {
      const entries = (await pagesOf(own, admin, { group: 'all', limit })).flatMap((page) => page.entries);
      expect(entries.map(({ run, reruns }) => reruns?.title ?? run)).toEqual([
        '2 reruns: lb1 published a',
        '3 reruns, 1 not ok: lb1 published a',
        'r1',
      ]);
      const members = await own.search(admin, { change: entries[1]?.reruns?.change });
      expect(members.entries.map(({ run }) => run)).toEqual(['r3', 'r2', 'r0']);
    }
    expect((await own.search(admin, { group: 'bolt' })).entries).toHaveLength(6);
  });

  test.each([3, 200])('matches a pattern that fits %i nodes', async (count) => {
    const made = (run: string, atMs: number, nodes: readonly string[]) => ({
      plan: 'shop',
      run,
      atMs,
      by: 'sso:ann',
      nodes,
    });
    const webs = Array.from({ length: count }, (_, index) => `web${index}`);
    const own = await historyOf([
      made('all', 1, webs),
      made('db', 2, ['db1']),
      made('one', 3, ['db1', 'web2']),
    ]);
    const pages = await pagesOf(own, admin, { node: 'Web*', plan: 's*p', limit: 1 });
    expect(pages.flatMap(({ entries }) => entries.map(({ run }) => run))).toEqual(['one', 'all']);
  });

  test.each([{ after: 'x' }, { limit: 0 }, { limit: 501 }, { limit: 1.5 }, { fromMs: NaN }])(
    'refuses %o',
    (query) => expect(history.search(admin, query)).rejects.toThrow(HistoryQueryError),
  );
});

describe('a reader', () => {
  // Promise: history-by-policy
  test('gets the same pages, cursors and exports as if the hidden runs had never happened', async () => {
    const without = await historyOf(runs.filter(({ plan }) => plan === 'shop'));
    const reader = readerWith({ start: 'shop' });
    await fc.assert(
      fc.property(queries, async (query) => {
        expect(await pagesOf(history, reader, query)).toEqual(await pagesOf(without, admin, query));
      }),
      { numRuns: 25 },
    );
    for (const format of ['json', 'csv', 'csv-nodes'] as const)
      expect(await text(history.export(reader, {}, format).chunks)).toBe(
        await text(without.export(admin, {}, format).chunks),
      );
    const hidden = await history.run(admin, 'secret', 'r2');
    expect(await history.entry(admin, hidden?.id ?? '')).toMatchObject({ run: 'r2' });
    expect(await history.entry(reader, hidden?.id ?? '')).toBeUndefined();
    expect(await history.run(reader, 'secret', 'r2')).toBeUndefined();
  });

  test('is bound by denies on results and approvals', async () => {
    const all: RuleDocument = { allow: ['get'], on: '**' };
    const noResults = readerWith(all, { deny: ['get'], on: 'plans/*/runs/*/result' });
    expect((await history.search(noResults, {})).entries).toEqual([]);
    const noApprovals = readerWith(all, { deny: ['get'], on: 'plans/*/runs/*/approvals/**' });
    expect((await history.search(noApprovals, { person: 'bob' })).entries).toEqual([]);
    expect(await history.run(noApprovals, 'shop', 'r0')).toMatchObject({ actions: [] });
    expect(await history.run(admin, 'shop', 'r0')).toMatchObject({ actions: [{ by: 'sso:bob' }] });
  });
});

describe('an export', () => {
  /** By Python's reader. */
  const rowsOf = (csv: string, delimiter = ','): string[][] => {
    const script = `import csv,io,json,sys
print(json.dumps(list(csv.reader(io.StringIO(sys.stdin.buffer.read().decode('utf-8-sig'), newline=''), delimiter=sys.argv[1]))))`;
    return JSON.parse(
      execFileSync('python3', ['-c', script, delimiter], { input: csv, encoding: 'utf8' }),
    ) as string[][];
  };

  test('as JSON has the gaps and each entry’s details, in one chunk per entry', async () => {
    const chunks: string[] = [];
    for await (const chunk of history.export(admin, { plan: 'shop' }, 'json').chunks) chunks.push(chunk);
    const { gaps, entries } = JSON.parse(chunks.join('')) as HistoryPage;
    expect(chunks).toHaveLength(102);
    expect(gaps).toMatchObject([{ reason: 'before_first_start' }]);
    expect(entries.at(-1)).toEqual(await history.entry(admin, entries.at(-1)?.id ?? ''));
  });

  test.skipIf(!hasPrograms('python3'))(
    'as CSV has cells that no spreadsheet evaluates or converts',
    async () => {
      const unsafe = [
        '=1+1',
        '+1',
        '-1',
        '@SUM(A1)',
        '\t1',
        ' =1',
        '＝1',
        '007',
        '1e5',
        '1-2',
        'TRUE',
        'MARCH1',
        "'a",
      ];
      const safe = ['exit 1, "twice"\nsecond line', 'größer 😀', 'web1'];
      const causes = [...unsafe, ...safe, 'a;=1+1'];
      const own = await historyOf(
        causes.map((cause, index) => ({
          plan: 'p',
          run: 'r',
          atMs: 5000 - index,
          by: 'a:b',
          nodes: ['0012'],
          cause,
        })),
      );
      const csv = await text(own.export(admin, {}, 'csv-nodes').chunks);
      const [names = [], ...rows] = rowsOf(csv);
      const column = (name: string) => rows.map((row) => row[names.indexOf(name)]);
      expect(rows.every(({ length }) => length === names.length)).toBe(true);
      expect(column('node_cause')).toEqual([...unsafe.map((cause) => `'${cause}`), ...safe, "a;'=1+1", '']);
      expect(column('node')[0]).toBe("'0012");
      expect(column('status').at(-1)).toBe('gap');
      expect(
        rowsOf(csv, ';')
          .flat()
          .filter((cell) => /^[=+@-]/.test(cell)),
      ).toEqual([]);
    },
  );
});
