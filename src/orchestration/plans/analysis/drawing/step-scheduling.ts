/** Chooses the simplest way for a Petri net to model the order in which a step's targets start. `step-net.ts` builds that net. */
import { limitsOf } from '../../engine/index.ts';
import type { StepParts } from './step-parts.ts';

export interface Scheduling {
  readonly kind:
    /** No target waits for another. */
    | 'all at once'
    /** Each target starts the next one, whatever its outcome. */
    | 'one by one'
    /** A target that succeeds starts the next one. The first failure skips the rest, and fails the step. */
    | 'until first failure'
    /** The general case: a target takes a slot token when it starts, and returns it when it finishes. */
    | 'slots';
  /** How many targets may run at the same time. */
  readonly concurrency: number;
  /** With more failed targets than this, no further target starts. */
  readonly failuresMaxToContinue: number;
  /** Whether that limit can be exceeded before the last target starts. */
  readonly canStopEarly: boolean;
}

/** With 'until first failure', each failure has arcs for all later targets, so the net grows quadratically. */
const untilFirstFailureTargetsMax = 50;

/** `hasGatePerTarget`: each target may start as soon as it has finished the earlier steps itself, so targets start in any order. */
export const schedulingOf = (parts: StepParts, hasGatePerTarget: boolean): Scheduling => {
  const targetCount = parts.targets.length;
  const { atOnce, failuresMaxToContinue } = limitsOf(parts.step);
  const concurrency = Math.min(atOnce, targetCount);
  const canStartAtDifferentTimes = hasGatePerTarget || concurrency < targetCount;
  const targetsBeforeLast = targetCount - 1;
  const canStopEarly = canStartAtDifferentTimes && targetsBeforeLast > failuresMaxToContinue;
  const limits = { concurrency, failuresMaxToContinue, canStopEarly };

  if (concurrency === targetCount) return { kind: 'all at once', ...limits };
  if (hasGatePerTarget || concurrency > 1) return { kind: 'slots', ...limits };
  if (!canStopEarly) return { kind: 'one by one', ...limits };
  // 'until first failure' counts no outcomes. So it can neither tolerate failures, nor tell a later step whether any target has changed.
  const toleratesFailures = failuresMaxToContinue > 0 || parts.failuresMax > 0;
  const mustCountOutcomes = toleratesFailures || parts.isAsked('changed');
  if (mustCountOutcomes || targetCount > untilFirstFailureTargetsMax) return { kind: 'slots', ...limits };
  return { kind: 'until first failure', ...limits };
};
