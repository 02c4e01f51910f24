/**
 * The stored form of history entries, and the pure functions that update an entry from events and from its run's futures.
 *
 * An entry records one run, or an event without a run. Its actions are the events between start and end, such as approvals. A run's
 * entry is filled in from three sources: its events (`withEvent`), the future with its plan (`withRun`), and its result (`withResult`).
 */
import { createHash } from 'node:crypto';
import { historyStatuses } from '../../dashboard/index.ts';
import {
  withIterationFields,
  autoRerunPlanName,
  boltProcessOf,
  hasPrivateOutput,
  isAdHoc,
  jsonText,
  runTitle,
  shownCause,
  publicCause,
  triggerOf,
  withoutQuotedOutput,
  workText,
  type Plan,
  type PlanResult,
  type PlanRun,
  type Step,
  type StepResult,
} from '../../orchestration/plans/model/index.ts';
import { unlistedCountIn } from '../../orchestration/plans/records/index.ts';
import { whyUnknown } from '../../orchestration/plans/engine/index.ts';
import type { RunEvent } from '../../protocol/events/index.ts';
import type { Future } from '../../protocol/index.ts';
import type { HistoryAction, HistoryDetails, HistoryEntry, HistoryStatus } from './entries.ts';

/** It has the `parameters` only if they are short, and a newer console has written it. The details always have them. */
export interface EntrySummary extends Omit<HistoryEntry, 'nodeStatus' | 'isPartial' | 'group' | 'reruns'> {
  /** For an automatic rerun. `change` is shared by the reruns that one change has caused. */
  readonly rerun?: { readonly change?: string; readonly reason: string; readonly node: string };
  /** Bolt starts one run for each operation on a node. For such a run: a hash that identifies the Bolt process, and the node. */
  readonly bolt?: { readonly process: string; readonly node: string };
  /** The generation of the run's future. Absent until the run has been read. */
  readonly generation?: number;
  /** The time of the result from which the nodes' outcomes were taken. */
  readonly resultAtMs?: number;
}

interface NodeOutcome {
  /** Absent while the outcome is unknown. */
  readonly status?: string;
  readonly cause?: string;
}

/** The targets of a step that have the same outcome. */
interface OutcomeGroup extends NodeOutcome {
  readonly nodes: readonly string[];
}

interface StoredStep {
  readonly name: string;
  readonly work: string;
  readonly status?: string;
  readonly cause?: string;
  readonly groups: readonly OutcomeGroup[];
}

/** The large part of an entry. A search does not read it. */
export interface EntryDetails {
  readonly parameters?: Readonly<Record<string, string>>;
  readonly steps: readonly StoredStep[];
}

export interface StoredEntry {
  readonly summary: EntrySummary;
  readonly details?: EntryDetails | undefined;
}

/** The status of a target that was already completed by the run that this one resumes. */
const doneEarlier = 'done_earlier';
const workLengthMax = 4000;
const summaryParametersLengthMax = 500;
/** Beyond this, only actions that decide something are kept, so that repeating a write cannot fill the disk. */
const actionsMax = 1000;
/** A user's equal actions on single nodes, such as cancellations, merge into one if they are this close in time. */
const mergeWindowMs = 10_000;

/** Encodes a time as nine base-36 digits, so that ids that start with it sort by time. */
export const timePrefix = (atMs: number): string =>
  Math.min(Math.max(0, Math.ceil(atMs)), 36 ** 9 - 1)
    .toString(36)
    .padStart(9, '0');

/** An id is a `timePrefix` followed by a `shortHash`. */
export const isEntryId = (id: string): boolean => /^[0-9a-z]{9}[0-9a-f]{12}$/.test(id);

const shortHash = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 12);

/** A run's id can be used again after the run is deleted, so the time is part of an entry's identity. */
const entryId = (atMs: number, name: string): string => timePrefix(atMs) + shortHash(name);

/** Whether the entry belongs to this run future, and not to another run with the same id. */
export const isEntryOfRun = ({ generation, startedAtMs }: EntrySummary, future: Future): boolean =>
  startedAtMs === future.changedAtMs || generation === future.generation;

export const newRun = (plan: string, run: string, startedAtMs: number, startedBy?: string): EntrySummary => ({
  id: entryId(startedAtMs, `${plan}/${run}`),
  plan,
  run,
  title: plan,
  status: 'running',
  startedAtMs,
  ...(startedBy !== undefined && { startedBy }),
  actions: [],
});

const statusNamed = (name: string | undefined): HistoryStatus | undefined =>
  historyStatuses.find((status) => status === name);

/** The entry for an event that has no run, such as a publication. Undefined if this version does not know the event's kind. */
export const entryOfEvent = ({ id, kind, plan, atMs, by }: RunEvent): EntrySummary | undefined => {
  const status = statusNamed(kind);
  if (plan === undefined || status === undefined) return undefined;
  return { id: entryId(atMs, id), plan, title: plan, status, startedAtMs: atMs, startedBy: by, actions: [] };
};

/** Whether the run's future, or the result of a finished run, has not been read. */
export const isPartial = ({ run, generation, status, resultAtMs }: EntrySummary): boolean => {
  if (run === undefined) return false;
  const lacksRun = generation === undefined;
  const lacksResult = status !== 'running' && resultAtMs === undefined;
  return lacksRun || lacksResult;
};

const hasEndedAtAnotherTime = ({ endedAtMs }: EntrySummary, atMs: number): boolean =>
  endedAtMs !== undefined && endedAtMs !== atMs;

/** Whether the event repeats the action, or can be merged into it. */
const belongsToAction = (event: RunEvent, action: HistoryAction): boolean => {
  if (action.kind !== event.kind || action.by !== event.by || action.step !== event.step) return false;
  if (event.node === undefined) return action.nodes === undefined && action.atMs === event.atMs;
  return action.nodes !== undefined && Math.abs(event.atMs - action.atMs) < mergeWindowMs;
};

const withAction = (actions: readonly HistoryAction[], event: RunEvent): readonly HistoryAction[] => {
  const { kind, atMs, by, step, node } = event;
  const existing = actions.findLast((action) => belongsToAction(event, action));
  if (existing !== undefined) {
    const { nodes = [] } = existing;
    // Skip a duplicate. Events are read again after a restore.
    if (node === undefined || nodes.includes(node)) return actions;
    return actions.with(actions.indexOf(existing), { ...existing, nodes: [...nodes, node] });
  }
  // A valid answer to an approval is followed by a separate event, 'approved' or 'refused'.
  const decidesNothing = kind === 'altered' || kind === 'answered';
  if (decidesNothing && actions.length >= actionsMax) return actions;
  return [
    ...actions,
    { kind, atMs, by, ...(step !== undefined && { step }), ...(node !== undefined && { nodes: [node] }) },
  ];
};

const stepWithoutResult = ({ name, work, groups }: StoredStep): StoredStep => {
  const earlierGroups = groups.filter(({ status }) => status === doneEarlier);
  const otherNodes = groups.filter(({ status }) => status !== doneEarlier).flatMap(({ nodes }) => nodes);
  return { name, work, groups: [...earlierGroups, { nodes: otherNodes }] };
};

/** Removes the cause and the outcomes that were taken from the run's result. */
const withoutResult = ({ summary, details }: StoredEntry): StoredEntry => {
  const { resultAtMs: _at, cause: _cause, failedCount: _failed, ...rest } = summary;
  return { summary: rest, details: details && { ...details, steps: details.steps.map(stepWithoutResult) } };
};

/**
 * Records the end that an event reports. Anyone who may cancel a run can also overwrite its result later. So a result that was not written
 * at the time of the event is not the original, and is discarded.
 */
const withEnd = (entry: StoredEntry, status: HistoryStatus, endedAtMs: number): StoredEntry => {
  const { resultAtMs } = entry.summary;
  const wasResultOverwritten = resultAtMs !== undefined && resultAtMs !== endedAtMs;
  const { summary, details } = wasResultOverwritten ? withoutResult(entry) : entry;
  return { summary: { ...summary, status, endedAtMs }, details };
};

export const withEvent = (entry: StoredEntry, event: RunEvent): StoredEntry => {
  const { kind, atMs, outcome, node } = event;
  if (kind === 'started') return entry;
  if (kind === 'ended') return withEnd(entry, statusNamed(outcome) ?? 'failed', atMs);
  const { summary, details } = entry;
  const next = { summary: { ...summary, actions: withAction(summary.actions, event) }, details };
  const cancelsWholeRun = kind === 'cancelled' && node === undefined;
  if (cancelsWholeRun && !hasEndedAtAnotherTime(summary, atMs)) return withEnd(next, 'cancelled', atMs);
  return next;
};

/**
 * Describes a step's work for the history. A plan can put a sensitive parameter into its work, such as a command line. So a plan's steps
 * show only their kind, except for tasks and classes. Ad hoc work is shown in full.
 */
const workOf = (plan: Plan, { work }: Step): string => {
  // The ad hoc command `rerun` may repeat a plan's step.
  const isAdHocWork = isAdHoc(plan) && plan.name !== 'rerun';
  const isSafe = isAdHocWork || work.kind === 'task' || work.kind === 'apply';
  return isSafe ? workText(work).slice(0, workLengthMax) : work.kind;
};

const stepOf = ({ plan, resumes }: PlanRun, step: Step): StoredStep => {
  const done = new Set(resumes && Object.hasOwn(resumes.done, step.name) ? resumes.done[step.name] : []);
  const completedEarlier = step.targets.filter((node) => done.has(node));
  const groups: OutcomeGroup[] = [];
  if (completedEarlier.length > 0) groups.push({ status: doneEarlier, nodes: completedEarlier });
  groups.push({ nodes: step.targets.filter((node) => !done.has(node)) });
  return { name: step.name, work: workOf(plan, step), groups };
};

/** Adds what the run's future says: its title, parameters, steps and targets. */
export const withRun = (summary: EntrySummary, run: PlanRun, generation: number): StoredEntry => {
  const { plan, noop, resumes, publication } = run;
  const boltProcess = boltProcessOf({ plan, startedBy: summary.startedBy ?? '' });
  const allTargets = plan.steps.flatMap(({ targets }) => targets);
  const onlyTarget = allTargets.length === 1 ? allTargets[0] : undefined;
  const isBolt = boltProcess !== undefined && onlyTarget !== undefined;
  const isRerun = plan.name === autoRerunPlanName && isAdHoc(plan) && onlyTarget !== undefined;
  const parameters = Object.entries(publication?.parameters ?? {}).map(
    ([name, value]) => [name, typeof value === 'string' ? value : jsonText(value)] as const,
  );
  return {
    summary: {
      ...summary,
      generation,
      title: isAdHoc(plan) ? runTitle(plan) : summary.plan,
      noop,
      ...triggerOf(run),
      ...(isBolt && { bolt: { process: shortHash(boltProcess), node: onlyTarget } }),
      ...(isRerun && { rerun: { reason: plan.description ?? '', node: onlyTarget } }),
      ...(publication &&
        parameters.flat().join('').length <= summaryParametersLengthMax && {
          parameters: Object.fromEntries(parameters),
        }),
      ...(resumes && { resumes: resumes.run }),
      ...(publication && { version: publication.version }),
      ...(publication?.commit !== undefined && { commit: publication.commit }),
      nodeCount: new Set(allTargets).size,
    },
    details: {
      ...(publication && { parameters: Object.fromEntries(parameters) }),
      steps: plan.steps.map((step) => stepOf(run, step)),
    },
  };
};

const outcomesByNode = ({
  done,
  unchanged,
  leftOut: failedOrSkipped,
}: StepResult): ReadonlyMap<string, NodeOutcome> => {
  const outcomes = new Map<string, NodeOutcome>();
  // `done` lists all successful nodes, including the unchanged ones.
  for (const node of done) outcomes.set(node, { status: 'changed' });
  for (const node of unchanged ?? []) outcomes.set(node, { status: 'unchanged' });
  for (const [node, { outcome, cause }] of Object.entries(failedOrSkipped))
    outcomes.set(node, { status: outcome, ...(cause !== undefined && { cause }) });
  return outcomes;
};

/** Groups a step's targets by their new outcomes. Targets that were done earlier keep that status. */
const regroupTargets = (
  step: StoredStep,
  outcomes: ReadonlyMap<string, NodeOutcome>,
): readonly OutcomeGroup[] => {
  const groups = new Map<string, NodeOutcome & { readonly nodes: string[] }>();
  for (const { status, nodes } of step.groups) {
    for (const node of nodes) {
      const outcome: NodeOutcome = status === doneEarlier ? { status } : (outcomes.get(node) ?? {});
      const groupKey = `${outcome.status ?? ''} ${outcome.cause ?? ''}`;
      const group = groups.get(groupKey);
      if (group === undefined) groups.set(groupKey, { ...outcome, nodes: [node] });
      else group.nodes.push(node);
    }
  }
  return [...groups.values()];
};

/** For a step of a cut result, whose successful nodes all look changed, and whose other nodes have no status. */
const withUnknownOutcomes = (step: StoredStep): StoredStep => {
  const own = { outcome: step.status ?? '', unlisted: unlistedCountIn(step.cause) };
  const groups = step.groups.map((group): OutcomeGroup => {
    if (group.status !== undefined && group.status !== 'changed') return group;
    const cause = whyUnknown(own, group.status === 'changed');
    if (cause !== undefined) return { ...group, status: 'unknown', cause };
    return group.status === undefined ? group : { ...group, status: 'unchanged' };
  });
  return { ...step, groups };
};

/** A console before 0.6 has archived cut results as they were. */
const withoutGuesses = (details: EntryDetails): EntryDetails =>
  details.steps.some(({ cause }) => unlistedCountIn(cause) !== undefined)
    ? { ...details, steps: details.steps.map(withUnknownOutcomes) }
    : details;

const detailsWithResult = (details: EntryDetails, result: PlanResult): EntryDetails => {
  const stepResults = new Map(result.steps.map((step) => [step.name, step]));
  const steps = details.steps.map((step): StoredStep => {
    const stepResult = stepResults.get(step.name);
    if (stepResult === undefined) return step;
    const { outcome, cause } = stepResult;
    const groups = regroupTargets(step, outcomesByNode(stepResult));
    return { ...step, status: outcome, ...(cause !== undefined && { cause }), groups };
  });
  return { ...details, steps: result.isCut === true ? steps.map(withUnknownOutcomes) : steps };
};

const withPublicCause = <Result extends NodeOutcome>(result: Result): Result =>
  result.cause === undefined ? result : { ...result, cause: withoutQuotedOutput(result.cause) };

const detailsWithPublicCauses = (details: EntryDetails): EntryDetails => ({
  ...details,
  steps: details.steps.map((step) => ({
    ...withPublicCause(step),
    groups: step.groups.map(withPublicCause),
  })),
});

/** Removes the output that the causes of a stored entry quote. */
export const withPublicCauses = ({ summary, details }: StoredEntry): StoredEntry => ({
  summary: withPublicCause(summary),
  details: details && detailsWithPublicCauses(details),
});

/** Adds the outcomes from the run's result, which was written at `atMs`. `plan` is the run's plan, if the store still has it. */
export const withResult = (
  entry: StoredEntry,
  result: PlanResult,
  atMs: number,
  plan?: Plan,
): StoredEntry => {
  const { summary } = entry;
  // Ignore a result that was not written at the recorded end: it has overwritten the original.
  if (hasEndedAtAnotherTime(summary, atMs)) return entry;
  const fullDetails = entry.details && detailsWithResult(entry.details, result);
  const isPrivate = plan !== undefined && hasPrivateOutput(plan);
  const details = fullDetails && isPrivate ? detailsWithPublicCauses(fullDetails) : fullDetails;
  const { cause } = result;
  return {
    summary: {
      ...summary,
      // The status of an end that is already recorded takes precedence.
      status: summary.endedAtMs === undefined ? result.outcome : summary.status,
      endedAtMs: atMs,
      resultAtMs: atMs,
      ...(cause !== undefined && {
        cause: plan === undefined ? cause : shownCause(plan, publicCause(plan, cause)),
      }),
      ...(details &&
        result.isCut !== true && {
          failedCount: [...worstOutcomeIn(details.steps.filter(hasOrders)).values()].filter(hasFailed).length,
        }),
    },
    details,
  };
};

/** From best to worst, starting with a missing outcome. Any other outcome is a failure, and worse than these. */
const nonFailureStatuses = [
  undefined,
  doneEarlier,
  'skipped',
  'unchanged',
  'changed',
  'cancelled',
  'unknown',
];

const hasFailed = ({ status }: OutcomeGroup): boolean => !nonFailureStatuses.includes(status);

const rankOf = (group: OutcomeGroup): number =>
  hasFailed(group) ? nonFailureStatuses.length : nonFailureStatuses.indexOf(group.status);

/** A loop only sums up the steps inside it. It blames its node even for a failure on another, such as a load balancer. */
const hasOrders = ({ work }: StoredStep): boolean => work !== 'for_each';

/** Each node's overall outcome: its first failure, or else its worst status in `nonFailureStatuses`. */
export const worstOutcomeByNode = ({ steps }: EntryDetails): ReadonlyMap<string, OutcomeGroup> =>
  // A loop's outcome applies only to a node on which no step runs.
  new Map([
    ...worstOutcomeIn(steps.filter((step) => !hasOrders(step))),
    ...worstOutcomeIn(steps.filter(hasOrders)),
  ]);

const worstOutcomeIn = (steps: readonly StoredStep[]): ReadonlyMap<string, OutcomeGroup> => {
  const worst = new Map<string, OutcomeGroup>();
  for (const group of steps.flatMap(({ groups }) => groups)) {
    const rank = rankOf(group);
    for (const node of group.nodes) {
      const before = worst.get(node);
      if (before === undefined || rank > rankOf(before)) worst.set(node, group);
    }
  }
  return worst;
};

export const shownEntry = (summary: EntrySummary): HistoryEntry => {
  const { generation: _generation, resultAtMs: _at, bolt: _bolt, rerun: _rerun, ...rest } = summary;
  return { ...rest, isPartial: isPartial(summary) };
};

export const shownDetails = (entry: HistoryEntry, stored: EntryDetails = { steps: [] }): HistoryDetails => {
  const details = withoutGuesses(stored);
  return {
    ...entry,
    ...(details.parameters && { parameters: details.parameters }),
    nodes: [...worstOutcomeByNode(details)].map(([node, { nodes: _nodes, ...outcome }]) => ({
      node,
      ...outcome,
    })),
    steps: withIterationFields(details.steps).map(({ groups, ...step }) => ({
      ...step,
      nodes: groups.flatMap(({ nodes, ...outcome }) => nodes.map((node) => ({ node, ...outcome }))),
    })),
  };
};
