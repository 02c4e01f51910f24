import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { planMoves } from '../../../src/store/server/agents/rebalance.ts';
import type { Load } from '../../../src/store/server/agents/rebalance.ts';

const loadsOf = (...agents: readonly number[]): Load[] =>
  agents.map((count, index) => ({ member: index + 1, agents: count, endpoint: `wss://s${index + 1}` }));

const after = (loads: readonly Load[]): number[] => {
  const plan = planMoves(loads);
  const moves = [...plan.values()].flat();
  return loads.map(({ member, agents, endpoint }) => {
    const gone = (plan.get(member) ?? []).reduce((sum, move) => sum + move.agents, 0);
    const come = moves
      .filter((move) => move.endpoint === endpoint)
      .reduce((sum, move) => sum + move.agents, 0);
    return agents - gone + come;
  });
};

const sum = (numbers: readonly number[]): number => numbers.reduce((total, one) => total + one, 0);

describe('the plan of a rebalance', () => {
  test('moves agents to an empty server from servers with more than the average', () => {
    expect(planMoves(loadsOf(10, 8, 0))).toEqual(
      new Map([
        [1, [{ endpoint: 'wss://s3', agents: 4 }]],
        [2, [{ endpoint: 'wss://s3', agents: 2 }]],
      ]),
    );
  });

  test('moves no agents if all servers are within 5 % of the average, or within one agent', () => {
    for (const loads of [[], [7], [3, 3, 2], [1, 0, 0], [2, 1, 0], [1050, 1000, 950]])
      expect(planMoves(loadsOf(...loads))).toEqual(new Map());
    expect(after(loadsOf(1052, 1000, 948))).toEqual([1000, 1000, 1000]);
  });

  test('keeps the total number of agents, makes all servers equal, and moves no more agents than necessary', async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat({ max: 20_000 }), { minLength: 2, maxLength: 9 }), (agents) => {
        const loads = loadsOf(...agents);
        const moved = sum([...planMoves(loads).values()].flat().map((move) => move.agents));
        const result = after(loads);
        expect(sum(result)).toBe(sum(agents));
        const least = Math.floor(sum(agents) / agents.length);
        const tolerance = Math.max(1, Math.floor(sum(agents) / agents.length / 20));
        if (moved === 0) {
          for (const count of agents) expect(Math.abs(count - least)).toBeLessThanOrEqual(tolerance + 1);
          return;
        }
        expect(Math.max(...result) - Math.min(...result)).toBeLessThanOrEqual(1);
        expect(moved).toBeLessThanOrEqual(sum(agents.map((count) => Math.max(0, count - least))));
      }),
    );
  });
});
