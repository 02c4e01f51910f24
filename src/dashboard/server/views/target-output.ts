/**
 * Finds what one node has printed in a step, in the best of three sources. A finished order's result has the last 4 KiB, the tail. A
 * console's history has the output of finished runs. Anything else is streamed from the node.
 *
 * `streams.request` and `archive.output` start reading in the background, and return what has arrived so far.
 */
import { createHash } from 'node:crypto';
import { isOutcome, type TargetView } from '../../../orchestration/plans/model/index.ts';
import type { ArchivedOutput, FollowedArchive } from '../facts/followed-archive.ts';
import type { FollowedOutput, OrderOutput } from '../facts/followed-output.ts';
import { linesOf } from '../facts/printed-lines.ts';

/** How much is shown of a single node, and of each node in a list. */
export const outputLimits = {
  single: { lines: 5000, bytes: 1024 * 1024 },
  listed: { lines: 100, bytes: 64 * 1024 },
} as const;

export interface OutputTarget {
  readonly node: string;
  readonly status: string;
  readonly exitCode?: number | undefined;
  /** Absent if the servers no longer have the run. `order` is the key of the latest attempt. */
  readonly live?: { readonly order: string; readonly target: TargetView };
}

export interface OutputSources {
  readonly step: string;
  readonly isSingleNode: boolean;
  /** How much is read of each node. */
  readonly limit: { readonly lines: number; readonly bytes: number };
  readonly streams: Pick<FollowedOutput, 'cached' | 'request'>;
  /** Absent unless the history has the run, and it has finished. */
  readonly archive: Pick<FollowedArchive, 'output'> | undefined;
}

export interface ShownOutput extends OrderOutput {
  /** Names the attempt or phase. */
  readonly title?: string;
  readonly note?: string;
}

const noLines = (problem: string): OrderOutput => ({
  lines: [],
  isTruncated: false,
  isFinished: true,
  problem,
});

const sumOf = (text: string): string => createHash('sha256').update(text).digest('hex');

/** The parsed form of each stored tail. */
const tailCache = new WeakMap<object, OrderOutput>();

/** The end of a finished order's output, which needs no request. */
export const tailOf = ({ live }: OutputTarget): OrderOutput | undefined => {
  const stored = live?.target.output;
  if (live === undefined || stored === undefined || !isOutcome(live.target.status)) return undefined;
  const cached = tailCache.get(stored);
  if (cached !== undefined) return cached;
  const isTruncated = stored.sum !== undefined || Buffer.byteLength(stored.text) < stored.bytes;
  const tail = {
    lines: linesOf(stored.text, outputLimits.single.lines),
    isTruncated,
    hasGap: isTruncated,
    sum: stored.sum ?? sumOf(stored.text),
    isFinished: true,
  };
  tailCache.set(stored, tail);
  return tail;
};

/** The streamed output, if it reaches the last byte of the tail. */
const completeStream = ({ live }: OutputTarget, { streams }: OutputSources): OrderOutput | undefined => {
  const streamed = live && streams.cached(live.order);
  const isComplete = streamed?.isFinished === true && streamed.problem === undefined;
  return isComplete && (streamed.offset ?? 0) >= (live?.target.output?.bytes ?? 0) ? streamed : undefined;
};

/** Each page has its own `ArchivedOutput` objects, and shows one step within one limit. */
const archivedCache = new WeakMap<ArchivedOutput, readonly ShownOutput[]>();

/** All attempts, reboots and checks of a single node. In a list, only the last of them that has output. */
const archivedOutputs = (
  archived: ArchivedOutput,
  { step, isSingleNode, limit }: OutputSources,
): readonly ShownOutput[] => {
  const cached = archivedCache.get(archived);
  if (cached !== undefined) return cached;
  const all = archived.outputs.filter((output) => output.step === step);
  const last = all.findLast(({ text }) => text !== '') ?? all.at(-1);
  const outputs = all
    .filter((output) => isSingleNode || output === last)
    .map(({ phase, attempt, text, omittedBytes, note }): ShownOutput => {
      const lines = linesOf(text, limit.lines);
      const hasOthers = all.length > 1;
      return {
        lines,
        hasGap: omittedBytes > 0,
        sum: sumOf(text),
        isFinished: true,
        isTruncated: (lines[0]?.id ?? 0) > 0 || (hasOthers && !isSingleNode),
        ...(hasOthers && { title: phase === undefined ? `try ${attempt}` : `${phase}, try ${attempt}` }),
        ...(note !== undefined && { note }),
      };
    });
  archivedCache.set(archived, outputs);
  return outputs;
};

/** From the result, or else from the node. Undefined if the servers no longer have the run. */
const liveOutput = (target: OutputTarget, sources: OutputSources): OrderOutput | undefined => {
  const { live } = target;
  const tail = tailOf(target);
  if (live === undefined || tail?.isTruncated === false) return tail;
  const { bytes, lines } = sources.limit;
  const from = Math.max(0, (live.target.output?.bytes ?? 0) - bytes);
  const streamed = sources.streams.request(live.order, from, lines);
  return completeStream(target, sources) ?? tail ?? streamed;
};

/** Asks the history first, because it also has earlier attempts, and does not need the node. */
export const requestedOutputs = (target: OutputTarget, sources: OutputSources): readonly ShownOutput[] => {
  const archived = sources.archive?.output(target.node);
  if (sources.archive !== undefined && archived === undefined) return [tailOf(target) ?? noLines('Loading…')];
  const kept = archived === undefined ? [] : archivedOutputs(archived, sources);
  if (kept.length > 0 && kept.every(({ note }) => note === undefined)) return kept;
  const live = liveOutput(target, sources);
  const keptLines = kept.at(-1)?.lines.length ?? -1;
  if (live !== undefined && live.lines.length > keptLines && live.problem === undefined) return [live];
  if (kept.length > 0) return kept;
  if (live !== undefined && live.lines.length > 0) return [live];
  return [noLines(archived?.note ?? live?.problem ?? 'No output.')];
};

/** More of the output whose tail is stored, once it has arrived. Undefined if the tail is all of it, or there is none. */
export const beyondTail = (target: OutputTarget, sources: OutputSources): ShownOutput | undefined => {
  if (tailOf(target)?.isTruncated !== true) return undefined;
  const requested = requestedOutputs(target, sources).at(-1);
  // The last of several outputs in the history may be that of another order, such as a check.
  return requested?.title === undefined ? requested : liveOutput(target, sources);
};
