/** What of the runs that have ended is not needed any more. */
import { runPartOf } from '../plans/index.ts';
import type { Future, Operation } from '../../protocol/index.ts';
import type { RunAtWork } from './run-at-work.ts';
import { actorOf } from './run-rights.ts';

/** Until then one can look up what each order was. The result of the run says the rest. */
const ordersKeptMs = 3600 * 1000;
/** Of each plan. */
const runsKept = 50;

export interface Leftovers {
  readonly producer: string;
  readonly operations: readonly Operation[];
}

export const leftoversOf = (runs: Iterable<RunAtWork>, nowMs: number): readonly Leftovers[] => {
  const all: Leftovers[] = [];
  const ended = new Map<string, RunAtWork[]>();
  /** Results of orders that are not there, by producer. */
  const ownerless = new Map<string, Future[]>();
  for (const run of runs) {
    const { run: future, result, orders, copies, strays } = run.records;
    for (const { run: copy, result: end, approvals } of copies)
      if (isOld(end, nowMs))
        all.push({ producer: actorOf(copy), operations: removalOf([copy, end, ...approvals]) });
    for (const stray of strays)
      if (isOld(stray, nowMs)) all.push({ producer: stray.producer, operations: removalOf([stray]) });
    for (const stray of future === undefined ? resultsWithoutOrder(run) : [])
      if (isOld(stray, nowMs)) {
        const same = ownerless.get(stray.producer) ?? [];
        ownerless.set(stray.producer, same);
        same.push(stray);
      }
    const part = future === undefined ? undefined : runPartOf(future.key);
    if (future === undefined || part?.kind !== 'run' || !run.hasEnded) continue;
    const same = ended.get(part.plan) ?? [];
    ended.set(part.plan, [...same, run]);
    if (orders.size > 0 && isOld(result, nowMs))
      all.push({ producer: actorOf(future), operations: removalOf(ordersOf(run)) });
  }
  for (const [producer, results] of ownerless) all.push({ producer, operations: removalOf(results) });
  for (const same of ended.values()) {
    const newestFirst = same.toSorted((one, other) => startOf(other) - startOf(one));
    for (const { records } of newestFirst.slice(runsKept)) {
      // The orders come first. Without the run, nobody would know any more what they were for.
      if (records.run === undefined || records.orders.size > 0) continue;
      const futures = [records.run, records.result, ...records.approvals];
      all.push({ producer: actorOf(records.run), operations: removalOf(futures) });
    }
  }
  return all;
};

/** It has ended long ago. */
const isOld = (result: Future | undefined, nowMs: number): boolean =>
  result !== undefined && result.state !== 'pending' && result.changedAtMs + ordersKeptMs <= nowMs;

const startOf = ({ records }: RunAtWork): number => records.run?.changedAtMs ?? 0;

/** A relay that was away for long may still say how an order went that has been deleted. Anybody else may write such results, too. */
const resultsWithoutOrder = ({ records }: RunAtWork): readonly Future[] =>
  [...records.orders.values()].flatMap(({ order, result }) =>
    order === undefined && result !== undefined ? [result] : [],
  );

const ordersOf = ({ records }: RunAtWork): readonly (Future | undefined)[] =>
  [...records.orders.values()].flatMap(({ order, result }) => [order, result]);

const removalOf = (futures: readonly (Future | undefined)[]): readonly Operation[] =>
  futures.flatMap((future) =>
    future === undefined
      ? []
      : [{ kind: 'delete', key: future.key, preconditions: { ifRevision: future.revision } }],
  );
