/** The latest order of each node. */
import { isResultOfLoop, stepsByName } from '../../../orchestration/plans/model/index.ts';
import { orderStatusOf } from '../../../orchestration/plans/engine/index.ts';
import { nodeOfKey } from '../../../protocol/keys/index.ts';
import type { LastOrder } from '../../models/index.ts';
import { stepOfOrder, toneOfWorkStatus, type PlansSnapshot, type RunState } from './plans-snapshot.ts';

/** Each run's latest orders, by node. A `RunState` is replaced whenever its run changes, so entries are never stale. */
const cache = new WeakMap<RunState, ReadonlyMap<string, LastOrder>>();

const lastOrdersIn = ({ facts, title }: RunState): ReadonlyMap<string, LastOrder> => {
  const { plan, id: run, orders, result, endedAtMs = 0 } = facts;
  const last = new Map<string, LastOrder>();
  const keepIfLatest = (node: string, step: string, status: string, sinceMs: number): void => {
    if (sinceMs >= (last.get(node)?.sinceMs ?? 0))
      last.set(node, {
        plan,
        run,
        step,
        title,
        status,
        tone: status === 'ok' ? 'good' : toneOfWorkStatus(status),
        sinceMs,
      });
  };
  for (const [key, order] of orders) {
    const status = orderStatusOf(order);
    const sinceMs = order.endedAtMs ?? order.begunAtMs ?? order.orderedAtMs;
    keepIfLatest(nodeOfKey(key) ?? '', stepOfOrder(key), status, sinceMs);
  }
  if (orders.size > 0) return last;
  // A finished run's orders are deleted long before its result, so fall back on the result.
  for (const { name, done, leftOut: failedOrSkipped, unlisted } of result?.steps.filter(
    (step) => !isResultOfLoop(step),
  ) ?? []) {
    if (unlisted !== undefined)
      for (const node of stepsByName(facts.run.plan).get(name)?.targets ?? [])
        keepIfLatest(node, name, 'unknown', endedAtMs);
    for (const node of done) keepIfLatest(node, name, 'ok', endedAtMs);
    for (const [node, { outcome }] of Object.entries(failedOrSkipped))
      if (outcome !== 'skipped') keepIfLatest(node, name, outcome, endedAtMs);
  }
  return last;
};

export const lastOrderOf = ({ runs }: PlansSnapshot, node: string): LastOrder | undefined => {
  let latest: LastOrder | undefined;
  for (const run of runs) {
    // Skip a run that ended before the latest order so far. Runs are listed newest first, but an older one can have ended later.
    if (latest !== undefined && (run.facts.endedAtMs ?? Infinity) <= latest.sinceMs) continue;
    const orders = cache.get(run) ?? lastOrdersIn(run);
    cache.set(run, orders);
    const order = orders.get(node);
    if (order !== undefined && order.sinceMs > (latest?.sinceMs ?? -1)) latest = order;
  }
  return latest;
};
