/** Programs predict the next generation of a turn's `at_work`, which must stay right although a restore raises all generations. */
import { expect, test } from 'vitest';
import { detachTurns } from '../../../src/orchestration/orchestrator/index.ts';
import type { Operation } from '../../../src/protocol/index.ts';
import {
  holderOf,
  turnAtWorkKey,
  turnFailure,
  turnGrantedKey,
  turnKey,
  turnStep,
  type NodeTurn,
  type TurnIntent,
  type TurnOutcome,
} from '../../../src/protocol/waiting/index.ts';
import { restoreWriteRecords, Store } from '../../../src/store/state/index.ts';
import {
  alice,
  ClusterOfOne,
  command,
  op,
  pattern,
  recordsOf,
} from '../../store/state/support/cluster-of-one.ts';

const [node, turn] = ['web1', 'db'];

const viewOf = ({ store }: ClusterOfOne): NodeTurn => ({
  node,
  turn,
  request: store.get(turnKey(node, turn)),
  granted: store.get(turnGrantedKey(node, turn)),
  atWork: store.get(turnAtWorkKey(node, turn)),
  plan: undefined,
});

const advance = (cluster: ClusterOfOne, id: string, intent: TurnIntent): TurnOutcome => {
  for (;;) {
    const step = turnStep(viewOf(cluster), { id, request: { atMost: 1 } }, intent, () => undefined);
    if (step.kind !== 'write') return step;
    cluster.write(step.operations);
  }
};

const holding = (): ClusterOfOne => {
  const cluster = new ClusterOfOne();
  advance(cluster, 'first', { kind: 'start' });
  cluster.write(op.resolve(turnGrantedKey(node, turn), 'granted'));
  expect(advance(cluster, 'first', { kind: 'start' }).kind).toBe('held');
  return cluster;
};

const restore = (cluster: ClusterOfOne): void => {
  const rehearsal = cluster.copy();
  rehearsal.prepareRestored({ keepAccess: true });
  const records = new Map(recordsOf(cluster).map(({ key, value }) => [key, value as Uint8Array | undefined]));
  const written: Operation[] = [];
  const prepared = rehearsal.takeStateWrites();
  const page = { after: '', limit: 10, bytesMax: 1e6, values: true, nowMs: cluster.nowMs };
  detachTurns({
    timeMs: cluster.nowMs,
    get: (key) => rehearsal.get(key),
    list: (text) => rehearsal.list({ ...page, pattern: pattern(text) }).futures,
    write: (operation) => {
      if (rehearsal.writeRestored(operation)) written.push({ ...operation, preconditions: {} });
    },
  });
  for (const { key, value } of [...prepared, ...restoreWriteRecords(written)]) records.set(key, value);
  cluster.store = new Store({ clusterId: 'restored' });
  cluster.store.load([...records].flatMap(([key, value]) => (value === undefined ? [] : { key, value })));
  cluster.store.finishLoad();
  cluster.apply(command({ kind: 'renumber' }));
  cluster.open(1, alice, { resume: true });
};

// Promise: turn-holders
test('a program that holds a turn during a restore remains its holder', () => {
  const cluster = holding();
  restore(cluster);
  expect(advance(cluster, 'first', { kind: 'hold' })).toEqual({ kind: 'held', grant: 'new' });
  advance(cluster, 'first', { kind: 'release' });
  expect(viewOf(cluster).granted).toBeUndefined();
});

test.each([false, true])('the next program takes over a kept turn (the holder lingers: %s)', (lingers) => {
  const cluster = holding();
  advance(cluster, 'first', { kind: 'keep', rejection: turnFailure('broken'), lingers });
  restore(cluster);
  expect(viewOf(cluster).atWork?.rejection?.message).toBe('broken');
  expect(holderOf(viewOf(cluster))?.id).toBe(lingers ? 'first' : undefined);
  expect(advance(cluster, 'second', { kind: 'start' })).toEqual({ kind: 'held', grant: 'kept' });
});
