/** The command nodes: whether each node is connected, what it does, and how its last run went. */
import type { Command } from 'commander';
import type { ClientOptions } from './command-options.ts';
import { clientCommand, nodesHelp, timeoutOf, withVerbs, writeJson } from './command-options.ts';
import type { CommandEnvironment, VerbClient } from './environment.ts';
import { UsageError } from './exit-codes.ts';
import type { CardedState } from './node-states.ts';
import { byTrouble, isOwnRecord } from '../orchestration/waits/index.ts';
import { roughly, Table, visible } from './output.ts';

interface NodesOptions extends ClientOptions {
  readonly forget?: true;
}

const nodes = async (
  environment: CommandEnvironment,
  wanted: readonly string[],
  options: NodesOptions,
): Promise<void> => {
  if (options.forget === true && wanted.length === 0)
    throw new UsageError('--forget needs the names of the nodes that are gone for good');
  const timeoutMs = await timeoutOf(options);
  await withVerbs(environment, options, async (client) => {
    const nowMs = (await client.clock?.({ timeoutMs })) ?? environment.now();
    const states = await wantedStates(environment, client, wanted, { timeoutMs, nowMs });
    if (options.forget === true) await forget(client, states, timeoutMs);
    if (options.json === true) await writeJson(environment, { nodes: states.map(asJson) });
    else writeNodes(environment, states, nowMs);
  });
};

/** Its keys are deleted, so that nobody misses the node any more. */
const forget = async (
  client: VerbClient,
  states: readonly CardedState[],
  timeoutMs: number,
): Promise<void> => {
  const { listAll } = await import('./wait-facts.ts');
  const { deleteOperation } = await import('../client/index.ts');
  const present = states.filter(({ connection }) => connection.kind === 'connected');
  if (present.length > 0)
    throw new UsageError(
      `${present.map(({ node }) => visible(node)).join(', ')} would come back at once: stop the relay there first`,
    );
  for (const { node } of states)
    for (const { key } of await listAll(client, `nodes/${node}/**`, { timeoutMs }))
      // One by one, because a relay takes no batches.
      if (isOwnRecord(key)) await client.batch([deleteOperation(key)], { timeoutMs });
};

/** Those in trouble first. */
const wantedStates = async (
  environment: CommandEnvironment,
  client: VerbClient,
  wanted: readonly string[],
  times: { readonly timeoutMs: number; readonly nowMs: number },
): Promise<readonly CardedState[]> => {
  // Loaded here, so that other commands start quickly.
  const { nodeStates } = await import('./node-states.ts');
  const { waitingRecords } = await import('./wait-facts.ts');
  const { whyInVain } = await import('./vain-runs.ts');
  const { timeoutMs } = times;
  const records = await waitingRecords(client, timeoutMs);
  const all = await nodeStates(client, '*', { ...times, records, outcomes: true });
  const known = [...all.values()].map((state) => ({ name: state.node, ...state }));
  const { selectedNodes } = await import('./plans/further-facts.ts');
  const selected =
    wanted.length === 0
      ? [...all.keys()]
      : await selectedNodes(environment, client, wanted, { nodes: known, timeoutMs });
  const states = selected.flatMap((node) => all.get(node) ?? []);
  const latest = states.flatMap(({ runs }) => runs.slice(0, 1));
  const reasons = await whyInVain(client, latest, times);
  return states
    .map((state): CardedState => {
      const [run] = state.runs;
      const why = run && reasons.get(run);
      return why === undefined || state.status !== 'waiting' ? state : { ...state, tone: 'bad', detail: why };
    })
    .sort(byTrouble);
};

const instant = (ms: number): string => new Date(ms).toISOString();

const asJson = ({ node, connection, status, detail, sinceMs, lastSeenMs, runs, card }: CardedState) => {
  const [run] = runs;
  return {
    node,
    connection: connection.kind,
    ...(connection.kind === 'away' && { awaySince: instant(connection.sinceMs) }),
    ...(lastSeenMs !== undefined && { lastSeen: instant(lastSeenMs) }),
    status,
    ...(detail !== '' && { detail }),
    ...(sinceMs !== undefined && { since: instant(sinceMs) }),
    ...(run !== undefined && {
      lastRun: {
        id: run.id,
        status: run.status,
        [run.isGoingOn ? 'since' : 'endedAt']: instant(run.changedAtMs),
      },
    }),
    ...(card !== undefined && {
      ...(card.ownSchedule === undefined && { relay: card.version }),
      takes: card.takes,
      variables: card.variables,
      ...(card.facts !== undefined && { facts: card.facts }),
    }),
  };
};

const writeNodes = (environment: CommandEnvironment, states: readonly CardedState[], nowMs: number): void => {
  const table = new Table(environment.stdout, ['NODE', 'CONNECTION', 'LAST RUN', 'DETAIL']);
  table.write(
    states.map((state) => [
      visible(state.node),
      connectionText(state, nowMs),
      runText(state, nowMs),
      // How the last run of a lost node went stands beside it.
      state.status === 'away' ? visible(state.runs[0]?.detail ?? '') : visible(state.detail),
    ]),
  );
  if (states.length === 0)
    environment.stderr.write(
      "No node is known, or you may not see any: an administrator's profile shows all.\n",
    );
};

const connectionText = ({ connection, lastSeenMs }: CardedState, nowMs: number): string => {
  if (connection.kind === 'connected') return 'connected';
  if (connection.kind === 'away') return `away for ${roughly(nowMs - connection.sinceMs)}`;
  return lastSeenMs === undefined ? 'not known' : `seen ${roughly(nowMs - lastSeenMs)} ago`;
};

const runText = ({ runs: [run] }: CardedState, nowMs: number): string => {
  if (run === undefined) return 'none';
  const span = roughly(nowMs - run.changedAtMs);
  return `${visible(run.status)} ${run.isGoingOn ? `for ${span}` : `${span} ago`}`;
};

export const addNodeCommands = (program: Command, environment: CommandEnvironment): void => {
  clientCommand(program, 'nodes')
    .description('print which nodes are connected, what they do, and how their last runs went')
    .argument('[nodes...]', `only these: ${nodesHelp}`)
    .option('--forget', 'delete what is known of these nodes, because they are gone for good')
    .addHelpText('after', '\nThose in trouble come first. docs/waits.md explains the table.')
    .action((wanted: readonly string[], options: NodesOptions) => nodes(environment, wanted, options));
};
