/** Many schedules, each for a node of its own, and the runs that they leave. */
import assert from 'node:assert/strict';
import { Orchestration, planTexts } from '../../../src/orchestration/index.ts';
import { addNodes, answerOrders, nodeAt } from '../played-nodes.ts';
import { patient, range, type Group } from '../site.ts';

const plan =
  'parameters: { node: { type: TargetSpec } }\nsteps: [{ name: work, command: work, targets: $node }]';

export const group: Group = {
  run: async (site) => {
    const count = 50 * site.scale;
    await addNodes(site, 500);
    site.save('nightly.yaml', plan);
    const orchestration = new Orchestration(site.admin, { plans: planTexts({ nightly: plan }) });
    const add = (index: number, atMs: number): Promise<unknown> =>
      orchestration.addSchedule({
        name: `schedule${index}`,
        plan: 'nightly',
        parameters: { node: nodeAt(index) },
        begins: { kind: 'once', atMs },
        zone: 'UTC',
      });
    await using _ = answerOrders(site);
    await site.measure('50 schedules are stored, and start their runs', async () => {
      for (const index of range(count)) await add(index, Date.now() + 5000);
      const results = await site.admin.awaitMany('plans/nightly/runs/*/result', {
        ...patient,
        atLeast: count,
      });
      assert.equal(results.length, count);
    });
    await site.measureCall('`schedule list`', 'schedule list', `schedule${count - 1}`);
    const words = `schedule add further nightly.yaml node=${nodeAt(0)} --at 2099-01-01T03:00 --zone UTC`;
    await site.measureCall('`schedule add`, one more', words, 'further');
    await site.measureCall('`plan list`, 50 runs', 'plan list', 'nightly');
    await site.measureCall('`events`', 'events', 'nightly');
  },
};
