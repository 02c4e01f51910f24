import { afterEach, expect, test, vi } from 'vitest';
import { isAutoRerunOrder } from '../../../src/orchestration/plans/model/index.ts';
import { readOrder } from '../../../src/orchestration/plans/records/index.ts';
import { RerunSite } from '../../../src/orchestration/reruns/index.ts';
import { resolveOperation } from '../../store/server/support/server-cluster.ts';
import { PlanCluster, teamPolicies } from './support/plan-cluster.ts';

let cluster: PlanCluster;
afterEach(() => expect(cluster.servers.fatal).toEqual([]));

const record = (key: string, value: object) => resolveOperation(key, JSON.stringify(value));
const missing = 'nodes/web2/out/port';

/** lb has read a key that has no value yet. Contractors may not read that key. */
const begin = async (settingsTeam: string, nodeTeam: string): Promise<void> => {
  cluster = await PlanCluster.begin({ policies: teamPolicies });
  await cluster.write(
    [record('reruns/settings', { mode: 'on', node_interval_ms: 0 })],
    await cluster.operator('alice', { team: settingsTeam }),
  );
  await cluster.write([
    record('nodes/lb/relay', {
      version: '1',
      takes: ['agent'],
      knows: ['reruns'],
      variables: {},
      start: '1',
    }),
    record('reruns/drafts/lb/c1', { complete: true, inputs: [] }),
    record('reruns/drafts/db/c2', { complete: true, inputs: [{ pattern: 'not//valid', digest: 0 }] }),
  ]);
  const run = { outcome: 'changed', catalog: { uuid: 'c1' }, inputs: [{ key: missing, digest: 0 }] };
  await cluster.write([record('nodes/lb/runs/r1', run)], await cluster.operator('lb', { team: nodeTeam }));
  await cluster.servers.time.run(500);
};

const ordersAfter = async (delayMs: number): Promise<readonly string[]> => {
  await cluster.servers.time.run(delayMs);
  cluster.nodes.work();
  return cluster.nodes.orders;
};

test('a node is ordered once, even if the leader dies before and after', async () => {
  await begin('ops', 'ops');
  await cluster.write([record(missing, {})]);
  await cluster.loseLeader();
  expect(await ordersAfter(3000)).toEqual(['lb/auto-rerun.1']);
  await cluster.loseLeader();
  expect(await ordersAfter(3000)).toEqual(['lb/auto-rerun.1']);
  const order = [...cluster.nodes.futures.values()].find(({ key }) => key.endsWith('.1'));
  const read = readOrder(order?.value ?? new Uint8Array());
  expect(read.ok && isAutoRerunOrder(read.value)).toBe(true);
});

test('the orchestrator receives a key once a node uses it, and no other', async () => {
  await begin('ops', 'ops');
  const apply = vi.spyOn(RerunSite.prototype, 'apply');
  const [used, unused] = ['nodes/web3/out/port', 'nodes/web4/out/port'];
  const run = { outcome: 'changed', catalog: { uuid: 'c3' }, inputs: [{ key: used, digest: 0 }] };
  await cluster.write([record('reruns/drafts/lb/c3', { complete: true, inputs: [] })]);
  await cluster.write([record('nodes/lb/runs/r2', run)], await cluster.operator('lb', { team: 'ops' }));
  await cluster.servers.time.run(500);
  await cluster.write([record(unused, {}), record(missing, {}), record(used, {})]);
  expect(await ordersAfter(3000)).toEqual(['lb/auto-rerun.1']);
  expect(apply.mock.calls.map(([{ key }]) => key).filter((key) => key.includes('/out/'))).toEqual([used]);
});

test('a key that the node may not read causes no rerun', async () => {
  await begin('ops', 'contractors');
  await cluster.write([record(missing, {})]);
  expect(await ordersAfter(3000)).toEqual([]);
});

test('reruns have only the permissions of whoever wrote the settings', async () => {
  await begin('contractors', 'ops');
  await cluster.write([record(missing, {})]);
  expect(await ordersAfter(3000)).toEqual([]);
  expect(cluster.logged.join()).toContain('agents:alice may not');
});

test('deleting the settings turns reruns off', async () => {
  await begin('ops', 'ops');
  await cluster.write([record(missing, {}), { kind: 'delete', key: 'reruns/settings', preconditions: {} }]);
  expect(await ordersAfter(3000)).toEqual([]);
});
