/**
 * A snapshot of the status of all plan runs.
 *
 * A run can have a maintenance window, which closes at `run.untilMs`, and its steps can wait for turns (cluster-wide semaphores). Both
 * affect its status, although its own records do not change.
 */
import { isResumable } from '../../../orchestration/operations/index.ts';
import { principalDisplayName, type TurnQueues } from '../../../orchestration/waits/index.ts';
import {
  lastStepOf,
  planView,
  approvalRuleOf,
  runTitle,
  shownCause,
  type PlanView,
  type RunFacts,
  type RunRecords,
  type Step,
} from '../../../orchestration/plans/index.ts';
import type { Future } from '../../../client/index.ts';
import { parseOrderKey, parsePlanKey } from '../../../protocol/keys/index.ts';
import { awaitingApproval, type StatusTone } from '../../models/index.ts';
import type { PlanFacts } from '../facts/facts.ts';

/** The answer to an approval step. */
export interface ApprovalAnswer {
  readonly who: string;
  readonly atMs: number;
  readonly isApproved: boolean;
}

export interface RunState {
  /** The run's parsed records: its plan, orders, approvals and result. */
  readonly facts: RunFacts;
  readonly startedBy: string;
  /** `startedBy` with its realm, as `realm:name`. */
  readonly requester: string;
  /** The steps that wait for approval. */
  readonly stepsAwaitingApproval: readonly string[];
  /** 'running', `awaitingApproval`, or the outcome. */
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
  readonly lastStepOf: (node: string) => Step | undefined;
  /** Whether the run has finished with work left. Computed on demand. */
  readonly isResumable: () => boolean;
}

export interface PlansSnapshot {
  /** The newest first. */
  readonly runs: readonly RunState[];
  readonly byRunId: ReadonlyMap<string, RunState>;
  /** The cluster time at which the next run's window closes, which outdates this snapshot. Infinity if no window is open. */
  readonly untilMs: number;
}

interface CachedState {
  readonly state: RunState | undefined;
  /** The state is valid while the following fields stay the same. */
  readonly recordChangeCount: number;
  readonly isWindowClosed: boolean;
  /** Undefined if turns do not affect the run. */
  readonly turnChangeCount: number | undefined;
}

const stateCache = new WeakMap<RunRecords, CachedState>();

/** `nowMs` is the cluster time, which decides whether a run's window has closed. */
export const plansSnapshot = ({ runs, turns }: PlanFacts, nowMs = 0): PlansSnapshot => {
  const byRunId = new Map<string, RunState>();
  let untilMs = Infinity;
  for (const [runId, { records, changes }] of runs) {
    const state = cachedStateOf(records, changes, turns, nowMs);
    if (state === undefined) continue;
    byRunId.set(runId, state);
    const closesAtMs = windowEndMsOf(state);
    if (state.facts.result === undefined && closesAtMs > nowMs) untilMs = Math.min(untilMs, closesAtMs);
  }
  return {
    byRunId,
    untilMs,
    runs: [...byRunId.values()].sort((a, b) => b.facts.startedAtMs - a.facts.startedAtMs),
  };
};

/** Recomputes the state only when the run's records change, its window closes or, if it uses turns, any turn changes. */
const cachedStateOf = (
  records: RunRecords,
  recordChangeCount: number,
  turns: PlanFacts['turns'],
  nowMs: number,
): RunState | undefined => {
  const cached = stateCache.get(records);
  const previous = cached?.state;
  const isWindowClosed = previous !== undefined && nowMs >= windowEndMsOf(previous);
  const turnChangeCount = previous !== undefined && waitsForTurns(previous) ? turns.changeCount : undefined;
  const turnQueues = turns.queues;
  const isUnchanged =
    cached !== undefined &&
    cached.recordChangeCount === recordChangeCount &&
    cached.isWindowClosed === isWindowClosed &&
    cached.turnChangeCount === turnChangeCount;
  if (isUnchanged) return previous;
  const state = stateOf(records, turnQueues, nowMs);
  stateCache.set(records, { state, recordChangeCount, isWindowClosed, turnChangeCount });
  return state;
};

const windowEndMsOf = ({ facts }: RunState): number => facts.run.untilMs ?? Infinity;

const waitsForTurns = ({ facts: { run, result } }: RunState): boolean =>
  result === undefined && run.plan.steps.some(({ turn }) => turn !== undefined);

const tones: Readonly<Record<string, StatusTone>> = {
  ok: 'good',
  running: 'busy',
  cancelled: 'off',
  [awaitingApproval]: 'approval',
};

/** Undefined if the run is gone, or if this version can't read it. */
const stateOf = (records: RunRecords, turns: TurnQueues, nowMs: number): RunState | undefined => {
  const { facts: storedFacts, run: runFuture, result: resultFuture, orders } = records;
  if (storedFacts === undefined || runFuture === undefined) return undefined;
  const facts = { ...storedFacts, turns };
  const mayNeedApproval =
    facts.result === undefined && facts.run.plan.steps.some(({ work }) => work.kind === 'approve');
  // The view is needed now only to find the steps that wait for approval.
  let view = mayNeedApproval ? planView(facts, nowMs) : undefined;
  const waitingStepNames = view?.steps.filter(({ asks }) => asks !== undefined).map(({ name }) => name) ?? [];
  const status = facts.result?.outcome ?? (waitingStepNames.length > 0 ? awaitingApproval : 'running');
  let resumable: boolean | undefined;
  return {
    facts,
    startedBy: principalDisplayName(runFuture.producer),
    requester: runFuture.producer,
    stepsAwaitingApproval: waitingStepNames,
    status,
    tone: tones[status] ?? 'bad',
    title: runTitle(facts.run.plan),
    cause: shownCause(facts.run.plan, facts.result?.cause ?? ''),
    answers: answersByStep(records.approvals, facts),
    view: () => (view ??= planView(facts, nowMs)),
    lastStepOf: (node) => lastStepOf({ facts, run: runFuture, result: resultFuture, orders }, node),
    isResumable: () => (resumable ??= isResumable(facts.id, runFuture, resultFuture)),
  };
};

/** The final answers to the run's approval steps. `futures` are those of its approval keys and question keys. */
const answersByStep = (futures: readonly Future[], facts: RunFacts): ReadonlyMap<string, ApprovalAnswer> => {
  const answers = new Map<string, ApprovalAnswer>();
  for (const future of futures) {
    const key = parsePlanKey(future.key);
    if (key?.kind !== 'approval' && key?.kind !== 'question') continue;
    const hasRule = facts.run.plan.steps.some(
      (step) => step.name === key.step && approvalRuleOf(step) !== undefined,
    );
    let answer: ApprovalAnswer | undefined;
    if (hasRule && key.kind === 'question') answer = answerUnderRule(facts, key.step, future.changedAtMs);
    else if (!hasRule && key.kind === 'approval') answer = answerWithoutRule(future);
    if (answer !== undefined) answers.set(key.step, answer);
  }
  return answers;
};

/** A step with a rule about who must approve collects its answers in a question record. */
const answerUnderRule = (facts: RunFacts, step: string, atMs: number): ApprovalAnswer | undefined => {
  const question = facts.questions?.get(step);
  const isDecided = facts.approvals.has(step);
  if (question === undefined || !isDecided) return undefined;
  const { approvedBy, refusal } = question;
  if (refusal !== undefined) return { who: principalDisplayName(refusal.by), atMs, isApproved: false };
  return { who: approvedBy.map(principalDisplayName).join(', '), atMs, isApproved: true };
};

/** Any other step is answered by resolving or rejecting its approval key. */
const answerWithoutRule = ({ state, producer, changedAtMs }: Future): ApprovalAnswer | undefined => {
  if (state !== 'resolved' && state !== 'rejected') return undefined;
  return { who: principalDisplayName(producer), atMs: changedAtMs, isApproved: state === 'resolved' };
};

export const answerText = ({ who, isApproved }: ApprovalAnswer): string =>
  `${isApproved ? 'approved' : 'refused'} by ${who}`;

/** Strips the attempt number, and any reboot, check or probe suffix, from an order's name: 'web.1' and 'web.check.2' give 'web'. */
export const stepOfOrder = (key: string): string =>
  (parseOrderKey(key)?.name ?? '').replace(/(\.(reboot|check|probe[0-9]+))?\.[0-9]+$/, '');

/** The step's direct dependencies. */
export const stepsNeededBy = ({ require, after, when }: Step): readonly string[] => [
  ...require,
  ...after,
  ...when.flatMap(({ steps }) => steps),
];

/** Estimates when an approval was requested: when the last order of the steps that it depends on finished. */
export const askedAtMs = (
  { run, orders, startedAtMs }: RunFacts,
  step: string,
  untilMs = Infinity,
): number => {
  const needs = new Map(run.plan.steps.map((planStep) => [planStep.name, stepsNeededBy(planStep)]));
  const ancestors = new Set(needs.get(step));
  // The loop also visits the names that it adds, and so finds indirect dependencies.
  for (const name of ancestors) for (const earlier of needs.get(name) ?? []) ancestors.add(earlier);
  let latestMs = startedAtMs;
  for (const [key, { endedAtMs = 0 }] of orders)
    if (endedAtMs > latestMs && endedAtMs <= untilMs && ancestors.has(stepOfOrder(key))) latestMs = endedAtMs;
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
};

export const toneOfWorkStatus = (status: string): StatusTone =>
  (Object.hasOwn(toneOfTarget, status) ? toneOfTarget[status] : undefined) ?? 'bad';

/** The node's latest step in a finished run, which is what a rerun repeats. */
export const lastWorkOf = (
  { runs }: PlansSnapshot,
  node: string,
): { readonly run: RunState; readonly step: Step } | undefined => {
  for (const run of runs) {
    const step = run.lastStepOf(node);
    if (step !== undefined) return { run, step };
  }
  return undefined;
};
