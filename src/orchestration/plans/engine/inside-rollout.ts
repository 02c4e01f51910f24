/** Whether a run is inside a rollout (`rollouts.ts`). That follows from its stored orders, so every leader finds the same. */
import { lastMomentOf } from './decide.ts';
import type { RunFacts } from './facts.ts';
import { rolloutOfOrder, rolloutsOf } from './rollouts.ts';
import { runStateAt } from './run-state.ts';

export const isInsideRollout = (facts: RunFacts, nowMs: number): boolean => {
  const { run, orders, result } = facts;
  const { rolloutByStep } = rolloutsOf(run);
  if (rolloutByStep.size === 0 || orders.size === 0) return false;
  // A run that is over stays inside until its orders have ended.
  if (result !== undefined || nowMs >= lastMomentOf(facts))
    return [...orders].some(
      ([key, order]) => order.result === undefined && rolloutOfOrder(run, key) !== undefined,
    );
  const unfinished = new Set<string | undefined>();
  for (const { step, outcome } of runStateAt(facts, nowMs).currentSteps)
    if (outcome === undefined && rolloutByStep.has(step.name)) unfinished.add(rolloutByStep.get(step.name));
  if (unfinished.size === 0) return false;
  for (const key of orders.keys()) if (unfinished.has(rolloutOfOrder(run, key))) return true;
  return false;
};
