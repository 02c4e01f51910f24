/** The command runs: the runs of nodes, how they went, and which nodes work with values that have been replaced since. */
import type { Command } from 'commander';
import type { NodeRun } from '../orchestration/waits/index.ts';
import type { ClientOptions } from './command-options.ts';
import { clientCommand, failure, nodesHelp, timeoutOf, withVerbs, writeJson } from './command-options.ts';
import type { CommandEnvironment } from './environment.ts';
import type { ReplacedValue } from './node-runs.ts';
import { roughly, Table, visible } from './output.ts';

const runs = async (
  environment: CommandEnvironment,
  specs: readonly string[],
  options: ClientOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  // Loaded here, so that other commands start quickly.
  const { readRuns, replacedFor } = await import('./node-runs.ts');
  const { whyInVain } = await import('./vain-runs.ts');
  await withVerbs(environment, options, async (client) => {
    // Bare names are taken as they are, and * as all: the node may be gone or have no relay, and its runs are still there.
    let nodes = specs.includes('*') ? [] : specs;
    if (!nodes.every((spec) => /^[\w.~:-][\w.~:@-]*$/.test(spec))) {
      const { chosenAmongAll } = await import('./plans/further-facts.ts');
      nodes = await chosenAmongAll(environment, client, specs, timeoutMs);
    }
    const runs = await readRuns(client, timeoutMs, nodes.length === 0 ? undefined : nodes);
    if (specs.length > 0 && runs.length === 0)
      throw await failure(
        'NOT_FOUND',
        `no run of ${specs.join(', ')} is known: only runs of the Puppet module are`,
      );
    const nowMs = (await client.clock?.({ timeoutMs })) ?? environment.now();
    const reasons = await whyInVain(client, runs, { timeoutMs, nowMs });
    const found = runs.map((run) => ({ ...run, detail: reasons.get(run) ?? run.detail }));
    const replaced = await replacedFor(client, found, timeoutMs);
    if (options.json === true) await writeJson(environment, asJson(found, replaced));
    else writeRuns(environment, found, replaced);
  });
};

const asJson = (found: readonly NodeRun[], replaced: ReadonlyMap<string, readonly ReplacedValue[]>) => ({
  runs: found.map(({ node, id, status, detail, changedAtMs, isGoingOn, outcome }) => ({
    node,
    id,
    status,
    ...(detail !== '' && { detail }),
    [isGoingOn ? 'since' : 'endedAt']: new Date(changedAtMs).toISOString(),
    ...(outcome !== undefined && { outcome }),
  })),
  replaced: [...replaced].map(([node, values]) => ({ node, values })),
});

const writeRuns = (
  environment: CommandEnvironment,
  found: readonly NodeRun[],
  replaced: ReadonlyMap<string, readonly ReplacedValue[]>,
): void => {
  const nowMs = environment.now();
  const table = new Table(environment.stdout, ['NODE', 'RUN', 'STATUS', 'SINCE', 'DETAIL']);
  table.write(
    found.map(({ node, id, status, detail, changedAtMs }) => [
      visible(node),
      visible(id),
      visible(status),
      roughly(nowMs - changedAtMs),
      visible(detail),
    ]),
  );
  if (replaced.size === 0) return;
  environment.stdout.write('\nThese nodes work with values that have been replaced since:\n');
  for (const [node, values] of replaced)
    for (const { key, generation, present } of values)
      environment.stdout.write(
        `  ${visible(node)}: ${visible(key)} of generation ${generation}, now ${present}\n`,
      );
};

export const addRunCommands = (program: Command, environment: CommandEnvironment): void => {
  clientCommand(program, 'runs')
    .description('print the runs of nodes, and which nodes work with values that have been replaced since')
    .argument('[node...]', `only the runs of these: ${nodesHelp}`)
    .action((specs: string[], options: ClientOptions) => runs(environment, specs, options));
};
