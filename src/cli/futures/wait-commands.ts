/** The command waits: who waits for which keys, and why these have no value. */
import type { Command } from 'commander';
import { listWaits } from '../../orchestration/operations/index.ts';
import {
  clientCommand,
  collectRepeated,
  nodesHelp,
  timeoutOf,
  writeJson,
} from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { escapeForTerminal } from '../command/output.ts';
import { withOperations } from '../runs/with-operations.ts';
import { reportAsJson, reportAsText } from './wait-report.ts';

interface WaitsOptions extends ClientOptions {
  readonly stuck?: true;
  readonly nodes?: readonly string[];
}

const waits = async (
  environment: CommandEnvironment,
  pattern: string,
  options: WaitsOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withOperations(environment, options, timeoutMs, async (context) => {
    const request = { pattern, nodes: options.nodes, onlyStuck: options.stuck === true };
    const { missing: missingKeys, unresponsiveServers, nowMs } = await listWaits(context, request);
    if (options.json === true) await writeJson(environment, reportAsJson(missingKeys, unresponsiveServers));
    else environment.stdout.write(reportAsText(missingKeys, nowMs));
    if (options.json !== true)
      for (const { name, member, reason } of unresponsiveServers)
        environment.stderr.write(
          `futurestore: waits on ${escapeForTerminal(name)} (member ${member}) are not included: ${escapeForTerminal(reason)}\n`,
        );
  });
};

export const addWaitCommands = (program: Command, environment: CommandEnvironment): void => {
  clientCommand(program, 'waits')
    .description('show which clients wait for which keys, and why the keys have no value')
    .argument('[pattern]', 'only waits for keys that match (default: all keys)')
    .option('--stuck', 'only waits that are in a deadlock, or behind one')
    .option('--nodes <node>', `only the waits of these nodes: ${nodesHelp}; can be repeated`, collectRepeated)
    .addHelpText(
      'after',
      '\nWaits are grouped by missing key, the most urgent cause first. docs/guides/waits.md explains each cause.',
    )
    .action((pattern: string | undefined, options: WaitsOptions) =>
      waits(environment, pattern ?? '**', options),
    );
};
