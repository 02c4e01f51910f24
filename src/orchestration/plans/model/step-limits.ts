/** How many of a step's targets work at once. */
import { isLoop } from './loops.ts';
import { isNodeWork, type Step } from './plan.ts';

/** How many targets may run at once. Any beyond the turn's limit would only queue for the turn. */
export const concurrencyOf = ({ concurrency = Infinity, turn }: Pick<Step, 'concurrency' | 'turn'>): number =>
  Math.min(concurrency, turn?.atMost ?? Infinity);

/** Whether the step takes its nodes a few at a time. */
export const isLimited = (step: Step): boolean =>
  isLoop(step) || (isNodeWork(step.work) && concurrencyOf(step) < Infinity);
