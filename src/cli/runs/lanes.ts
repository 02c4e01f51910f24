/**
 * The status of a run's nodes and steps, as text. Each node gets one row, most urgent first.
 *
 * A step's `asks` is the text of its approval request, and is set only while the step waits for approval.
 */
import {
  toleratedText,
  isOutcome,
  parseStepName,
  type PlanView,
  type StepView,
  type TargetStatus,
  type TargetView,
} from '../../orchestration/plans/model/index.ts';
import { Counts } from '../../lib/collections/index.ts';
import { escapeForTerminal } from '../command/output.ts';

export interface NodeRow {
  readonly step: string;
  readonly target: TargetView;
}

/** From the most urgent one to what needs nobody's attention. */
const byUrgency: readonly TargetStatus[] = [
  'failed',
  'stuck',
  'lost',
  'timed_out',
  'cancelled',
  'unknown',
  'working',
  'checking',
  'sleeping',
  'ordered',
  'waiting',
  'skipped',
  'changed',
  'unchanged',
];

const urgencies: ReadonlyMap<TargetStatus, number> = new Map(
  byUrgency.map((status, urgency) => [status, urgency]),
);

/** 0 is the most urgent. */
const urgencyOf = (status: TargetStatus): number => urgencies.get(status) ?? byUrgency.length;

const statusLabels: Readonly<Record<TargetStatus, string>> = {
  waiting: 'to come',
  ordered: 'ordered',
  working: 'working',
  checking: 'checking',
  sleeping: 'tries again',
  changed: 'changed',
  unchanged: 'unchanged',
  failed: 'failed',
  timed_out: 'timed out',
  lost: 'lost',
  cancelled: 'cancelled',
  skipped: 'skipped',
  stuck: 'stuck',
  unknown: 'unknown',
};

/** The label for the status of a node or a step. */
export const statusText = (status: TargetStatus): string => statusLabels[status];

/** Whether to show a node's later step instead of an earlier one. With equal statuses, the later step wins only if both have finished. */
const prefersLaterStep = (earlier: TargetStatus, later: TargetStatus): boolean =>
  later === earlier ? isOutcome(later) : urgencyOf(later) < urgencyOf(earlier);

/** One row for each node: its most urgent step. */
export const nodeRowsOf = ({ steps }: PlanView): readonly NodeRow[] => {
  const shownByNode = new Map<string, TargetView>();
  for (const { targets } of steps)
    for (const target of targets) {
      const earlier = shownByNode.get(target.node);
      if (earlier === undefined || prefersLaterStep(earlier.status, target.status))
        shownByNode.set(target.node, target);
    }
  const rows = steps.flatMap(({ name, targets }) =>
    targets
      .filter((target) => shownByNode.get(target.node) === target)
      .map((target) => ({ step: parseStepName(target.step ?? name).shared, target })),
  );
  // The sort is stable, so rows with the same status stay in the plan's order.
  return rows.sort((a, b) => urgencyOf(a.target.status) - urgencyOf(b.target.status));
};

/** '96 changed, 2 failed', the most urgent first. */
export const countsText = (statuses: Iterable<TargetStatus>): string => {
  const counts = new Counts<TargetStatus>();
  for (const status of statuses) counts.add(status);
  return [...counts]
    .sort(([a], [b]) => urgencyOf(a) - urgencyOf(b))
    .map(([status, count]) => `${count} ${statusText(status)}`)
    .join(', ');
};

/** A step's status label. An approval step has no nodes: it is 'asks you' while it waits, and 'ok' once approved. */
export const stepStatus = ({ status, asks, targets }: Omit<StepView, 'name'>): string => {
  if (asks !== undefined) return 'asks you';
  if (targets.length === 0 && (status === 'changed' || status === 'unchanged')) return 'ok';
  return toleratedText(status, targets) ?? statusText(status);
};

/** A step's progress: its targets counted by status, and the step's own reason if it is waiting or has no targets. */
export const stepDetail = (step: StepView, run: string): string => {
  const { name, targets, status, reason, asks, waitsForRun } = step;
  if (asks !== undefined)
    return `${escapeForTerminal(asks)} To approve: futurestore plan approve ${escapeForTerminal(run)} ${escapeForTerminal(name)} (or plan refuse)`;
  const counts = countsText(targets.map((target) => target.status));
  const isWaiting = status === 'waiting' || waitsForRun !== undefined;
  const why = targets.length === 0 || isWaiting ? escapeForTerminal(reason ?? '') : '';
  return [counts, why].filter((part) => part !== '').join('; ');
};
