/** The benchmarks' own gRPC client, against a real etcd. */
import { expect, onTestFinished, test } from 'vitest';
import { EtcdClient } from '../../bench/load/etcd-client.ts';
import { etcd, startEtcdWithAgents } from '../../bench/systems/etcd.ts';
import { createAuthority } from '../../src/lib/issuing/index.ts';
import { AgentIssuer } from '../agents/certificates.ts';
import { planAgent } from '../agents/plan.ts';
import { eventually } from '../support/process-cluster.ts';

test('an agent of etcd creates and watches only new keys in its scope, and no refusal counts as a write', async ({
  skip,
}) => {
  skip(etcd.version() === undefined, 'etcd is not installed');
  const authority = await createAuthority('agents', Date.now());
  const system = await startEtcdWithAgents(authority, 2);
  onTestFinished(() => system.stop());
  const { certificate: cert, privateKey: key } = await (await AgentIssuer.of(authority)).issue(planAgent(0));
  const client = new EtcdClient(system.endpoints[0] ?? '', { ca: system.ca ?? '', cert, key });
  const keys = ['a', 'b', 'c'].map((name) => `nodes/agent0/out/${name}`);
  // Larger than HTTP/2's frames and windows.
  const large = 'v'.repeat(500_000);
  const told = new Map<string, number>();
  await client.watch(keys, (event) => told.set(event.key, event.value.length));
  await Promise.all(keys.map((one) => client.create(one, large)));
  await eventually('all values arrive', async () => told.size === keys.length);
  expect(told).toEqual(new Map(keys.map((one) => [one, large.length])));

  await expect(client.create('nodes/agent0/out/a', 'v')).rejects.toThrow('exists already');
  await expect(client.create('nodes/agent1/out/a', 'v')).rejects.toThrow('refused');
  await expect(client.watch(['nodes/agent1/out/a'], () => {})).rejects.toThrow('refused');
  await system.kill(0);
  await expect(client.put('nodes/agent0/out/d', 'v')).rejects.toThrow(/closed|ECONNRESET|EPIPE/);
});
