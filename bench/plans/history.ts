/**
 * What the leader pays to find half-way nodes, if the store has the most runs that are kept. The history also has nearly the largest size.
 * A leader reads each run at most once, so its first start costs more than the later ones.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { resolveOperation, type Client } from '../../src/client/index.ts';
import { defaultRunLimits } from '../../src/orchestration/orchestrator/run-limits.ts';
import { compilePlan } from '../../src/orchestration/plans/language/index.ts';
import {
  expandedText,
  startRunWrite,
  writePlanResult,
  writePlanRun,
} from '../../src/orchestration/plans/records/index.ts';
import { planResultKey, planRunKey } from '../../src/protocol/keys/index.ts';
import type { PlanResult, PlanRun } from '../../src/orchestration/plans/model/index.ts';
import { processorSeconds } from '../machine.ts';

const header = 'parameters: { nodes: { type: TargetSpec } }\nlockstep: true\nsteps:';
const files: Readonly<Record<string, string>> = {
  limited: `${header}
  - { name: fetch, command: fetch, targets: $nodes }
  - { name: update, command: update, targets: $nodes, concurrency: 10 }`,
  loop: `${header}
  - { name: web, plan: one, for_each: { node: $nodes } }`,
  one: `parameters: { node: { type: String } }
steps:
  - { name: drain, command: drain, targets: $node }
  - { name: update, command: update, targets: $node }`,
};

const nodeCounts = { limited: 170, loop: 13 } as const;
export type HistoryPlan = keyof typeof nodeCounts;

/** Which runs have failed. The oldest is on a node of its own, so that no later run clears its mark. */
export const historyFailures = ['none', 'the oldest', 'all'] as const;

const runsPerWrite = 40;
const settleMs = 3000;

const compiledRun = (plan: HistoryPlan, nodes: readonly string[]): PlanRun => {
  const read = (name: string) => ({ file: name, content: Buffer.from(files[name] ?? '') });
  const known = nodes.map((name) => ({ name }));
  const compiled = compilePlan({ read }, plan, { parameters: { nodes: 'web*' }, nodes: known });
  if (!compiled.ok) throw new Error(`the plan is invalid: ${JSON.stringify(compiled.problems)}`);
  return { plan: compiled.plan, noop: false, skip: [] };
};

const successOf = ({ plan }: PlanRun): PlanResult => ({
  outcome: 'ok',
  steps: plan.steps.map(({ name, targets, work, concurrency }) => ({
    name,
    outcome: 'changed',
    done: targets,
    leftOut: {},
    ...(work.kind === 'for_each' && { halfDone: [], failed: [] }),
    ...(concurrency !== undefined && { failed: [] }),
  })),
});

/** Its last node has failed. */
const failureOf = (run: PlanRun): PlanResult => ({
  outcome: 'failed',
  cause: 'it broke',
  steps: successOf(run).steps.map((step) => {
    const failed = step.done.slice(-1);
    if (step.failed === undefined) return step;
    const leftOut = Object.fromEntries(failed.map((node) => [node, { outcome: 'failed' } as const]));
    return { ...step, outcome: 'failed', done: step.done.slice(0, -1), failed, leftOut };
  }),
});

interface StartCost {
  /** From the write of the run to its first order. */
  readonly elapsedMs: number;
  readonly serverMs: number;
}

export interface HistoryCost {
  readonly runs: number;
  /** Before compression. */
  readonly bytes: number;
  readonly first: StartCost;
  readonly later: StartCost;
}

export const measureHistory = async (
  client: Client,
  pids: readonly number[],
  plan: HistoryPlan,
  failures: (typeof historyFailures)[number],
): Promise<HistoryCost> => {
  const recordsOf = (nodes: readonly string[], hasFailed: boolean): readonly [Uint8Array, Uint8Array] => {
    const run = compiledRun(plan, nodes);
    return [writePlanRun(run), writePlanResult(hasFailed ? failureOf(run) : successOf(run))];
  };
  const nodes = Array.from({ length: nodeCounts[plan] }, (_, index) => `web${index}.example.com`);
  const usual = recordsOf(nodes, failures === 'all');
  const oldest = recordsOf(['web-gone'], failures !== 'none');
  const runs = defaultRunLimits.finishedRunsMax;
  const writes = Array.from({ length: runs }).flatMap((_, count) => {
    const [stored, result] = count === 0 ? oldest : usual;
    return [
      resolveOperation(planRunKey(plan, `r${count}`), stored, {}),
      resolveOperation(planResultKey(plan, `r${count}`), result, {}),
    ];
  });
  while (writes.length > 0) await client.batch(writes.splice(0, 2 * runsPerWrite), { timeoutMs: 600_000 });

  const start = async (id: string): Promise<StartCost> => {
    const write = startRunWrite(compiledRun(plan, [`web-${id}`]), { id, atMs: 0 });
    const [startMs, secondsBefore] = [performance.now(), processorSeconds(pids)];
    await client.batch([write]);
    await client.awaitMany(`nodes/web-${id}/orders/${id}/*`, { atLeast: 1, timeoutMs: 600_000 });
    return {
      elapsedMs: performance.now() - startMs,
      serverMs: (processorSeconds(pids) - secondsBefore) * 1000,
    };
  };
  // The orchestrator starts with the first run, and must have settled.
  await sleep(settleMs);
  const [first, later] = [await start('first'), await start('later')];
  const bytes = usual.reduce((sum, value) => sum + value.length + expandedText(value).length, 0);
  return { runs, bytes: bytes * runs, first, later };
};
