/** The view of a step's output. Running nodes are shown separately, and finished nodes with identical output are grouped. */
import { attemptOrderKey } from '../../../orchestration/plans/engine/index.ts';
import {
  isOutcome,
  isProgramWork,
  type Step,
  type TargetView,
} from '../../../orchestration/plans/model/index.ts';
import type { NodeOutputGroup, OutputExpansion, StatusTone, Topic, ViewOf } from '../../models/index.ts';
import type { ArchivedRun, FollowedArchive } from '../facts/followed-archive.ts';
import { lastLines } from '../facts/printed-lines.ts';
import type { Snapshot } from './snapshot.ts';
import { archivedRunOf, runStateOf, toneOfWorkStatus, type RunState } from './plans-snapshot.ts';
import { nameSampleOf } from './rows.ts';
import {
  beyondTail,
  outputLimits,
  requestedOutputs,
  tailOf,
  type OutputSources,
  type OutputTarget,
  type ShownOutput,
} from './target-output.ts';

const groupsMax = 20;
/** Output is requested for at most this many nodes, failed ones first. */
const requestedNodesMax = 20;
/** Any other target can be chosen by typing its name. */
const suggestedNodesMax = 500;

/** In a run with more steps, output starts collapsed, which keeps the page short and saves requests. */
export const openStepsMax = 8;

/** Whether a step's output starts expanded or collapsed. Undefined if this kind of work has none. */
export const outputExpansionOf = (work: Step['work'], stepCount: number): OutputExpansion | undefined => {
  if (isProgramWork(work)) return stepCount <= openStepsMax ? 'open' : 'closed';
  return work.kind === 'apply' || work.kind === 'agent' ? 'closed' : undefined;
};

const sortRank: Readonly<Record<StatusTone, number>> = {
  bad: 0,
  busy: 1,
  waiting: 2,
  approval: 2,
  good: 3,
  off: 4,
};

interface Group {
  readonly nodes: string[];
  readonly firstTarget: OutputTarget;
  readonly output: ShownOutput;
}

interface StepTargets {
  readonly names: readonly string[];
  /** Those that may have printed something. */
  readonly started: readonly OutputTarget[];
}

const hasStarted = ({ status, attempt }: TargetView): boolean => {
  if (status === 'skipped' || status === 'ordered') return false;
  if (status === 'cancelled') return attempt > 0;
  return isOutcome(status) || status === 'unknown' || attempt > 0;
};

const liveTargets = ({ facts, view }: RunState, step: string): StepTargets => {
  const targets = view().steps.find(({ name }) => name === step)?.targets ?? [];
  // Without the orders, only the history knows whether a cancelled target had started.
  const areOrdersDeleted = facts.result !== undefined && facts.orders.size === 0;
  return {
    names: targets.map(({ node }) => node),
    started: targets
      .filter((target) => hasStarted(target) || (areOrdersDeleted && target.status === 'cancelled'))
      .map((target) => ({
        node: target.node,
        status: target.status,
        exitCode: target.exitCode,
        live: { order: attemptOrderKey(facts, step, target), target },
      })),
  };
};

const archivedTargets = (archived: ArchivedRun | undefined, step: string): StepTargets => {
  const targets = archived?.steps.find(({ name }) => name === step)?.nodes ?? [];
  return {
    names: targets.map(({ node }) => node),
    started: targets.flatMap(({ node, status = 'unknown' }) =>
      status === 'skipped' || status === 'done_earlier' ? [] : [{ node, status }],
    ),
  };
};

/** With `node`, or if the step has only one, the view shows more of the output. In a search, the groups share as many lines. */
export const outputView = (
  { plans }: Snapshot,
  { plan, run, step, node, isSearched = false }: Extract<Topic, { readonly kind: 'output' }>,
  streams: OutputSources['streams'],
  archive?: Pick<FollowedArchive, 'run' | 'output'>,
): ViewOf<'output'> => {
  const state = runStateOf(plans, plan, run);
  const archived = archivedRunOf(state, archive?.run);
  const { names, started } = state === undefined ? archivedTargets(archived, step) : liveTargets(state, step);
  const targets = started
    .filter((target) => node === undefined || target.node === node)
    .toSorted((a, b) => sortRank[toneOfWorkStatus(a.status)] - sortRank[toneOfWorkStatus(b.status)]);
  const isSingleNode = node !== undefined || names.length === 1;
  const sources: OutputSources = {
    step,
    isSingleNode,
    limit: outputLimits[isSingleNode || isSearched ? 'single' : 'listed'],
    streams,
    archive: archived === undefined || archived.status === 'running' ? undefined : archive,
  };
  const groups = sources.isSingleNode ? attemptsOf(targets, sources) : groupOutputs(targets, sources);
  const linesMax = Math.floor(sources.limit.lines / (isSearched && !isSingleNode ? groups.length : 1));
  return {
    kind: 'output',
    others: sources.isSingleNode
      ? 0
      : targets.length - groups.reduce((sum, { nodes }) => sum + nodes.length, 0),
    groups: groups.map((group) => groupView(group, linesMax)),
    nodes: names.slice(0, suggestedNodesMax),
  };
};

const attemptsOf = (targets: readonly OutputTarget[], sources: OutputSources): readonly Group[] =>
  targets.flatMap((target) =>
    requestedOutputs(target, sources).map((output) => ({
      nodes: [target.node],
      firstTarget: target,
      output,
    })),
  );

/** Omits the targets beyond `requestedNodesMax` requests, and those that fit none of the first `groupsMax` groups. */
const groupOutputs = (targets: readonly OutputTarget[], sources: OutputSources): readonly Group[] => {
  const groups = new Map<string, Group>();
  let requestedNodes = 0;
  for (const target of targets) {
    let output = tailOf(target);
    if (output === undefined && requestedNodes < requestedNodesMax) {
      requestedNodes += 1;
      output = requestedOutputs(target, sources).at(-1);
    }
    if (output === undefined) continue;
    const id = idOfGroup(target, output);
    const group = groups.get(id);
    if (group !== undefined) group.nodes.push(target.node);
    else if (groups.size < groupsMax) groups.set(id, { nodes: [target.node], firstTarget: target, output });
  }
  return [...groups.values()].map((group) => completed(group, sources));
};

/** Shows more than the tail, from the group's first node, and says so if the rest could not be compared. */
const completed = (group: Group, sources: OutputSources): Group => {
  const { nodes, firstTarget } = group;
  const output = beyondTail(firstTarget, sources) ?? group.output;
  const isFullyCompared = group.output.hasGap !== true || firstTarget.live?.target.output?.sum !== undefined;
  if (nodes.length === 1 || isFullyCompared || output.lines.length === 0) return { ...group, output };
  const doubt = `This is the output of ${firstTarget.node}. The others end alike, but their earlier lines may differ.`;
  return { ...group, output: { ...output, note: `${output.note ?? ''} ${doubt}`.trim() } };
};

const groupView = ({ nodes, firstTarget, output }: Group, linesMax: number): NodeOutputGroup => {
  const { node, status, exitCode = 0 } = firstTarget;
  const { title, note, problem } = output;
  const lines = lastLines(output.lines, linesMax);
  const placeholder = problem ?? note ?? (output.isFinished ? 'No output.' : 'No output yet.');
  return {
    id: title === undefined ? node : `${node}, ${title}`,
    nodes: nameSampleOf(nodes),
    tone: toneOfWorkStatus(status),
    status: status === 'failed' && exitCode !== 0 ? `failed with exit code ${exitCode}` : status,
    ...(title !== undefined && { title }),
    lines,
    isNumbered: output.hasGap !== true,
    ...(lines.length === 0 ? { none: placeholder } : note !== undefined && { note }),
    isTruncated: output.isTruncated || lines.length < output.lines.length || lines[0]?.isCut === true,
  };
};

/** Finished nodes with the same status and output share an id. A running node has its own. */
const idOfGroup = ({ node, status, exitCode, live }: OutputTarget, output: ShownOutput): string => {
  if (live !== undefined && !isOutcome(live.target.status)) return node;
  const { problem, note, title, sum, hasGap } = output;
  return [status, exitCode, problem, note, title, sum, hasGap, live?.target.output?.bytes].join('\n');
};
