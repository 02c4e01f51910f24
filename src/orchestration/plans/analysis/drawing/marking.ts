/**
 * Shows the status of a run as a marking (a distribution of tokens) of its plan's Petri net.
 *
 * Each transition stands for an event of a step or of one target, such as "this target starts", or only connects parts of the net. The
 * marking is found by firing enabled transitions for as long as the run's status shows that their events have happened.
 */
import { incidenceOfNet, playOut, type Net } from '../../../nets/index.ts';
import {
  isOk,
  isOutcome,
  type Plan,
  type PlanView,
  type StepView,
  type TargetView,
} from '../../model/index.ts';
import type { Event, TargetEvent } from './events.ts';
import { planNet } from './plan-net.ts';
import { approvalPlaceholderTarget } from './step-report.ts';

type TargetProgress = Pick<TargetView, 'status' | 'attempt'>;

/** A target that had nothing to do is `unchanged` without an attempt. In the net, it still has to start before it can finish. */
const hasStarted = (target: TargetProgress): boolean => target.attempt > 0 || target.status === 'unchanged';

const hasStepStarted = (step: StepView | undefined): boolean => {
  // A step without targets, such as an approval, starts as soon as it can.
  if (step === undefined || step.targets.length === 0) return true;
  return step.targets.some(hasStarted) || step.status === 'unchanged';
};

const progressOf = (step: StepView | undefined, node: string): TargetProgress | undefined => {
  if (step === undefined) return undefined;
  // The net gives an approval one dummy target, which counts as started and has the status of the step.
  if (node === approvalPlaceholderTarget) return { status: step.status, attempt: 1 };
  return step.targets.find((target) => target.node === node);
};

/** Whether the run's status allows the event's transition to fire, once the net enables it. */
const mayFire = (event: Event, steps: ReadonlyMap<string, StepView>): boolean => {
  if (event.kind === 'target') return mayFireForTarget(event, steps.get(event.step));
  if (event.kind === 'step' && event.what === 'begins') return hasStepStarted(steps.get(event.step));
  // All other events, such as the skipping of a step, follow from the net's structure alone.
  return true;
};

const mayFireForTarget = (event: TargetEvent, step: StepView | undefined): boolean => {
  const target = progressOf(step, event.node);
  // `left out` means that the step's condition is false. While the run is in progress, such a step lists no targets.
  if (target === undefined) return event.what === 'left out';
  const outcome = isOutcome(target.status) ? target.status : undefined;
  switch (event.what) {
    case 'begins':
      return hasStarted(target);
    case 'ok':
      return outcome !== undefined && isOk(outcome);
    case 'changed':
    case 'unchanged':
      return outcome === event.what;
    case 'failed':
      return outcome !== undefined && !isOk(outcome) && outcome !== 'skipped' && hasStarted(target);
    case 'skipped':
      return outcome === 'skipped';
    default:
      // Only `left out` remains, and the net's structure decides that.
      return true;
  }
};

/** The plan's net, with its tokens at the run's current state. */
export const netOfRun = (plan: Plan, view: PlanView): Net => {
  const { net, events } = planNet(plan);
  const steps = new Map(view.steps.map((step) => [step.name, step]));
  const mayFireByTransition = events.map((event) => mayFire(event, steps));
  // The callback chooses the next transition to fire, or returns undefined to stop.
  const { marking } = playOut(incidenceOfNet(net), (enabled) => {
    for (const transition of enabled) if (mayFireByTransition[transition] === true) return transition;
    return undefined;
  });
  return { ...net, places: net.places.map((place, index) => ({ ...place, tokens: marking[index] ?? 0 })) };
};
