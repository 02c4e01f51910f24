/**
 * Executes one order in a separate process, called a runner, so that it continues while the relay restarts. The runner reads all its input
 * from the order's directory, and writes all its results there.
 */
import {
  chmodSync,
  closeSync,
  linkSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { errorMessage } from '../../lib/values/index.ts';
import {
  jsonText,
  withdrawnResult,
  type CatalogValues,
  type OrderResult,
} from '../../orchestration/plans/model/index.ts';
import { readCatalog } from '../../orchestration/plans/records/index.ts';
import { processId, systemShutdowns, type Shutdowns } from '../../orchestration/processes/index.ts';
import { limits } from '../../protocol/index.ts';
import { after } from '../timeouts.ts';
import { puppetBusyCause, becomesFree, readDisabledMessage, takeLock } from './catalog-lock.ts';
import type { ProgramReport } from './command-capture.ts';
import { outputName, OutputWriter } from './kept-output.ts';
import { makeFifos } from './pipe.ts';
import type { CommandOutcome } from './puppet-outcome.ts';
import { importPuppetOutcome, runCommand, type Stopping } from './run-command.ts';
import { failedResultOf, readFileIfThere, runnerFiles, withShortCause } from './task.ts';
import type { RunnerInput } from './task.ts';

/** Half of the store's limit for a value, which leaves space for the rest of the result. */
const catalogsLengthMax = limits.valueBytesMax / 2;

/** Executes the order in `directory`, and writes its result there. If `cancelled` is aborted, the order stops as cancelled. */
export const executeOrder = async (
  directory: string,
  cancelled: AbortSignal,
  shutdowns: Pick<Shutdowns, 'isStopping'> = systemShutdowns,
): Promise<void> => {
  if (!claimDirectory(directory)) return;
  // The open file tells other processes that the order is running: see `runningOrders`.
  const inputFile = openSync(join(directory, runnerFiles.task), 'r');
  const input = JSON.parse(readFileSync(inputFile, 'utf8')) as RunnerInput;
  const timeout = new AbortController();
  const cancelTimeout = after(input.timeoutMs, () => timeout.abort());
  const stop = AbortSignal.any([cancelled, timeout.signal]);
  let wasKilled = false;
  const onKilled = (): void => {
    wasKilled = true;
  };
  const commandsResult = await executeCommands(directory, input, { stop, onKilled }).catch(failedResultOf);
  cancelTimeout();
  // A shutdown can end the program before its signal reaches this process. The relay takes a cancellation for the shutdown's work.
  const wasKilledInShutdown = wasKilled && (await shutdowns.isStopping());
  closeSync(inputFile);
  const result = withInterruption(commandsResult, {
    isCancelled: cancelled.aborted || wasKilledInShutdown,
    isTimedOut: timeout.signal.aborted,
    timeoutMs: input.timeoutMs,
    waitedForPackages: readFileIfThere(directory, runnerFiles.waited) !== undefined,
  });
  const draft = join(directory, `${runnerFiles.ended}.new`);
  writeFileSync(draft, jsonText(withShortCause(result)), { flush: true });
  renameSync(draft, join(directory, runnerFiles.ended));
};

interface Interruption {
  readonly isCancelled: boolean;
  readonly isTimedOut: boolean;
  readonly timeoutMs: number;
  /** The order was cancelled or timed out, but a package manager had to finish before it could be stopped. */
  readonly waitedForPackages: boolean;
}

/** A cancellation or a timeout overrides the commands' own outcome. */
const withInterruption = (
  result: OrderResult,
  { isCancelled, isTimedOut, timeoutMs, waitedForPackages }: Interruption,
): OrderResult => {
  const timeoutText = `timed out after ${timeoutMs / 1000} s`;
  if (waitedForPackages) {
    const why = isCancelled ? 'cancelled' : timeoutText;
    const failure = result.outcome === 'failed' ? `; then ${result.cause}` : '';
    const cause = `${why}, but was allowed to finish changing packages${failure}`;
    return { ...result, outcome: isCancelled ? 'cancelled' : 'timed_out', cause };
  }
  if (isCancelled) return { ...result, outcome: 'cancelled', cause: 'cancelled before it finished' };
  if (isTimedOut) {
    const cause = result.outcome === 'skipped' ? `${timeoutText}: ${result.cause}` : timeoutText;
    return { ...result, outcome: 'timed_out', cause };
  }
  return result;
};

/**
 * Atomically creates the file that identifies the runner, and returns false if it exists. Two processes can get the same order if the relay
 * was killed just after it had started the first one.
 */
const claimDirectory = (directory: string): boolean => {
  const draft = join(directory, `${runnerFiles.begun}.${process.pid}`);
  writeFileSync(draft, JSON.stringify(processId(process.pid)));
  try {
    linkSync(draft, join(directory, runnerFiles.begun));
    return true;
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'EEXIST') return false;
    throw error;
  } finally {
    unlinkSync(draft);
  }
};

type StartDecision =
  | { readonly kind: 'start'; readonly releaseLock: () => void }
  | { readonly kind: 'give_up'; readonly result: OrderResult };

/** Takes Puppet's lock if the order needs it, and returns the function that releases it. Undefined if the signal is aborted first. */
const excludePuppet = async (
  { lock, commands }: RunnerInput,
  signal: AbortSignal,
): Promise<(() => void) | undefined> => {
  if (lock === undefined) return () => undefined;
  try {
    return await takeLock(lock, signal);
  } catch (error) {
    // A reboot also works where the lock cannot be written, as in the relay's sandbox or on a full disk.
    if (commands.some(({ reboots }) => reboots))
      return (await becomesFree(lock, signal)) ? () => undefined : undefined;
    throw new Error(
      `cannot take the Puppet agent's lock ${lock} (${errorMessage(error)}): run the relay as root and without its sandbox, and check that disk`,
      { cause: error },
    );
  }
};

/** Waits until no other Puppet run is in the way. Gives up if the order is stopped, or if its maintenance window closes. */
const waitToStart = async (input: RunnerInput, stop: AbortSignal): Promise<StartDecision> => {
  const { window } = input;
  const { endMs = Infinity, agentLock } = window ?? {};
  const windowClosed = new AbortController();
  const cancelTimer = window && after(Math.max(0, endMs - Date.now()), () => windowClosed.abort());
  const signal = AbortSignal.any([stop, windowClosed.signal]);
  // `puppet agent` takes its lock itself, so the runner only waits for that. For other commands, the runner holds Puppet's lock.
  const isAgentIdle = agentLock === undefined || (await becomesFree(agentLock, signal));
  const releaseLock = await excludePuppet(input, signal).finally(cancelTimer);
  if (windowClosed.signal.aborted || Date.now() >= endMs) {
    releaseLock?.();
    // The node gets another order later.
    return { kind: 'give_up', result: withdrawnResult };
  }
  if (!isAgentIdle || releaseLock === undefined) return { kind: 'give_up', result: skipped(puppetBusyCause) };
  return { kind: 'start', releaseLock };
};

/** Combines the results of an order's commands. */
class CombinedResult {
  readonly puppetRunIds: string[] = [];
  readonly catalogs: CatalogValues[] = [];
  readonly #causes: string[] = [];
  #outcome: OrderResult['outcome'] = 'unchanged';
  #lastProgramReport: ProgramReport = {};

  add({ outcome, cause, ...programReport }: CommandOutcome & ProgramReport, causePrefix: string): void {
    if (outcome !== 'unchanged') this.#outcome = outcome;
    if (cause !== undefined) this.#causes.push(`${causePrefix}${cause}`);
    this.#lastProgramReport = programReport;
  }

  toOrderResult(): OrderResult {
    if (JSON.stringify(this.catalogs).length > catalogsLengthMax)
      throw new Error('the catalogs await and publish more values than fit in a result');
    return {
      outcome: this.#outcome,
      ...(this.#causes.length > 0 && { cause: this.#causes.join('; ') }),
      runs: this.puppetRunIds,
      ...(this.catalogs.length > 0 && { catalogs: this.catalogs }),
      ...this.#lastProgramReport,
    };
  }
}

/** Runs the commands in sequence until one does not succeed. */
const executeCommands = async (
  directory: string,
  input: RunnerInput,
  { stop, onKilled }: Stopping,
): Promise<OrderResult> => {
  const { commands, attached, disabledLock, modes = {} } = input;
  // Imported in advance, because a Puppet run can replace this program's files.
  if (commands.some(({ puppet }) => puppet !== undefined)) await importPuppetOutcome();
  const decision = await waitToStart(input, stop);
  if (decision.kind === 'give_up') return decision.result;
  for (const [name, mode] of Object.entries(modes)) chmodSync(join(directory, name), mode);
  const output = new OutputWriter(join(directory, outputName));
  const combined = new CombinedResult();
  try {
    // There is a message if an administrator has run `puppet agent --disable`.
    const disabledMessage = disabledLock === undefined ? undefined : readDisabledMessage(disabledLock);
    if (disabledMessage !== undefined) {
      const { disabled: disabledCause } = await importPuppetOutcome();
      return skipped(disabledCause(disabledMessage));
    }

    // An attached order exchanges input, output or files with the client that sent it, and has at most one command.
    if (attached !== undefined) {
      const { carryOutAttached } = await import('./attached/attached-order.ts');
      return await carryOutAttached(
        {
          directory,
          attached,
          command: commands[0],
          run: async (command, streams, signal) => {
            const result = await runCommand(directory, command, output, { stop: signal, onKilled }, streams);
            return { ...result, runs: [] };
          },
          print: (bytes) => output.write(bytes),
        },
        stop,
      );
    }

    for (const command of commands) {
      if (stop.aborted) break;
      if (command.puppet !== undefined) combined.puppetRunIds.push(command.puppet.id);
      makeFifos(directory, command);
      const result = await runCommand(directory, command, output, { stop, onKilled });
      const causePrefix = commands.length > 1 ? `${command.title}: ` : '';
      combined.add(result, causePrefix);
      const hasSucceeded = result.outcome === 'changed' || result.outcome === 'unchanged';
      if (!hasSucceeded) break;
      // A command with `compilesInto` only compiles a catalog, so that the result can list what the catalog awaits and publishes.
      if (command.compilesInto !== undefined)
        combined.catalogs.push(await readCatalogValues(command.compilesInto));
    }
  } finally {
    output.close();
    decision.releaseLock();
  }
  return combined.toOrderResult();
};

/** The values that are awaited and published by the catalog that the Puppet agent has cached in `directory`. */
const readCatalogValues = async (directory: string): Promise<CatalogValues> => {
  const catalogs = join(directory, 'catalog');
  const [file = ''] = readdirSync(catalogs);
  const read = readCatalog(readFileSync(join(catalogs, file), 'utf8'));
  if (!read.ok) throw new Error(`the catalog from the Puppet server cannot be read: ${read.problem}`);
  return read.values;
};

const skipped = (cause: string): OrderResult => ({ outcome: 'skipped', cause, runs: [] });
