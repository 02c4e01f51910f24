import { describe, expect, test } from 'vitest';
import { missingKeys, WaitGraph } from '../../../src/orchestration/waits/index.ts';
import type {
  KnownNodes,
  MissingKey,
  NodeFacts,
  ShownFuture,
  StoredRecord,
  Waiter,
} from '../../../src/orchestration/waits/index.ts';
import { sealedContentType } from '../../../src/protocol/index.ts';
import { allOf, applying, nowMs, pendingOf, runOf, stateOf, waiting } from './support/facts.ts';

const minute = 60_000;
const key = 'nodes/db1/out/url';

interface Site {
  /** Undefined: nobody has announced the key. */
  readonly futures?: Readonly<Record<string, Partial<ShownFuture> | undefined>>;
  readonly db1?: Partial<NodeFacts>;
  readonly planFor?: KnownNodes['planFor'];
  readonly nearest?: string;
  readonly records?: readonly StoredRecord[];
}

const futureOf = (more: Partial<ShownFuture>): ShownFuture => ({
  ...pendingOf('db1'),
  changedAtMs: nowMs - 3 * minute,
  ...more,
});

/** What the records wait for. Each has waited for a minute longer than the one before. */
const missing = ({ futures = {}, db1, planFor, nearest, records }: Site): readonly MissingKey[] => {
  const all = records ?? [waiting('web1', 1, [allOf(key)])];
  const graph = new WaitGraph();
  const known = new Map<string, ShownFuture>();
  for (const [name, more] of Object.entries(futures)) if (more !== undefined) known.set(name, futureOf(more));
  for (const record of all) graph.setRecord(record);
  for (const [name, one] of known) graph.setFuture(name, 1, one);
  const waiters = all.flatMap(({ key: record, principal, record: { waits } }, at): readonly Waiter[] =>
    waits.map((wait, index) => ({
      principal,
      sinceMs: nowMs - (at + 1) * minute,
      wait,
      hidden: 0,
      record,
      index,
    })),
  );
  const nodes: KnownNodes = {
    stateOf: (node) => (node === 'db1' && db1 !== undefined ? stateOf(db1) : undefined),
    nowMs,
    ...(planFor !== undefined && { planFor }),
  };
  return missingKeys({
    waiters,
    context: {
      graph,
      nodes,
      futureOf: (name) => known.get(name),
      ...(nearest !== undefined && { nearestTo: () => nearest }),
    },
    reader: { canSeeKey: () => true, nowMs },
    futuresOf: () => [...known].map(([key, one]) => ({ ...one, key })),
  });
};

const nodeRecord = { writtenAtMs: nowMs - 2 * minute };
const ended = runOf('changed', nowMs - minute);
const connected = { connection: { state: 'pending', changedAtMs: 0 } } as const;

describe('A stalled wait is reported with its start time and advice', () => {
  test.each<[string, Site, string, number]>([
    [
      'a run has ended without it',
      { futures: { [key]: {} }, db1: { runs: [ended] } },
      `${key} was declared by db1, but nothing on that node has worked on it for 60 s`,
      1,
    ],
    [
      'a program has promised it long ago',
      { futures: { [key]: { changedAtMs: nowMs - 13 * minute } }, db1: connected },
      `${key} was declared by db1, but nothing on that node has worked on it for 13 min`,
      1,
    ],
    [
      'nobody has announced it, and nobody works there',
      { db1: connected },
      `${key} has not been declared`,
      1,
    ],
    [
      'it is misspelt, also while a run is active',
      { db1: { runs: [applying] }, nearest: 'nodes/db1/out/uri' },
      `${key} has not been declared; the most similar declared key is nodes/db1/out/uri`,
      0,
    ],
    [
      'it has expired',
      { futures: { [key]: { state: 'expired', expiresAtMs: nowMs - 4 * minute } }, db1: connected },
      `${key} expired 4 min ago`,
      1,
    ],
    [
      'its producer is away',
      {
        futures: { [key]: { producerGoneSinceMs: nowMs - 5 * minute, producerLostAtMs: nowMs + 5 * minute } },
      },
      `${key} was declared by db1, which has been offline for 5 min; it will be rejected with PRODUCER_LOST in 5 min`,
      5,
    ],
    [
      'its relay is there again, but has lost its directory',
      {
        futures: { [key]: { producerGoneSinceMs: nowMs - 2 * minute, producerLostAtMs: nowMs + 5 * minute } },
        db1: connected,
      },
      `${key} was declared by db1, but nothing on that node has worked on it for 2 min`,
      1,
    ],
    [
      'nobody can announce it, since the node is away',
      { db1: { connection: { state: 'pending', changedAtMs: 0, producerGoneSinceMs: nowMs - 3 * minute } } },
      `${key} has not been declared, and db1 has been offline for 3 min`,
      1,
    ],
  ])('%s', (_, site, explanation, minutes) => {
    const [one] = missing(site);
    expect(one).toMatchObject({ explanation, isStalled: true, node: 'db1', waiters: [{ isStalled: true }] });
    expect((nowMs - (one?.troubleSinceMs ?? 0)) / minute).toBe(minutes);
    expect(one?.advice).toMatch(/db1/);
  });

  test('a deadlock, from the time when its last wait started', () => {
    const records = [
      waiting('web1', 1, [allOf('nodes/db1/out/url')], [{ key: 'nodes/web1/out/x' }]),
      waiting('db1', 2, [allOf('nodes/web1/out/x')], [{ key: 'nodes/db1/out/url' }]),
      waiting('lb1', 3, [allOf('nodes/web1/out/x')]),
    ];
    const futures = { [key]: {}, 'nodes/web1/out/x': { ...pendingOf('web1') } };
    const found = missing({ futures, records });
    expect(found).toMatchObject([
      { cause: 'circle', isStalled: true },
      { cause: 'circle', isStalled: true },
    ]);
    expect(found.map(({ troubleSinceMs }) => (nowMs - troubleSinceMs) / minute)).toEqual([1, 1]);
  });

  test('a wait for more matches of a pattern than are being produced', () => {
    const records = [waiting('lb1', 1, [{ kind: 'pattern', pattern: 'nodes/*/out/web', atLeast: 2 }])];
    const there = { state: 'resolved' } as const;
    const futures = { 'nodes/db2/out/web': there, 'nodes/db1/out/web': {} };
    expect(missing({ futures, records, db1: { runs: [applying] } })).toMatchObject([{ isStalled: false }]);
    expect(missing({ futures, records, db1: { runs: [ended] } })).toMatchObject([{ isStalled: true }]);
  });
});

test('A value that a person has published is to be renewed by its node', () => {
  const futures = { [key]: { state: 'expired', producer: 'agents:admin' } } as const;
  expect(missing({ futures, db1: connected })).toMatchObject([
    { node: 'db1', producer: 'agents:admin', advice: expect.stringContaining('Run db1 again') as string },
  ]);
});

describe('A wait for a key that is being produced is not stalled', () => {
  const plan = { planFor: () => 'release' };
  test.each<[string, Site, string]>([
    [
      'a run is active',
      { futures: { [key]: {} }, db1: { runs: [applying] } },
      `${key} was declared by db1, whose Puppet run is in progress`,
    ],
    [
      'a run may still announce it',
      { db1: { runs: [applying] } },
      `${key} has not been declared, but a Puppet run is in progress on db1`,
    ],
    [
      'a plan has not come to the node yet',
      { ...plan, nearest: 'nodes/db1/out/uri' },
      `${key} has not been declared, but db1 still has work in the plan release; the most similar declared key is nodes/db1/out/uri`,
    ],
    [
      'it is replaced soon',
      { futures: { [key]: { state: 'expired' } }, db1: { runs: [applying] } },
      `${key} expired 3 min ago, but a Puppet run is in progress on db1`,
    ],
    [
      'a program has just promised it',
      { futures: { [key]: {} }, db1: connected },
      `${key} was declared by db1 and is still pending`,
    ],
    [
      'a program has promised it, and its relay has renewed the node record since',
      {
        futures: { [key]: {} },
        db1: { ...connected, nodeRecord: { ...nodeRecord, sessionGraceMs: minute } },
      },
      `${key} was declared by db1 and is still pending`,
    ],
  ])('%s', (_, site, explanation) => {
    const advice = 'Nothing: the value is on its way.';
    expect(missing(site)).toMatchObject([
      { explanation, advice, isStalled: false, waiters: [{ isStalled: false }] },
    ]);
  });

  test('one of several values is enough, and comes first in no list of troubles', () => {
    const either = { kind: 'sets', sets: [[key], ['nodes/db2/out/url']] } as const;
    const futures = { 'nodes/db2/out/url': pendingOf('db2') };
    const found = missing({ records: [waiting('web1', 1, [either])], futures });
    expect(found).toMatchObject([
      { key, isStalled: false, waiters: [{ isStalled: false }] },
      { key: 'nodes/db2/out/url', isStalled: false },
    ]);
    const both = [...(missing({ records: [waiting('web1', 1, [either])] }) ?? [])];
    expect(both).toMatchObject([{ isStalled: true }, { isStalled: true }]);
  });
});

test.each([
  ['undeclared', undefined, 'Publish the value, or run the node that does.'],
  ['expired', { state: 'expired', producer: 'agents:admin' }, 'Run admin again.'],
] as const)('a node is not blamed for an %s key that others write for it', (_, future, advice) => {
  const setting = 'nodes/db1/config/workers';
  const [one] = missing({ futures: { [setting]: future }, records: [waiting('db1', 1, [allOf(setting)])] });
  expect(one?.advice).toContain(advice);
  expect(one?.node).not.toBe('db1');
});

describe('a wait for a sealed value', () => {
  const [plain, other] = ['nodes/db1/out/host', 'nodes/db1/out/token'];
  const resolved = { state: 'resolved' } as const;
  const sealedFor = (...names: readonly string[]) => ({ ...resolved, sealed: { for: names } });
  const explained = (futures: NonNullable<Site['futures']>): readonly string[] =>
    missing({ futures, records: [waiting('web1', 1, [allOf(...Object.keys(futures))])] }).map(
      ({ explanation, isStalled }) => `${isStalled ? 'stalled: ' : ''}${explanation.split(';')[0]}`,
    );

  test.each([
    ['is no reader', sealedFor('web2'), 'web2'],
    ['has a new key', sealedFor('web1'), 'web1'],
    ['is not known to be a reader', { ...resolved, contentType: sealedContentType }, 'other readers'],
  ])('is stalled if the waiter %s', (_, future, readers) => {
    expect(explained({ [key]: future, [plain]: resolved })).toEqual([
      `stalled: ${key} is sealed for ${readers}`,
    ]);
  });

  test('does not blame a value that names the waiter, while something else explains the wait', () => {
    expect(explained({ [key]: sealedFor('web1'), [other]: sealedFor('web2') })).toEqual([
      `stalled: ${other} is sealed for web2`,
    ]);
    expect(explained({ [key]: sealedFor('web1'), [other]: undefined })).toEqual([
      `stalled: ${other} has not been declared`,
    ]);
    expect(explained({ [plain]: resolved })).toEqual([]);
  });
});
