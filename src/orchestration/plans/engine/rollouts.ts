/**
 * Which run may roll out, if several runs of one plan have nodes in common. Each run's limits count only its own orders, so two at once
 * would take twice as many nodes out of service.
 *
 * A *rollout* consists of a run's loops and limited steps that follow the same approvals and waits for reruns. The run is *inside* from the
 * first order of these steps until all have ended, so it keeps its place between a canary and the rest, but not while it waits for a person.
 *
 * Two runs are *rivals* if any of their rollouts share a node. A run that is inside never waits for a newer one, and nobody waits for a run
 * that is outside, so there is no cycle.
 */
import { parseOrderKey } from '../../../protocol/keys/index.ts';
import { isLoop, stepsByName, stepsReferredToBy, withIterations } from '../loops.ts';
import { isNodeWork, type PlanRun, type Step } from '../plan.ts';
import { isAdHoc } from '../runs/run-title.ts';
import type { RunFacts } from './facts.ts';
import { concurrencyOf } from './rules.ts';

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

/** The rollout to which the order belongs, if any. Probes count too, because another run's work would outdate them. */
export const rolloutOfOrder = (run: PlanRun, key: string): string | undefined => {
  const steps = stepsByName(run.plan);
  const phase = (parseOrderKey(key)?.name ?? '').replace(/\.\d+$/, '');
  const step = steps.get(phase) ?? steps.get(phase.replace(/\.(reboot|check|probe\d+)$/, ''));
  return step && rolloutsOf(run).rolloutByStep.get(step.iteration?.loop ?? step.name);
};

const overlaps = new WeakMap<Rollouts, WeakMap<Rollouts, boolean>>();

export const areRivals = (
  one: Pick<RunFacts, 'plan' | 'run'>,
  other: Pick<RunFacts, 'plan' | 'run'>,
): boolean => {
  if (one.plan !== other.plan) return false;
  const [ours, theirs] = [rolloutsOf(one.run), rolloutsOf(other.run)];
  const known = overlaps.get(ours) ?? new WeakMap<Rollouts, boolean>();
  const overlap = known.get(theirs) ?? [...ours.nodes].some((node) => theirs.nodes.has(node));
  overlaps.set(ours, known.set(theirs, overlap));
  return overlap;
};
