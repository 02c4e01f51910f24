import { describe, expect, test } from 'vitest';
import {
  diagnoseKeys,
  diagnoseKey,
  diagnosisText,
  WaitGraph,
} from '../../../src/orchestration/waits/index.ts';
import type { WaitContext, ShownFuture, StoredRecord } from '../../../src/orchestration/waits/index.ts';
import type { OwedKey, Wait } from '../../../src/protocol/waiting/index.ts';
import { allOf, applying, nowMs, pendingOf, principal, stateOf, waiting } from './support/facts.ts';

const future = (name: string, more: Partial<ShownFuture> = {}): ShownFuture => ({
  ...pendingOf(name),
  changedAtMs: nowMs - 60_000,
  ...more,
});

const knowledgeOf = (
  futures: Readonly<Record<string, ShownFuture>>,
  records: readonly StoredRecord[] = [],
): WaitContext => {
  const graph = new WaitGraph();
  for (const record of records) graph.setRecord(record);
  for (const [key, one] of Object.entries(futures)) graph.setFuture(key, 1, one);
  return { graph, futureOf: (key) => futures[key], nodes: { stateOf: () => undefined, nowMs } };
};

const tell = (key: string, knowledge: WaitContext, mayKnow = (_key: string): boolean => true): string =>
  diagnosisText(diagnoseKey(key, knowledge, 2), { canSeeKey: mayKnow, nowMs });

describe('why a key is not there', () => {
  test.each<[string, ShownFuture | undefined, string]>([
    ['nobody has announced it', undefined, 'db/x has not been declared'],
    ['it is pending', future('db1'), 'db/x was declared by db1 and is still pending'],
    [
      'its producer has no connection',
      future('db1', { producerGoneSinceMs: nowMs - 20_000, producerLostAtMs: nowMs + 160_000 }),
      'db/x was declared by db1, which has been offline for 20 s; it will be rejected with PRODUCER_LOST in 3 min',
    ],
    [
      'it has expired',
      future('db1', { state: 'expired', expiresAtMs: nowMs - 7_200_000 }),
      'db/x expired 2 h ago',
    ],
    [
      'it was rejected',
      future('db1', { state: 'rejected', generation: 2, rejection: { code: 'FAILED', message: 'no\u0007' } }),
      'db/x was rejected with FAILED: no\\u{0007}',
    ],
    [
      'it has an earlier generation',
      future('db1', { state: 'resolved' }),
      'db/x is at generation 1, but generation 2 is required',
    ],
    [
      'it was sealed for others',
      future('db1', { state: 'resolved', sealed: { for: ['web1', 'web2'] } }),
      'db/x is sealed for web1 and web2; db1 must run again to add readers or their new keys',
    ],
    ['it is there', future('db1', { state: 'resolved', generation: 2 }), 'db/x is resolved'],
  ])('%s', (_, one, text) => {
    expect(tell('db/x', knowledgeOf(one === undefined ? {} : { 'db/x': one }))).toBe(text);
  });

  test('its run is going on', () => {
    const knowledge = knowledgeOf({ 'db/x': future('db1') });
    const running = {
      ...knowledge,
      nodes: { stateOf: (node: string) => stateOf({ node, runs: [applying] }), nowMs },
    };
    expect(tell('db/x', running)).toBe('db/x was declared by db1, whose Puppet run is in progress');
  });

  test('it may be misspelt', () => {
    const knowledge = { ...knowledgeOf({}), nearestTo: () => 'db/port' };
    const nearest = 'db/prot has not been declared; the most similar declared key is db/port';
    expect(tell('db/prot', knowledge)).toBe(nearest);
    expect(tell('db/prot', knowledge, (key) => key === 'db/prot')).toBe('db/prot has not been declared');
  });
});

const waitAt = (what: string, wait: Wait): Wait => ({ ...wait, what });
const owed = (key: string, what: string): readonly OwedKey[] => [{ key, what }];

describe('a producer that waits itself', () => {
  const records = [
    waiting('web1', 1, [waitAt('File[a]', allOf('db/x'))], owed('web/y', 'Exec[y]')),
    waiting('db1', 2, [waitAt('File[b]', allOf('mon/z'))], owed('db/x', 'Exec[x]')),
  ];
  const futures = { 'web/y': future('web1'), 'db/x': future('db1') };

  test('is followed to the cause', () => {
    expect(tell('web/y', knowledgeOf(futures, records))).toBe(
      'web1 publishes web/y at Exec[y] after File[a], which waits for db/x, which db1 publishes at Exec[x] after File[b], which waits for mon/z, which has not been declared',
    );
  });

  test('is followed only as far as the reader may know the keys', () => {
    const mayKnow = (key: string): boolean => key !== 'db/x';
    expect(tell('web/y', knowledgeOf(futures, records), mayKnow)).toBe(
      'web1 publishes web/y at Exec[y] after a wait for a future that you lack permission to see',
    );
    expect(tell('db/x', knowledgeOf(futures, records), mayKnow)).toBe(
      'a future that you lack permission to see',
    );
  });

  test('is followed to the one on whose way it can continue, and not to others', () => {
    const either: Wait = { kind: 'sets', sets: [['db/x'], ['mon/z']] };
    const knowledge = knowledgeOf({ ...futures, 'mon/z': future('mon1') }, [
      waiting('web1', 1, [either], owed('web/y', 'Exec[y]')),
      waiting('db1', 2, [allOf('web/y')], owed('db/x', 'Exec[x]')),
    ]);
    expect(diagnoseKey('web/y', knowledge).rootCause).toEqual({
      kind: 'announced',
      producer: principal('mon1'),
      worker: { kind: 'program' },
    });
  });

  test('can wait for any producers', () => {
    const many: Wait = { kind: 'pattern', pattern: 'nodes/*/out/web', atLeast: 10, what: 'Service[haproxy]' };
    const knowledge = knowledgeOf({ 'lb/x': future('lb1') }, [waiting('lb1', 1, [many], [{ key: 'lb/x' }])]);
    expect(tell('lb/x', knowledge)).toBe(
      'lb1 publishes lb/x after Service[haproxy], which waits for 10 futures from any producer',
    );
  });

  test('can wait for one that waits for it', () => {
    const closed = [
      ...records,
      waiting('mon1', 3, [waitAt('File[c]', allOf('db/x'))], owed('mon/z', 'Exec[z]')),
    ];
    expect(tell('web/y', knowledgeOf({ ...futures, 'mon/z': future('mon1') }, closed))).toBe(
      'web1 publishes web/y at Exec[y] after File[a], which waits for db/x, which db1 publishes at Exec[x] after File[b], which waits for mon/z, which mon1 publishes at Exec[z] after File[c], which waits for db/x again: these wait for each other',
    );
  });

  test('can be the last of thousands', () => {
    const keys = Array.from({ length: 3000 }, (_, index) => `run${index}/${'k'.repeat(100)}`);
    const chain = keys
      .slice(1)
      .map((key, index) => waiting(`run${index}`, 1, [allOf(key)], [{ key: keys[index] ?? '' }]));
    const knowledge = knowledgeOf(
      Object.fromEntries(keys.map((key, index) => [key, future(`run${index}`)])),
      chain,
    );
    const text = tell(keys[0] ?? '', knowledge);
    expect(Buffer.byteLength(text)).toBeLessThanOrEqual(4096);
    expect(text).toMatch(
      /^run0 publishes run0.*, and so on through 29\d\d more waits, which.* run2999 and is still pending$/,
    );
  });
});

test('each missing key of a wait is diagnosed', () => {
  const knowledge = knowledgeOf({
    'db/x': future('db1', { state: 'resolved' }),
    'db/y': future('db1'),
  });
  const diagnoses = diagnoseKeys(
    {
      sets: [
        ['db/x', 'db/y'],
        ['db/z', 'db/y'],
      ],
    },
    knowledge,
  );
  expect(diagnoses.map(({ key, rootCause }) => [key, rootCause.kind])).toEqual([
    ['db/y', 'announced'],
    ['db/z', 'unannounced'],
  ]);
});
