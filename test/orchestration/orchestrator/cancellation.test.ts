/** Runs that advance while a user cancels them, with the real operations and orchestrator. */
import { expect, test } from 'vitest';
import {
  cancelRun,
  listEvents,
  publishPlans,
  resumeRun,
  runStatus,
  startPlan,
  startPublished,
  type OperationContext,
  type RunAddress,
} from '../../../src/orchestration/operations/index.ts';
import { planResultKey } from '../../../src/protocol/keys/index.ts';
import { readPlanResult, writePlanResult } from '../../../src/orchestration/plans/records/index.ts';
import type { PlanResult } from '../../../src/orchestration/plans/model/index.ts';
import { resolveOperation } from '../../store/server/support/server-cluster.ts';
import { textOf } from './support/plan-cluster.ts';
import { PublishingCluster } from './support/publishing.ts';

const loop = {
  deploy: 'steps: [{ name: web, plan: one, for_each: { node: web* } }]',
  one: `parameters: { node: { type: String } }
steps:
  - { name: drain, command: drain, targets: $node }
  - { name: update, command: update, targets: $node }`,
};

const lockstep = {
  deploy: `lockstep: true
steps:
  - { name: stop, command: stop, targets: web1 }
  - { name: update, command: update, targets: web1 }`,
};

const changed = { outcome: 'changed', runs: [] } as const;
const hourMs = 3_600_000;

class Site {
  readonly cluster: PublishingCluster;
  readonly admin: OperationContext;
  /** The orders that nodes start, but do not finish, as NODE/ORDER. */
  held: readonly string[] = [];
  failing: readonly string[] = [];

  private constructor(cluster: PublishingCluster, texts: Readonly<Record<string, string>>) {
    this.cluster = cluster;
    this.admin = cluster.as('admin', texts);
    cluster.plans.nodes.behave = (node, order) => {
      if (this.held.includes(`${node}/${order}`)) return 'works';
      return this.failing.includes(`${node}/${order}`) ? { outcome: 'failed', runs: [] } : changed;
    };
  }

  static async begin(
    texts: Readonly<Record<string, string>>,
    options?: Parameters<typeof PublishingCluster.begin>[0],
  ): Promise<Site> {
    return new Site(await PublishingCluster.begin(options), texts);
  }

  /** In the order in which they were given. */
  ordersOf({ run }: RunAddress): readonly string[] {
    return [...this.cluster.plans.nodes.futures.values()]
      .toSorted((one, other) => one.revision - other.revision)
      .map(({ key }) => key.split('/'))
      .filter((parts) => parts[0] === 'nodes' && parts[3] === run && parts.length === 5)
      .map(([, node, , , order]) => `${node}/${order}`);
  }

  resultOf({ plan, run }: RunAddress): PlanResult | undefined {
    const value = this.cluster.plans.nodes.futures.get(planResultKey(plan, run))?.value;
    const read = value && readPlanResult(value);
    return read?.ok === true ? read.value : undefined;
  }

  async startUntil(
    order: string,
    start = () => startPlan(this.admin, { plan: 'deploy' }),
  ): Promise<RunAddress> {
    this.held = [order];
    const { plan, run } = await this.cluster.act(start());
    await this.cluster.plans.until(`${order} is given`, () => this.ordersOf({ plan, run }).includes(order));
    return { plan, run };
  }

  /** A link on which a write arrives only after the run has advanced to this order. `onWritten` is called before the leader can react. */
  slowLink(run: RunAddress, order: string, onWritten?: () => void): OperationContext {
    const { client } = this.admin;
    const batch: typeof client.batch = async (...parameters) => {
      this.held = [order];
      while (!this.ordersOf(run).includes(order)) await client.get('any/key', {});
      const written = await client.batch(...parameters);
      onWritten?.();
      return written;
    };
    return { ...this.admin, client: { ...client, batch } };
  }

  /** Returns the orders of the new run. */
  async resume(run: RunAddress, context = this.admin): Promise<readonly string[]> {
    this.failing = [];
    const resumed = await this.cluster.act(resumeRun(context, run, { confirm: () => void (this.held = []) }));
    await this.cluster.plans.until('the new run has ended', () => this.resultOf(resumed) !== undefined);
    return this.ordersOf(resumed);
  }
}

test('a resume continues with the node that is really inside, although it entered after the run was read', async () => {
  const site = await Site.begin(loop);
  const { cluster, admin } = site;
  const run = await site.startUntil('web1/web.drain@web1.1');
  const cancelled = await cluster.act(cancelRun(site.slowLink(run, 'web2/web.update@web2.1'), run));
  expect(cancelled).toMatchObject({ cancelled: true });
  const before = await cluster.act(runStatus(admin, run));
  expect(before.steps[0]?.targets.map(({ status }) => status)).toEqual(['changed', 'cancelled']);

  expect(await site.resume(run)).toEqual(['web2/web.update@web2.1']);
  expect(site.resultOf(run)?.steps[0]).toMatchObject({ done: ['web1'], halfDone: ['web2'] });
  // The record changes neither the run's end nor its events.
  expect((await cluster.act(runStatus(admin, run))).endedAtMs).toBe(before.endedAtMs);
  const { events } = await cluster.act(listEvents(admin, {}));
  expect(events.filter((event) => event.run === run.run).map(({ kind }) => kind)).toEqual([
    'started',
    'cancelled',
  ]);
});

test('so does the resume of a published plan', async () => {
  const site = await Site.begin(loop);
  const { cluster, admin } = site;
  await cluster.act(publishPlans(admin, { plan: 'deploy' }));
  const dev = cluster.as('dev');
  const run = await site.startUntil('web1/web.drain@web1.1', () => startPublished(dev, { plan: 'deploy' }));
  await cluster.act(cancelRun(site.slowLink(run, 'web2/web.update@web2.1'), run));
  expect(await site.resume(run, dev)).toEqual(['web2/web.update@web2.1']);
});

test('a node starts over if its rollback has started while the cancellation was on its way', async () => {
  const site = await Site.begin({
    deploy: `steps:
  - { name: install, command: install, targets: web1 }
  - { name: smoke, command: smoke, targets: web1 }
  - { name: undo, command: undo, targets: web1, when: smoke.failed }`,
  });
  site.failing = ['web1/smoke.1'];
  const run = await site.startUntil('web1/smoke.1');
  await site.cluster.act(cancelRun(site.slowLink(run, 'web1/undo.1'), run));
  expect(await site.resume(run)).toEqual(['web1/install.1', 'web1/smoke.1']);
});

test('the cancellation names a cleanup that became due while it was on its way', async () => {
  const site = await Site.begin({
    ...loop,
    one: `${loop.one}\n  - { name: enable, command: enable, targets: $node, always: true }`,
  });
  const run = await site.startUntil('web1/web.drain@web1.1');
  const cancelled = await site.cluster.act(cancelRun(site.slowLink(run, 'web2/web.update@web2.1'), run));
  expect(cancelled.missedCleanups).toEqual(['web.enable@web2']);
  await site.cluster.plans.until('it is recorded', () => site.resultOf(run)?.isProvisional !== true);
  expect(site.resultOf(run)?.cause).toBe(
    'cancelled by admin; the cleanup web.enable@web2 did not run to the end',
  );
});

test('a leader that takes over hours after the cancellation records it before it deletes the orders', async () => {
  const site = await Site.begin(loop, { limits: { orderBytesMax: 1000 } });
  const { plans } = site.cluster;
  const run = await site.startUntil('web1/web.drain@web1.1');
  const killed = site.slowLink(run, 'web2/web.update@web2.1', () => {
    throw new Error('the command is killed after its write');
  });
  await expect(site.cluster.act(cancelRun(killed, run))).rejects.toThrow('killed');
  // With no order left open, only the missing record makes a new leader look at the run.
  const isClosed = (): boolean =>
    plans.nodes.futures.get(`nodes/web2/orders/${run.run}/web.update@web2.1/result`)?.state === 'resolved';
  await plans.until('the order is cancelled', isClosed);
  expect(site.resultOf(run)?.isProvisional).toBe(true);

  await plans.lose(2 * hourMs);
  await plans.until('the run is known', () => site.resultOf(run) !== undefined);
  // The newest run always keeps its orders.
  await site.cluster.act(startPlan(site.cluster.as('admin', lockstep), { plan: 'deploy' }));
  await plans.until('the orders are deleted', () => site.ordersOf(run).length === 0);
  expect(await site.resume(run)).toEqual(['web2/web.update@web2.1']);
});

test('the leader completes the record that an older command leaves of a lockstep plan', async () => {
  const site = await Site.begin(lockstep);
  const run = await site.startUntil('web1/update.1');
  const steps = [{ name: 'newer_servers', outcome: 'cancelled', done: [], leftOut: {} }] as const;
  const result = textOf(writePlanResult({ outcome: 'cancelled', steps }));
  await site.cluster.plans.write([resolveOperation(planResultKey(run.plan, run.run), result)]);
  expect(await site.resume(run)).toEqual(['web1/update.1']);
});

test('the record does not shorten the hour for which a node can still learn that its order was cancelled', async () => {
  const site = await Site.begin(lockstep, { limits: { orderBytesMax: 1 } });
  const { cluster } = site;
  const run = await site.startUntil('web1/update.1');
  const key = `nodes/web1/orders/${run.run}/update.1/result`;
  await cluster.plans.until('the order is claimed', () => cluster.plans.nodes.futures.has(key));
  await cluster.act(cancelRun(site.admin, run));
  // The newest run always keeps its orders.
  await site.resume(run);
  await cluster.plans.until('the orders are deleted', () => site.ordersOf(run).length === 0);
  expect(cluster.plans.nodes.futures.has(key)).toBe(true);
});
