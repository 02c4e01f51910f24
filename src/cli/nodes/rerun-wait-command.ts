/** The command `reruns wait`, which runs a plan of one `wait_for_reruns` step. */
import type { Command } from 'commander';
import { startRerunWait } from '../../orchestration/operations/index.ts';
import {
  clientCommand,
  collectRepeated,
  defaultTimeout,
  durationOption,
  nodesHelp,
  optionalDuration,
  type ClientOptions,
} from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { followRun } from '../runs/follow-command.ts';
import { withOperations } from '../runs/with-operations.ts';

interface WaitOptions extends ClientOptions {
  readonly from: readonly string[];
}

const wait = async (
  environment: CommandEnvironment,
  consumers: readonly string[],
  options: WaitOptions,
): Promise<void> => {
  const request = {
    from: options.from,
    consumers,
    ...(await optionalDuration('timeoutMs', '--timeout', options.timeout)),
  };
  // Requests to the store use the default timeout, because the user's --timeout limits the wait instead.
  await withOperations(
    environment,
    options,
    await durationOption('--timeout', defaultTimeout),
    async (context) => {
      const { plan, run } = await startRerunWait(context, request);
      await followRun(environment, context, { plan, run }, options);
    },
  );
};

export const addRerunWaitCommand = (reruns: Command, environment: CommandEnvironment): void => {
  clientCommand(reruns, 'wait', 'reruns')
    .description('wait until the consumers have applied the present state of the producers')
    .argument('[consumer...]', `${nodesHelp} (default: all nodes that use something from the producers)`)
    .requiredOption(
      '--from <producers>',
      'the producers, as a name or selector; can be repeated',
      collectRepeated,
    )
    .action((consumers: string[], options: WaitOptions) => wait(environment, consumers, options));
};
