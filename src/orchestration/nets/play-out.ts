/**
 * Simulates one run of a net, in which a callback chooses each transition.
 *
 * Arcs are stored in flat arrays: those of transition `t` are at the indexes from `start[t]` up to `start[t + 1]`. The consumers of each
 * place (the transitions that take tokens from it) are indexed in the same way.
 */
import { transitionsByPlace } from './incidence.ts';
import type { Incidence, TransitionsByPlace } from './incidence.ts';
import { enabledTransitions, fireChecked, isEnabled } from './token-game.ts';
import type { Marking } from './token-game.ts';

/** Updates `enabled` after a firing. Only the consumers of the fired transition's places can be affected. */
const updateEnabled = (
  net: Incidence,
  marking: Marking,
  fired: number,
  consumers: TransitionsByPlace,
  enabled: Set<number>,
): void => {
  for (const arcs of [net.inputs, net.outputs]) {
    const arcsEnd = arcs.start[fired + 1] as number;
    for (let arc = arcs.start[fired] as number; arc < arcsEnd; arc += 1) {
      const place = arcs.place[arc] as number;
      const consumersEnd = consumers.start[place + 1] as number;
      for (let index = consumers.start[place] as number; index < consumersEnd; index += 1) {
        const consumer = consumers.transition[index] as number;
        if (isEnabled(net, marking, consumer)) enabled.add(consumer);
        else enabled.delete(consumer);
      }
    }
  }
};

/** Fires the transition that `choose` returns, until it returns undefined. There is no limit on the number of steps. */
export const playOut = (
  net: Incidence,
  choose: (enabled: ReadonlySet<number>) => number | undefined,
): { readonly trace: readonly number[]; readonly marking: Marking } => {
  const consumers = transitionsByPlace(net, net.inputs);
  const marking = net.initial.slice();
  const enabled = new Set(enabledTransitions(net, marking));
  const trace: number[] = [];
  for (let next = choose(enabled); next !== undefined; next = choose(enabled)) {
    fireChecked(net, marking, next);
    trace.push(next);
    updateEnabled(net, marking, next, consumers, enabled);
  }
  return { trace, marking };
};
