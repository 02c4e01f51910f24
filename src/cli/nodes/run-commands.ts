/** The `runs` command: Puppet runs and their outcomes, and the nodes that use outdated values. */
import type { Command } from 'commander';
import { listNodeRuns } from '../../orchestration/operations/index.ts';
import type { NodeRunList, ReplacedValue } from '../../orchestration/operations/index.ts';
import { clientCommand, nodesHelp, timeoutOf, writeJson } from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { roughDuration, Table, escapeForTerminal } from '../command/output.ts';
import { withOperations } from '../runs/with-operations.ts';

const showRuns = async (
  environment: CommandEnvironment,
  selectors: readonly string[],
  options: ClientOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withOperations(environment, options, timeoutMs, async (context) => {
    // `replaced` lists, by node, the values that the node has used and that have a newer generation now.
    const { runs: puppetRuns, replaced } = await listNodeRuns(context, selectors);
    if (options.json === true) await writeJson(environment, asJson(puppetRuns, replaced));
    else writeRuns(environment, puppetRuns, replaced);
  });
};

const asJson = (
  puppetRuns: NodeRunList['runs'],
  replaced: ReadonlyMap<string, readonly ReplacedValue[]>,
) => ({
  runs: puppetRuns.map(({ node, id, status, detail, reason, changedAtMs, isRunning, outcome }) => ({
    node,
    id,
    status,
    ...(detail !== '' && { detail }),
    ...(reason !== undefined && { reason }),
    [isRunning ? 'since' : 'endedAt']: new Date(changedAtMs).toISOString(),
    ...(outcome !== undefined && { outcome }),
  })),
  replaced: [...replaced].map(([node, values]) => ({ node, values })),
});

const detailText = (detail: string, rerunReason: string | undefined): string => {
  if (rerunReason === undefined) return detail;
  return detail === '' ? `rerun: ${rerunReason}` : `rerun: ${rerunReason}; ${detail}`;
};

const writeRuns = (
  environment: CommandEnvironment,
  puppetRuns: NodeRunList['runs'],
  replaced: ReadonlyMap<string, readonly ReplacedValue[]>,
): void => {
  const nowMs = environment.now();
  const table = new Table(environment.stdout, ['NODE', 'RUN', 'STATUS', 'SINCE', 'DETAIL']);
  table.write(
    puppetRuns.map(({ node, id, status, detail, reason, changedAtMs }) => [
      escapeForTerminal(node),
      escapeForTerminal(id),
      escapeForTerminal(status),
      roughDuration(nowMs - changedAtMs),
      escapeForTerminal(detailText(detail, reason)),
    ]),
  );
  if (replaced.size === 0) return;
  environment.stdout.write('\nThese nodes use outdated values:\n');
  for (const [node, values] of replaced)
    for (const { key, generation, present } of values)
      environment.stdout.write(
        `  ${escapeForTerminal(node)}: ${escapeForTerminal(key)} at generation ${generation}, now ${present}\n`,
      );
};

export const addRunCommands = (program: Command, environment: CommandEnvironment): void => {
  clientCommand(program, 'runs')
    .description('list Puppet runs, and the nodes that use outdated values')
    .argument('[node...]', `only the Puppet runs of these nodes: ${nodesHelp}`)
    .action((selectors: string[], options: ClientOptions) => showRuns(environment, selectors, options));
};
