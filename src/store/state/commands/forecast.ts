/** Predicts what a write would add to the state, without changing it. A server uses this to refuse a write before it reaches the log. */
import type { Failure, Operation } from '../../../protocol/index.ts';
import type { ScopeLimits } from '../../../protocol/scopes/index.ts';
import type { KeyState } from '../records/key-record.ts';
import type { Tables } from '../records/tables.ts';
import { addAmounts, noAmounts, QuotaCheck, sizeOfFuture, type Amounts } from '../records/usage.ts';
import { applyOperation } from './transitions.ts';
import { absentKeyState } from './writes.ts';

export interface ForecastQuery {
  readonly principal: string;
  readonly operations: readonly Operation[];
  readonly quotas: ScopeLimits | undefined;
  /** What the principal's unapplied writes are expected to add. */
  readonly expectedAmounts: Readonly<Amounts>;
  /** The forecast of the last unapplied write that changes this key. */
  readonly lastForecastOf: (key: string) => Forecast | undefined;
  readonly nowMs: number;
}

export interface Forecast {
  /** By how much the store's size grows. 0 if it shrinks. */
  readonly growthBytes: number;
  readonly quotaFailure: Failure | undefined;
  /** The change of the principal's amounts. Only computed if it has quotas. */
  readonly amounts: Readonly<Amounts>;
  readonly keys: ReadonlyMap<string, KeyState>;
}

const unconditional = (operation: Operation): Operation => ({
  ...operation,
  preconditions: {},
  ...('supersede' in operation && { supersede: true }),
});

export const forecastWrite = (tables: Tables, query: ForecastQuery): Forecast => {
  const { futures, counters, access, renumbering } = tables;
  const { principal, operations, quotas, nowMs } = query;
  const { strictQuotas } = access;
  const context = {
    nowMs,
    revision: counters.revision + 1,
    principal,
    session: undefined,
    strictQuotas,
    restoreFloor: renumbering.floor,
  };
  const used = addAmounts(futures.usage.of(principal), query.expectedAmounts, 1);
  const quota = quotas && new QuotaCheck(principal, quotas, used, /* strict */ true);
  const keys = new Map<string, KeyState>();
  let growthBytes = 0;
  let quotaFailure: Failure | undefined;
  let isLikelyToFail = false;
  for (const operation of operations) {
    const { key } = operation;
    const expected = keys.get(key) ?? query.lastForecastOf(key)?.keys.get(key);
    const before = expected ?? futures.find(key) ?? absentKeyState(counters.generationFloor);
    let outcome = applyOperation(before, operation, context);
    if (outcome.kind === 'failed') {
      // The state may differ when the write is applied, so it needs room all the same.
      isLikelyToFail = true;
      outcome = applyOperation(before, unconditional(operation), context);
    }
    if (outcome.kind !== 'changed') continue;
    const failure = quota?.admit(operation, before, outcome.slot);
    quotaFailure ??= failure;
    growthBytes += sizeOfFuture(outcome.slot.future) - sizeOfFuture(before.future);
    keys.set(key, outcome.slot);
  }
  // Later writes must not count on the room that such a write would free.
  if (isLikelyToFail) keys.clear();
  const amounts = quota === undefined || isLikelyToFail ? noAmounts : addAmounts(quota.totals, used, -1);
  return { growthBytes: Math.max(0, growthBytes), quotaFailure, amounts, keys };
};
