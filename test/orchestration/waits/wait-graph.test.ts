import { describe, expect, test } from 'vitest';
import { deadlockText, WaitGraph } from '../../../src/orchestration/waits/index.ts';
import type { StoredRecord } from '../../../src/orchestration/waits/index.ts';
import { allOf, pendingOf, recordKey, waiting } from './support/facts.ts';

const graphOf = (records: readonly StoredRecord[], futures: Readonly<Record<string, string>>): WaitGraph => {
  const graph = new WaitGraph();
  for (const record of records) graph.setRecord(record);
  for (const [key, producer] of Object.entries(futures)) graph.setFuture(key, 1, pendingOf(producer));
  return graph;
};

const deadlock = [
  waiting(
    'web1',
    5,
    [{ ...allOf('db/x'), what: 'File[/etc/a]', file: 'site.pp', line: 12 }],
    [{ key: 'web/y', what: 'Exec[y]' }],
  ),
  waiting('db1', 7, [{ ...allOf('web/y'), what: 'File[/etc/b]' }], [{ key: 'db/x', what: 'Exec[x]' }]),
];
const producers = { 'db/x': 'db1', 'web/y': 'web1' };

describe('two that wait for each other', () => {
  test('are found, and the later one fails', () => {
    const graph = graphOf(deadlock, producers);
    expect(graph.verdicts()).toEqual([{ record: recordKey('db1'), revision: 7, wait: 0 }]);
    expect(deadlockText(graph.cycleOf({ record: recordKey('web1'), wait: 0 }), () => true)).toBe(
      'these wait for each other: web1 waits at File[/etc/a] (site.pp:12) for db/x, which db1 publishes at Exec[x] after File[/etc/b], which waits for web/y, which web1 publishes at Exec[y] after File[/etc/a] (site.pp:12)',
    );
  });
});

describe('a wait with a default', () => {
  const withDefault = (key: string) => ({ ...allOf(key), hasDefault: true });
  const ring = { a: 'a', b: 'b', c: 'c' };

  test.each([1, 3, 5])('ends a deadlock, also if its record has revision %i', (revision) => {
    const records = [
      waiting('a', revision, [allOf('elsewhere'), withDefault('b')], [{ key: 'a' }]),
      waiting('b', 2, [allOf('c')], [{ key: 'b' }]),
      waiting('c', 4, [allOf('a')], [{ key: 'c' }]),
    ];
    expect(graphOf(records, ring).verdicts()).toEqual([{ record: recordKey('a'), revision, wait: 1 }]);
  });

  test('is not chosen if it is only behind the deadlock', () => {
    const records = [
      waiting('a', 1, [withDefault('b'), allOf('b')], [{ key: 'a', after: [1] }]),
      waiting('b', 2, [allOf('a')], [{ key: 'b' }]),
      waiting('c', 3, [withDefault('a')], [{ key: 'c' }]),
    ];
    expect(graphOf(records, ring).verdicts()).toEqual([{ record: recordKey('b'), revision: 2, wait: 0 }]);
  });
});

describe('the description of a deadlock', () => {
  const verdict = { record: recordKey('web1'), wait: 0 };

  test('leaves out a key that the reader may not know, and what could name it', () => {
    const text = deadlockText(graphOf(deadlock, producers).cycleOf(verdict), (key) => key !== 'web/y');
    expect(text).toBe(
      'these wait for each other: web1 waits at File[/etc/a] (site.pp:12) for db/x, which db1 publishes at Exec[x] after a wait for a future that you lack permission to see, which is published after File[/etc/a] (site.pp:12)',
    );
  });

  test('fits into a rejection, whatever the titles are', () => {
    const names = Array.from({ length: 50 }, (_, index) => `node${index}`);
    const title = `Exec[\n\u202e${'é"'.repeat(120)}]`;
    const records = names.map((name, index) =>
      waiting(
        name,
        1,
        [{ ...allOf(`${names[(index + 1) % 50]}/k`), what: title, file: title }],
        [{ key: `${name}/k`, what: title, file: title }],
      ),
    );
    const graph = graphOf(records, Object.fromEntries(names.map((name) => [`${name}/k`, name])));
    const text = deadlockText(graph.cycleOf({ record: recordKey('node0'), wait: 0 }), () => true);
    expect(Buffer.byteLength(text)).toBeLessThanOrEqual(4096);
    expect(text).toMatch(
      /^these wait for each other: node0 waits at Exec\[\\u\{000a\}\\u\{202e\}é.*, and so on through \d+ more waits, which/,
    );
  });
});

test('only its producer can owe a future', () => {
  const [web, db] = deadlock;
  const graph = graphOf(
    [web, db].flatMap((one) => one ?? []),
    { ...producers, 'db/x': 'mallory' },
  );
  expect(graph.verdicts()).toEqual([]);
});
