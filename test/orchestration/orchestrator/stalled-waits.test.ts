/** Within a plan, a wait for a key that nobody is left to announce fails. */
import { afterEach, describe, expect, test } from 'vitest';
import { verdictKey, waitingRecordKey, writeWaitingRecord } from '../../../src/protocol/waiting/index.ts';
import type { Step } from '../../../src/orchestration/plans/model/index.ts';
import { planOf, runOf, stepOf } from '../plans/engine/support/plans.ts';
import { resolveOperation } from '../../store/server/support/server-cluster.ts';
import { declareOperation } from './support/nodes.ts';
import { PlanCluster, textOf } from './support/plan-cluster.ts';

let cluster: PlanCluster;

const hasOrder = (order: string) => (): boolean => cluster.nodes.orders.includes(order);

describe('a wait for a key that is not declared', () => {
  afterEach(() => expect(cluster.servers.fatal).toEqual([]));

  const record = waitingRecordKey('web1', 'r1');
  /** web1 works, and has nothing left to do but wait for a key of db1. */
  const waits = async (): Promise<void> => {
    const value = writeWaitingRecord({ waits: [{ kind: 'sets', sets: [['nodes/db1/out/prot']] }], owes: [] });
    await cluster.write([resolveOperation(record, textOf(value)), declareOperation(verdictKey(record))]);
  };

  const verdict = async (): Promise<string | undefined> => {
    const got = await cluster.servers.answer(
      cluster.agent,
      cluster.agent.send({ kind: 'get', key: verdictKey(record), stale: false }),
    );
    const value = got.kind === 'got' ? got.future?.value : undefined;
    return value && textOf(value);
  };

  const beginRun = async (...steps: readonly Step[]): Promise<void> => {
    cluster = await PlanCluster.begin();
    await cluster.write([resolveOperation('nodes/db1/out/port', '5432')]);
    cluster.nodes.behave = (node) => (node === 'web1' ? 'works' : undefined);
    await cluster.start(runOf(planOf(...steps)));
    await cluster.until('everything is ordered', () => hasOrder('db1/db.1')() && hasOrder('web1/web.1')());
    await waits();
  };

  const steps = [stepOf('db', { targets: ['db1'] }), stepOf('web', { targets: ['web1'] })] as const;

  test('fails when its node has done all that the plan asks of it, and suggests a similar key', async () => {
    await beginRun(...steps);
    await cluster.servers.time.run(3000);
    expect(await verdict()).toBeUndefined();
    cluster.nodes.behave = (node) => (node === 'db1' ? { outcome: 'unchanged', runs: [] } : 'works');
    cluster.nodes.work();
    await cluster.servers.time.run(1500);
    expect(await verdict()).toContain(
      'nodes/db1/out/prot has not been declared, and db1 has finished all its work in the plan release; the most similar key that it declared is nodes/db1/out/port',
    );
  });

  test('continues if the node comes again in a later step', async () => {
    await beginRun(...steps, stepOf('again', { targets: ['db1'], require: ['web'] }));
    cluster.nodes.behave = (node) => (node === 'db1' ? { outcome: 'unchanged', runs: [] } : 'works');
    cluster.nodes.work();
    await cluster.servers.time.run(5000);
    expect(await verdict()).toBeUndefined();
  });

  test('continues while another run of the node does, and if a user has declared the key', async () => {
    await beginRun(...steps);
    await cluster.write([declareOperation('nodes/db1/runs/by-hand')]);
    cluster.nodes.behave = (node) => (node === 'db1' ? { outcome: 'unchanged', runs: [] } : 'works');
    cluster.nodes.work();
    await cluster.servers.time.run(5000);
    expect(await verdict()).toBeUndefined();
    await cluster.write([
      declareOperation('nodes/db1/out/prot'),
      resolveOperation('nodes/db1/runs/by-hand', 'done'),
    ]);
    await cluster.servers.time.run(5000);
    expect(await verdict()).toBeUndefined();
  });
});
