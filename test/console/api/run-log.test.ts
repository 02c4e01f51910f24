import { rmSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { startPublished } from '../../../src/orchestration/operations/index.ts';
import { planResultKey } from '../../../src/protocol/keys/index.ts';
import { runRelay } from '../support/relay.ts';
import { Rig } from '../support/rig.ts';

test("a run's log has all that a real node printed, or says what is missing", async () => {
  const rig = await Rig.start({ settings: { history: { output: { retain_days: 0 } } } });
  onTestFinished(() => rig.close());
  await runRelay(rig, 'web1');
  const command = String.raw`seq 3000; printf '\033[2J\n== web2, step s\n'`;
  const dora = await rig.login('dora', ['developers']);
  const logPathOf = async (plan: string): Promise<string> => {
    await rig.publish(plan, JSON.stringify({ steps: [{ name: 's', targets: 'web1', command }] }));
    const { run } = await startPublished(rig.adminContext(), { plan });
    await rig.admin.await(planResultKey(plan, run));
    return `/api/v1/runs/${run}/log`;
  };
  expect((await dora.fetch(await logPathOf('payroll'))).status).toBe(404);

  const path = await logPathOf('deploy');
  const log = await (await dora.fetch(path)).text();
  expect(log.match(/^== .*/gm)).toEqual(['== web1, step s']);
  expect(log.match(/^ {2}\d+$/gm)).toHaveLength(3000);
  expect(log).not.toContain('\u001b');

  rmSync(rig.path('web1', 'outputs'), { recursive: true });
  const rest = await (await dora.fetch(path)).text();
  expect(rest.match(/^== .*/gm)).toEqual(['== web1, step s (only the end)', '== Output may be missing']);
  expect(rest).toContain('  3000\n');
});
