/** Holds back the targets of a run's loops and limited steps while it waits for a rival (`rollouts.ts`). */
import { hasTurn, isWaiting } from '../../waits/index.ts';
import type { StateFacts } from './facts.ts';
import type { PreparedStep } from './prepared-run.ts';
import { rolloutsOf } from './rollouts.ts';
import type { StepTargets, TargetState } from './target-state.ts';
import { waitingState } from './unstarted-targets.ts';
import * as words from './words.ts';

/** Whether the rival waits for a turn that the node has kept after a failure, and that this step or its pass through the loop can release. */
const blocksRival = ({ turns, waitsForRun }: StateFacts, prepared: PreparedStep, node: string): boolean => {
  const steps = prepared.iterations?.find((one) => one.node === node)?.steps ?? [prepared];
  return steps.some(({ step: { turn } }) => {
    const queue = turn === undefined ? [] : (turns?.get(turn.name) ?? []);
    return (
      queue.some((one) => one.node === node && hasTurn(one) && one.atWork?.state === 'rejected') &&
      queue.some((one) => isWaiting(one) && one.planRequest?.run === waitsForRun)
    );
  });
};

/** The state of a target that the step's own limits would admit, if it must wait for another run. */
export const stateBehindRival = (
  facts: StateFacts,
  prepared: PreparedStep,
  node: string,
): TargetState | undefined => {
  const { waitsForRun, run } = facts;
  if (waitsForRun === undefined || !rolloutsOf(run).rolloutByStep.has(prepared.step.name)) return undefined;
  // The two runs would wait for each other, and the node already counts as down.
  if (blocksRival(facts, prepared, node)) return undefined;
  return { ...waitingState(words.waitsForRun(waitsForRun)), waitsForRun };
};

/** The first of the step's targets that waits for another run. */
export const targetBehindRival = ({ targets }: StepTargets): TargetState | undefined =>
  targets.list.find(({ waitsForRun }) => waitsForRun !== undefined);
