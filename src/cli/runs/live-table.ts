/**
 * The table of a run in progress, sized to fit a terminal.
 *
 * It lists the steps, and then one row per node.
 */
import {
  isOutcome,
  withLoopsFolded,
  type PlanRun,
  type PlanView,
  type StepView,
} from '../../orchestration/plans/model/index.ts';
import { roughDuration, escapeForTerminal } from '../command/output.ts';
import type { NodeRow } from './lanes.ts';
import { countsText, nodeRowsOf, statusText, stepDetail, stepStatus } from './lanes.ts';

export interface LiveTable {
  readonly view: PlanView;
  /** The id of the run, for printed commands. */
  readonly run: string;
  /** The first line. */
  readonly title: string;
  /** Cluster time. */
  readonly nowMs: number;
  /** What each node is waiting for, if its Puppet run has reported that. */
  readonly waits: ReadonlyMap<string, string>;
  readonly columns: number;
  readonly rows: number;
}

/** The part of the title that says when the run's window closes. */
export const windowText = ({ untilMs }: Pick<PlanRun, 'untilMs'>, nowMs: number): string => {
  if (untilMs === undefined) return '';
  return untilMs > nowMs ? `, window closes in ${roughDuration(untilMs - nowMs)}` : ', window closed';
};

/** Minimum heights, so that neither list crowds out the other. */
const nodeLinesMin = 5;
const stepLinesMin = 2;
/** The title, and an empty line and a heading above each of the two lists. */
const fixedLines = 5;

/** Truncates a line without splitting a surrogate pair. */
const truncate = (line: string, columns: number): string =>
  line.length <= columns
    ? line
    : `${line.slice(0, Math.max(columns - 1, 0)).replace(/\p{Surrogate}$/u, '')}…`;

/** Columns as wide as their widest cell. The last one is not padded. */
const aligned = (rows: readonly (readonly string[])[]): readonly string[] => {
  const widths: number[] = [];
  for (const row of rows)
    for (const [column, cell] of row.entries()) widths[column] = Math.max(widths[column] ?? 0, cell.length);
  return rows.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join('  ')
      .trimEnd(),
  );
};

/** How many items of a list can be shown. If not all fit, one line is reserved for "and N more". */
const fittingCount = (itemCount: number, linesMax: number): number =>
  itemCount <= linesMax ? itemCount : Math.max(linesMax - 1, 0);

const isWaiting = ({ status }: StepView): boolean => status === 'waiting';
const isDone = ({ status }: StepView): boolean =>
  status === 'changed' || status === 'unchanged' || status === 'skipped';

/** The most important steps, in plan order. */
const stepsThatFit = (steps: readonly StepView[], linesMax: number): readonly StepView[] => {
  const runningOrFailed = steps.filter((step) => !isWaiting(step) && !isDone(step));
  const waiting = steps.filter(isWaiting);
  const doneLastFirst = steps.filter(isDone).toReversed();
  const byImportance = [...runningOrFailed, ...waiting, ...doneLastFirst];
  const fitting = new Set(byImportance.slice(0, fittingCount(steps.length, linesMax)));
  return steps.filter((step) => fitting.has(step));
};

/** A heading, and at most `linesMax` lines below it. */
const stepLines = ({ view: { steps }, run }: LiveTable, linesMax: number): readonly string[] => {
  const fitting = stepsThatFit(steps, linesMax);
  const lines = aligned([
    ['STEP', 'STATUS', 'NODES'],
    ...fitting.map((step) => [escapeForTerminal(step.name), stepStatus(step), stepDetail(step, run)]),
  ]);
  const hidden = steps.filter((step) => !fitting.includes(step));
  if (hidden.length === 0) return lines;
  return [...lines, `and ${hidden.length} more steps: ${countsText(hidden.map(({ status }) => status))}`];
};

const nodeCells = (
  { step, target }: NodeRow,
  { nowMs, waits }: Pick<LiveTable, 'nowMs' | 'waits'>,
): readonly string[] => {
  const { node, status, attempt, sinceMs, reason } = target;
  const wait = isOutcome(status) ? undefined : waits.get(node);
  return [
    escapeForTerminal(node),
    escapeForTerminal(step),
    `${statusText(status)}${attempt > 1 ? ` (try ${attempt})` : ''}`,
    sinceMs === undefined ? '' : roughDuration(nowMs - sinceMs),
    escapeForTerminal(wait ?? reason ?? ''),
  ];
};

/** A heading, and at most `linesMax` lines below it. Empty if there are no nodes. */
const nodeLines = (nodeRows: readonly NodeRow[], linesMax: number, table: LiveTable): readonly string[] => {
  if (nodeRows.length === 0) return [];
  const fitting = nodeRows.slice(0, fittingCount(nodeRows.length, linesMax));
  const hidden = nodeRows.slice(fitting.length);
  const lines = aligned([
    ['NODE', 'STEP', 'STATUS', 'SINCE', 'DETAIL'],
    ...fitting.map((nodeRow) => nodeCells(nodeRow, table)),
  ]);
  if (hidden.length === 0) return lines;
  return [
    ...lines,
    `and ${hidden.length} more nodes: ${countsText(hidden.map(({ target }) => target.status))}`,
  ];
};

/** A loop is one step, followed by the approvals inside it that wait for an answer. */
const shownView = ({ steps }: PlanView): PlanView => {
  const asking = steps.filter(({ asks }) => asks !== undefined);
  return {
    steps: withLoopsFolded(steps).flatMap((step) => [
      step,
      ...asking.filter(({ iteration }) => iteration?.loop === step.name),
    ]),
  };
};

/** A table is redrawn from the same view every second, and for each line of output. */
const contents = new WeakMap<PlanView, { readonly view: PlanView; readonly nodeRows: readonly NodeRow[] }>();

/** At most `rows` lines of at most `columns` characters. */
export const liveTable = (table: LiveTable): readonly string[] => {
  const { title, columns, rows } = table;
  const { view, nodeRows } = contents.getOrInsertComputed(table.view, () => {
    const shown = shownView(table.view);
    return { view: shown, nodeRows: nodeRowsOf(shown) };
  });
  const availableLines = Math.max(rows - fixedLines, stepLinesMin);

  // The steps may use all lines except a few that are reserved for nodes.
  const reservedForNodes = Math.min(nodeRows.length, nodeLinesMin);
  const stepList = stepLines({ ...table, view }, Math.max(availableLines - reservedForNodes, stepLinesMin));

  // The nodes get the rest. The steps' heading is already counted in `fixedLines`.
  const usedBySteps = stepList.length - 1;
  const nodeList = nodeLines(nodeRows, Math.max(availableLines - usedBySteps, 1), table);

  const lines = [title, '', ...stepList];
  if (nodeList.length > 0) lines.push('', ...nodeList);
  return lines.slice(0, rows).map((line) => truncate(line, columns));
};
