/** What nodes have done last, so that they can do it again. */
import {
  lastStepOf,
  orderKey,
  readPlanResult,
  readPlanRun,
  stepText,
} from '../../orchestration/plans/index.ts';
import type { Step } from '../../orchestration/plans/index.ts';
import { nameOf } from '../../orchestration/waits/index.ts';
import type { Future } from '../../protocol/index.ts';
import type { VerbClient } from '../environment.ts';
import { listAll } from '../wait-facts.ts';
import { listRuns, type KnownRun } from './find-run.ts';

export interface LastWork {
  /** Its targets are the nodes that have done it last. */
  readonly step: Step;
  readonly run: KnownRun;
}

/** With more nodes, the orders of all nodes are listed at once. */
const nodesAskedMax = 20;

const ordersOf = async (
  client: VerbClient,
  nodes: readonly string[],
  timeoutMs: number,
): Promise<ReadonlyMap<string, { readonly order: Future }>> => {
  const asked = nodes.length > nodesAskedMax ? ['*'] : nodes;
  const lists = await Promise.all(
    asked.map((node) => listAll(client, orderKey(node, '*', '*'), { timeoutMs })),
  );
  return new Map(lists.flat().map((order) => [order.key, { order }]));
};

/** The last step of each node in a run that has ended, with all nodes that did the same. Nodes that have done nothing are missing. */
export const lastWorkOf = async (
  client: VerbClient,
  nodes: readonly string[],
  timeoutMs: number,
): Promise<readonly LastWork[]> => {
  const left = new Set(nodes);
  const found = new Map<string, LastWork>();
  const [runs, orders] = await Promise.all([
    listRuns(client, '*', { timeoutMs, values: true }),
    ordersOf(client, nodes, timeoutMs),
  ]);
  for (const known of runs) {
    if (left.size === 0) break;
    const { run: id, future: run, result } = known;
    if (run.value === undefined || result?.value === undefined) continue;
    const read = readPlanRun(run.value);
    const ended = readPlanResult(result.value);
    if (!read.ok || !ended.ok) continue;
    const facts = { id, run: read.value, result: ended.value };
    for (const node of left) {
      const step = lastStepOf({ facts, run, result, orders }, node);
      if (step === undefined) continue;
      left.delete(node);
      const name = `${id} ${step.name}`;
      const before = found.get(name)?.step.targets ?? [];
      found.set(name, { run: known, step: { ...step, targets: [...before, node] } });
    }
  }
  return [...found.values()];
};

/** Who will do what again, and who has asked for it first. */
export const workLines = (works: readonly LastWork[]): readonly string[] =>
  works.flatMap(({ step, run }) => [
    `${step.targets.join(', ')}: ${stepText(step)}`,
    `  as in step ${step.name} of ${run.plan} ${run.run}, begun by ${nameOf(run.future.producer)}`,
  ]);
