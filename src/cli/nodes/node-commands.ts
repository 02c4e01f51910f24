/** The `nodes` command: each node's connection, current work and last Puppet run. */
import { Option, type Command } from 'commander';
import { isoTime } from '../../lib/values/index.ts';
import { forgetNodes, listNodes, selectToForget } from '../../orchestration/operations/index.ts';
import type {
  NodeStateWithRecord,
  OperationContext,
  ValuesChoice,
} from '../../orchestration/operations/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import {
  clientCommand,
  nodesHelp,
  timeoutOf,
  warningPrinter,
  writeJson,
} from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment, FuturesClient } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { roughDuration, Table, escapeForTerminal } from '../command/output.ts';
import { isBehind, newestOf } from '../command/version-order.ts';
import { packageVersion } from '../package-version.ts';
import { withOperations } from '../runs/with-operations.ts';

type NodeRecord = NonNullable<NodeStateWithRecord['nodeRecord']>;

interface NodesOptions extends ClientOptions {
  readonly forget?: true;
  readonly deleteValues?: true;
  readonly keepValues?: true;
}

/** `isBehind` is false if either version is unknown. */
const unknownVersion = '';

/** The version that relays should have: the newest server's. */
const serverVersion = async (
  environment: CommandEnvironment,
  client: FuturesClient,
  timeoutMs: number,
): Promise<string> => {
  try {
    return newestOf((await client.status({ timeoutMs })).members.map(({ version }) => version));
  } catch (error) {
    if (!(error instanceof FuturestoreError)) throw error;
    // A user may list nodes without the permission `cluster.status`. Use this command's own version then, instead of warning each time.
    if (error.code === 'PERMISSION_DENIED') return packageVersion();
    warningPrinter(environment)(`cannot tell which relays are behind the servers: ${error.message}`);
    return unknownVersion;
  }
};

/** Only a node without a relay has `ownSchedule`, because its Puppet agent decides when it runs. */
const hasRelay = ({ ownSchedule }: NodeRecord): boolean => ownSchedule === undefined;

const relayVersion = ({ nodeRecord }: NodeStateWithRecord): string =>
  nodeRecord !== undefined && hasRelay(nodeRecord) ? nodeRecord.version : unknownVersion;

const valuesChoiceOf = ({ deleteValues, keepValues }: NodesOptions): ValuesChoice | undefined => {
  if (deleteValues === true) return 'delete';
  return keepValues === true ? 'keep' : undefined;
};

/** Returns the nodes as they were before. */
const forget = async (
  { stderr }: CommandEnvironment,
  context: OperationContext,
  selectors: readonly string[],
  choice: ValuesChoice | undefined,
): ReturnType<typeof listNodes> => {
  const selected = await selectToForget(context, selectors);
  for (const key of await forgetNodes(context, selected.names, choice))
    stderr.write(`${choice === 'delete' ? 'deleted' : 'kept'} ${escapeForTerminal(key)}\n`);
  return selected;
};

const nodes = async (
  environment: CommandEnvironment,
  selectors: readonly string[],
  options: NodesOptions,
): Promise<void> => {
  if (options.forget === true && selectors.length === 0)
    throw new UsageError('--forget requires the names of the decommissioned nodes');
  const choice = valuesChoiceOf(options);
  if (options.forget !== true && choice !== undefined)
    throw new UsageError(`--${choice}-values requires --forget`);
  const timeoutMs = await timeoutOf(options);
  await withOperations(environment, options, timeoutMs, async (context) => {
    const { states, nowMs } =
      options.forget === true
        ? await forget(environment, context, selectors, choice)
        : await listNodes(context, selectors);
    // A node of which only values were left has no row.
    if (options.forget === true && options.json !== true && states.length === 0) return;
    const newestServerVersion = await serverVersion(environment, context.client, timeoutMs);
    if (options.json !== true) return writeNodes(environment, states, nowMs, newestServerVersion);
    await writeJson(environment, {
      nodes: states.map((state) => ({
        ...asJson(state),
        ...(isBehind(relayVersion(state), newestServerVersion) && { behind: true }),
      })),
    });
  });
};

const asJson = ({
  node,
  connection,
  status,
  detail,
  sinceMs,
  lastSeenMs,
  runs,
  nodeRecord,
}: NodeStateWithRecord) => {
  const [lastRun] = runs;
  return {
    node,
    connection: connection.kind,
    ...(connection.kind === 'away' && { awaySince: isoTime(connection.sinceMs) }),
    ...(lastSeenMs !== undefined && { lastSeen: isoTime(lastSeenMs) }),
    status,
    ...(detail !== '' && { detail }),
    ...(sinceMs !== undefined && { since: isoTime(sinceMs) }),
    ...(lastRun !== undefined && {
      lastRun: {
        id: lastRun.id,
        status: lastRun.status,
        [lastRun.isRunning ? 'since' : 'endedAt']: isoTime(lastRun.changedAtMs),
      },
    }),
    ...(nodeRecord !== undefined && nodeRecordAsJson(nodeRecord)),
  };
};

const nodeRecordAsJson = (nodeRecord: NodeRecord) => ({
  ...(hasRelay(nodeRecord) && { relay: nodeRecord.version }),
  // The kinds of orders that the node accepts.
  takes: nodeRecord.takes,
  ...(nodeRecord.sandboxed !== undefined && { sandboxed: nodeRecord.sandboxed }),
  variables: nodeRecord.variables,
  ...(nodeRecord.facts !== undefined && { facts: nodeRecord.facts }),
});

const writeNodes = (
  environment: CommandEnvironment,
  states: readonly NodeStateWithRecord[],
  nowMs: number,
  newestServerVersion: string,
): void => {
  const table = new Table(environment.stdout, ['NODE', 'CONNECTION', 'LAST RUN', 'DETAIL']);
  table.write(
    states.map((state) => [
      escapeForTerminal(state.node),
      connectionText(state, nowMs),
      runText(state, nowMs),
      escapeForTerminal(detailText(state, newestServerVersion)),
    ]),
  );
  if (states.length === 0)
    environment.stderr.write(
      "No nodes found. If you lack permission to see them, use an administrator's profile.\n",
    );
};

const detailText = (state: NodeStateWithRecord, newestServerVersion: string): string => {
  // For an offline node, show the detail of its last run.
  const detail = state.status === 'away' ? (state.runs[0]?.detail ?? '') : state.detail;
  const version = relayVersion(state);
  const sandboxed = state.nodeRecord?.sandboxed;
  const notes = detail === '' ? [] : [detail];
  if (sandboxed !== undefined)
    notes.push(`refuses ${sandboxed.join(', ')} orders in its sandbox: run futurestore doctor there`);
  if (isBehind(version, newestServerVersion))
    notes.push(`version ${version} is behind ${newestServerVersion}`);
  return notes.join('; ');
};

const connectionText = ({ connection, lastSeenMs }: NodeStateWithRecord, nowMs: number): string => {
  if (connection.kind === 'connected') return 'connected';
  if (connection.kind === 'away') return `away for ${roughDuration(nowMs - connection.sinceMs)}`;
  return lastSeenMs === undefined ? 'not known' : `seen ${roughDuration(nowMs - lastSeenMs)} ago`;
};

const runText = ({ runs: [lastRun] }: NodeStateWithRecord, nowMs: number): string => {
  if (lastRun === undefined) return 'none';
  const span = roughDuration(nowMs - lastRun.changedAtMs);
  return `${escapeForTerminal(lastRun.status)} ${lastRun.isRunning ? `for ${span}` : `${span} ago`}`;
};

export const addNodeCommands = (program: Command, environment: CommandEnvironment): void => {
  clientCommand(program, 'nodes')
    .description('list nodes with their connection status, current work and last Puppet run')
    .argument('[nodes...]', `only these: ${nodesHelp}`)
    .option('--forget', 'delete the records of these decommissioned nodes')
    .option('--delete-values', 'with --forget: also delete the values that they have published')
    .addOption(
      new Option('--keep-values', 'with --forget: let other nodes keep using those values').conflicts(
        'deleteValues',
      ),
    )
    .addHelpText('after', '\nNodes with problems are listed first. docs/guides/waits.md explains the table.')
    .action((selectors: readonly string[], options: NodesOptions) => nodes(environment, selectors, options));
};
