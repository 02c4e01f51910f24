/** Follows a run until it ends, and ends the command as the run has ended. */
import { OutputReader } from '../../orchestration/outputs/index.ts';
import { isRunId, jsonText, type Plan, type PlanView } from '../../orchestration/plans/index.ts';
import { withoutUnprintable } from '../../protocol/index.ts';
import type { CommandEnvironment, VerbClient } from '../environment.ts';
import { failure, warningTo } from '../command-options.ts';
import { EndedWith, exitCodes } from '../exit-codes.ts';
import { FollowedRun, type RunAddress } from './followed-run.ts';
import { LiveOutput } from './live-output.ts';
import { RunDisplay } from './run-display.ts';
import { exitCodeOf, runAsJson, writeRun } from './run-report.ts';
import { taskResults } from './task-results.ts';

/** How far the cluster's clock is ahead of this machine's. A relay does not tell. */
const clusterClock = async (
  environment: CommandEnvironment,
  client: VerbClient,
  timeoutMs: number,
): Promise<() => number> => {
  const ahead = client.clock === undefined ? 0 : (await client.clock({ timeoutMs })) - environment.now();
  return () => environment.now() + ahead;
};

const howToGoOn = ({ address, argument }: FollowedRun): string => {
  // `cancel` takes an id that a program has chosen for the name of a node.
  const cancel = isRunId(address.run) ? 'cancel' : 'plan cancel';
  return `the run goes on: see it with futurestore plan status ${argument}, end it with futurestore ${cancel} ${argument}`;
};

const missing = (run: string): Promise<Error> =>
  failure('NOT_FOUND', `the run ${run} is no longer there, or was written by a newer version of futurestore`);

/** What nodes print is what the user wants to see: while they work, or only at the end. */
export type ShownOutput = 'live' | 'end';

interface FollowOptions {
  readonly timeoutMs: number;
  readonly json: boolean;
  readonly output?: ShownOutput;
  /** See `clusterOptions`. */
  readonly cluster: string;
}

export const followRun = async (
  environment: CommandEnvironment,
  client: VerbClient,
  address: RunAddress,
  { timeoutMs, json, output, cluster }: FollowOptions,
): Promise<void> => {
  const interruption = environment.interruption();
  const clusterTime = await clusterClock(environment, client, timeoutMs);
  const followed = new FollowedRun(client, address, cluster, clusterTime);
  const isQuiet = json || (output !== undefined && environment.stdout.isTTY !== true);
  const display = isQuiet ? undefined : new RunDisplay(environment, followed, client, clusterTime);
  display?.begin();
  const print = (lines: readonly string[]): void => {
    if (display !== undefined) display.print(lines);
    else environment.stdout.write(lines.map((line) => `${line}\n`).join(''));
  };
  const live =
    output === 'live' && !json ? new LiveOutput(followed, new OutputReader(client), print) : undefined;
  const showing = live?.follow(clusterTime);
  try {
    await followed.follow(interruption);
    await live?.stop();
  } catch (error) {
    if (interruption.aborted) throw await failure('CANCELLED', howToGoOn(followed));
    if (error instanceof Error) error.message += `; ${howToGoOn(followed)}`;
    throw error;
  } finally {
    live?.abort();
    await showing;
    display?.end();
  }
  await writeStanding(environment, client, followed, {
    nowMs: clusterTime(),
    timeoutMs,
    json,
    shown: live?.shown,
  });
  const exit = exitCodeOf[followed.view?.result?.outcome ?? 'failed'];
  if (exit !== exitCodes.done) throw new EndedWith(exit);
};

const writeStanding = async (
  environment: CommandEnvironment,
  client: VerbClient,
  followed: FollowedRun,
  {
    nowMs,
    timeoutMs,
    json,
    shown,
  }: {
    readonly nowMs: number;
    readonly timeoutMs: number;
    readonly json: boolean;
    readonly shown?: ReadonlySet<string> | undefined;
  },
): Promise<void> => {
  const { address, facts, view } = followed;
  if (facts === undefined || view === undefined) throw await missing(address.run);
  if (!json) {
    if (!writeRun(environment.stdout, followed, nowMs, shown)) throw await missing(address.run);
    return;
  }
  const results = await taskResults(client, facts, view, timeoutMs);
  const asJson = runAsJson(followed, view, results);
  if (asJson === undefined) throw await missing(address.run);
  // `jsonText` keeps the numbers in the results of tasks as they were printed.
  environment.stdout.write(`${withoutUnprintable(jsonText(asJson))}\n`);
  const [first, ...others] = [...results].flatMap(([{ node }, result]) =>
    'valueProblem' in result ? [`${node}: ${result.valueProblem}`] : [],
  );
  if (first !== undefined)
    warningTo(environment)(
      `a task's result is missing on ${first}${others.length > 0 ? `; and ${others.length} more` : ''}`,
    );
};

/** Prints how the run stands now. */
export const showRun = async (
  environment: CommandEnvironment,
  client: VerbClient,
  address: RunAddress,
  { timeoutMs, json, cluster }: FollowOptions,
): Promise<void> => {
  const clusterTime = await clusterClock(environment, client, timeoutMs);
  const followed = new FollowedRun(client, address, cluster, clusterTime);
  await followed.load(timeoutMs);
  await writeStanding(environment, client, followed, { nowMs: clusterTime(), timeoutMs, json });
};

/** The run's plan, and how it stands now. */
export const loadedRun = async (
  client: VerbClient,
  address: RunAddress,
  timeoutMs: number,
): Promise<{ readonly plan: Plan; readonly view: PlanView }> => {
  const followed = new FollowedRun(client, address);
  await followed.load(timeoutMs);
  const { facts, view } = followed;
  if (facts === undefined || view === undefined) throw await missing(address.run);
  return { plan: facts.run.plan, view };
};
