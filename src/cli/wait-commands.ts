/** The command waits: who waits for which keys, and why these have no value. */
import type { Command } from 'commander';
import type { ClientOptions } from './command-options.ts';
import { clientCommand, collect, nodesHelp, timeoutOf, withVerbs, writeJson } from './command-options.ts';
import type { CommandEnvironment } from './environment.ts';
import { visible } from './output.ts';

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
  // Loaded here, so that other commands start quickly.
  const { missingFor, reportOf, reportAsJson, reportAsText } = await import('./wait-report.ts');
  const { nodesAtWork, nodesBehind } = await import('./node-states.ts');
  const { allWaits, keysOfAwait, waitingRecords } = await import('./wait-facts.ts');
  await withVerbs(environment, options, async (client) => {
    let waiting: readonly string[] | undefined;
    if (options.nodes !== undefined) {
      const { chosenAmongAll } = await import('./plans/further-facts.ts');
      waiting = await chosenAmongAll(environment, client, options.nodes, timeoutMs);
    }
    const { awaits, silent } = await allWaits(client, pattern, timeoutMs);
    const nowMs = (await client.clock?.({ timeoutMs })) ?? environment.now();
    const records = await waitingRecords(client, timeoutMs);
    const names = nodesBehind(awaits.flatMap(keysOfAwait), records);
    const nodes = await nodesAtWork(client, names, { timeoutMs, nowMs, records });
    const found = await reportOf(client, { pattern, awaits, records, nodes, timeoutMs });
    const all = options.stuck === true ? found.filter(({ isStuck }) => isStuck) : found;
    const report = waiting === undefined ? all : missingFor(waiting, all);
    if (options.json === true) await writeJson(environment, reportAsJson(report, silent));
    else environment.stdout.write(reportAsText(report, nowMs));
    if (options.json !== true)
      for (const { name, member, reason } of silent)
        environment.stderr.write(
          `futurestore: ${visible(name)} (member ${member}) is missing in this answer: ${visible(reason)}\n`,
        );
  });
};

export const addWaitCommands = (program: Command, environment: CommandEnvironment): void => {
  clientCommand(program, 'waits')
    .description('print who waits for which keys in the whole cluster, and why these have no value')
    .argument('[pattern]', 'only waits for keys that match (default: all keys)')
    .option('--stuck', 'only waits that can never end by themselves')
    .option('--nodes <node>', `only what these wait for: ${nodesHelp}; can be repeated`, collect)
    .addHelpText(
      'after',
      '\nGrouped by what is missing, the most urgent cause first. docs/waits.md explains each cause.',
    )
    .action((pattern: string | undefined, options: WaitsOptions) =>
      waits(environment, pattern ?? '**', options),
    );
};
