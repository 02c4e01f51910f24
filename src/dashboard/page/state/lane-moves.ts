/**
 * Infers which transitions fired in a plan run's Petri net, by comparing its token counts at two times.
 *
 * A lane is one step, and its tokens are the step's nodes. Its transitions move them between places:
 * - `begins`: from the queue (`toCome`) to running;
 * - `ends`, `fails` and `cancels`: from running to `done`, `failed` and `leftOut`;
 * - `skips`: from the queue directly to `leftOut`.
 */
import type { Lane, LanePlace } from '../../models/index.ts';
import { laneTransitions, shapeId, type LaneTransition } from './lane-layout.ts';
import type { Firing } from './net-shapes.ts';

type FiringCounts = Readonly<Record<LaneTransition, number>>;

/** How often each transition has fired. No token ever goes back, so the numbers in the places are enough. */
const firingCounts = (before: Lane, after: Lane): FiringCounts => {
  const increase = (place: LanePlace): number => after.tokens[place].total - before.tokens[place].total;
  const dequeued = -increase('toCome');
  const skippedOrCancelled = increase('leftOut');
  // The counts cannot tell a skipped node from a cancelled one, so assume that as many as possible were skipped.
  const skips = Math.min(skippedOrCancelled, dequeued);
  return {
    begins: dequeued - skips,
    ends: increase('done'),
    fails: increase('failed'),
    skips,
    cancels: skippedOrCancelled - skips,
  };
};

/** The firings that lead from `before` to `after`. An unchanged lane is the same object in both, and is skipped. */
export const firingsBetween = (before: readonly Lane[], after: readonly Lane[]): readonly Firing[] => {
  const old = new Map(before.map((lane) => [lane.id, lane]));
  return after.flatMap((lane) => {
    const previous = old.get(lane.id);
    if (previous === undefined || previous === lane) return [];
    const times = firingCounts(previous, lane);
    return laneTransitions
      .filter((transition) => times[transition] > 0)
      .map((transition) => ({ transition: shapeId(lane.id, transition), times: times[transition] }));
  });
};
