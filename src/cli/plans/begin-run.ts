/** Begins a run of a plan, and follows it unless the user wants to go on at once. */
import { randomBytes } from 'node:crypto';
import { planRunKey, recordContentType, runIdAt, writePlanRun } from '../../orchestration/plans/index.ts';
import type { KnownNode, PlanRun } from '../../orchestration/plans/index.ts';
import { resolveTo } from '../../protocol/index.ts';
import { clusterOptions, writeJson, type ClientOptions } from '../command-options.ts';
import type { CommandEnvironment, VerbClient } from '../environment.ts';
import { visible } from '../output.ts';
import { followRun, type ShownOutput } from './follow-command.ts';
import { scheduleLines } from './known-nodes.ts';

interface BeginOptions {
  /** Of the command. Without `wait`, it ends when the run has begun. */
  readonly options: ClientOptions & { readonly wait: boolean };
  readonly timeoutMs: number;
  readonly known: readonly KnownNode[];
  /** No node begins later than this after the beginning of the run. */
  readonly windowMs?: number;
  readonly output?: ShownOutput;
}

export const beginRun = async (
  environment: CommandEnvironment,
  client: VerbClient,
  { plan, ...others }: PlanRun,
  { options, timeoutMs, known, windowMs, output }: BeginOptions,
): Promise<void> => {
  const json = options.json === true;
  const nowMs = (await client.clock?.({ timeoutMs })) ?? environment.now();
  const run = { plan, ...others, ...(windowMs !== undefined && { untilMs: nowMs + windowMs }) };
  const address = { plan: plan.name, run: runIdAt(nowMs, randomBytes(6)) };
  const operation = resolveTo(planRunKey(address.plan, address.run), writePlanRun(run), {
    contentType: recordContentType,
    preconditions: { ifAbsent: true },
  });
  await client.batch([operation], { timeoutMs });
  if (!options.wait) {
    if (json) await writeJson(environment, address);
    else environment.stdout.write(`${address.run}\n`);
    return;
  }
  // On a terminal the table says it.
  if (!json && output === undefined && environment.stdout.isTTY !== true)
    environment.stdout.write(`${visible(address.plan)} ${address.run} begins\n`);
  if (!json) for (const line of scheduleLines(plan, known, nowMs)) environment.stdout.write(`${line}\n`);
  const cluster = clusterOptions(options, environment);
  const shown = output !== undefined && { output };
  await followRun(environment, client, address, { timeoutMs, json, cluster, ...shown });
};
