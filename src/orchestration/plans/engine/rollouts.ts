/**
 * The steps of a run that take nodes out of service a few at a time. A *rollout* consists of the loops and limited steps that follow the
 * same approvals and waits for reruns.
 */
import { parseOrderKey } from '../../../protocol/keys/index.ts';
import {
  isLoop,
  stepsByName,
  stepsReferredToBy,
  withIterations,
  isNodeWork,
  isAdHoc,
  concurrencyOf,
  type PlanRun,
  type Step,
} from '../model/index.ts';

export interface Rollouts {
  /** In the order of the plan. */
  readonly steps: readonly Step[];
  /** By the name of each of `steps`: its rollout, named after the approvals and waits above it. */
  readonly rolloutByStep: ReadonlyMap<string, string>;
  /** For a loop these are its own nodes, and not a balancer on which it drains them. */
  readonly nodes: ReadonlySet<string>;
}

const none: Rollouts = { steps: [], rolloutByStep: new Map(), nodes: new Set() };
const cache = new WeakMap<PlanRun, Rollouts>();

const findRollouts = ({ plan, noop, skip }: PlanRun): Rollouts => {
  if (noop || isAdHoc(plan)) return none;
  const skipped = new Set(skip);
  const isReal = (step: Step): boolean => !step.noop && !skipped.has(step.name);
  const pausesAbove = new Map<string, ReadonlySet<string>>();
  const rolloutByStep = new Map<string, string>();
  const steps: Step[] = [];
  for (const { step, iterations } of withIterations(plan.steps)) {
    const pauses = new Set(stepsReferredToBy(step).flatMap((name) => [...(pausesAbove.get(name) ?? [])]));
    if (step.targets.length === 0) pauses.add(step.name);
    pausesAbove.set(step.name, pauses);
    const isLimited = isLoop(step)
      ? iterations.some((iteration) => iteration.steps.some(isReal))
      : isNodeWork(step.work) && concurrencyOf(step) < Infinity;
    if (!isLimited || !isReal(step)) continue;
    steps.push(step);
    rolloutByStep.set(step.name, [...pauses].toSorted().join('/'));
  }
  return { steps, rolloutByStep, nodes: new Set(steps.flatMap(({ targets }) => targets)) };
};

export const rolloutsOf = (run: PlanRun): Rollouts => {
  const rollouts = cache.get(run) ?? findRollouts(run);
  cache.set(run, rollouts);
  return rollouts;
};

/** The step to which the order belongs. Probes count too. */
export const stepOfOrder = (run: PlanRun, key: string): Step | undefined => {
  const steps = stepsByName(run.plan);
  const phase = (parseOrderKey(key)?.name ?? '').replace(/\.\d+$/, '');
  return steps.get(phase) ?? steps.get(phase.replace(/\.(reboot|check|probe\d+)$/, ''));
};

/** The rollout to which the order belongs, if any. */
export const rolloutOfOrder = (run: PlanRun, key: string): string | undefined => {
  const step = stepOfOrder(run, key);
  return step && rolloutsOf(run).rolloutByStep.get(step.iteration?.loop ?? step.name);
};
