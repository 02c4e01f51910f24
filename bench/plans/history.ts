/**
 * What a start pays to find half-way nodes, if the plan has the most runs that are kept and one of its nodes was never rolled. The history
 * has both the largest number of runs, and nearly the largest size.
 */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import process from 'node:process';
import { resolveOperation, type Client } from '../../src/client/index.ts';
import { defaultRunLimits } from '../../src/orchestration/orchestrator/run-limits.ts';
import {
  compilePlan,
  expandedText,
  planResultKey,
  planRunKey,
  writePlanResult,
  writePlanRun,
  type PlanResult,
  type PlanRun,
} from '../../src/orchestration/plans/index.ts';
import type { RunningFuturestore } from '../systems/futurestore.ts';
import { childrenMs } from '../workloads/command.ts';
import { registerNodes } from './register-nodes.ts';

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

const runsPerWrite = 40;
const newNode = 'new1.example.com';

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
    ...(work.kind === 'for_each' && { halfDone: [] }),
    ...(concurrency !== undefined && { failed: [] }),
  })),
});

export interface HistoryCost {
  readonly runs: number;
  /** Before compression. */
  readonly bytes: number;
  /** For each command: the CPU time of `plan run --no-wait`, without and with the new node. */
  readonly starts: readonly { readonly usualMs: number; readonly withNewNodeMs: number }[];
}

export const measureHistory = async (
  { cluster, profile }: RunningFuturestore,
  client: Client,
  plan: HistoryPlan,
  commands: readonly string[],
): Promise<HistoryCost> => {
  const nodes = Array.from({ length: nodeCounts[plan] }, (_, index) => `web${index}.example.com`);
  await registerNodes(client, [...nodes, newNode]);
  for (const [name, text] of Object.entries(files)) writeFileSync(cluster.path(`${name}.yaml`), text);
  const run = compiledRun(plan, nodes);
  const [stored, result] = [writePlanRun(run), writePlanResult(successOf(run))];
  const runs = defaultRunLimits.finishedRunsMax;
  const writes = Array.from({ length: runs }).flatMap((_, count) => [
    resolveOperation(planRunKey(plan, `r${count}`), stored, {}),
    resolveOperation(planResultKey(plan, `r${count}`), result, {}),
  ]);
  while (writes.length > 0) await client.batch(writes.splice(0, 2 * runsPerWrite), { timeoutMs: 600_000 });

  const start = (command: string, selector: string): number => {
    const args = ['plan', 'run', cluster.path(`${plan}.yaml`), `nodes=${selector}`, '--no-wait'];
    const beforeMs = childrenMs();
    const { status, stderr } = spawnSync(process.execPath, [command, ...args, '--profile', profile], {
      encoding: 'utf8',
    });
    if (status !== 0) throw new Error(`the start has failed: ${stderr}`);
    return childrenMs() - beforeMs;
  };
  const starts = commands.map((command) => ({
    usualMs: start(command, 'web*'),
    withNewNodeMs: start(command, '*'),
  }));
  let kept = 0;
  for await (const { state } of client.listAll(planResultKey(plan, '*'))) if (state === 'resolved') kept += 1;
  const bytes = [stored, result].reduce((sum, value) => sum + value.length + expandedText(value).length, 0);
  return { runs: kept, bytes: bytes * kept, starts };
};
