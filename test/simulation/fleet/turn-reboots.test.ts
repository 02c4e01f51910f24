import { expect, test } from 'vitest';
import { drawRelaysPlan, run } from '../index.ts';
import { safeCommand } from './work.ts';

test.each([1, 2])(
  'nodes that reboot in their turns are down one at a time, and each boot releases the turn: seed %i',
  async (seed) => {
    const drawn = drawRelaysPlan(seed, 'forgotten-holders');
    if (drawn.fleet === undefined) throw new Error('the scenario has no nodes');
    // A plan with a turn would repair a node that has kept it.
    const workload = { atMs: 4000, steps: [{ name: 'look', command: safeCommand }] };
    const fleet = { ...drawn.fleet, workload, faults: [], aloneMs: 90_000, rebootsInTurns: true };
    const { failure, statistics } = await run({ ...drawn, fleet });
    expect(failure).toBeUndefined();
    for (const how of ['is killed', 'reports it', 'runs a script'])
      expect(statistics.operations[`program reboots in its turn, and ${how}`], how).toBeGreaterThan(0);
  },
  300_000,
);

test.each([
  [1, 'check follows before the boot has finished'],
  [4, 'unit of a boot works in its turn'],
  [5, 'reboot fails, and names the job that hangs'],
])(
  'nodes whose boots are slow or hang are down one at a time: seed %i, in which a %s',
  async (seed, event) => {
    const { failure, statistics } = await run(drawRelaysPlan(seed, 'slow-boots'));
    expect(failure).toBeUndefined();
    expect(statistics.operations[event]).toBeGreaterThan(0);
  },
  300_000,
);
