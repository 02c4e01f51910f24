/**
 * Brings a run's stored result into the one form that the engine knows.
 *
 * A stored result can lack fields: its format had none yet. Some facts then show only in its causes. The
 * sentences here belong to those formats, and must not follow `engine/words.ts`.
 */
import {
  workedTargets,
  isLimited,
  isLoop,
  withIterations,
  type OuterStep,
  type Outcome,
  type PlanResult,
  type PlanRun,
  type Step,
  type StepResult,
} from '../model/index.ts';
import { lacksComparedTargets } from './cut-results.ts';

const restorePrefix = 'cancelled by a restore: ';
const insideLoop = 'left half-way at step ';
const planTimeout = 'the plan did not finish within ';
const missedOrder = 'the node did not start within ';

interface HalfWayTargets {
  readonly interrupted: readonly string[];
  readonly failed: readonly string[];
}

/** Whether a target that did not succeed had an order. One without an order was either skipped, or stopped together with the run. */
const impliesOrder = (outcome: Outcome, result: PlanResult): boolean =>
  outcome !== 'skipped' && outcome !== (result.outcome === 'timed_out' ? 'timed_out' : 'cancelled');

/** After a retry or before a reboot, the order that the node has missed need not be its first. */
const hasMissedItsOnlyOrder = (
  { tries, reboot }: Step,
  { outcome, cause }: StepResult['leftOut'][string],
): boolean =>
  tries === 1 && reboot === undefined && outcome === 'timed_out' && cause?.startsWith(missedOrder) === true;

const isUntouched = (step: Step, own: StepResult | undefined): boolean => {
  if (own === undefined || own.done.length > 0) return false;
  const targets = Object.values(own.leftOut);
  if (targets.length === 0) return own.outcome === 'skipped';
  return targets.every((target) => target.outcome === 'skipped' || hasMissedItsOnlyOrder(step, target));
};

const inLoop = (
  { iterations }: OuterStep,
  { halfDone = [], leftOut }: StepResult,
  results: ReadonlyMap<string, StepResult>,
): HalfWayTargets => {
  const passes = new Map(iterations.map(({ node, steps }) => [node, steps]));
  const nodes = halfDone.filter(
    (node) => !passes.get(node)?.every((step) => isUntouched(step, results.get(step.name))),
  );
  const isInterrupted = (node: string): boolean => {
    const { outcome, cause = '' } = leftOut[node] ?? {};
    return outcome === 'cancelled' || cause.startsWith(insideLoop) || cause.includes(planTimeout);
  };
  return { interrupted: nodes.filter(isInterrupted), failed: nodes.filter((node) => !isInterrupted(node)) };
};

const inLimitedStep = (step: Step, own: StepResult, result: PlanResult): HalfWayTargets => {
  const ends = new Map(Object.entries(own.leftOut));
  const [done, interrupted] = [new Set(own.done), new Set(own.interrupted)];
  const nodes = step.targets.filter((node) => {
    const end = ends.get(node);
    if (end === undefined) return interrupted.has(node);
    const hadOrder = interrupted.has(node) || impliesOrder(end.outcome, result);
    return !done.has(node) && hadOrder && !hasMissedItsOnlyOrder(step, end);
  });
  return {
    interrupted: nodes.filter((node) => interrupted.has(node)),
    failed: nodes.filter((node) => !interrupted.has(node)),
  };
};

/** Without `recompare`, a target with a false comparison is just unchanged. */
const recomparedTargets = (
  run: PlanRun,
  result: PlanResult,
  step: Step,
  own: StepResult,
): readonly string[] => {
  const { steps } = run.plan;
  const inherited = new Set(new Map(Object.entries(run.resumes?.done ?? {})).get(step.name));
  const idle = (own.unchanged ?? []).filter((node) => !inherited.has(node));
  const sources = steps.filter(({ name }) => step.only?.some((comparison) => comparison.step === name));
  if (sources.some(({ repeatOnResume }) => repeatOnResume)) return idle;
  const isSource = ({ name }: StepResult): boolean => sources.some((source) => source.name === name);
  const laterSteps = result.steps.slice(result.steps.findIndex(isSource)).filter((one) => !isSource(one));
  const worked = new Set(laterSteps.flatMap((later) => [...workedTargets(later)]));
  const isSharedValueStale = sources.some(
    ({ targets }) => targets.length === 1 && worked.has(targets[0] ?? ''),
  );
  return isSharedValueStale ? [] : idle.filter((node) => !worked.has(node));
};

const dueTargets = ({ leftOut }: StepResult, result: PlanResult): readonly string[] =>
  Object.entries(leftOut)
    .filter(([, { outcome }]) => impliesOrder(outcome, result))
    .map(([node]) => node);

/** Derives `isRestored`, `isCut`, and the steps' `failed`, `interrupted`, `due` and `recompare`, where the stored result lacks them. */
export const upgradePlanResult = (run: PlanRun, result: PlanResult): PlanResult => {
  const results = new Map(result.steps.map((own) => [own.name, own]));
  const derived = new Map<string, Partial<StepResult>>();
  for (const step of run.plan.steps) {
    const own = step.only && results.get(step.name);
    if (own === undefined) continue;
    const { due = dueTargets(own, result), recompare = recomparedTargets(run, result, step, own) } = own;
    derived.set(step.name, { due, recompare });
  }
  for (const outline of withIterations(run.plan.steps)) {
    const { step } = outline;
    const own = results.get(step.name);
    if (own === undefined || own.failed !== undefined || !isLimited(step)) continue;
    const halfWay = isLoop(step) ? inLoop(outline, own, results) : inLimitedStep(step, own, result);
    derived.set(step.name, { ...derived.get(step.name), ...halfWay });
  }
  return {
    ...result,
    ...(result.cause?.startsWith(restorePrefix) === true && { isRestored: true }),
    ...(lacksComparedTargets(run, result) && { isCut: true }),
    steps: result.steps.map((own) => (derived.has(own.name) ? { ...own, ...derived.get(own.name) } : own)),
  };
};
