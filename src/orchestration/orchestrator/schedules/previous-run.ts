/**
 * A schedule's previous run, and whether the next run resumes it.
 *
 * A run may start work on nodes only during its maintenance window. If that closes before all nodes have started, the result is marked
 * `isUnfinished`, and the next run can skip the nodes that are done.
 */
import { noBytes } from '../../../lib/values/index.ts';
import type { Future } from '../../../protocol/index.ts';
import { parsePlanKey, planRunKey, resultKeyOfRun } from '../../../protocol/keys/index.ts';
import { isUnmodifiedSinceFinish, resumedRun } from '../../plans/engine/index.ts';
import { readPlanResult, readPlanRun, readResultOfRun } from '../../plans/records/index.ts';
import type { PlanRun, ScheduledRun } from '../../plans/model/index.ts';
import type { Coroutine } from '../runtime/driver.ts';
import type { StoreClient } from '../runtime/store-client.ts';

/** The futures with the run itself (`record`) and its result. Each is undefined if the store does not have it. */
export interface PreviousRun extends ScheduledRun {
  readonly record: Future | undefined;
  readonly result: Future | undefined;
}

/** What a resuming run inherits: the earlier run's id (`run`), and for each step the nodes that have finished it (`done`). */
type InheritedProgress = NonNullable<PlanRun['resumes']>;

export function* readPreviousRun(store: StoreClient, { plan, id }: ScheduledRun): Coroutine<PreviousRun> {
  const key = planRunKey(plan, id);
  const [record] = yield* store.list(key);
  const [result] = yield* store.list(resultKeyOfRun(key));
  return { plan, id, record, result };
}

export const isInProgress = ({ record, result }: PreviousRun): boolean =>
  record !== undefined && (result?.state ?? 'pending') === 'pending';

/**
 * What the next run inherits, if the previous run's window closed too early and the schedule has not changed since. Undefined if
 * the next run starts from the beginning.
 */
export function* progressToResume(
  store: StoreClient,
  previous: PreviousRun,
  schedule: Future,
): Coroutine<InheritedProgress | undefined> {
  const { id, record } = previous;
  if (record === undefined) return undefined;
  const hasScheduleChanged = schedule.revision > record.revision;
  if (hasScheduleChanged || !isUnmodifiedSinceFinish(record, previous.result)) return undefined;
  const run = readPlanRun(record.value ?? noBytes);
  if (!run.ok) return undefined;
  const result = readResultOfRun(run.value, previous.result?.value ?? noBytes);
  if (!result.ok || result.value.isUnfinished !== true || result.value.isCut === true) return undefined;
  const progressAtStart = run.value.resumes;
  const progressAtEnd = resumedRun(run.value, id, result.value).resumes;
  // Resume only if the run has made progress. Otherwise the schedule would forever retry one dead node, or an approval that nobody gives,
  // and skip all other nodes as done.
  if (progressAtEnd === undefined || !hasProgressed(progressAtStart, progressAtEnd)) return undefined;
  if (yield* wasCompletedManually(store, previous)) return undefined;
  return progressAtEnd;
}

const hasProgressed = (before: InheritedProgress | undefined, after: InheritedProgress): boolean => {
  const doneBefore = new Map(Object.entries(before?.done ?? {}));
  return Object.entries(after.done).some(([step, nodes]) => {
    const done = new Set(doneBefore.get(step));
    return nodes.some((node) => !done.has(node));
  });
};

/** Whether a user has resumed the run, possibly several times, until it succeeded. */
function* wasCompletedManually(store: StoreClient, previous: PreviousRun): Coroutine<boolean> {
  const pattern = planRunKey(previous.plan, '*');
  const runs = yield* store.list(pattern);
  const results = yield* store.list(resultKeyOfRun(pattern));
  const finishedAtRevision = previous.result?.revision ?? 0;
  const laterRuns = runs
    .filter(({ revision }) => revision > finishedAtRevision)
    .toSorted((one, other) => one.revision - other.revision);
  // The ids of the previous run, of the runs that resumed it, of those that resumed these, and so on.
  const resumeChain = new Set([previous.id]);
  for (const { key, value = noBytes } of laterRuns) {
    const run = readPlanRun(value);
    const continuesChain = run.ok && resumeChain.has(run.value.resumes?.run ?? '');
    if (!continuesChain) continue;
    const resultFuture = results.find((future) => future.key === resultKeyOfRun(key));
    const result = readPlanResult(resultFuture?.value ?? noBytes);
    if (result.ok && result.value.outcome === 'ok') return true;
    resumeChain.add(parsePlanKey(key)?.run ?? '');
  }
  return false;
}
