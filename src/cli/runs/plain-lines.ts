/** Compares two snapshots of a run's status, and returns one line for each change, for output that is not a terminal. */
import {
  isOutcome,
  withoutIdleIterations,
  type PlanView,
  type StepView,
  type TargetView,
} from '../../orchestration/plans/model/index.ts';
import { escapeForTerminal } from '../command/output.ts';
import { statusText, stepDetail, stepStatus } from './lanes.ts';

/** For example `deploy: web1 failed: exit code 1`. */
const targetLine = (step: string, { node, status, reason, attempt, isHeldUp }: TargetView): string => {
  const subject = `${escapeForTerminal(step)}: ${escapeForTerminal(node)}`;
  // A node is held up while other nodes have the step's turn. Its reason then replaces the status.
  if (isHeldUp === true) return `${subject} ${escapeForTerminal(reason ?? '')}`;
  const reasonText = reason === undefined ? '' : `: ${escapeForTerminal(reason)}`;
  // In a noop run, the reason says what the node would change, so the status "changed" is omitted.
  if (status === 'changed' && reason !== undefined) return `${subject}${reasonText}`;
  const retryText = attempt > 1 && status === 'working' ? ` (try ${attempt})` : '';
  return `${subject} ${statusText(status)}${retryText}${reasonText}`;
};

/** A target that waits to start gets no line, unless it is held up, which can take long. */
const isTargetWorthPrinting = (before: TargetView | undefined, target: TargetView): boolean => {
  const hasChanged = before?.status !== target.status || before.attempt !== target.attempt;
  if (target.isHeldUp === true) return hasChanged || before?.reason !== target.reason;
  const waitsToStart = target.status === 'waiting' || target.status === 'ordered';
  return hasChanged && !waitsToStart;
};

const stepLine = (step: StepView, run: string): string => {
  const detail = stepDetail(step, run);
  return `${escapeForTerminal(step.name)}: ${stepStatus(step)}${detail === '' ? '' : ` (${detail})`}`;
};

const isStepWorthPrinting = (before: StepView | undefined, step: StepView): boolean => {
  const hasNewApprovalRequest = step.asks !== before?.asks && step.asks !== undefined;
  const waitsForNewRun = step.waitsForRun !== before?.waitsForRun && step.waitsForRun !== undefined;
  if (hasNewApprovalRequest || waitsForNewRun) return true;
  const hasNewStatus = before?.status !== step.status;
  const hasNewReason = before?.reason !== step.reason;
  if (step.targets.length === 0) return (hasNewStatus || hasNewReason) && step.status !== 'waiting';
  // For a single target, that target's line is enough. Several targets get a summary when the step finishes.
  if (step.targets.length === 1) return false;
  return hasNewStatus && isOutcome(step.status);
};

/** Moves each loop behind the steps inside it, because it reports their outcome. */
const loopsLast = (steps: readonly StepView[]): readonly StepView[] =>
  [...Map.groupBy(steps, ({ name, iteration }) => iteration?.loop ?? name).values()].flatMap((group) => [
    ...group.slice(1),
    ...group.slice(0, 1),
  ]);

/** `run`: the id of the run, for printed commands. */
export const plainLines = (
  before: PlanView | undefined,
  { steps }: PlanView,
  run: string,
): readonly string[] => {
  // Two views of a run list the same steps and targets at the same positions, and share the unchanged steps inside loops.
  const stepsBefore = new Map<StepView, StepView | undefined>();
  for (const [index, step] of steps.entries()) {
    const stepBefore = before?.steps[index];
    if (step.isLoop === true || step !== stepBefore) stepsBefore.set(step, stepBefore);
  }
  return loopsLast(withoutIdleIterations([...stepsBefore.keys()])).flatMap((step) => {
    const stepBefore = stepsBefore.get(step);
    const lines = step.targets
      // While a node is inside a loop, the lines of its steps report on it.
      .filter(
        (target, index) =>
          target.step === undefined && isTargetWorthPrinting(stepBefore?.targets[index], target),
      )
      .map((target) => targetLine(step.name, target));
    if (isStepWorthPrinting(stepBefore, step)) lines.push(stepLine(step, run));
    return lines;
  });
};
