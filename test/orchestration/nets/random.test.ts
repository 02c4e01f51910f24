/** The quick methods against the plain state space. */
import { describe, expect, test } from 'vitest';
import { check } from '../../../src/orchestration/nets/analysis/check.ts';
import { workflowOf } from '../../../src/orchestration/nets/analysis/workflow.ts';
import { enabledTransitions, replay } from '../../../src/orchestration/nets/token-game.ts';
import { disagreement } from './support/disagreement.ts';
import { allReach, plainSpace } from './support/plain-explorer.ts';
import { randomNet, randomWorkflow } from './support/random-nets.ts';
import { shortOrLong } from '../../support/length.ts';

/** Of each kind. */
const nets = shortOrLong(500, 15_000);
/** So many take a few seconds. */
const netsPerTest = 2500;

const kinds = [
  ['nets of all shapes', randomNet],
  ['workflow nets', randomWorkflow],
] as const;

const parts = kinds.flatMap(([kind, make]) =>
  Array.from({ length: Math.ceil(nets / netsPerTest) }, (_, part) => {
    const first = part * netsPerTest + 1;
    return { kind, make, first, last: Math.min(nets, first + netsPerTest - 1) };
  }),
);

describe('every answer about a random net agrees with its plain state space', () => {
  test.each(parts)('$kind, seeds $first to $last', ({ make, first, last }) => {
    const wrong: string[] = [];
    for (let seed = first; seed <= last && wrong.length < 5; seed += 1) {
      const problem = disagreement(make(seed));
      if (problem !== undefined) wrong.push(`seed ${seed}: ${problem}`);
    }
    expect(wrong).toEqual([]);
  });
});

test.each(kinds)('with priorities, answers about %s agree with the token game', (_kind, make) => {
  let compared = 0;
  for (let seed = 1; seed <= nets; seed += 1) {
    const plain = make(seed);
    const priorities = Int32Array.from({ length: plain.transitionCount }, (_, index) => (seed >> index) % 3);
    const net = { ...plain, priorities };
    const space = plainSpace(net, 200);
    if (space === undefined) continue;
    compared += 1;
    const found = check(net, { memoryBytes: 2 ** 20, timeUsed: () => 0 });
    const end = workflowOf(net)?.end.join();
    const dead = space.markings.filter((_, state) => space.next[state]?.length === 0);
    const last = space.markings.findIndex((marking) => marking.join() === end);
    const allFire = space.fired.size === net.transitionCount;
    const trace = found.trouble?.kind === 'deadlock' ? found.trouble.trace : undefined;
    const played = trace && replay(net, trace);
    expect({
      seed,
      states: found.states,
      hasDeadlock: found.hasDeadlock,
      never: found.deadTransitions?.length,
      isSound: found.isSound,
      trace: played && !('stuckAt' in played) && enabledTransitions(net, played.marking).length === 0,
    }).toEqual({
      seed,
      states: space.markings.length,
      hasDeadlock: dead.some((marking) => marking.join() !== end),
      never: net.transitionCount - space.fired.size,
      isSound: last >= 0 && space.next[last]?.length === 0 && allReach(space, last) && allFire,
      trace: found.hasDeadlock === true ? true : undefined,
    });
  }
  expect(compared).toBeGreaterThan(nets / 2);
});
