/** Lists runs, with one summary each. */
import { questionKey } from '../../../protocol/keys/index.ts';
import { keyProblem } from '../../../protocol/scopes/index.ts';
import {
  autoRerunPlanName,
  boltPlanName,
  groupBoltRuns,
  isAdHoc,
  isAdHocName,
  runTitle,
  shownCause,
  type Plan,
} from '../../plans/model/index.ts';
import { awaitedRunIn, isQueued, placeStepOf, readPlace } from '../../plans/engine/index.ts';
import { readPlanResult, readPlanRun } from '../../plans/records/index.ts';
import { principalDisplayName } from '../../waits/index.ts';
import { warn } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { ifAllowed } from '../reads.ts';
import { visibleRuns } from './find-run.ts';
import type { KnownRun } from './find-run.ts';

export interface ListedRun {
  readonly plan: string;
  readonly run: string;
  readonly startedAt: string;
  /** Who has started it. */
  readonly by: string;
  /** The run that this one is queued behind. */
  readonly waitsForRun?: string;
  /** The next three are absent while the run is in progress. */
  readonly endedAt?: string;
  readonly outcome?: string;
  readonly cause?: string;
}

/** Outcomes and titles are in the futures' values. */
const withValues = true;

type RunWithWait = KnownRun & Pick<ListedRun, 'waitsForRun'>;

const withWait = async ({ client, timeoutMs }: OperationContext, known: KnownRun): Promise<RunWithWait> => {
  const { plan, run, future, result } = known;
  const read = result === undefined && future.value !== undefined ? readPlanRun(future.value) : undefined;
  if (read?.ok !== true || !isQueued(read.value)) return known;
  const key = questionKey(plan, run, placeStepOf(read.value));
  // Any client can write a run, even one with a step name that fits into no key.
  const stored = keyProblem(key) === undefined ? await ifAllowed(client.get(key, { timeoutMs })) : undefined;
  const waitsForRun = awaitedRunIn(readPlace(stored, future));
  return waitsForRun === undefined ? known : { ...known, waitsForRun };
};

const runsWithWaits = async (context: OperationContext, plan: string): Promise<readonly RunWithWait[]> =>
  Promise.all((await visibleRuns(context, plan, withValues)).map((run) => withWait(context, run)));

const listedRun = ({ plan, run, future, result, waitsForRun }: RunWithWait): ListedRun => {
  const started = {
    plan,
    run,
    startedAt: new Date(future.changedAtMs).toISOString(),
    by: principalDisplayName(future.producer),
  };
  if (result === undefined) return { ...started, ...(waitsForRun !== undefined && { waitsForRun }) };
  const read = readPlanResult(result.value ?? new Uint8Array());
  // A client can also cancel a run by rejecting its result. The result then has no value to read.
  const { outcome, cause } = read.ok
    ? read.value
    : { outcome: 'cancelled', cause: result.rejection?.message };
  return {
    ...started,
    endedAt: new Date((read.ok ? read.value.cancelledAtMs : undefined) ?? result.changedAtMs).toISOString(),
    outcome,
    ...(cause !== undefined && { cause }),
  };
};

/** The newest first. Without `plan`: the runs of all plans. */
export const listPlanRuns = async (context: OperationContext, plan = '*'): Promise<readonly ListedRun[]> =>
  (await runsWithWaits(context, plan)).map(listedRun);

interface RunWithPlan {
  readonly summary: ListedRun;
  /** Undefined if the run is not ad hoc, the caller may not read it, or its value is invalid. */
  readonly compiledPlan: Plan | undefined;
}

/** One line of the list: a single run, or a run that represents all runs of its Bolt process. */
interface Line {
  readonly run: RunWithPlan;
  /** Set if the line represents several runs. */
  readonly title?: string | undefined;
}

const withCompiledPlan = (run: RunWithWait): RunWithPlan => {
  // Reading a plan is slow, and only an ad hoc run needs it, for its title.
  const read = isAdHocName(run.plan) ? run.future.value && readPlanRun(run.future.value) : undefined;
  return { summary: listedRun(run), compiledPlan: read?.ok === true ? read.value.plan : undefined };
};

/** An ad hoc run, such as a single command or a run of Bolt, shows a title in place of its plan's name. */
const forDisplay = ({ run, title }: Line): ListedRun => {
  const { summary, compiledPlan } = run;
  if (compiledPlan === undefined || !isAdHoc(compiledPlan)) return summary;
  const titled = { ...summary, plan: title ?? runTitle(compiledPlan) };
  if (summary.cause === undefined) return titled;
  return { ...titled, cause: shownCause(compiledPlan, summary.cause) };
};

const frequentRunsShown = 20;
const frequentPlans = { [boltPlanName]: 'runs of Bolt', [autoRerunPlanName]: 'automatic reruns' };

/** Bolt and automatic reruns make hundreds of runs, which would bury all others. */
const limitFrequentRuns = (context: OperationContext, lines: readonly Line[]): readonly Line[] => {
  const omitted = new Set<Line>();
  for (const [name, what] of Object.entries(frequentPlans)) {
    const older = lines.filter(({ run }) => run.summary.plan === name).slice(frequentRunsShown);
    for (const line of older) omitted.add(line);
    if (older.length > 0)
      warn(
        context,
        `only the latest ${frequentRunsShown} ${what} are shown: futurestore plan list ${name} shows all`,
      );
  }
  return lines.filter((line) => !omitted.has(line));
};

/** Like `listPlanRuns`, but for display. When all plans are listed, the runs of each Bolt process share one line. */
export const listShownRuns = async (context: OperationContext, name = '*'): Promise<readonly ListedRun[]> => {
  const runs = (await runsWithWaits(context, name)).map(withCompiledPlan);
  if (name !== '*') return runs.map((run) => forDisplay({ run }));
  const lines = groupBoltRuns(runs, ({ summary, compiledPlan }) => ({
    plan: compiledPlan,
    startedBy: summary.by,
    outcome: summary.outcome,
  }));
  return limitFrequentRuns(context, lines).map(forDisplay);
};
