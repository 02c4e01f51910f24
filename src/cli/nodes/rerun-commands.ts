/** The `reruns` command: who uses what from whom and who is out of date, and pausing automatic reruns. */
import type { Command } from 'commander';
import { namesText } from '../../lib/values/index.ts';
import {
  nodeNamesText,
  OrchestrationError,
  pauseReruns,
  reportReruns,
  resumeReruns,
  type RerunReport,
} from '../../orchestration/operations/index.ts';
import {
  clientCommand,
  nodesHelp,
  timeoutOf,
  writeJson,
  type ClientOptions,
} from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { Table, escapeForTerminal } from '../command/output.ts';
import { withOperations } from '../runs/with-operations.ts';
import { addRerunWaitCommand } from './rerun-wait-command.ts';

const namesShown = 3;
/** A longer report is reduced to the nodes that are not up to date, in at most `groupsShown` rows. */
const fullReportRowsMax = 100;
const groupsShown = 40;

const headings = {
  on: 'Reruns are on',
  report: 'Reruns are only reported',
  off: 'Reruns are off: set futurestore::reruns in Hiera to turn them on',
};

/** For example: 'Reruns are on. Nodes that are up to date: 38 of 40. Paused: web1.' */
const summaryLine = ({ mode, pausedBy, nodes }: RerunReport): string => {
  const sitePause = pausedBy === undefined ? '' : `, but paused by ${escapeForTerminal(pausedBy)}`;
  const sentences = [`${headings[mode]}${sitePause}.`];
  if (mode !== 'off') {
    const upToDate = nodes.filter(({ status }) => status === 'current');
    sentences.push(`Nodes that are up to date: ${upToDate.length} of ${nodes.length}.`);
  }
  const pausedNodes = nodes.filter((entry) => entry.pausedBy !== undefined).map(({ node }) => node);
  if (pausedNodes.length > 0) sentences.push(`Paused: ${nodeNamesText(new Set(pausedNodes))}.`);
  return sentences.join(' ');
};

type NodeReport = RerunReport['nodes'][number];

/** Held nodes that need a person come first, and nodes that are about to be up to date last. */
const urgencyOf = ({ needsAttention, status }: NodeReport): number =>
  needsAttention ? 0 : { held: 1, waiting: 2, running: 3, current: 4 }[status];

const detailOf = ({ reason, detail }: NodeReport): string =>
  reason === undefined ? detail : `${reason}; ${detail}`;

/** One row for all nodes with the same code, or for each different problem among those that need attention. */
const groupedRows = (nodes: readonly NodeReport[]): readonly (readonly string[])[] => {
  const groups = new Map<string, [NodeReport, ...NodeReport[]]>();
  for (const node of nodes.toSorted((one, other) => urgencyOf(one) - urgencyOf(other))) {
    const key = node.needsAttention ? detailOf(node) : node.code;
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [node]);
    else group.push(node);
  }
  return [...groups.values()].map((group) => {
    const [first] = group;
    const names = group.slice(0, namesShown).map(({ node }) => node);
    const isUniform = group.every((node) => detailOf(node) === detailOf(first));
    const example = isUniform ? '' : `for example, ${first.node}: `;
    return [namesText(names, group.length), first.status, example + detailOf(first)];
  });
};

/** `isSelection`: the user has named nodes, and so wants all of their rows. */
const writeReport = ({ stdout }: CommandEnvironment, report: RerunReport, isSelection: boolean): void => {
  const { nodes } = report;
  const writeTable = (columns: readonly string[], rows: readonly (readonly string[])[]): void => {
    if (rows.length === 0) return;
    new Table(stdout, columns).write(rows.map((row) => row.map((cell) => escapeForTerminal(cell))));
    stdout.write('\n');
  };
  const notUpToDate = nodes.filter(({ status }) => status !== 'current');
  const rowCount = nodes.reduce((count, { inputs }) => count + inputs.length, notUpToDate.length);
  if (rowCount > fullReportRowsMax && !isSelection) {
    const rows = groupedRows(notUpToDate);
    writeTable(['NODES', 'STATUS', 'DETAIL'], rows.slice(0, groupsShown));
    const more = rows.length > groupsShown ? `${rows.length - groupsShown} more rows are not shown. ` : '';
    stdout.write(
      `${summaryLine(report)}\n${more}To see who uses what, name nodes: futurestore reruns 'lb*'\n`,
    );
    return;
  }
  writeTable(
    ['NODE', 'USES', 'STATE', 'FROM'],
    nodes.flatMap(({ node, inputs }) =>
      inputs.map(({ name, state, producers, producerCount }) => [
        node,
        name,
        state,
        namesText(producers.slice(0, namesShown), producerCount),
      ]),
    ),
  );
  writeTable(
    ['NODE', 'STATUS', 'DETAIL'],
    notUpToDate.map((entry) => [entry.node, entry.status, detailOf(entry)]),
  );
  stdout.write(`${summaryLine(report)}\n`);
};

/** `reruns off` is read as `reruns show off`. If no node has that name, the user wanted a switch. */
const adviceForSwitch = (error: unknown, [word = '']: readonly string[]): unknown => {
  const isOff = ['off', 'stop', 'disable'].includes(word);
  const isSwitch = isOff || ['on', 'start', 'enable'].includes(word);
  if (!isSwitch || !(error instanceof OrchestrationError) || error.reason !== 'invalid_request') return error;
  return new UsageError(
    `reruns has no command ${word}: use futurestore reruns ${isOff ? 'pause' : 'resume'} [NODE...], ` +
      'or set futurestore::reruns in Hiera to change the mode',
  );
};

const show = async (
  environment: CommandEnvironment,
  selectors: readonly string[],
  options: ClientOptions,
): Promise<void> =>
  withOperations(environment, options, await timeoutOf(options), async (context) => {
    const report = await reportReruns(context, selectors).catch((error: unknown) => {
      throw adviceForSwitch(error, selectors);
    });
    if (options.json === true) await writeJson(environment, report);
    else writeReport(environment, report, selectors.length > 0);
  });

const setRerunState = async (
  environment: CommandEnvironment,
  state: 'paused' | 'resumed',
  selectors: readonly string[],
  options: ClientOptions,
): Promise<void> =>
  withOperations(environment, options, await timeoutOf(options), async (context) => {
    const paused = state === 'paused';
    const result = paused
      ? { nodes: await pauseReruns(context, selectors), accepted: undefined }
      : await resumeReruns(context, selectors);
    const isWholeSite = selectors.length === 0;
    if (options.json === true) return writeJson(environment, { paused, site: isWholeSite, ...result });
    for (const { nodes, code, change, detail } of result.accepted ?? []) {
      const line = `accepted for ${nodeNamesText(new Set(nodes))}: ${change} (${code}: ${detail})`;
      environment.stdout.write(`${escapeForTerminal(line)}\n`);
    }
    environment.stdout.write(
      `reruns are ${state} for ${isWholeSite ? 'the site' : nodeNamesText(new Set(result.nodes))}\n`,
    );
  });

export const addRerunCommands = (program: Command, environment: CommandEnvironment): void => {
  const reruns = program
    .command('reruns')
    .description('show, pause, resume or wait for the automatic reruns of nodes whose inputs have changed')
    .addHelpText('after', "\nTo execute a node's most recent work again now: futurestore rerun NODE");
  clientCommand(reruns, 'show', /* the kind of --timeout */ 'bounded', { isDefault: true })
    .description('show who uses what from whom, and who is out of date (the default)')
    .argument('[node...]', nodesHelp)
    .action((selectors: string[], options: ClientOptions) => show(environment, selectors, options));
  clientCommand(reruns, 'pause')
    .description('start no more reruns on these nodes, or on the whole site')
    .argument('[node...]', nodesHelp)
    .action((selectors: string[], options: ClientOptions) =>
      setRerunState(environment, 'paused', selectors, options),
    );
  clientCommand(reruns, 'resume')
    .description('end a pause, and accept the changes for which nodes are held')
    .argument('[node...]', nodesHelp)
    .action((selectors: string[], options: ClientOptions) =>
      setRerunState(environment, 'resumed', selectors, options),
    );
  addRerunWaitCommand(reruns, environment);
};
