/**
 * The view of a plan run as a Petri net: which place each step's nodes are in.
 *
 * Each step is drawn as a lane of places (queued, running, done, failed, skipped), with its nodes as the tokens. A gate links the lane to a
 * place of an earlier step that it waits for. In the code, queued is `toCome`, running is `atWork`, and skipped is `leftOut`.
 */
import { withUsualNeeds } from '../../../orchestration/plans/engine/index.ts';
import {
  concurrencyOf,
  stepsNamedBy,
  type Condition,
  type PlanView,
  type Step,
  type StepView,
  type TargetView,
} from '../../../orchestration/plans/model/index.ts';
import type { RecentEvent, Lane, LaneGate, LanePlace, NameSample, ViewOf } from '../../models/index.ts';
import type { Snapshot } from './snapshot.ts';
import { answerText, toneOfWorkStatus, type RunState } from './plans-snapshot.ts';
import { workText } from './run-texts.ts';
import { awaitingApproval } from '../../models/index.ts';

const latestEventsMax = 6;

interface PlanNetTopic {
  readonly plan: string;
  readonly run: string;
}

/** Shared by all viewers until the run changes. */
const viewCache = new WeakMap<PlanView, ViewOf<'plan-net'>>();

export const planNetView = ({ plans }: Snapshot, { plan, run }: PlanNetTopic): ViewOf<'plan-net'> => {
  const state = plans.byRunId.get(run);
  const about = { kind: 'plan-net', plan, run } as const;
  if (state === undefined || state.facts.plan !== plan)
    return { ...about, title: plan, isKnown: false, tone: 'off', status: 'not known', lanes: [], latest: [] };
  const view = state.view();
  const netView = viewCache.get(view) ?? { ...about, ...netOf(state, view) };
  viewCache.set(view, netView);
  return netView;
};

const netOf = (
  { facts, title, tone, status, cause, answers }: RunState,
  view: PlanView,
): Omit<ViewOf<'plan-net'>, 'kind' | 'plan' | 'run'> => {
  const steps = new Map(view.steps.map((step) => [step.name, step]));
  return {
    title,
    isKnown: true,
    tone,
    status,
    ...(cause !== '' && { cause }),
    lanes: withUsualNeeds(facts.run.plan).flatMap((step) => {
      const stepView = steps.get(step.name);
      if (stepView === undefined) return [];
      const answer = answers.get(step.name);
      const lane = laneOf(step, stepView);
      return [answer === undefined ? lane : { ...lane, status: answerText(answer) }];
    }),
    latest: latestEvents([...steps.values()]),
  };
};

/** Ignores inherited properties, such as `constructor`. */
const lookUp = <Value>(table: Readonly<Record<string, Value>>, status: string): Value | undefined =>
  Object.hasOwn(table, status) ? table[status] : undefined;

/** The place in a lane for each status. Any other status is a failure. */
const places: Readonly<Record<string, LanePlace>> = {
  waiting: 'toCome',
  ordered: 'atWork',
  working: 'atWork',
  checking: 'atWork',
  sleeping: 'atWork',
  changed: 'done',
  unchanged: 'done',
  skipped: 'leftOut',
  cancelled: 'leftOut',
};

const placeOf = (status: string): LanePlace => lookUp(places, status) ?? 'failed';

const activityLabels: Readonly<Record<string, string>> = {
  ordered: 'starting',
  working: 'working',
  checking: 'being checked',
  sleeping: 'waiting to retry',
};

const namesShown = 5;

/** Counts the nodes in a place, and keeps the first names. */
class Tokens implements NameSample {
  total = 0;
  readonly first: string[] = [];

  add(node: string): void {
    this.total += 1;
    if (this.first.length < namesShown) this.first.push(node);
  }
}

const tokensByPlace = (
  nodes: readonly { readonly node: string; readonly status: string }[],
): Lane['tokens'] => {
  const tokens = {
    toCome: new Tokens(),
    atWork: new Tokens(),
    done: new Tokens(),
    failed: new Tokens(),
    leftOut: new Tokens(),
  };
  // No place may claim a node whose outcome is unknown.
  for (const { node, status } of nodes) if (status !== 'unknown') tokens[placeOf(status)].add(node);
  return tokens;
};

/** Breaks the running nodes down, as in `3 working, 1 being checked`. Empty if all of them are simply working. */
const activitySummary = (targets: readonly TargetView[]): string => {
  const counts = new Map<string, number>();
  for (const { status } of targets) {
    const activity = lookUp(activityLabels, status);
    if (activity !== undefined) counts.set(activity, (counts.get(activity) ?? 0) + 1);
  }
  if ([...counts.keys()].every((activity) => activity === activityLabels['working'])) return '';
  return [...counts].map(([activity, count]) => `${count} ${activity}`).join(', ');
};

const laneOf = (step: Step, { status, reason = '', asks, targets }: StepView): Lane => {
  const isApproval = step.work.kind === 'approve';
  const awaitsAnswer = asks !== undefined;
  return {
    id: step.name,
    work: workText(step.work),
    tone: awaitsAnswer ? 'waiting' : toneOfWorkStatus(status),
    status: awaitsAnswer ? awaitingApproval : status,
    reason,
    isQuestion: isApproval,
    // An approval or a wait has no targets, so a single token stands for the step itself.
    tokens: tokensByPlace(
      step.targets.length === 0 ? [{ node: isApproval ? 'the approval' : 'the wait', status }] : targets,
    ),
    atWorkDetail: isApproval ? '' : activitySummary(targets),
    gates: gatesOf(step),
    begins: startText(step),
    ...(concurrencyOf(step) < step.targets.length && { atOnce: concurrencyOf(step) }),
  };
};

const list = new Intl.ListFormat('en-GB');

const placesOfCondition: Readonly<Record<Condition['is'], LanePlace>> = {
  ok: 'done',
  changed: 'done',
  unchanged: 'done',
  failed: 'failed',
  skipped: 'leftOut',
};

const conditionWords: Readonly<Record<Condition['is'], string>> = {
  ok: 'is ok',
  changed: 'made changes',
  unchanged: 'made no changes',
  failed: 'failed',
  skipped: 'was skipped',
};

/** 'ok' must hold for all named steps. Any other condition needs only one. */
const conditionText = (condition: Condition): string => {
  const { is } = condition;
  const steps = stepsNamedBy(condition);
  const [first = '', ...others] = steps;
  if (others.length === 0) return `${first} ${conditionWords[is]}`;
  const names = list.format(steps);
  return is === 'ok' ? `${names} are ok` : `one of ${names} ${conditionWords[is]}`;
};

/** The steps in `require` must have succeeded, those in `after` must have finished, and the conditions in `when` must hold. */
const gatesOf = ({ require, after, when }: Step): readonly LaneGate[] => {
  const gates: LaneGate[] = [];
  for (const step of require) gates.push({ step, place: 'done' });
  for (const step of after) gates.push({ step, place: 'done' }, { step, place: 'failed' });
  for (const condition of when)
    for (const step of stepsNamedBy(condition)) gates.push({ step, place: placesOfCondition[condition.is] });
  const uniqueGates = new Map(gates.map((gate) => [`${gate.place} ${gate.step}`, gate]));
  return [...uniqueGates.values()];
};

/** For example: `Starts when db is ok and backup has finished`. */
const startText = ({ require, after, when, waitForAll = false, leavesOutFailed = false }: Step): string => {
  const where = waitForAll && !leavesOutFailed ? ' on all nodes' : '';
  const exception = leavesOutFailed ? ', except on the nodes that have failed above' : '';
  const clauses: string[] = [];
  if (require.length > 0)
    clauses.push(`${list.format(require)} ${require.length === 1 ? 'is' : 'are'} ok${where}`);
  if (after.length > 0)
    clauses.push(`${list.format(after)} ${after.length === 1 ? 'has' : 'have'} finished${where}`);
  clauses.push(...when.map(conditionText));
  return clauses.length === 0 ? 'Starts with the run' : `Starts when ${list.format(clauses)}${exception}`;
};

/** The words between the node and the step in an event, by the node's new status: `web1 failed in deploy`. */
const eventTexts: Readonly<Record<string, string>> = {
  ordered: 'was ordered to start',
  working: 'started',
  checking: 'is being checked after',
  sleeping: 'will retry',
  changed: 'finished',
  unchanged: 'made no changes in',
  failed: 'failed in',
  timed_out: 'timed out in',
  lost: 'was lost in',
  stuck: 'got stuck in',
  cancelled: 'was cancelled in',
  skipped: 'was skipped in',
};

interface StatusChange {
  readonly step: string;
  readonly target: TargetView;
  readonly atMs: number;
}

/** Inserts the change into a list that is sorted newest first, and keeps at most `latestEventsMax` entries. */
const insertIfRecent = (latest: StatusChange[], change: StatusChange): void => {
  const firstOlder = latest.findIndex(({ atMs }) => atMs < change.atMs);
  if (firstOlder === -1) latest.push(change);
  else latest.splice(firstOlder, 0, change);
  if (latest.length > latestEventsMax) latest.pop();
};

const latestEvents = (steps: readonly StepView[]): readonly RecentEvent[] => {
  // A run can have thousands of targets, so keep a short list of the newest instead of sorting them all.
  const latest: StatusChange[] = [];
  for (const { name: step, targets } of steps)
    for (const target of targets)
      if (target.sinceMs !== undefined) insertIfRecent(latest, { step, target, atMs: target.sinceMs });
  return latest.map(({ step, target: { node, status, attempt }, atMs }) => ({
    id: `${step} ${node} ${status} ${attempt}`,
    atMs,
    who: node,
    text: `${lookUp(eventTexts, status) ?? status} ${step}`,
    more: { text: node, topic: { kind: 'node', node } },
  }));
};
