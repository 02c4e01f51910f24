/**
 * Symptoms for plans: failed runs, and failed or blocked nodes in a run that is still in progress.
 *
 * A symptom is one observed problem. The dashboard groups symptoms into incidents: by their `subject`, and by the subjects that they list
 * in `because` as possible root causes.
 */
import {
  holdersAndWaiters,
  turnAdvice,
  holderProblem,
  blockingHolder,
} from '../../../orchestration/waits/index.ts';
import {
  parseStepName,
  isSigned,
  publicCause,
  shownCause,
  type StepView,
} from '../../../orchestration/plans/model/index.ts';
import { resumeObstacle } from '../actions/resumable.ts';
import { failedTargets } from '../views/failed-targets.ts';
import type { Snapshot } from '../views/snapshot.ts';
import type { PlansSnapshot, RunState } from '../views/plans-snapshot.ts';
import { groupFailuresByCause } from '../views/rows.ts';
import type { RunningPlan } from './incidents.ts';
import type { Symptom } from './symptom.ts';
import { nameRangesText } from './texts.ts';
import { turnSubject } from './turn-symptoms.ts';
import { mayHideFailures, unfinishedNodesOf, unresolvedFailedRuns } from './unresolved-runs.ts';

type Inputs = Pick<Snapshot, 'facts' | 'plans' | 'offers'>;

const runsInProgress = ({ runs }: PlansSnapshot): readonly RunState[] =>
  runs.filter(({ facts }) => facts.result === undefined);

/** The nodes that the plan symptoms report as failed or skipped. */
export const nodesFailedInPlans = (plans: PlansSnapshot, nowMs: number): ReadonlySet<string> => {
  const nodes = new Set<string>();
  for (const run of unresolvedFailedRuns(plans, nowMs)) {
    const { failed, skipped } = unfinishedNodesOf(run);
    for (const node of [...failed, ...skipped]) nodes.add(node);
  }
  for (const { facts, view } of runsInProgress(plans)) {
    const failures = view().steps.flatMap((step) => failedTargets(facts, step));
    for (const { node } of failures) nodes.add(node);
  }
  return nodes;
};

const activeStatuses: ReadonlySet<string> = new Set(['ordered', 'working', 'checking', 'sleeping']);

export const runningPlansWithNodes = (plans: PlansSnapshot): readonly RunningPlan[] =>
  runsInProgress(plans).map(({ facts: { plan, id }, view }) => ({
    plan,
    run: id,
    activeNodes: view().steps.flatMap(({ isLoop, targets }) =>
      targets.filter(({ status }) => isLoop !== true && activeStatuses.has(status)).map(({ node }) => node),
    ),
  }));

export const planSymptoms = ({ facts, plans, offers }: Inputs): readonly Symptom[] => [
  ...unresolvedFailedRuns(plans, facts.nowMs).map((run) => failedRunSymptom(run, { offers, facts, plans })),
  ...runsInProgress(plans).flatMap(symptomsOfRun),
];

/** Makes the run a symptom's subject, and links to the run's page or to one step on it. */
const subjectAndLink = (
  { facts: { plan, id }, title }: RunState,
  step?: string,
): Pick<Symptom, 'subject' | 'detailsLink'> => {
  // A run's title is its plan's name, except that an ad hoc command's title describes the command.
  const isNamedPlan = title === plan;
  const text = step !== undefined && isNamedPlan ? `Step ${step} of ${plan}` : `View the run of ${title}`;
  const firstRows = { from: 0, count: 50 };
  return {
    subject: `run ${id}`,
    detailsLink: {
      text,
      topic: { kind: 'plan-run', plan, run: id, ...(step !== undefined && { step }), window: firstRows },
    },
  };
};

const adviceAfterFailure = (
  { facts: { run } }: RunState,
  onlyMissedWindow: boolean,
  obstacle: string | undefined,
): string => {
  // A run without steps records that a schedule could not start its plan.
  if (run.plan.steps.length === 0)
    return 'Correct the plan and add its schedule again with --replace, or fix what the plan depends on. The next run starts automatically.';
  if (run.plan.steps.some(isSigned))
    return 'Fix the cause, then repeat the command with --key. A signed order is valid only once.';
  if (obstacle !== undefined) return `Fix the cause. The run cannot be resumed, because ${obstacle}.`;
  return onlyMissedWindow
    ? 'Resume the run to finish the remaining work now. If a schedule started it, the next scheduled run will do so.'
    : 'Fix the cause, then resume the run. Work that succeeded is not repeated.';
};

/** The plan names of ad hoc commands, such as `futurestore run`. */
const adHocPlans: ReadonlySet<string> = new Set(['run', 'rerun', 'restart', 'reboot', 'update']);

/** The symptom of a run that has finished with a failure. */
const failedRunSymptom = (run: RunState, { offers, ...site }: Inputs): Symptom => {
  const { plan, endedAtMs, result } = run.facts;
  const { failed, lost, skipped } = unfinishedNodesOf(run);
  /** The maintenance window closed before the run finished, but no node failed. */
  const onlyMissedWindow = result?.isUnfinished === true && failed.length === 0 && !mayHideFailures(run);
  const cause = publicCause(run.facts.run.plan, result?.cause ?? '');
  const outcomeText = run.status === 'timed_out' ? 'timed out' : 'failed';
  // The headline of an ad hoc command names the failed nodes instead of the plan.
  const adHocNodes = adHocPlans.has(plan) && failed.length > 0 ? nameRangesText(failed) : undefined;
  return {
    ...subjectAndLink(run),
    severity: onlyMissedWindow ? 'caution' : 'bad',
    because: lost.map((node) => `node ${node}` as const),
    broken: failed,
    blocked: [new Set(skipped)],
    what: `${adHocNodes ?? plan} ${outcomeText}`,
    moment: 'at',
    ...(endedAtMs !== undefined && { sinceMs: endedAtMs }),
    effect: cause,
    // The page shows these texts instead. They can contain a command line, so they are never stored in the incident history.
    forViewer: {
      what: `${adHocNodes ?? run.title} ${outcomeText}`,
      effect: shownCause(run.facts.run.plan, cause),
    },
    advice: adviceAfterFailure(run, onlyMissedWindow, resumeObstacle(run, site)),
    actions: () => offers.forPlanRun(run, site),
  };
};

/** The headline for the incident history, and the one for the page. */
const failureHeadlines = (
  { facts, title }: RunState,
  nodes: readonly string[],
): Pick<Symptom, 'what' | 'forViewer'> => ({
  what: `${nameRangesText(nodes)} failed in ${facts.plan}`,
  forViewer: { what: `${nameRangesText(nodes)} failed in ${title}` },
});

/** The symptoms of a run in progress. */
export const symptomsOfRun = (run: RunState): readonly Symptom[] => {
  const { steps } = run.view();
  const copies = Map.groupBy(steps, ({ name }) => parseStepName(name).shared);
  const failures = [...copies.values()].flatMap((copiesOfStep) => nodeFailureSymptoms(run, copiesOfStep));
  const turnWaits = steps.flatMap((step) => turnWaitSymptom(run, step, failures) ?? []);
  const symptoms = [...failures, ...turnWaits];
  // An incident takes its headline from its first symptom.
  const summary = summaryOfFailures(run, failures);
  return summary === undefined ? symptoms : [summary, ...symptoms];
};

const adviceWhileRunning =
  'Fix the cause. Other nodes continue where possible, and you can resume the run when it finishes.';

/** One symptom for each cause of failure among the step's targets. A step inside a loop has one copy for each node. */
const nodeFailureSymptoms = (run: RunState, copies: readonly StepView[]): readonly Symptom[] =>
  groupFailuresByCause(
    copies.flatMap((step) =>
      failedTargets(run.facts, step).map((failure) => ({ ...failure, step: step.name })),
    ),
  ).map((group): Symptom => {
    const nodes = [...new Set(group.all.map(({ node }) => node))];
    const lostTargets = group.all.filter(({ isLost }) => isLost);
    return {
      ...subjectAndLink(run, group.first.step),
      severity: 'bad',
      because: lostTargets.map(({ node }) => `node ${node}` as const),
      broken: nodes,
      blocked: [],
      ...failureHeadlines(run, nodes),
      moment: 'at',
      sinceMs: group.sinceMs,
      effect: publicCause(run.facts.run.plan, group.first.cause),
      advice: adviceWhileRunning,
    };
  });

/** Reports the step's targets that wait for a turn (a cluster-wide semaphore) whose holder is idle. */
const turnWaitSymptom = (
  run: RunState,
  { name, targets }: StepView,
  failuresInRun: readonly Symptom[],
): Symptom | undefined => {
  const waitingNodes = targets.filter(({ isHeldUp }) => isHeldUp === true).map(({ node }) => node);
  if (waitingNodes.length === 0) return undefined;
  const { plan, turns: turnQueues, run: runRecord } = run.facts;
  const turn = runRecord.plan.steps.find((step) => step.name === name)?.turn?.name ?? '';
  const holder = blockingHolder(holdersAndWaiters(turnQueues?.get(turn) ?? []));
  if (holder === undefined) return undefined;
  const { node, atWork: holderActivity, granted: grant } = holder;
  const holderFailure = failuresInRun.find(({ broken }) => broken.includes(node));
  return {
    ...subjectAndLink(run, name),
    severity: 'bad',
    // If the holder has failed in this run, the wait has the same root causes as that failure.
    because: holderFailure?.because ?? [`node ${node}`, turnSubject(holder)],
    broken: [node],
    blocked: [new Set(waitingNodes)],
    what: `${plan} is waiting for ${node}, which still holds turn ${turn}`,
    moment: 'since',
    // When the holder's program last changed its state, or else when the turn was granted.
    sinceMs: (holderActivity ?? grant).changedAtMs,
    effect: `${nameRangesText(waitingNodes)} cannot start. ${node}: ${holderProblem(holder) ?? ''}`,
    advice: turnAdvice(holder),
  };
};

/** One symptom that covers all of the run's failures. Undefined unless there are several. */
const summaryOfFailures = (run: RunState, failures: readonly Symptom[]): Symptom | undefined => {
  const [first] = failures;
  if (first === undefined || failures.length < 2) return undefined;
  const broken = [...new Set(failures.flatMap((symptom) => symptom.broken))];
  return {
    ...first,
    broken,
    ...failureHeadlines(run, broken),
    sinceMs: Math.min(...failures.map(({ sinceMs = Infinity }) => sinceMs)),
    effect: `There are ${failures.length} different causes.`,
  };
};
