/** A site for the console's benchmark: nodes in a real server, a plan in progress on all of them, and a past. */
import { setTimeout as sleep } from 'node:timers/promises';
import { declareOperation, resolveOperation, type Client, type Operation } from '../../src/client/index.ts';
import { planOfWork } from '../../src/orchestration/plans/engine/index.ts';
import { writeOrderResult, writePlanRun } from '../../src/orchestration/plans/records/index.ts';
import {
  connectionKey,
  nodeRecordKey,
  orderKey,
  orderResultKey,
  planRunKey,
} from '../../src/protocol/keys/index.ts';
import type { MadeRun } from '../../test/console/support/made-history.ts';

export const runOfPlan = '20261220-0731-k3f9x2';
const dayMs = 24 * 3600 * 1000;

export const nodeAt = (index: number): string => `web${index}.example.com`;
const nodesUpTo = (count: number): string[] => Array.from({ length: count }, (_, index) => nodeAt(index));

const puppetRun = (node: string, outcome: string): Operation =>
  resolveOperation(`nodes/${node}/runs/1`, { json: { outcome } }, { supersede: true });

export const addNodes = async (client: Client, count: number): Promise<void> => {
  const nodes = nodesUpTo(count);
  const facts = { 'os.family': 'Debian', 'os.release.major': '12', 'networking.domain': 'example.com' };
  const record = { version: '1', takes: ['apply', 'agent'], variables: { role: 'web' }, facts, start: '1' };
  const operations = nodes.flatMap((node, index) => [
    resolveOperation(nodeRecordKey(node), { json: record }),
    declareOperation(connectionKey(node)),
    puppetRun(node, index % 100 === 0 ? 'failed' : 'unchanged'),
  ]);
  for (let from = 0; from < operations.length; from += 250)
    await client.batch(operations.slice(from, from + 250));
  const plan = planOfWork('release', { kind: 'agent', tags: [] }, nodes, { beginWithinMs: 3600 * 1000 });
  await client.resolve(planRunKey('release', runOfPlan), writePlanRun({ plan, noop: false, skip: [] }));
  await client.await(orderKey(nodeAt(count - 1), runOfPlan, 'release.1'), { timeoutMs: 300_000 });
};

/** Nodes finish a Puppet run, and with it their order. The first node never does, so the plan stays in progress. */
export const finishRuns = async (
  client: Client,
  nodes: number,
  perSecond: number,
  signal: AbortSignal,
): Promise<void> => {
  const result = writeOrderResult({ outcome: 'changed', runs: ['1'] });
  if (perSecond === 0) return;
  for (let count = 0; !signal.aborted; count += 1) {
    const node = nodeAt(1 + (count % (nodes - 1)));
    const writes = [
      puppetRun(node, Math.floor(count / nodes) % 2 === 0 ? 'changed' : 'unchanged'),
      resolveOperation(orderResultKey(orderKey(node, runOfPlan, 'release.1')), result),
    ];
    await Promise.all([client.batch(writes), sleep(1000 / perSecond)]);
  }
};

/** Every run has three steps on the same nodes, which is the worst case for a search by node. */
export function* pastRuns(days: number, perDay: number, nodeCount: number): Generator<MadeRun> {
  const nodes = nodesUpTo(nodeCount);
  const firstMs = Date.now() - days * dayMs;
  for (let index = 0; index < days * perDay; index += 1)
    yield {
      plan: `plan${index % 20}`,
      run: `run${index}`,
      atMs: Math.round(firstMs + (index * dayMs) / perDay),
      by: `console:person${index % 30}`,
      nodes,
      cause: index % 23 === 0 ? `exit ${index}` : undefined,
      approver: index % 3 === 0 ? 'console:approver' : undefined,
    };
}
