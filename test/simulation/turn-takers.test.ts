import { expect, test } from 'vitest';
import { drawPlan, run } from './index.ts';
import { benchPlan } from './scenario.ts';
import { isLong } from '../support/length.ts';

/** The first seeds whose nodes take turns. */
const seeds = Array.from({ length: 60 }, (_, at) => at + 1).filter(
  (seed) => drawPlan(seed).turnNodes !== undefined,
);

test('nodes take turns while servers and nodes die', async () => {
  let turns = 0;
  for (const seed of seeds.slice(0, 4)) {
    const { failure, statistics } = await run(drawPlan(seed));
    expect(failure, `seed ${seed}`).toBeUndefined();
    turns += statistics.operations['turn'] ?? 0;
    if (turns > 20 && !isLong) break;
  }
  expect(turns).toBeGreaterThan(20);
}, 300_000);

test("under the cluster's policies, the orchestrator grants turns with the nodes' permissions", async () => {
  const { failure, statistics } = await run({
    ...benchPlan,
    durationMs: 30_000,
    servers: benchPlan.servers.slice(0, 3),
    agents: benchPlan.agents.slice(0, 1),
    turnNodes: 3,
    faults: [{ atMs: 2500, kind: 'apply_policies', restrictions: [] }],
  });
  expect(failure).toBeUndefined();
  expect(statistics.faults).toEqual({ apply_policies: 1 });
  expect(statistics.operations['turn']).toBeGreaterThan(5);
});
