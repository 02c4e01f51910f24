/** The events of runs: what leaves one, who may write them, and how they are read. */
import { beforeEach, describe, expect, test } from 'vitest';
import { listEvents, type EventsRequest } from '../../../src/orchestration/operations/index.ts';
import {
  eventKey,
  eventsKept,
  lastEventKey,
  eventNotesOf,
  orchestratorName,
  type RunEvent,
} from '../../../src/protocol/events/index.ts';
import type { Operation } from '../../../src/protocol/index.ts';
import { compilePolicies } from '../../../src/protocol/scopes/index.ts';
import { refusalOf } from '../../../src/store/gateway/access/authorise.ts';
import { Store } from '../../../src/store/state/index.ts';
import { openPolicies } from '../../orchestration/orchestrator/support/plan-cluster.ts';
import { alice, bob, ClusterOfOne, recordsOf, op, pattern } from '../state/support/cluster-of-one.ts';

const run = 'plans/release/runs/r1';
const gate = `${run}/approvals/gate`;
const start = (id = 'r1'): Operation =>
  op.resolve(`plans/release/runs/${id}`, '{"password":"hunter2"}', { preconditions: { ifAbsent: true } });

let cluster: ClusterOfOne;
beforeEach(() => {
  cluster = new ClusterOfOne();
  cluster.open(3, orchestratorName);
});

/** As the server that receives the write. `lastNumber` lets the numbers jump. */
const write = (by: string, operations: readonly Operation[], lastNumber = 0) => {
  const body = cluster.nextWrite(operations, [alice, bob, orchestratorName].indexOf(by) + 1, by);
  const notes = eventNotesOf(by, operations);
  const command =
    body.kind === 'write' && notes !== undefined ? { ...body, events: { lastNumber, notes } } : body;
  return { command, result: cluster.one(command) };
};

const read = (request: EventsRequest = {}) => {
  const { store, nowMs } = cluster;
  const client = {
    get: (key: string) => Promise.resolve(store.get(key)),
    list: (text: string, { after, limit }: { after: string; limit: number }) =>
      Promise.resolve(
        store.list({ pattern: pattern(text), after, limit, values: true, bytesMax: 400, nowMs }),
      ),
  };
  return listEvents({ client, timeoutMs: 1000 }, request);
};

const lineOf = ({ kind, by, step, node, outcome }: RunEvent): string =>
  [kind, by, step, node, outcome].filter(Boolean).join(' ');
const numbersOf = ({ events }: { readonly events: readonly RunEvent[] }): readonly number[] =>
  events.map(({ number }) => number);

describe('a write', () => {
  const order = 'nodes/db7/orders/r1/web.1/result';
  const cancelled = '{"outcome":"cancelled","cause":"hunter2"}';

  // Promise: every-start-answer-and-cancellation-leaves-an-event
  test.each<[string, readonly Operation[], readonly string[]]>([
    [bob, [start('r2')], [`started ${bob}`]],
    [
      bob,
      [start('r2'), op.resolve('plans/release/runs/r2/result', '{"outcome":"failed"}')],
      [`started ${bob}`, `ended ${bob} failed`],
    ],
    [bob, [op.resolve(gate, 'hunter2')], [`approved ${bob} gate`]],
    [bob, [op.reject(gate, 'REFUSED')], [`refused ${bob} gate`]],
    [bob, [op.resolve(`${gate}/${bob.replace(':', '/')}`, '{}')], [`answered ${bob} gate`]],
    [bob, [op.resolve(`${run}/result`, cancelled)], [`cancelled ${bob}`]],
    [bob, [op.resolve(`${run}/result`, '{"outcome":"ok"}')], [`cancelled ${bob}`]],
    [bob, [op.reject(`${run}/result`, 'STOP')], [`cancelled ${bob}`]],
    [bob, [op.declare(`${run}/result`, { deadlineMs: 1 })], [`altered ${bob}`]],
    [bob, [op.delete(run)], [`altered ${bob}`]],
    [bob, [op.resolve(order, cancelled)], [`cancelled ${bob} db7`]],
    [bob, [op.resolve(order, ` ${cancelled}`)], [`cancelled ${bob} db7`]],
    [
      bob,
      [op.resolve(order, '{"outcome":"changed"}'), op.reject('nodes/db7/orders/r1~v/x~0/result', 'GONE')],
      [],
    ],
    [
      bob,
      [op.resolve(`${gate}/question`, '{"news":{"kind":"approved","by":"agents:boss"}}')],
      [`altered ${bob} gate`],
    ],
    [bob, [op.resolve(run, '{"password":"hunter2"}')], []],
    [bob, [op.resolve(gate, 'yes'), start()], []],
    [
      orchestratorName,
      [op.resolve(`${run}/result`, '{"outcome":"timed_out"}')],
      [`ended ${orchestratorName} timed_out`],
    ],
    [orchestratorName, [op.declare(`${run}/result`), op.resolve(order, cancelled), op.delete(run)], []],
  ])(
    'leaves its events in its own revision, without any of its content: %#',
    async (by, operations, expected) => {
      write(alice, [start()]);
      write(by, operations);
      const { events } = await read();
      expect(events.map(lineOf)).toEqual([`started ${alice}`, ...expected]);
      expect(JSON.stringify(events)).not.toContain('hunter2');
      for (const { number } of events.slice(1)) expect(cluster.store.get(eventKey(number))?.revision).toBe(2);
    },
  );

  test('that is repeated leaves no second event', async () => {
    cluster.one(write(alice, [start()]).command);
    expect((await read()).events).toEqual([
      { id: '1-1-1', number: 1, atMs: cluster.nowMs, by: alice, kind: 'started', plan: 'release', run: 'r1' },
    ]);
  });

  // Promise: nobody-can-forge-or-delete-an-event
  test('cannot change an event, a question or the answer of another person, whatever the policies allow', () => {
    const scope = compilePolicies(openPolicies).scopeFor({ realm: 'agents', name: 'root' });
    const isRefused = (...operations: readonly Operation[]): boolean =>
      refusalOf({ kind: 'write', sequence: 1, answeredBelow: 1, operations }, scope, 'agents:root') !==
      undefined;
    const changesOf = (key: string): readonly Operation[] => [
      op.resolve(key, 'x'),
      op.reject(key, 'X'),
      op.declare(key),
      op.touch(key, 1),
      op.delete(key),
    ];
    for (const key of [
      lastEventKey,
      eventKey(1),
      `${gate}/question`,
      `${gate}/agents/bob`,
      `${gate}/other/root`,
    ])
      expect(
        changesOf(key).map((one) => isRefused(op.resolve('a', 'b'), one)),
        key,
      ).toEqual([true, true, true, true, true]);
    expect(changesOf(`${gate}/agents/root`).map((one) => isRefused(one))).toEqual([
      false,
      true,
      true,
      true,
      true,
    ]);
    expect(isRefused(op.delete(`${gate}/question`), op.delete(run))).toBe(false);
    expect(isRefused(op.delete(eventKey(1)), op.delete(run))).toBe(true);
    expect(isRefused(...changesOf('futurestore/events2'), ...changesOf(gate))).toBe(false);
  });
});

describe('a reader', () => {
  const startMany = (count: number, lastNumber = 0): void => {
    for (let at = 0; at < count; at += 1) write(alice, [start(`r${cluster.index}`)], lastNumber);
  };

  test('gets the newest events, or pages from an id', async () => {
    startMany(5);
    expect(numbersOf(await read({ limit: 2 }))).toEqual([4, 5]);
    const first = await read({ after: 'start', limit: 3 });
    expect(numbersOf(first)).toEqual([1, 2, 3]);
    const second = await read({ after: first.events.at(-1)?.id });
    expect([numbersOf(second), second.missed, second.isRewound]).toEqual([[4, 5], 0, false]);
    expect(await read({ after: second.events.at(-1)?.id })).toEqual({
      events: [],
      missed: 0,
      isRewound: false,
    });
    await expect(read({ after: '7' })).rejects.toThrow('is not the id of an event');
  });

  test('is notified how many it has missed when the ring has started over', async () => {
    startMany(4);
    const [first] = (await read()).events;
    startMany(5, eventsKept - 2);
    expect(
      cluster.store.list({
        pattern: pattern(`${lastEventKey}/*`),
        after: '',
        limit: 99,
        values: false,
        bytesMax: 1e6,
        nowMs: 0,
      }).futures,
    ).toHaveLength(6);
    expect(cluster.store.tombstones).toBe(0);
    expect(await read({ after: first?.id, limit: 1 })).toMatchObject({
      events: [{ number: 4 }],
      missed: 2,
      isRewound: false,
    });
    expect(numbersOf(await read({ limit: 5 }))).toEqual([-1, 0, 1, 2, 3].map((more) => eventsKept + more));
  });

  test('is notified of a restore, and gets the events that reuse its numbers', async () => {
    startMany(1);
    const records = cluster.store
      .takeStateWrites()
      .flatMap(({ key, value }) => (value === undefined ? [] : { key, value: Uint8Array.from(value) }));
    startMany(1);
    const after = (await read()).events.at(-1)?.id;
    cluster.store = new Store({ clusterId: 'test' });
    cluster.store.load(records);
    cluster.store.finishLoad();
    cluster.store.prepareRestored({ keepAccess: true });
    // A stored state may come from a restore that has kept the snapshot's numbers, and so lacks the record of it.
    const changed = cluster.store.takeStateWrites().filter(({ key }) => !key.startsWith('restored'));
    const kept = new Map([...records, ...changed].map(({ key, value }) => [key, value]));
    cluster.store = new Store({ clusterId: 'test' });
    cluster.store.load([...kept].flatMap(([key, value]) => (value === undefined ? [] : { key, value })));
    cluster.store.finishLoad();
    startMany(2);
    const page = await read({ after });
    expect([page.events.map(({ id }) => id), page.missed, page.isRewound]).toEqual([
      ['2-2-2', '2-3-3'],
      0,
      true,
    ]);
  });

  // Promise: numbers-are-never-reused
  test('gets the new events after the same snapshot was restored twice, whatever the epochs are', async () => {
    startMany(1);
    const records = recordsOf(cluster);
    const restore = (snapshot: typeof records): void => {
      cluster.store = new Store({ clusterId: 'test' });
      cluster.store.load(snapshot);
      cluster.store.finishLoad();
      cluster.store.prepareRestored({ keepAccess: true });
      cluster.later(1000);
      cluster.one({ kind: 'renumber' });
      startMany(1);
    };
    restore(records);
    restore(recordsOf(cluster));
    const after = (await read()).events.at(-1)?.id;
    restore(records);
    const page = await read({ after });
    expect([after?.[0], page.events.map(({ id }) => id), page.isRewound]).toEqual([
      '3',
      [`2-${cluster.store.revision}-2`],
      true,
    ]);
  });
});
