import { describe, expect, test } from 'vitest';
import { run, type Plan } from './index.ts';
import { inOwnTurn } from './microtasks.ts';
import type { Fault } from './plan.ts';
import { unrestOf } from './rest.ts';
import { benchPlan } from './scenario.ts';
import { World } from './world.ts';

/** One of three servers loses its disk, and somebody is revoked later. */
const planOf = (lostAtMs: number, plan: Partial<Plan> = {}): Plan => {
  const lost: Fault = { atMs: lostAtMs, kind: 'flip_bit', target: 1, salt: 4 };
  return {
    ...benchPlan,
    durationMs: 6000,
    electionTimeoutMs: 1000,
    heartbeatIntervalMs: 100,
    servers: benchPlan.servers.slice(0, 3),
    agents: benchPlan.agents.slice(0, 2).map((agent) => ({ ...agent, startMs: 0 })),
    faults: [lost, { atMs: 5000, kind: 'revoke', agent: 1 }],
    ...plan,
  };
};

const endOf = async (plan: Plan) => {
  const { failure, statistics } = await run(plan);
  return { failure, faults: statistics.faults, refused: statistics.happenings['damage found at the start'] };
};

describe('a change of access', () => {
  const faults = { flip_bit: 1, revoke: 1 };

  test.each([
    ['before all servers had been in touch', 100, {}],
    ['before all had been in touch, and is replaced', 100, { replacesLost: true }],
    ['after all had been in touch', 4000, {}],
  ])('is made even if a server was lost %s', async (_, lostAtMs, plan) => {
    expect(await endOf(planOf(lostAtMs, plan))).toEqual({ failure: undefined, faults, refused: 1 });
  });
});

test('policies with a quota are applied while a server that was never in touch is lost', async () => {
  const lost: Fault = { atMs: 100, kind: 'flip_bit', target: 1, salt: 4 };
  const faults: readonly Fault[] = [
    lost,
    { atMs: 5000, kind: 'apply_policies', restrictions: [[1, 'three_keys']] },
  ];
  const lines: string[] = [];
  const { failure, statistics } = await run(planOf(100, { faults }), {
    sink: (line) => void lines.push(line),
  });
  expect(failure).toBeUndefined();
  expect(statistics.faults['apply_policies']).toBe(1);
  expect(lines.filter((line) => line.includes('ACCESS_REFUSED'))).toEqual([]);
});

test('the description of open requests includes those of the access operator', async () => {
  const words = await inOwnTurn(() => {
    const world = new World(planOf(100, { replacesLost: true, agents: [] }));
    world.begin();
    world.runUntil(5001);
    return unrestOf(world);
  });
  expect(words).toBe('the access operator asks {"kind":"revoke","agent":1} (no answer yet)');
});
