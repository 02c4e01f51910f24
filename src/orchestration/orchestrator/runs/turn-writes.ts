/**
 * Translates the plan engine's decisions about turns into store operations. A turn is a named permit that `atMost` nodes can hold at once.
 *
 * A step that needs a turn goes through three stages on each node: it joins the turn's queue (`ask`), starts once the turn is granted, and
 * finally releases the turn (`give_back`). A node that has failed keeps the turn instead (`keep`), which holds back other nodes.
 */
import assert from 'node:assert/strict';
import type { Operation } from '../../../protocol/index.ts';
import {
  requestTurnForPlan,
  keepTurnAfterPlan,
  releasePlanTurn,
  assignGrantToPlan,
  type PlanTurnRequest,
} from '../../../protocol/waiting/index.ts';
import type { TurnStart, TurnMove } from '../../plans/engine/index.ts';
import type { Plan, StepTurn } from '../../plans/model/index.ts';
import { hasTurn } from '../../waits/index.ts';

interface RunIdentity {
  readonly plan: Pick<Plan, 'name'>;
  /** The id of the run. */
  readonly id: string;
}

const requestOf = ({ plan, id }: RunIdentity, { atMost }: StepTurn, step: string): PlanTurnRequest => ({
  atMost,
  what: `${plan.name}, step ${step}`,
  run: id,
  step,
});

/** Marks a granted turn as used by this step. The participant is the node's entry in the turn's queue. */
export const turnStartOperations = (
  run: RunIdentity,
  { seeker: participant, step, turn }: TurnStart,
): readonly Operation[] => {
  assert(hasTurn(participant), `${participant.node} would start step ${step} without the turn ${turn.name}`);
  const isUsedByAnotherStep = participant.plan !== undefined;
  assert(!isUsedByAnotherStep, `two steps would share the turn ${turn.name} on ${participant.node}`);
  return assignGrantToPlan(participant.futures, requestOf(run, turn, step));
};

/** Joins the queue, releases the turn, or leaves it with the node. */
export const turnMoveOperations = (run: RunIdentity, move: TurnMove): readonly Operation[] => {
  if (move.kind === 'ask') {
    const { node, turn, step, before: earlierEntry } = move;
    assert(
      earlierEntry === undefined || !hasTurn(earlierEntry),
      `${node} would request the turn ${turn.name} while holding it`,
    );
    return requestTurnForPlan(
      { node, turn: turn.name, granted: earlierEntry?.granted },
      requestOf(run, turn, step),
    );
  }
  const { node, turn, futures } = move.seeker;
  const isUsedByLocalProgram = futures.atWork?.state === 'pending';
  assert(!isUsedByLocalProgram, `a run would leave the turn ${turn} while a program on ${node} uses it`);
  return move.kind === 'keep' ? keepTurnAfterPlan(futures, move.reason) : releasePlanTurn(futures);
};
