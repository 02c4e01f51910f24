/** Holds back the targets of a run's loops and limited steps while it waits for a rival (`rollouts.ts`). */
import { hasTurn, holderProblem } from '../../waits/index.ts';
import type { StateFacts } from './facts.ts';
import type { PreparedStep } from './prepared-run.ts';
import { rolloutsOf } from './rollouts.ts';
import type { StepTargets, TargetState } from './target-state.ts';
import { waitingState } from './unstarted-targets.ts';
import * as words from './words.ts';

/** Whether the node has kept a turn of the step, or of its pass through the loop, after a failure. */
const keepsTurn = ({ turns }: StateFacts, prepared: PreparedStep, node: string): boolean => {
  const steps = prepared.iterations?.find((one) => one.node === node)?.steps ?? [prepared];
  return steps
    .flatMap(({ step: { turn } }) => (turn === undefined ? [] : (turns?.get(turn.name) ?? [])))
    .some((holder) => holder.node === node && hasTurn(holder) && holderProblem(holder) !== undefined);
};

/** The state of a target that the step's own limits would admit, if it must wait for another run. */
export const stateBehindRival = (
  facts: StateFacts,
  prepared: PreparedStep,
  node: string,
): TargetState | undefined => {
  const { waitsForRun, run } = facts;
  if (waitsForRun === undefined || !rolloutsOf(run).rolloutByStep.has(prepared.step.name)) return undefined;
  // Such a node already counts as down, and the rival may be waiting for its repair.
  if (keepsTurn(facts, prepared, node)) return undefined;
  return { ...waitingState(words.waitsForRun(waitsForRun)), waitsForRun };
};

/** The first of the step's targets that waits for another run. */
export const targetBehindRival = ({ targets }: StepTargets): TargetState | undefined =>
  targets.list.find(({ waitsForRun }) => waitsForRun !== undefined);
