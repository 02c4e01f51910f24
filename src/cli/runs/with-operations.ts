/** Connects a command to the operations module: plans come from the working directory, and notices go to standard error. */
import { setV8Flags } from '../../lib/garbage/index.ts';
import { InvalidPlanError, planDirectory } from '../../orchestration/operations/index.ts';
import type { OfflineContext, OperationContext } from '../../orchestration/operations/index.ts';
import { warningPrinter, withFuturesClient } from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment, FuturesClient } from '../command/environment.ts';
import { EndedWith, exitCodes } from '../command/exit-codes.ts';

const offlineContext = (environment: CommandEnvironment, timeoutMs: number): OfflineContext => ({
  timeoutMs,
  source: planDirectory(environment.workingDirectory),
  now: () => environment.now(),
  notify: ({ kind, text }) =>
    kind === 'warning' ? warningPrinter(environment)(text) : void environment.stderr.write(`${text}\n`),
});

/** Each mistake in a plan gets a line of its own. */
const printingProblems = async ({ stderr }: CommandEnvironment, work: Promise<void>): Promise<void> => {
  try {
    await work;
  } catch (error) {
    if (!(error instanceof InvalidPlanError)) throw error;
    for (const problem of error.problems) stderr.write(`${problem}\n`);
    throw new EndedWith(exitCodes.usage);
  }
};

export const withOperations = (
  environment: CommandEnvironment,
  options: ClientOptions & { readonly wait?: boolean },
  timeoutMs: number,
  use: (context: OperationContext & { readonly client: FuturesClient }) => Promise<void>,
): Promise<void> => {
  // By default, V8 would let the garbage of a large run grow to several times its data.
  setV8Flags('smallHeap');
  return printingProblems(
    environment,
    withFuturesClient(environment, options, (client) =>
      use({ ...offlineContext(environment, timeoutMs), client, isDetached: options.wait === false }),
    ),
  );
};

export const withoutCluster = (
  environment: CommandEnvironment,
  timeoutMs: number,
  use: (context: OfflineContext) => Promise<void>,
): Promise<void> => printingProblems(environment, use(offlineContext(environment, timeoutMs)));
