/**
 * The view of a step's output. Running nodes are shown separately, and finished nodes with identical output are grouped.
 *
 * Output has two sources. A finished order's result stores its last part, the tail. Anything else is streamed from the node in the
 * background: `streams.request` starts that and returns what has arrived so far, while `streams.cached` only looks.
 */
import {
  attemptOrderKey,
  isOutcome,
  isProgramWork,
  type RunFacts,
  type Step,
  type TargetView,
} from '../../../orchestration/plans/index.ts';
import type { NodeOutputGroup, OutputExpansion, StatusTone, Topic, ViewOf } from '../../models/index.ts';
import { appendLines, type FollowedOutput, type OrderOutput } from '../facts/followed-output.ts';
import type { Snapshot } from './snapshot.ts';
import { toneOfWorkStatus } from './plans-snapshot.ts';
import { nameSampleOf } from './rows.ts';

const groupsMax = 20;
/** Output is requested from at most this many nodes, failed ones first. */
const streamedNodesMax = 20;
/** Lines per group, when several nodes are shown. */
const linesMax = 100;
/** How much is requested from a node. The stored result has only the last 4 KiB. */
const streamedBytesMax = 64 * 1024;
/** In a run with more steps, output starts collapsed, which keeps the page short and saves requests. */
const openStepsMax = 8;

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

type OutputStreams = Pick<FollowedOutput, 'cached' | 'request'>;

interface ShownStep {
  readonly run: string;
  readonly step: string;
  readonly isSingleNode: boolean;
}

interface TargetOutput {
  readonly target: TargetView;
  readonly output: OrderOutput;
}

interface Group {
  readonly nodes: string[];
  readonly firstTarget: TargetView;
  readonly output: OrderOutput;
}

/** With `node`, the view shows only that node, and more of its output. */
export const outputView = (
  { plans, offers }: Snapshot,
  { plan, run, step, node }: Extract<Topic, { readonly kind: 'output' }>,
  streams: OutputStreams,
): ViewOf<'output'> => {
  const state = plans.byRunId.get(run);
  const stepView =
    state?.facts.plan === plan ? state.view().steps.find(({ name }) => name === step) : undefined;
  const targets = (stepView?.targets ?? [])
    .filter((target) => (node === undefined || target.node === node) && hasStarted(target))
    .toSorted((a, b) => sortRank[toneOfWorkStatus(a.status)] - sortRank[toneOfWorkStatus(b.status)]);
  const shownStep: ShownStep = { run, step, isSingleNode: node !== undefined };
  const outputs = collectOutputs(targets, state?.facts.orders ?? new Map(), streams, shownStep);
  const groups = groupOutputs(outputs);
  const shownNodeCount = groups.reduce((count, { nodes }) => count + nodes.length, 0);
  return {
    kind: 'output',
    others: targets.length - shownNodeCount,
    groups: groups.map((group) => groupView(group, offers, shownStep)),
  };
};

/** Finds each target's output, and requests it from the node where necessary. Omits the targets beyond `streamedNodesMax` requests. */
const collectOutputs = (
  targets: readonly TargetView[],
  orders: RunFacts['orders'],
  streams: OutputStreams,
  shownStep: ShownStep,
): readonly TargetOutput[] => {
  const outputs: TargetOutput[] = [];
  let streamedNodes = 0;
  for (const target of targets) {
    const order = attemptOrderKey({ id: shownStep.run, orders }, shownStep.step, target);
    const output = availableOutput(target, streams.cached(order), shownStep.isSingleNode);
    if (output !== undefined) {
      outputs.push({ target, output });
    } else if (streamedNodes < streamedNodesMax) {
      streamedNodes += 1;
      const fromOffset = Math.max(0, (target.output?.bytes ?? 0) - streamedBytesMax);
      outputs.push({ target, output: streams.request(order, fromOffset) });
    }
  }
  return outputs;
};

/** Omits the targets that fit none of the first `groupsMax` groups. */
const groupOutputs = (outputs: readonly TargetOutput[]): readonly Group[] => {
  const groups = new Map<string, Group>();
  for (const { target, output } of outputs) {
    const id = idOfGroup(target, output);
    const group = groups.get(id);
    if (group !== undefined) group.nodes.push(target.node);
    else if (groups.size < groupsMax) groups.set(id, { nodes: [target.node], firstTarget: target, output });
  }
  return [...groups.values()];
};

const groupView = (
  { nodes, firstTarget, output }: Group,
  offers: Snapshot['offers'],
  { run, isSingleNode }: ShownStep,
): NodeOutputGroup => {
  const { node, status, exitCode = 0 } = firstTarget;
  const lines = isSingleNode ? output.lines : output.lines.slice(-linesMax);
  const isTruncated = output.isTruncated || lines.length < output.lines.length;
  const placeholder = output.problem ?? (output.isFinished ? 'No output.' : 'No output yet.');
  return {
    id: node,
    nodes: nameSampleOf(nodes),
    tone: toneOfWorkStatus(status),
    status: status === 'failed' && exitCode !== 0 ? `failed with exit code ${exitCode}` : status,
    lines,
    ...(lines.length === 0 && { none: placeholder }),
    // The command line that prints the whole output.
    ...(isTruncated && { command: offers.outputCommand(run, node) }),
  };
};

/** Caches `idOfGroup`: thousands of nodes can have finished, and their output no longer changes. */
const groupIdCache = new WeakMap<OrderOutput, string>();

/** Finished nodes with the same status and output share an id. A running node has its own. */
const idOfGroup = ({ node, status, exitCode }: TargetView, output: OrderOutput): string => {
  if (!isOutcome(status)) return node;
  const { problem = '', lines } = output;
  const id =
    groupIdCache.get(output) ??
    `${status} ${exitCode ?? ''} ${problem}\n${lines.map(({ text }) => text).join('\n')}`;
  groupIdCache.set(output, id);
  return id;
};

const hasStarted = ({ status, attempt }: TargetView): boolean => {
  if (status === 'skipped' || status === 'ordered') return false;
  if (status === 'cancelled') return attempt > 0;
  return isOutcome(status) || attempt > 0;
};

/** Undefined if the output must be requested from the node: it is still running, or the store has too little of it. */
const availableOutput = (
  { status, output: stored }: TargetView,
  streamedOutput: OrderOutput | undefined,
  isSingleNode: boolean,
): OrderOutput | undefined => {
  if (stored === undefined || !isOutcome(status)) return undefined;
  const isStreamComplete = streamedOutput?.isFinished === true && streamedOutput.problem === undefined;
  // Prefer the streamed output if it reaches the last byte. If it stops short, only the stored tail has the last lines.
  if (isStreamComplete && (streamedOutput.offset ?? 0) >= stored.bytes) return streamedOutput;
  const tail = tailCache.get(stored) ?? parseTail(stored);
  tailCache.set(stored, tail);
  // A truncated tail is enough for a list of nodes. For a single node, request more.
  const needsMore = isSingleNode && tail.isTruncated;
  if (needsMore && !isStreamComplete) return undefined;
  return tail;
};

/** The parsed form of each stored output. */
const tailCache = new WeakMap<object, OrderOutput>();

const parseTail = ({ text, bytes }: NonNullable<TargetView['output']>): OrderOutput => ({
  lines: appendLines([], text === '' ? [] : text.replace(/\n$/, '').split('\n')),
  isTruncated: Buffer.byteLength(text) < bytes,
  isFinished: true,
});
