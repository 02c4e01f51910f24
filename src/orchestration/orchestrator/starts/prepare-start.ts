/**
 * How the servers start a run of a stored plan, for schedules and published plans alike.
 *
 * Compiling gives one of three results: a `run`, a `refusal`, or the data that node selectors still need (`wanted`).
 */
import { withinTime } from '../../../lib/interrupts/index.ts';
import type { Operation } from '../../../protocol/index.ts';
import { classesIn, groupsIn, nodesIn, startRunWrite } from '../../plans/records/index.ts';
import { groupKey, nodeClassesKey, nodeRecordKey } from '../../../protocol/keys/index.ts';
import { withCiActor, type CiActor, type PlanRun } from '../../plans/model/index.ts';
import { buildRun, refused } from '../../schedules/index.ts';
import type { BuiltRun, Inventory, Refused, RunSource } from '../../schedules/index.ts';
import type { Coroutine } from '../runtime/driver.ts';
import type { JobContext } from '../runtime/job.ts';
import type { Actor } from '../runtime/rights.ts';
import { currentTasks } from './current-tasks.ts';

interface StartOptions {
  /** The schedule, or the published plan with the request's values. */
  readonly source: RunSource;
  /** Whose rights the run will have: the schedule's author, or the publisher. */
  readonly actor: Actor;
  /** Who triggered the CI job that requests the run, if one does. It is recorded in the run. */
  readonly ciActor?: CiActor | undefined;
  /** The new run's id. */
  readonly id: string;
  /** Set if a schedule starts or requests the run. */
  readonly scheduleId?: string | undefined;
  /** The run's window, in which targets may start, begins at this cluster time and lasts `windowMs`. */
  readonly atMs: number;
  readonly windowMs: number | undefined;
  /** Can refuse the compiled run. Without it, a run whose actor lacks a permission starts, and fails before its first order. */
  readonly authorize?: (run: PlanRun) => Refused | undefined;
  /** Only compile and check the run, without building the write that starts it. */
  readonly isPreview?: boolean;
}

interface PreparedStart {
  readonly run: PlanRun;
  /** They create the run. The caller writes them atomically with its own record, so that the run starts at most once. */
  readonly operations: readonly Operation[];
}

/**
 * Compiles the plan for the current nodes, and checks that they accept its work. Throws if the run is too large. The plan and its
 * values are untrusted input from clients, so the caller must catch all errors.
 */
export function* prepareStart(
  context: JobContext,
  options: StartOptions,
): Coroutine<PreparedStart | Refused> {
  const { source, actor, authorize, isPreview = false } = options;
  const built = yield* buildWithCurrentFacts(context, source, actor);
  // The compiler still wants facts about nodes, although it was given all that the servers have.
  if ('wanted' in built) return refused('invalid_plan', 'its nodes are unknown');
  if ('refusal' in built) return built;
  const run = withCiActor(built.run, options.ciActor);
  const refusal = authorize?.(run);
  if (refusal !== undefined) return refusal;
  return { run, operations: isPreview ? [] : [startRunWrite(run, options)] };
}

/**
 * Compiles the run up to three times: with the node records; again with groups and classes, if the compiler reports them as `wanted`; and
 * for a schedule with tasks, again with the definitions that the nodes have now.
 */
function* buildWithCurrentFacts(context: JobContext, source: RunSource, actor: Actor): Coroutine<BuiltRun> {
  const { store } = context;
  let inventory: Inventory = { nodes: nodesIn(yield* store.list(nodeRecordKey('*'))) };
  let built = buildWithTimeLimit(context, source, inventory);
  if ('wanted' in built) {
    const groups = groupsIn(yield* store.list(groupKey('*')));
    const classes = classesIn(yield* store.list(nodeClassesKey('*')));
    inventory = { ...inventory, further: { groups, classes } };
    built = buildWithTimeLimit(context, source, inventory);
  }
  if (!('run' in built)) return built;
  // A published plan keeps the tasks that were published.
  if (source.kind !== 'schedule') return built;
  const tasksOnNodes = yield* currentTasks(store, actor, built.run.plan);
  if (tasksOnNodes.size === 0) return built;
  const tasks = { ...source.schedule.tasks, ...Object.fromEntries(tasksOnNodes) };
  return buildWithTimeLimit(context, { ...source, schedule: { ...source.schedule, tasks } }, inventory);
}

/** Compiles the run. A published plan gets a time limit, because a requester's values could make its regular expressions very slow. */
const buildWithTimeLimit = (
  { limits: { compileMsMax } }: JobContext,
  source: RunSource,
  inventory: Inventory,
): BuiltRun => {
  if (source.kind === 'schedule') return buildRun(source, inventory);
  return (
    withinTime(compileMsMax, () => buildRun(source, inventory)) ??
    refused(
      'invalid_request',
      `compiling ${source.publication.plan} with these values took more than ${compileMsMax} ms: use shorter values or fewer nodes, or ask its publisher to simplify its patterns`,
    )
  );
};
