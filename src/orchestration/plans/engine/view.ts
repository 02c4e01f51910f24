/** Builds the status of a run for display. */
import assert from 'node:assert/strict';
import {
  isLoop,
  isOk,
  type PlanResult,
  type Step,
  type StepResult,
  type PlanView,
  type StepView,
  type TargetView,
} from '../model/index.ts';
import { cancellationRecord } from './cancellation.ts';
import type { Hold, RunFacts } from './facts.ts';
import { stateWithHalfWayFirst } from './half-way-first.ts';
import { preparedRun, type PreparedRun } from './prepared-run.ts';
import { outcomeOfUnfinished, stepResult } from './result.ts';
import type { StepState } from './step-state.ts';
import type { TargetState } from './target-state.ts';
import { changeNotStored, heldBy, outcomeNotStored } from './words.ts';

/** Parallel to the plan's steps. */
interface LiveSteps {
  readonly states: readonly StepState[];
  readonly views: readonly StepView[];
}

/** The steps of a loop's finished and queued nodes keep their states, so the views from the last call need not be built again. */
const lastLiveSteps = new WeakMap<PreparedRun, LiveSteps>();

/**
 * While the run is in progress, the view shows the same state on which the engine decides; afterwards, the stored result. Without `nowMs`
 * (cluster time), the run's maintenance window is assumed to be still open.
 */
export const planView = (facts: RunFacts, nowMs = 0): PlanView => {
  const view = viewOfOwnWork(facts, nowMs);
  const { resumes } = facts.run;
  if (resumes === undefined) return view;
  const doneByStep = new Map(Object.entries(resumes.done));
  return { ...view, steps: view.steps.map((step) => withEarlierWork(step, doneByStep.get(step.name))) };
};

const doneEarlier = { reason: 'done in an earlier run', isDoneEarlier: true } as const;
const viewsWithEarlierWork = new WeakMap<StepView, StepView>();

/** Marks the targets that have succeeded in the runs that this one resumes, unless it has repeated their work. */
const withEarlierWork = (step: StepView, done: readonly string[] = []): StepView => {
  if (done.length === 0) return step;
  const cached = viewsWithEarlierWork.get(step);
  if (cached !== undefined) return cached;
  const nodes = new Set(done);
  const targets = step.targets.map((target) =>
    nodes.has(target.node) && target.attempt === 0 && target.status === 'unchanged'
      ? { ...target, ...doneEarlier }
      : target,
  );
  const view = { ...step, targets };
  viewsWithEarlierWork.set(step, view);
  return view;
};

const viewOfOwnWork = (facts: RunFacts, nowMs: number): PlanView => {
  const { run } = facts;
  const record = facts.result?.isProvisional === true ? cancellationRecord(facts, nowMs) : undefined;
  const result = record ?? facts.result;
  const { steps, problem = '' } = stateWithHalfWayFirst(facts, nowMs).state;
  // If the plan cannot run at all, its steps have no states, and `problem` says why.
  assert(steps.length === 0 || steps.length === run.plan.steps.length, 'a step of the plan has no state');
  if (result !== undefined) {
    const stored = new Map(result.steps.map((step) => [step.name, step]));
    return {
      steps: run.plan.steps.map((step, index) =>
        finishedStepView(step, result, stored.get(step.name), steps[index]),
      ),
      result,
    };
  }
  const prepared = preparedRun(run, facts.id);
  const last = lastLiveSteps.get(prepared);
  const views = run.plan.steps.map((step, index): StepView => {
    const state = steps[index];
    if (state === undefined) return { ...identityOf(step), status: 'waiting', reason: problem, targets: [] };
    const unchanged = state === last?.states[index] ? last.views[index] : undefined;
    if (unchanged !== undefined) return unchanged;
    return step.iteration === undefined
      ? withAwaitedRun(liveStepView(state), facts.hold)
      : liveStepView(state);
  });
  if (prepared.steps.length > prepared.outerSteps.length)
    lastLiveSteps.set(prepared, { states: steps, views });
  return { steps: views };
};

const identityOf = (step: Step): Pick<StepView, 'name' | 'isLoop' | 'iteration'> => {
  const { name, iteration } = step;
  if (iteration !== undefined) return { name, iteration };
  return isLoop(step) ? { name, isLoop: true } : { name };
};

/** Marks a step that would start now, but for the run ahead. */
const withAwaitedRun = (view: StepView, hold: Hold | undefined): StepView => {
  if (hold === undefined) return view;
  const reason = heldBy(hold.run, hold.halfWayNodes);
  const isHeld = view.reason === reason || view.targets.some((target) => target.reason === reason);
  return isHeld ? { ...view, reason, waitsForRun: hold.run } : view;
};

/** `asks` is the prompt of an approval step that is waiting for an answer. */
const liveStepView = ({ step, targets, hasStarted, outcome, reason, asks }: StepState): StepView => ({
  ...identityOf(step),
  status: outcome ?? (hasStarted ? 'working' : 'waiting'),
  ...(reason !== undefined && { reason }),
  ...(asks !== undefined && { asks }),
  targets: targets.list.map((target, index) => {
    const view = targetView(step.targets[index] ?? '', target, target.status, target.reason);
    return target.step === undefined ? view : { ...view, step: target.step };
  }),
});

/** What a target's orders show. `runs` has the ids of their Puppet runs. */
type TargetProgress = Omit<TargetState, 'status'>;

/** Assigns the optional fields, because spreading them takes ten times as long, and a view can have 100,000 targets. */
const targetView = (
  node: string,
  { attempt, sinceMs, runs, last: lastResult, turn }: TargetProgress,
  status: TargetView['status'],
  reason: string | undefined,
): TargetView => {
  const view: { -readonly [Field in keyof TargetView]?: TargetView[Field] } = { node, status };
  if (reason !== undefined) view.reason = reason;
  // The target is queued behind other nodes for the step's turn, a permit that only a few nodes can hold at once.
  if (turn === 'held_up') view.isHeldUp = true;
  view.attempt = attempt;
  if (sinceMs !== undefined) view.sinceMs = sinceMs;
  view.runs = runs;
  if (lastResult?.output !== undefined) view.output = lastResult.output;
  if (lastResult?.exitCode !== undefined) view.exitCode = lastResult.exitCode;
  if (lastResult?.data !== undefined) view.data = lastResult.data;
  if (lastResult?.isResultOnNode === true) view.isResultOnNode = true;
  if (lastResult?.hasSensitive === true) view.hasSensitive = true;
  return view as TargetView;
};

/** For a target in a cut result. Undefined if the step's outcome is certainly that of the target too. */
export const whyUnknown = (
  step: { readonly outcome: string; readonly unlisted?: number | undefined } | undefined,
  hasSucceeded: boolean,
): string | undefined => {
  if (hasSucceeded) return step?.outcome === 'unchanged' ? undefined : changeNotStored;
  return step?.outcome === 'skipped' && step.unlisted === undefined ? undefined : outcomeNotStored;
};

/** A step of a finished run. A cancelled run may have no `stored` result for it, which is then derived from its orders (`state`). */
const finishedStepView = (
  step: Step,
  result: PlanResult,
  stored: StepResult | undefined,
  state: StepState | undefined,
): StepView => {
  const outcomeIfUnfinished = outcomeOfUnfinished(result.outcome, result.cause);
  const resultOfStep = stored ?? (state && stepResult(state, outcomeIfUnfinished));
  const { outcome, cause } = resultOfStep ?? outcomeIfUnfinished;
  const successfulNodes = new Set(resultOfStep?.done);
  const unchangedNodes = new Set(resultOfStep?.unchanged);
  const failedOrSkipped = new Map(Object.entries(resultOfStep?.leftOut ?? {}));

  const finishedTargetView = (node: string): TargetView => {
    const progress: TargetProgress = state?.targets.get(node) ?? { attempt: 0, runs: [] };
    const unknown = result.isCut && whyUnknown(resultOfStep, successfulNodes.has(node));
    if (unknown !== undefined) return targetView(node, progress, 'unknown', unknown);
    if (successfulNodes.has(node)) {
      const status =
        unchangedNodes.has(node) || (result.isCut && outcome === 'unchanged') ? 'unchanged' : 'changed';
      // The reason comes from the target's orders, so show it only if they agree with the step's result.
      const reason = progress.outcome === status ? progress.reason : undefined;
      return targetView(node, progress, status, reason);
    }
    const ownResult = failedOrSkipped.get(node);
    if (ownResult !== undefined) return targetView(node, progress, ownResult.outcome, ownResult.cause);
    // A step that the run has excluded lists no target.
    return targetView(node, progress, outcome, cause);
  };

  return {
    ...identityOf(step),
    status: outcome,
    ...(cause !== undefined && !isOk(outcome) && { reason: cause }),
    targets: step.targets.map(finishedTargetView),
  };
};
