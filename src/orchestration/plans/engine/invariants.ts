/** Checks each decision against the engine's rules, by its result. A broken rule fails the run before a node gets the order. */
import assert from 'node:assert/strict';
import type { RunFacts } from './facts.ts';
import { advancesPerTarget } from './rules.ts';
import { concurrencyOf } from '../model/index.ts';
import type { StepState } from './step-state.ts';
import { isActive } from './target-state.ts';

/** `nodes` are about to get their first orders in the step. */
export const assertMayStart = (
  { hold, place }: RunFacts,
  { step, targets, needs, outcome }: StepState,
  nodes: readonly string[],
): void => {
  const { name } = step;
  assert(outcome === undefined, `step ${name} would start a node after its end`);
  assert(
    advancesPerTarget(step) || needs.every(({ state }) => state.outcome !== undefined),
    `step ${name} would start before the steps above have ended`,
  );
  assert(
    targets.list.filter(isActive).length <= concurrencyOf(step),
    `more nodes would work on step ${name} than it allows`,
  );
  assert(place?.stoppedFor === undefined || step.always === true, `a stopped run would start step ${name}`);
  // A node inside a loop finishes it.
  if (hold === undefined || step.iteration !== undefined || hold.freeSteps?.has(name) === true) return;
  assert(
    nodes.every((node) => hold.freeNodes?.get(name)?.has(node) === true),
    `step ${name} would start while the run waits in the queue`,
  );
};
