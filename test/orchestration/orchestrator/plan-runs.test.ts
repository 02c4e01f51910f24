/** What the orchestrator keeps in memory about runs. */
import { setImmediate } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { collectGarbage } from '../../../src/cli/collect-garbage.ts';
import { PlanRuns } from '../../../src/orchestration/orchestrator/plan-runs.ts';
import type { StoreClient } from '../../../src/orchestration/orchestrator/store-client.ts';
import { orderKey, orderResultKey } from '../../../src/orchestration/plans/index.ts';
import { TurnLines } from '../../../src/orchestration/waits/index.ts';
import type { Change, Future, Operation } from '../../../src/protocol/index.ts';
import { compilePolicies } from '../../../src/protocol/scopes/index.ts';
import { turnGrantedKey } from '../../../src/protocol/waiting/index.ts';
import { silentLogger } from '../../../src/store/server/index.ts';
import { minuteMs } from '../plans/engine/support/plans.ts';
import { openPolicies } from './support/plan-cluster.ts';

const key = orderResultKey(orderKey('web1', 'never', 'web.1'));

const resultAt = (changedAtMs: number): Future => ({
  key,
  generation: 1,
  state: 'resolved',
  revision: 7,
  value: new Uint8Array(100_000),
  contentType: 'application/json',
  sensitive: false,
  producer: 'agents:web1',
  changedAtMs,
});

test('the result of an order that never existed is not kept', async () => {
  let nowMs = 1_000_000;
  const timers: (() => void)[] = [];
  const deleted: string[] = [];
  const runs = new PlanRuns({
    client: {
      clock: (done: (ms: number) => void) => done(nowMs),
      write: (_: unknown, operations: readonly Operation[], done: (answer: unknown) => void) => {
        deleted.push(...operations.map((operation) => operation.key));
        done({ kind: 'written', result: { revision: 8, results: [] } });
      },
    } as unknown as StoreClient,
    defer: (work) => timers.push(work),
    setTimer: (_, work) => {
      timers.push(work);
      return { cancel() {} };
    },
    monotonicMs: () => nowMs,
    policies: () => compilePolicies(openPolicies),
    logger: silentLogger,
  });
  const pass = (ms: number): void => {
    nowMs += ms;
    for (const work of timers.splice(0)) work();
  };
  const told = (): WeakRef<Future> => {
    const future = resultAt(nowMs);
    const change: Change = { kind: 'future', revision: 7, key, future };
    runs.changed([change], true);
    return new WeakRef(future);
  };
  const result = told();
  for (let minute = 0; minute < 70; minute += 1) pass(minuteMs);
  expect(deleted).toContain(key);
  runs.changed([{ kind: 'deleted', revision: 8, key }], false);
  pass(minuteMs);
  pass(minuteMs);
  // An object that a WeakRef was made for stays until the next turn.
  await setImmediate();
  collectGarbage();
  expect(result.deref()).toBeUndefined();
  expect(runs.atWork()).toEqual([]);
});

test('a new leader puts the line of a turn together once, and not for each of its nodes', () => {
  const runs = new PlanRuns({
    client: {} as StoreClient,
    defer: () => undefined,
    setTimer: () => ({ cancel() {} }),
    monotonicMs: () => 0,
    policies: () => compilePolicies(openPolicies),
    logger: silentLogger,
  });
  const changes = Array.from({ length: 500 }, (_, index) => {
    const future = {
      ...resultAt(0),
      key: turnGrantedKey(`web${index}`, 'etcd'),
      state: 'pending',
      revision: index,
    };
    return { kind: 'changed', key: future.key, revision: index, future } as unknown as Change;
  });
  const lines = vi.spyOn(TurnLines.prototype, 'get');
  runs.changed(changes, true);
  expect(lines).toHaveBeenCalledTimes(2);
});
