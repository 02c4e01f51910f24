/**
 * A snapshot of the status of all plan runs.
 *
 * A run can have a maintenance window, and its steps can wait for turns (cluster-wide semaphores). Both affect its status, although
 * its own records do not change.
 */
import { remainingWork, type RemainingStep } from '../../../orchestration/operations/index.ts';
import { principalDisplayName, type TurnQueues } from '../../../orchestration/waits/index.ts';
import {
  awaitedRunIn,
  awaitsRecord,
  cancellationRecord,
  forgetPreparedRun,
  resumableRun,
  resumedRun,
  resumeWarnings,
  lastStepOf,
  planView,
  type RunFacts,
  type RunRecords,
} from '../../../orchestration/plans/engine/index.ts';
import {
  stepsByName,
  runTitle,
  shownCause,
  type PlanRun,
  type PlanView,
  type Step,
} from '../../../orchestration/plans/model/index.ts';
import { nameOfOrder } from '../../../protocol/keys/index.ts';
import { awaitingApproval, type StatusTone } from '../../models/index.ts';
import type { PlanFacts, PlanRunFact } from '../facts/facts.ts';
import type { ArchivedRun } from '../facts/followed-archive.ts';
import { answersByStep, type ApprovalAnswer } from './approval-answers.ts';

export interface Resumption {
  /** The new run. */
  readonly run: PlanRun;
  readonly steps: readonly RemainingStep[];
  /** What it assumes of the nodes that were left half-way. */
  readonly warnings: readonly string[];
}

export interface RunState {
  /** The run's parsed records: its plan, orders, approvals and result. */
  readonly facts: RunFacts;
  readonly startedBy: string;
  /** `startedBy` with its realm, as `realm:name`. */
  readonly requester: string;
  /** The identity whose permissions the run has: for a published plan, its publisher's. */
  readonly author: string | undefined;
  /** The steps that wait for approval. */
  readonly stepsAwaitingApproval: readonly string[];
  /** 'running', 'waiting' (in the queue), `awaitingApproval`, or the outcome. */
  readonly status: string;
  /** The colour of the status. */
  readonly tone: StatusTone;
  /** `title` and `cause` can contain a command line, so they are shown to the viewer but never stored in the incident history. */
  readonly title: string;
  readonly cause: string;
  /** By step. */
  readonly answers: ReadonlyMap<string, ApprovalAnswer>;
  /** The status of each step and target. Computed on demand, because a run can have thousands of targets. */
  readonly view: () => PlanView;
  /** The last step that the node executed. Undefined until the run has finished. */
  readonly lastStepOf: (node: string) => Step | 'unknown' | undefined;
  /** What resuming the run would do. Undefined if it cannot be resumed. Computed on demand. */
  readonly resumption: () => Resumption | undefined;
}

export interface PlansSnapshot {
  /** The newest first. */
  readonly runs: readonly RunState[];
  readonly byRunId: ReadonlyMap<string, RunState>;
  /** By run: the latest run that resumes it. */
  readonly successors: ReadonlyMap<string, string>;
  /** The cluster time at which the next run's window closes, which outdates this snapshot. Infinity if no window is open. */
  readonly outdatedAtMs: number;
}

/** The values that show whether a run's state may have changed since it was computed. */
interface Version {
  readonly recordChangeCount: number;
  readonly turnChangeCount: number;
  readonly atMs: number;
}

interface CachedState {
  readonly state: RunState | undefined;
  readonly version: Version;
}

const stateCache = new WeakMap<RunRecords, CachedState>();

/** `nowMs` is the cluster time, which decides whether a run's window has closed. */
export const plansSnapshot = ({ runs, turns }: PlanFacts, nowMs = 0): PlansSnapshot => {
  const byRunId = new Map<string, RunState>();
  let nextWindowEndMs = Infinity;
  for (const [runId, stored] of runs) {
    const state = cachedStateOf(stored, turns, nowMs);
    if (state === undefined) continue;
    byRunId.set(runId, state);
    const windowEndMs = windowEndMsOf(state);
    if (state.facts.result === undefined && windowEndMs > nowMs)
      nextWindowEndMs = Math.min(nextWindowEndMs, windowEndMs);
  }
  const newestFirst = [...byRunId.values()].sort((a, b) => b.facts.startedAtMs - a.facts.startedAtMs);
  const successors = new Map<string, string>();
  for (const { facts } of newestFirst) {
    const resumed = byRunId.get(facts.run.resumes?.run ?? '')?.facts;
    if (resumed?.plan === facts.plan) successors.getOrInsert(resumed.id, facts.id);
  }
  return { byRunId, successors, outdatedAtMs: nextWindowEndMs, runs: newestFirst };
};

const cachedStateOf = (
  { records, changes }: PlanRunFact,
  turns: PlanFacts['turns'],
  nowMs: number,
): RunState | undefined => {
  const current: Version = { recordChangeCount: changes, turnChangeCount: turns.changeCount, atMs: nowMs };
  const cached = stateCache.get(records);
  if (cached !== undefined && !isOutdated(cached, current)) return cached.state;
  const state = stateOf(records, turns.queues, nowMs);
  stateCache.set(records, { state, version: current });
  return state;
};

const isOutdated = ({ state, version }: CachedState, current: Version): boolean => {
  if (version.recordChangeCount !== current.recordChangeCount) return true;
  // A run that is gone or unreadable stays so until its records change.
  if (state === undefined) return false;
  if (waitsForTurns(state) && version.turnChangeCount !== current.turnChangeCount) return true;
  const wasWindowOpen = version.atMs < windowEndMsOf(state);
  const isWindowOpen = current.atMs < windowEndMsOf(state);
  return wasWindowOpen !== isWindowOpen;
};

const windowEndMsOf = ({ facts }: RunState): number => facts.run.untilMs ?? Infinity;

const waitsForTurns = ({ facts }: RunState): boolean =>
  facts.result === undefined && facts.run.plan.steps.some(({ turn }) => turn !== undefined);

const tones: Readonly<Record<string, StatusTone>> = {
  ok: 'good',
  running: 'busy',
  waiting: 'waiting',
  cancelled: 'off',
  unknown: 'off',
  [awaitingApproval]: 'approval',
};

export const toneOfRunStatus = (status: string): StatusTone => tones[status] ?? 'bad';

/** Undefined if the run is gone, or if this version can't read it. */
const stateOf = (records: RunRecords, turns: TurnQueues, nowMs: number): RunState | undefined => {
  const { facts: storedFacts, run: runFuture, result: resultFuture, orders } = records;
  if (storedFacts === undefined || runFuture === undefined) return undefined;
  const facts = { ...storedFacts, turns };
  const { plan } = facts.run;
  // The store keeps many finished runs, and their views are rarely derived again.
  const releaseIfFinished = (): void => {
    if (facts.result !== undefined) forgetPreparedRun(facts.run);
  };
  releaseIfFinished();
  const mayNeedApproval =
    facts.result === undefined && plan.steps.some(({ work }) => work.kind === 'approve');
  // The view is needed now only to find the steps that wait for approval.
  let view = mayNeedApproval ? planView(facts, nowMs) : undefined;
  const waitingStepNames = view?.steps.filter(({ asks }) => asks !== undefined).map(({ name }) => name) ?? [];
  const activity = awaitedRunIn(facts.place) === undefined ? 'running' : 'waiting';
  const status = facts.result?.outcome ?? (waitingStepNames.length > 0 ? awaitingApproval : activity);
  const resumptionOf = (): Resumption | undefined => {
    // `resumableRun` would say the same, but only after parsing the result again.
    if (facts.result?.outcome === 'ok') return undefined;
    const derived = awaitsRecord(resultFuture) ? cancellationRecord(facts, nowMs) : undefined;
    const finished = resumableRun(facts.id, runFuture, resultFuture, derived, facts.run);
    if ('problem' in finished || finished.result.newerRun !== undefined) return undefined;
    const next = resumedRun(finished.value, facts.id, finished.result);
    return { run: next, steps: remainingWork(next), warnings: resumeWarnings(next, finished.result) };
  };
  let resumption: { readonly value: Resumption | undefined } | undefined;
  return {
    facts,
    startedBy: principalDisplayName(runFuture.producer),
    requester: runFuture.producer,
    author: runFuture.author,
    stepsAwaitingApproval: waitingStepNames,
    status,
    tone: toneOfRunStatus(status),
    title: runTitle(plan),
    cause: shownCause(plan, facts.result?.cause ?? ''),
    answers: answersByStep(records.approvals, facts),
    view: () => {
      view ??= planView(facts, nowMs);
      releaseIfFinished();
      return view;
    },
    lastStepOf: (node) => lastStepOf({ facts, run: runFuture, result: resultFuture, orders }, node),
    resumption: () => (resumption ??= { value: resumptionOf() }).value,
  };
};

export const runStateOf = ({ byRunId }: PlansSnapshot, plan: string, run: string): RunState | undefined => {
  const state = byRunId.get(run);
  return state?.facts.plan === plan ? state : undefined;
};

/** The history's entry, unless it is of an earlier run with the same id. */
export const archivedRunOf = (
  state: RunState | undefined,
  entry: ArchivedRun | undefined,
): ArchivedRun | undefined =>
  state !== undefined && (entry?.endedAtMs ?? Infinity) < state.facts.startedAtMs ? undefined : entry;

export const answerText = ({ who, isApproved }: ApprovalAnswer): string =>
  `${isApproved ? 'approved' : 'refused'} by ${who}`;

/** Strips the attempt number, and any reboot, check or probe suffix, from an order's name: 'web.1' and 'web.check.2' give 'web'. */
export const stepOfOrder = (key: string): string =>
  nameOfOrder(key).replace(/(\.(reboot|check|probe[0-9]+))?\.[0-9]+$/, '');

/** The step's direct dependencies. */
export const stepsNeededBy = ({ require, after, when }: Step): readonly string[] => [
  ...require,
  ...after,
  ...when.flatMap(({ steps }) => steps),
];

/** The steps that depend on `step`, directly or indirectly. */
export const stepsAfter = (steps: readonly Step[], step: string): readonly Step[] => {
  // One pass is enough, because a compiled plan lists each step after those that it depends on.
  const dependents = new Set([step]);
  for (const candidate of steps)
    if (stepsNeededBy(candidate).some((name) => dependents.has(name))) dependents.add(candidate.name);
  return steps.filter(({ name }) => name !== step && dependents.has(name));
};

/** Estimates when an approval was requested: when the last order of the steps that it depends on finished. */
export const askedAtMs = (facts: RunFacts, step: string, answeredAtMs = Infinity): number => {
  const steps = stepsByName(facts.run.plan);
  const loopOf = (name: string): string => steps.get(name)?.iteration?.loop ?? '';
  const needsOf = (name: string): readonly string[] => {
    const found = steps.get(name);
    return found === undefined ? [] : stepsNeededBy(found);
  };
  // The first step of a node in a loop has waited for the nodes before it.
  const ancestors = new Set(
    needsOf(step).length === 0 && loopOf(step) !== '' ? [loopOf(step)] : needsOf(step),
  );
  const isAncestor = (name: string): boolean => ancestors.has(name) || ancestors.has(loopOf(name));
  // The loop also visits the names that it adds, and so finds indirect dependencies.
  for (const name of ancestors) for (const earlier of needsOf(name)) ancestors.add(earlier);
  let latestMs = facts.startedAtMs;
  for (const [key, { endedAtMs = 0 }] of facts.orders)
    if (endedAtMs > latestMs && endedAtMs <= answeredAtMs && isAncestor(stepOfOrder(key)))
      latestMs = endedAtMs;
  return latestMs;
};

const toneOfTarget: Readonly<Record<string, StatusTone>> = {
  waiting: 'off',
  skipped: 'off',
  cancelled: 'off',
  ordered: 'waiting',
  sleeping: 'waiting',
  working: 'busy',
  checking: 'busy',
  changed: 'good',
  unchanged: 'good',
  unknown: 'off',
  // Only the history has this.
  done_earlier: 'good',
};

export const toneOfWorkStatus = (status: string): StatusTone =>
  (Object.hasOwn(toneOfTarget, status) ? toneOfTarget[status] : undefined) ?? 'bad';

interface LastWork {
  readonly run: RunState;
  readonly step: Step;
}

/** The node's latest step in a finished run, which is what a rerun repeats. */
export const lastWorkOf = (snapshot: PlansSnapshot, node: string): LastWork | undefined => {
  for (const state of snapshot.runs) {
    const step = state.lastStepOf(node);
    if (step === 'unknown') return undefined;
    if (step !== undefined) return { run: state, step };
  }
  return undefined;
};
