/** The views of the list of plan runs, and of one run with its steps and targets. */
import { awaitedRunIn, type RunFacts } from '../../../orchestration/plans/engine/index.ts';
import { withLoopsFolded, groupBoltRuns, triggerOf } from '../../../orchestration/plans/model/index.ts';
import { dueAt, timeText } from '../../../orchestration/schedules/index.ts';
import { principalDisplayName } from '../../../orchestration/waits/index.ts';
import { decodedName } from '../../../protocol/scopes/index.ts';
import type { PlanRunRow, UpcomingRun, ViewOf, RowRange } from '../../models/index.ts';
import { resumeObstacle } from '../actions/resumable.ts';
import type { Facts } from '../facts/facts.ts';
import type { Snapshot } from './snapshot.ts';
import type { ArchivedRun } from '../facts/followed-archive.ts';
import { archivedRunView, eventRows, type RunTopic } from './archived-run.ts';
import { stepsOnPage } from './loop-rows.ts';
import { archivedRunOf, runStateOf, type RunState } from './plans-snapshot.ts';
import { rowsInRange } from './rows.ts';
import { parametersOf } from './run-texts.ts';
import { RunTimes } from './run-times.ts';
import { stepRow, targetRow } from './step-rows.ts';

/** Bolt starts a run for each operation. This lists the runs of one Bolt process as one row. */
const withBoltGrouped = (runs: readonly RunState[]): readonly RunState[] =>
  groupBoltRuns(runs, ({ facts, startedBy }) => ({
    plan: facts.run.plan,
    startedBy,
    outcome: facts.result?.outcome,
  })).map(({ run, title }) => (title === undefined ? run : { ...run, title }));

const parametersLengthMax = 100;

const parametersLine = ({ run }: RunFacts): string => {
  const line = parametersOf(run)
    .map(({ name, text }) => `${name}: ${text}`)
    .join(' · ');
  return line.length > parametersLengthMax ? `${line.slice(0, parametersLengthMax)}…` : line;
};

export const planRunsView = (
  { plans, facts: clusterFacts }: Snapshot,
  { window, plans: planFilter }: { readonly window: RowRange; readonly plans?: readonly string[] },
): ViewOf<'plan-runs'> => {
  const runs = plans.runs.filter((run) => planFilter?.includes(run.facts.plan) ?? true);
  return {
    kind: 'plan-runs',
    coming: upcomingRuns(clusterFacts),
    runs: rowsInRange(withBoltGrouped(runs), window, runRow),
  };
};

const waitText = ({ place }: RunFacts): string | undefined => {
  const id = awaitedRunIn(place);
  return id === undefined ? undefined : `waiting for run ${id}`;
};

/** A run's `facts` are its parsed futures. `tone` selects the colour of its status, and `cause` says why it failed. */
const runRow = ({ facts, title, tone, status, cause, startedBy }: RunState): PlanRunRow => ({
  id: facts.id,
  plan: facts.plan,
  title,
  run: facts.id,
  tone,
  status,
  detail: waitText(facts) ?? cause,
  parameters: parametersLine(facts),
  isNoop: facts.run.noop,
  ...(facts.endedAtMs !== undefined && { endedAtMs: facts.endedAtMs }),
  startedAtMs: facts.startedAtMs,
  startedBy: decodedName(startedBy),
  ...triggerOf(facts.run),
});

/** How many scheduled runs the page lists. `futurestore schedule list` shows all. */
const upcomingShownMax = 5;

const upcomingRuns = ({ schedules, nowMs }: Pick<Facts, 'schedules' | 'nowMs'>): readonly UpcomingRun[] => {
  const runs: UpcomingRun[] = [];
  for (const { name, principal, schedule, state } of schedules.known) {
    const atMs = nextRunAt(schedule, state, nowMs);
    if (atMs === undefined) continue;
    const lastSkip = state.leftOut;
    runs.push({
      schedule: name,
      plan: schedule.plan,
      by: principalDisplayName(principal),
      time: timeText(atMs, schedule.zone),
      atMs,
      ...(lastSkip && { leftOut: lastSkip.reason }),
    });
  }
  return runs.toSorted((one, other) => one.atMs - other.atMs).slice(0, upcomingShownMax);
};

/** Undefined if the schedule is never due, or its stored calendar is invalid. */
const nextRunAt = (...args: Parameters<typeof dueAt>): number | undefined => {
  try {
    const due = dueAt(...args);
    return due.kind === 'never' ? undefined : due.atMs;
  } catch {
    return undefined;
  }
};

const unknownRunView = (plan: string, run: string): ViewOf<'plan-run'> => ({
  kind: 'plan-run',
  plan,
  title: plan,
  run,
  isKnown: false,
  tone: 'off',
  status: 'not known',
  isNoop: false,
  parameters: [],
  mayRunAgain: false,
  steps: [],
  events: [],
  actions: [],
});

/** `offers` builds the buttons that the viewer may use. `archived` is the run's entry in a console's history. */
export const planRunView = (
  snapshot: Snapshot,
  topic: RunTopic,
  archived?: ArchivedRun,
): ViewOf<'plan-run'> => {
  const { plans, offers } = snapshot;
  const { plan, run, step: expandedStepName, window } = topic;
  const state = runStateOf(plans, plan, run);
  if (state === undefined)
    return archived === undefined ? unknownRunView(plan, run) : archivedRunView(archived, topic, offers);
  const { facts, title, tone, status, cause, startedBy, view } = state;
  // Only an ad hoc run has a title other than its plan's name, and that title already includes the description.
  const description = title === plan ? facts.run.plan.description : undefined;
  const times = new RunTimes(facts);
  const { publication, resumes } = facts.run;
  const resumedAs = plans.successors.get(run);
  const whyNotResumable = resumeObstacle(state, snapshot);
  const waitsForRun = awaitedRunIn(facts.place);
  const awaitedPlan = waitsForRun && plans.runs.find((other) => other.facts.id === waitsForRun)?.facts.plan;
  const folded = new Map(withLoopsFolded(view().steps).map((step) => [step.name, step]));
  const steps = stepsOnPage(view().steps, expandedStepName).map((step) => folded.get(step.name) ?? step);
  const expandedStep = steps.find(({ name }) => name === expandedStepName);
  return {
    kind: 'plan-run',
    plan,
    title,
    run,
    isKnown: true,
    tone,
    status,
    ...(cause !== '' && { cause }),
    ...(description !== undefined && { description }),
    isNoop: facts.run.noop,
    startedAtMs: facts.startedAtMs,
    startedBy: decodedName(startedBy),
    ...triggerOf(facts.run),
    ...(facts.endedAtMs !== undefined && { endedAtMs: facts.endedAtMs }),
    parameters: parametersOf(facts.run),
    ...(publication && { publication: versionAndCommitOf(publication) }),
    mayRunAgain:
      publication !== undefined &&
      facts.result !== undefined &&
      offers.mayStart(plan) &&
      snapshot.facts.publications.of(plan).kind !== 'withdrawn',
    ...(resumes && { resumes: resumes.run }),
    ...(resumedAs !== undefined && { resumedAs }),
    ...(whyNotResumable !== undefined && { whyNotResumable }),
    ...(waitsForRun !== undefined && { waitsForRun }),
    ...(awaitedPlan !== undefined && { awaitedPlan }),
    steps: steps.map((step) => stepRow({ plans, offers }, state, times, step, steps.length)),
    ...(expandedStep && {
      targets: rowsInRange(expandedStep.targets, window, (target) => targetRow(target, expandedStep, times)),
    }),
    events: eventRows(archivedRunOf(state, archived)),
    actions: offers.forPlanRun(state, snapshot),
  };
};

interface PublishedVersion {
  readonly version: number;
  readonly commit?: string;
}

const versionAndCommitOf = ({ version, commit }: PublishedVersion): PublishedVersion =>
  commit === undefined ? { version } : { version, commit };
