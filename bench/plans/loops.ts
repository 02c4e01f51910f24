/** What a `for_each` with five steps costs the servers per order. Its nodes are simulated, and finish each order at once. */
import type { Client } from '../../src/client/index.ts';
import { compilePlan } from '../../src/orchestration/plans/language/index.ts';
import {
  orderResultKey,
  parsePlanOrOrderKey,
  planResultKey,
  planRunKey,
} from '../../src/protocol/keys/index.ts';
import {
  readPlanResult,
  writeOrderResult,
  writePlanRun,
} from '../../src/orchestration/plans/records/index.ts';
import { processorSeconds } from '../machine.ts';

const files: Readonly<Record<string, string>> = {
  rollout: 'steps: [{ name: web, plan: update_one, for_each: { node: web* } }]',
  update_one: `
parameters: { node: { type: TargetSpec } }
steps:
  - { name: drain, command: drain $node, targets: lb1 }
  - { name: stop, command: systemctl stop shop, targets: $node }
  - { name: update, apply: profile::shop, parameters: { version: '2.4' }, targets: $node }
  - { name: check, command: curl -fs localhost/health, targets: $node }
  - { name: enable, command: enable $node, targets: lb1 }`,
};

export interface LoopCost {
  readonly orders: number;
  readonly compileMs: number;
  readonly runBytes: number;
  /** Of all servers together, from the run's start to its result. */
  readonly serverMsPerOrder: number;
  readonly elapsedMsPerOrder: number;
}

const compiledRun = (nodeCount: number): Uint8Array => {
  const names = ['lb1', ...Array.from({ length: nodeCount }, (_, index) => `web${index}.example.com`)];
  const read = (name: string) => ({ file: name, content: Buffer.from(files[name] ?? '') });
  const compiled = compilePlan({ read }, 'rollout', {
    parameters: {},
    nodes: names.map((name) => ({ name })),
  });
  if (!compiled.ok) throw new Error(`the plan is invalid: ${JSON.stringify(compiled.problems)}`);
  return writePlanRun({ plan: compiled.plan, noop: false, skip: [] });
};

export const measureLoop = async (
  client: Client,
  pids: readonly number[],
  nodeCount: number,
  id: string,
): Promise<LoopCost> => {
  const compileStartMs = performance.now();
  const run = compiledRun(nodeCount);
  const compileMs = performance.now() - compileStartMs;

  let orders = 0;
  const stopped = new AbortController();
  const answerOrders = async (): Promise<void> => {
    for await (const event of client.subscribe(`nodes/*/orders/${id}/*`, { signal: stopped.signal })) {
      if (event.kind !== 'future' || parsePlanOrOrderKey(event.key)?.kind !== 'order') continue;
      orders += 1;
      // A relay claims an order before it reports the result.
      await client.declare(orderResultKey(event.key));
      await client.resolve(orderResultKey(event.key), writeOrderResult({ outcome: 'changed', runs: [] }));
    }
  };
  const answering = answerOrders().catch((error: unknown) => {
    if (!stopped.signal.aborted) throw error;
  });

  const [startMs, secondsBefore] = [performance.now(), processorSeconds(pids)];
  await client.resolve(planRunKey('rollout', id), run);
  const { value } = await client.await(planResultKey('rollout', id));
  const [elapsedMs, serverSeconds] = [performance.now() - startMs, processorSeconds(pids) - secondsBefore];
  stopped.abort();
  await answering;
  const result = readPlanResult(value ?? new Uint8Array(0));
  if (!result.ok || result.value.outcome !== 'ok' || orders !== 5 * nodeCount)
    throw new Error(
      `the run has failed after ${orders} orders: ${result.ok ? result.value.cause : result.problem}`,
    );
  return {
    orders,
    compileMs,
    runBytes: run.length,
    serverMsPerOrder: (serverSeconds * 1000) / orders,
    elapsedMsPerOrder: elapsedMs / orders,
  };
};
