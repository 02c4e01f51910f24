/**
 * How the console's history stores a run's output, which it fetches from the nodes, and how size limits are divided among nodes and steps.
 */
import type { OutputOrigin } from '../../../orchestration/operations/index.ts';

/**
 * Why the console has none of a run's output. `evicted`: deleted to make room. `private`: sensitive, so never kept. `unreadable`: the
 * console could not read the run from the servers.
 */
export type RunProblem = 'disabled' | 'expired' | 'evicted' | 'private' | 'unreadable';

/**
 * Why the console lacks an order's output, or its beginning. `pending`: not fetched yet. `gone`: the node no longer had it. `too_old`: the
 * relay is too old to send it.
 */
export type OrderProblem = 'pending' | 'offline' | 'denied' | 'gone' | 'too_old' | 'no_relay' | 'private';

export interface ArchivedOutput extends Omit<OutputOrigin, 'node'> {
  /** The order's key, which decides who may read the output. */
  readonly order: string;
  /** The end of what the console has received. */
  readonly text: string;
  /** How much was printed before `text`. */
  readonly omittedBytes: number;
  /** One of the console's limits has shortened the text. */
  readonly isLimited?: boolean;
  readonly problem?: OrderProblem | undefined;
  /** The output's total size, according to the order's result. Only commands, scripts and tasks record one. */
  readonly printedBytes?: number;
  /** The order is known to have run, so a node that has nothing has lost the output. If unset, the order may never have started. */
  readonly isExpected?: boolean;
  /** How many attempts the step allowed. Set if the servers had deleted the order, so that only the node knows the real number. */
  readonly attemptsMax?: number;
}

export interface NodeLimit {
  /** For all outputs of the node in this run. */
  readonly bytesMax: number;
  /** The setting under `history.output` from which `bytesMax` results. */
  readonly setting: 'node_size' | 'run_size';
}

/** What one node has printed in one run. */
export interface NodeOutput extends NodeLimit {
  readonly node: string;
  readonly outputs: readonly ArchivedOutput[];
  /** When the console will next try to fetch the missing output. Absent: the record is final. */
  readonly dueAtMs?: number | undefined;
}

export const needsFetch = ({ problem }: ArchivedOutput): boolean =>
  problem === 'pending' || problem === 'offline' || problem === 'denied';

/** A UTF-8 character has up to three bytes of the form 10xxxxxx after its first byte. */
const continuationBytesMax = 3;
const isContinuationByte = (byte: number): boolean => (byte & 0xc0) === 0x80;

/** Decodes the last bytes, from a whole character on. `offset` is the position of `bytes` in the output. */
export const tailOf = (
  bytes: Buffer,
  offset: number,
  bytesMax: number,
): Pick<ArchivedOutput, 'text' | 'omittedBytes'> => {
  let start = Math.max(0, bytes.length - bytesMax);
  const isBeginningCutOff = offset + start > 0;
  if (isBeginningCutOff) {
    const latestStart = start + continuationBytesMax;
    while (start < latestStart && isContinuationByte(bytes[start] ?? 0)) start += 1;
  }
  return { text: bytes.toString('utf8', start), omittedBytes: offset + start };
};

/**
 * The size to which the longest outputs must be cut, or undefined if all fit. For example, with sizes 10, 80 and 90 and a limit of 100, the
 * first output stays whole, and the others get 45 each.
 */
const sizeCap = (outputs: readonly ArchivedOutput[], bytesMax: number): number | undefined => {
  const sizes = outputs.map(({ text }) => Buffer.byteLength(text)).sort((one, other) => one - other);
  let bytesLeft = bytesMax;
  for (const [index, size] of sizes.entries()) {
    const equalShare = Math.floor(bytesLeft / (sizes.length - index));
    if (size > equalShare) return equalShare;
    bytesLeft -= size;
  }
  return undefined;
};

/** Shortens the longest outputs until all fit, so that one noisy step does not displace the others. */
export const truncateToLimit = (
  outputs: readonly ArchivedOutput[],
  bytesMax: number,
): readonly ArchivedOutput[] => {
  const cap = sizeCap(outputs, bytesMax);
  if (cap === undefined) return outputs;
  return outputs.map((output) => {
    if (Buffer.byteLength(output.text) <= cap) return output;
    return { ...output, ...tailOf(Buffer.from(output.text), output.omittedBytes, cap), isLimited: true };
  });
};

/** Divides a run's limit among its nodes. The failed ones may use at least half of it, because people look at those. */
export const nodeLimits = (
  { node_size: nodeBytes, run_size: runBytes }: Readonly<Record<NodeLimit['setting'], number>>,
  nodeCount: number,
  failedCount: number,
): Readonly<Record<'failed' | 'other', NodeLimit>> => {
  const limitOf = (share: number): NodeLimit =>
    share < nodeBytes
      ? { bytesMax: Math.floor(share), setting: 'run_size' }
      : { bytesMax: nodeBytes, setting: 'node_size' };
  // If no node or every node has failed, one limit results from a division by zero, but then applies to no node.
  const equalShare = runBytes / nodeCount;
  const shareOfHalf = runBytes / 2 / failedCount;
  const failed = limitOf(Math.max(equalShare, shareOfHalf));
  const bytesForOthers = runBytes - failed.bytesMax * failedCount;
  return { failed, other: limitOf(bytesForOthers / (nodeCount - failedCount)) };
};
