/** Where a finished run has left the nodes of its loops and limited steps. */
import { isLoop } from '../loops.ts';
import { isOk, isOutcome } from '../orders/order.ts';
import type { Step } from '../plan.ts';
import type { TargetView } from '../runs/view.ts';
import type { RunFacts } from './facts.ts';
import { rolloutsOf } from './rollouts.ts';
import { isRecoveryStep } from './rules.ts';
import { planView } from './view.ts';

export interface RolledNodes {
  /** The nodes on which the run has started one of these steps. */
  readonly begun: ReadonlySet<string>;
  /** Those of them that may still be out of service. */
  readonly halfWay: ReadonlySet<string>;
}

const hasSucceeded = ({ status }: TargetView): boolean => isOutcome(status) && isOk(status);

/** Once the orders are deleted, the result does not tell a node that was stopped in a step from one that was queued. */
const hasBegun = ({ attempt, status }: TargetView): boolean =>
  attempt > 0 || status === 'changed' || status === 'failed' || status === 'lost';

/** Its failure is an answer, and takes no node out of service. */
const isProbe = (step: Step): boolean => step.catchErrors && !isLoop(step);

export const rolledNodes = (facts: RunFacts): RolledNodes => {
  const { steps, rolloutByStep } = rolloutsOf(facts.run);
  const views = new Map(planView(facts).steps.map((view) => [view.name, view]));
  const results = new Map(facts.result?.steps.map((result) => [result.name, result]));
  const [begun, halfWay] = [new Set<string>(), new Set<string>()];
  /** As `ROLLOUT NODE`. Consecutive limited steps may drain a node in one, and enable it in another. */
  const begunInSteps = new Set<string>();
  for (const step of steps.filter((one) => !isRecoveryStep(one) && !isProbe(one))) {
    const { halfDone = [], done = [], leftOut = {} } = results.get(step.name) ?? {};
    // A step that the run has excluded lists no target.
    if (results.has(step.name) && done.length + Object.keys(leftOut).length === 0) continue;
    const [halfDoneNodes, doneEarlier] = [new Set(halfDone), new Set(facts.run.resumes?.done[step.name])];
    for (const target of views.get(step.name)?.targets ?? []) {
      const { node } = target;
      const place = `${rolloutByStep.get(step.name) ?? ''} ${node}`;
      const isBegun =
        hasBegun(target) || halfDoneNodes.has(node) || (hasSucceeded(target) && !doneEarlier.has(node));
      if (isBegun) begun.add(node);
      if (isBegun && !isLoop(step)) begunInSteps.add(place);
      if (!hasSucceeded(target) && (isBegun || (!isLoop(step) && begunInSteps.has(place)))) halfWay.add(node);
    }
  }
  return { begun, halfWay };
};
