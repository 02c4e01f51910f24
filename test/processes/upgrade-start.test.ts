/** Starting only the plan that was shown, with a real leader from before it could check that, and after its upgrade. */
import { afterAll, expect, test } from 'vitest';
import {
  listPlanRuns,
  planTexts,
  publishPlans,
  showPublication,
  startPublished,
  type OperationContext,
} from '../../src/orchestration/operations/index.ts';
import { buildOf, firstWithLoops } from '../support/other-build.ts';
import { playNode } from '../support/played-node.ts';
import { ProcessCluster, run } from '../support/process-cluster.ts';

const ends: (() => unknown)[] = [];
afterAll(async () => {
  for (const end of ends.toReversed()) await end();
});

test(
  'a replaced plan is not started, and a retry finds its run, under either leader',
  { timeout: 1_200_000 },
  async ({ skip }) => {
    const found = await buildOf(firstWithLoops);
    const build = typeof found === 'string' ? skip(found) : found;
    ends.push(() => build.close());
    const { command } = build;
    const cluster = await ProcessCluster.create({ servers: 1, command });
    ends.push(() => cluster.close());
    cluster.startServer(1, { command });
    await cluster.ready();
    await run(['cert', 'web1', '--dir', cluster.path()], { command });
    await playNode(cluster, 'web1');
    const client = await cluster.connect();
    const source = planTexts({ deploy: 'steps: [{ name: web, apply: shop, targets: web1 }]' });
    const context: OperationContext = {
      client,
      timeoutMs: 60_000,
      source,
      now: Date.now,
      notify: () => undefined,
    };
    const publish = async (): Promise<number> => {
      await publishPlans(context, { plan: 'deploy', force: true });
      return Date.parse((await showPublication(context, 'deploy')).publishedAt);
    };
    const start = (idempotencyKey: string, publishedAtMs: number) =>
      startPublished(context, { plan: 'deploy', idempotencyKey }, { publishedAtMs });

    const shown = await publish();
    const first = await start('first', shown);
    const replacement = await publish();
    const checkReplaced = async (): Promise<void> => {
      await expect(start('second', shown)).rejects.toMatchObject({ reason: 'plan_replaced' });
      expect(await start('first', shown)).toEqual(first);
      expect(await listPlanRuns(context)).toHaveLength(1);
    };
    await checkReplaced();

    await cluster.signal(1, 'SIGTERM');
    cluster.startServer(1);
    await cluster.ready();
    await checkReplaced();
    await start('second', replacement);
    expect(await listPlanRuns(context)).toHaveLength(2);
  },
);
