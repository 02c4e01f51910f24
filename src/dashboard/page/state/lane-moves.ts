/** Infers which transitions fired in a plan run's net by comparing two markings. */
import type { Lane, LanePlace } from '../../models/index.ts';
import { laneTransitions, shapeId, type LaneTransition } from './lane-layout.ts';
import type { Firing } from './net-shapes.ts';

type Times = Readonly<Record<LaneTransition, number>>;

/** How often each transition has fired. No token ever goes back, so the numbers in the places are enough. */
const timesBetween = (before: Lane, after: Lane): Times => {
  const more = (place: LanePlace): number => after.tokens[place].total - before.tokens[place].total;
  const [ends, fails, leftOut] = [more('done'), more('failed'), more('leftOut')];
  // Whoever is left out was mostly still to come. The rest of those who have gone from there have begun.
  const skips = Math.min(leftOut, -more('toCome'));
  return { begins: -more('toCome') - skips, ends, fails, skips, cancels: leftOut - skips };
};

/** Lanes that have not changed are the same objects. */
export const firingsBetween = (before: readonly Lane[], after: readonly Lane[]): readonly Firing[] => {
  const old = new Map(before.map((lane) => [lane.id, lane]));
  return after.flatMap((lane) => {
    const known = old.get(lane.id);
    if (known === undefined || known === lane) return [];
    const times = timesBetween(known, lane);
    return laneTransitions
      .filter((transition) => times[transition] > 0)
      .map((transition) => ({ transition: shapeId(lane.id, transition), times: times[transition] }));
  });
};
