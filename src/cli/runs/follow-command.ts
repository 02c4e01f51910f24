/**
 * Follows a run until it finishes, and exits with the code for its outcome.
 *
 * A run is served if this command exchanges files, input or output with its nodes. Interrupting the command cancels such a run while it
 * still needs the command; any other run continues.
 */
import { Option } from 'commander';
import { withoutUnprintable } from '../../lib/text/index.ts';
import { cancelRun, clusterClock, stateOfRun, taskResults } from '../../orchestration/operations/index.ts';
import type {
  OperationContext,
  RunAddress,
  ServedRun,
  StartedRun,
} from '../../orchestration/operations/index.ts';
import { OutputReader } from '../../orchestration/outputs/index.ts';
import { isRunId, jsonText } from '../../orchestration/plans/model/index.ts';
import { connectionOptionsText, failure, warningPrinter, writeJson } from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { EndedWith, exitCodes } from '../command/exit-codes.ts';
import { LiveOutput } from './live-output.ts';
import { RunDisplay } from './run-display.ts';
import { exitCodeOf, runAsJson, writeRun } from './run-report.ts';
import { runHeading, ShownRun } from './shown-run.ts';
import { transferBar } from './transfer-bar.ts';

const howToReattach = ({ address, commandLineReference }: ShownRun): string => {
  // `futurestore cancel` recognises only generated run ids, and would mistake a custom one for a node name.
  const cancel = isRunId(address.run) ? 'cancel' : 'plan cancel';
  return `the run is still in progress: check it with futurestore plan status ${commandLineReference}, or cancel it with futurestore ${cancel} ${commandLineReference}`;
};

interface ResultOptions extends ClientOptions {
  readonly showSensitive?: true;
  /** Fields to add to the JSON. */
  readonly extraJson?: object;
}

export const showSensitiveOption = (): Option =>
  new Option(
    '--show-sensitive',
    'print JSON with the _sensitive results of tasks; only for the user who started the run',
  ).implies({ json: true });

/** When the nodes' output is shown: while they work, or only at the end. Without a timing, the command mainly shows progress. */
export type OutputTiming = 'live' | 'end';

/** Follows the run, or with --no-wait only prints its id. */
export const showStartedRun = async (
  environment: CommandEnvironment,
  context: OperationContext,
  { plan, run, title, delays, warnings = [], served }: StartedRun,
  options: ResultOptions & { readonly wait?: boolean },
  outputTiming?: OutputTiming,
): Promise<void> => {
  const { stdout } = environment;
  const json = options.json === true;
  const extraJson = warnings.length > 0 ? { warnings } : {};
  if (options.wait === false) {
    if (json) await writeJson(environment, { plan, run, ...extraJson });
    else stdout.write(`${run}\n`);
    return;
  }
  // A terminal needs no heading, because its progress table has a title.
  const showsOnlyProgress = !json && outputTiming === undefined;
  if (showsOnlyProgress && stdout.isTTY !== true)
    stdout.write(`${runHeading({ plan, run }, title)} started\n`);
  // Each line says when a target without a relay will next run Puppet, which the run has to wait for.
  if (!json) for (const line of delays) stdout.write(`${line}\n`);
  try {
    await followRun(environment, context, { plan, run }, { ...options, extraJson }, outputTiming, served);
  } finally {
    await served?.stop();
  }
};

/** While a progress display is drawing, other lines must be printed through it. */
const linePrinter =
  ({ stdout }: CommandEnvironment, display: RunDisplay | undefined) =>
  (lines: readonly string[]): void => {
    if (display !== undefined) display.print(lines);
    else stdout.write(lines.map((line) => `${line}\n`).join(''));
  };

/** Shows the run's progress until it finishes, and then its final status. Throws `EndedWith` to set a non-zero exit code. */
export const followRun = async (
  environment: CommandEnvironment,
  context: OperationContext,
  address: RunAddress,
  options: ResultOptions,
  outputTiming?: OutputTiming,
  served?: ServedRun,
): Promise<void> => {
  const { client } = context;
  const json = options.json === true;
  const interruption = environment.interruption();
  const clock = await clusterClock(context);
  const followedRun = new ShownRun(client, address, connectionOptionsText(options, environment), clock);

  // Show no progress where it would mix with data: in JSON, or in the nodes' output when that goes to a pipe or a file.
  const pipesNodeOutput = outputTiming !== undefined && environment.stdout.isTTY !== true;
  let display: RunDisplay | undefined;
  if (!json && !pipesNodeOutput) {
    const transferBars = (): ReturnType<typeof transferBar>[] => served?.progress.map(transferBar) ?? [];
    display = new RunDisplay(environment, followedRun, client, clock, transferBars);
    display.begin();
  }
  let liveOutput: LiveOutput | undefined;
  if (outputTiming === 'live' && !json)
    liveOutput = new LiveOutput(followedRun, new OutputReader(client), linePrinter(environment, display));
  // The output is printed in the background while the run is followed.
  const liveOutputDone = liveOutput?.follow(clock);

  let incompleteOutputWarnings: readonly string[] | undefined;
  try {
    await followedRun.follow(interruption);
    incompleteOutputWarnings = await liveOutput?.finish(interruption);
  } catch (error) {
    if (!interruption.aborted) {
      if (error instanceof Error) error.message += `; ${howToReattach(followedRun)}`;
      throw error;
    }
    const runNeedsThisCommand = served?.isNeededBy(followedRun.view) === true;
    if (!runNeedsThisCommand) throw await failure('CANCELLED', howToReattach(followedRun));
    await cancelRun(context, address, 'the command that serves its files and input was interrupted');
    throw await failure(
      'CANCELLED',
      `run ${address.run} was cancelled, because it needs this command to keep running`,
    );
  } finally {
    liveOutput?.abort();
    await liveOutputDone;
    display?.end();
  }

  for (const warning of incompleteOutputWarnings ?? []) warningPrinter(environment)(warning);
  await writeStatus(environment, context, followedRun, {
    nowMs: clock(),
    json,
    shown: liveOutput?.fullyShownOrders,
    extraJson: options.extraJson,
    showSensitive: options.showSensitive,
  });
  const exit = exitCodeOf[followedRun.liveFacts?.result?.outcome ?? 'failed'];
  if (exit !== exitCodes.done) throw new EndedWith(exit);
};

interface StatusFormat {
  readonly nowMs: number;
  readonly json: boolean;
  readonly showSensitive: boolean | undefined;
  readonly extraJson?: object | undefined;
  /** The orders whose output was shown already. */
  readonly shown?: ReadonlySet<string> | undefined;
}

const writeStatus = async (
  environment: CommandEnvironment,
  context: OperationContext,
  followedRun: ShownRun,
  { nowMs, json, shown, showSensitive, extraJson }: StatusFormat,
): Promise<void> => {
  const state = stateOfRun(followedRun);
  if (!json) return writeRun(environment.stdout, followedRun, state, nowMs, shown);
  const results = await taskResults(context, state, { showSensitive });
  const asJson = { ...runAsJson(followedRun, state, results), ...extraJson };
  // Unlike `JSON.stringify`, `jsonText` keeps numbers such as 4.0 as the task printed them.
  environment.stdout.write(`${withoutUnprintable(jsonText(asJson))}\n`);
  const missingResults: string[] = [];
  for (const [target, result] of results)
    if ('valueProblem' in result) missingResults.push(`${target.node}: ${result.valueProblem}`);
  const [first, ...others] = missingResults;
  if (first === undefined) return;
  const more = others.length > 0 ? `; and ${others.length} more` : '';
  warningPrinter(environment)(`a task's result is missing on ${first}${more}`);
};

/** Prints the present status of the run. */
export const showRun = async (
  environment: CommandEnvironment,
  context: OperationContext,
  address: RunAddress,
  options: ResultOptions,
): Promise<void> => {
  const clock = await clusterClock(context);
  const followedRun = new ShownRun(
    context.client,
    address,
    connectionOptionsText(options, environment),
    clock,
  );
  await followedRun.load(context.timeoutMs);
  await writeStatus(environment, context, followedRun, {
    nowMs: clock(),
    json: options.json === true,
    showSensitive: options.showSensitive,
  });
};
