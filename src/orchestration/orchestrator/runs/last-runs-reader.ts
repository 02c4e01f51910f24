/** Reads from the store what the last runs of a plan have left on a run's nodes, since they may have ended under another leader. */
import { noBytes } from '../../../lib/values/index.ts';
import type { Future } from '../../../protocol/index.ts';
import { ordersOfRunPattern, parsePlanKey, planResultKey, planRunKey } from '../../../protocol/keys/index.ts';
import {
  failedResult,
  LastRuns,
  mayInheritHalfWayNodes,
  nodesOfRun,
  readRunFacts,
  recentRunCount,
} from '../../plans/index.ts';
import type { LeftHalfWay, RunFacts } from '../../plans/index.ts';
import type { Coroutine } from '../runtime/driver.ts';
import type { StoreClient } from '../runtime/store-client.ts';
import { isSettled } from './run-index.ts';

/** The runs in `stuckRuns` cannot store their results, and count as failed now. */
export function* readLastRuns(
  store: Pick<StoreClient, 'collect'>,
  { plan, run }: RunFacts,
  stuckRuns: ReadonlySet<string>,
  nowMs: number,
): Coroutine<readonly LeftHalfWay[]> {
  const listed = yield* store.collect([planRunKey(plan, '*'), planResultKey(plan, '*')], { values: false });
  const runs = [...listed.keys()].flatMap((key) => {
    const part = parsePlanKey(key);
    if (part?.kind !== 'run') return [];
    const result = listed.get(planResultKey(plan, part.run));
    return { id: part.run, endedAtMs: isSettled(result) ? result.changedAtMs : Number.MAX_SAFE_INTEGER };
  });
  const lastRuns = new LastRuns(nodesOfRun(run), run.resumes?.run);
  let results: ReadonlyMap<string, Future> | undefined;
  for (const [index, { id, endedAtMs }] of runs
    .toSorted((one, other) => other.endedAtMs - one.endedAtMs)
    .entries()) {
    if (!lastRuns.dependsOn(endedAtMs)) break;
    if (index === recentRunCount)
      results = yield* store.collect([planResultKey(plan, '*')], { values: true });
    const [key, resultKey] = [planRunKey(plan, id), planResultKey(plan, id)];
    const relevance = lastRuns.relevanceOf(
      id,
      (results ?? (yield* store.collect([resultKey], { values: true }))).get(resultKey),
    );
    if (relevance === 'none') continue;
    const records = yield* store.collect([key, `${key}/**`], { values: true });
    if (relevance === 'if_inheriting' && !mayInheritHalfWayNodes(records.get(key)?.value ?? noBytes))
      continue;
    try {
      let facts = readRunFacts(records);
      if (facts !== undefined && lastRuns.needsOrdersOf(facts)) {
        const orders = yield* store.collect([ordersOfRunPattern(id)], { values: true });
        facts = readRunFacts(new Map([...records, ...orders]));
      }
      if (facts === undefined) continue;
      const isStuck = facts.result === undefined && stuckRuns.has(id);
      lastRuns.add(isStuck ? { ...facts, result: failedResult(facts, ''), endedAtMs: nowMs } : facts);
    } catch {
      // Any client can write a malformed run. It fails by itself, and must not stop the job.
    }
  }
  return lastRuns.leftHalfWay;
}
