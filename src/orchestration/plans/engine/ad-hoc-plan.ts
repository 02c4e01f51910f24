/** The plans behind ad hoc runs, which therefore have all the guarantees of plans. */
import { defaultBeginWithinMs, defaultTimeoutMs, type Plan, type Step } from '../model/index.ts';
import { takesMembersDown } from './rolling.ts';
import { percentOf, withLimits } from './rules.ts';

/** Long enough for many nodes to run one at a time. */
const planTimeoutMs = 7 * 24 * 3600 * 1000;

export interface WorkLimits {
  /** Absent: all nodes work at the same time. */
  readonly concurrency?: number;
  /** With more failed nodes, no further one starts. The run fails with the first in any case. Default: 0 with `concurrency`. */
  readonly maxFailures?: number | { readonly percent: number };
  readonly timeoutMs?: number;
  readonly beginWithinMs?: number;
}

const withWorkLimits = (step: Step, { maxFailures: given, ...limits }: WorkLimits): Step => {
  const limited = { ...step, ...limits };
  if (given === undefined) return limits.concurrency === undefined ? limited : { maxFailures: 0, ...limited };
  const maxFailures = typeof given === 'number' ? given : percentOf(given.percent, step.targets.length);
  // Without the field, all nodes are tried too, and a leader of the last release does not take their failures for tolerated.
  const triesAll = maxFailures >= step.targets.length && !takesMembersDown(step);
  return triesAll ? limited : { ...limited, maxFailures };
};

/** Builds a one-step plan. Both the plan and the step are called `name`. */
export const planOfWork = (
  name: string,
  work: Step['work'],
  nodes: readonly string[],
  limits: WorkLimits,
  check?: Step['check'],
): Plan => ({
  name,
  steps: [
    withWorkLimits(
      {
        name,
        line: 0,
        work,
        ...(check !== undefined && { check }),
        targets: nodes,
        require: [],
        after: [],
        when: [],
        tries: 1,
        trySleepMs: 0,
        timeoutMs: defaultTimeoutMs({ work }),
        beginWithinMs: defaultBeginWithinMs,
        noop: false,
        catchErrors: false,
      },
      limits,
    ),
  ],
  timeoutMs: planTimeoutMs,
});

/** Removes the step's `concurrency` and `maxFailures`. A step that reboots keeps them, so that machines never all go down at once. */
const withoutLimitsUnlessRebooting = (step: Step): Step => {
  const reboots = step.work.kind === 'reboot' || step.reboot !== undefined;
  return reboots ? step : withLimits(step, () => undefined);
};

const standingAlone = (step: Step): Step => {
  const { leavesOutFailed: _, ...fields } = step;
  return { ...fields, require: [], after: [], when: [], catchErrors: false };
};

/** Builds a plan that repeats steps of an earlier run, independently of each other. `limits` override those of every step. */
export const planOfSteps = (name: string, steps: readonly Step[], limits: WorkLimits): Plan => ({
  name,
  steps: steps.map((step, index) =>
    withWorkLimits(
      {
        ...standingAlone(withoutLimitsUnlessRebooting(step)),
        name: steps.length === 1 ? name : `${name}-${index + 1}`,
      },
      limits,
    ),
  ),
  timeoutMs: planTimeoutMs,
});
