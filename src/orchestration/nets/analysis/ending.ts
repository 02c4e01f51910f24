/**
 * Two proofs that need no state space: that every firing sequence of a net is finite, and that each transition can fire. Together
 * they show that a workflow net is sound if its only dead marking is the final one.
 */
import { transitionsOf } from '../incidence.ts';
import type { Incidence } from '../incidence.ts';
import { playOut } from '../play-out.ts';

/**
 * Whether no run goes on for ever. A place to which nobody gives any more runs dry, so those who take from it fire only so many times.
 * What they give is as limited, so further places run dry. Undecided counts as false.
 */
export const alwaysEnds = (net: Incidence): boolean => {
  const givers = new Int32Array(net.placeCount);
  const takers: number[][] = Array.from({ length: net.placeCount }, () => []);
  const gives = transitionsOf(net).map(({ inputs, outputs }, transition) => {
    const effects = new Map(outputs);
    for (const [place, weight] of inputs) effects.set(place, (effects.get(place) ?? 0) - weight);
    const fed: number[] = [];
    for (const [place, effect] of effects) {
      if (effect < 0) takers[place]?.push(transition);
      if (effect <= 0) continue;
      fed.push(place);
      givers[place] = (givers[place] ?? 0) + 1;
    }
    return fed;
  });
  const dry = [...givers.keys()].filter((place) => givers[place] === 0);
  const limited = new Uint8Array(net.transitionCount);
  for (const place of dry) {
    for (const transition of takers[place] ?? []) {
      if (limited[transition] === 1) continue;
      limited[transition] = 1;
      for (const fed of gives[transition] ?? []) {
        givers[fed] = (givers[fed] ?? 0) - 1;
        if (givers[fed] === 0) dry.push(fed);
      }
    }
  }
  return !limited.includes(0);
};

/**
 * By transition: 1 if a run was found in which it fires. The runs always take the way that was taken least, so that each choice is made
 * in all ways soon. Only for nets whose runs end.
 */
export const firedInRuns = (net: Incidence, isTimeOver: () => boolean): Uint8Array => {
  const times = new Int32Array(net.transitionCount);
  for (let run = 0; run <= net.transitionCount && times.includes(0) && !isTimeOver(); run += 1) {
    playOut(net, (enabled) => {
      let next = -1;
      for (const transition of enabled)
        if (next < 0 || (times[transition] as number) < (times[next] as number)) next = transition;
      if (next < 0) return undefined;
      times[next] = (times[next] as number) + 1;
      return next;
    });
  }
  return Uint8Array.from(times, (count) => Math.min(count, 1));
};
