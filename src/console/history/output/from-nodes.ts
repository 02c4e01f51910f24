/**
 * Completes the output in the console's history of runs. An order's result has only the tail of what it printed, so the rest is fetched
 * from the node. Sensitive results are never fetched.
 *
 * An `ArchivedOutput` is what the history has of one order. Its `problem` says why it is incomplete: 'pending' if it has not been fetched
 * yet, or 'gone' if the node has no data for it.
 */
import { ifAllowed, type StoreClient } from '../../../orchestration/operations/index.ts';
import { OutputReader, type OutputPiece } from '../../../orchestration/outputs/index.ts';
import { nodesIn } from '../../../orchestration/plans/records/index.ts';
import { hasErrorCode } from '../../../protocol/index.ts';
import { connectionKey, nodeRecordKey } from '../../../protocol/keys/index.ts';
import {
  needsFetch,
  tailOf,
  truncateToLimit,
  type ArchivedOutput,
  type NodeOutput,
  type OrderProblem,
} from './records.ts';

export type FetchClient = Required<Pick<StoreClient, 'get' | 'openStream'>>;

const timeoutMs = 10_000;
/** Limits the time spent on one node, because a cancelled order may keep printing indefinitely. */
const readMsMax = 60_000;

/** Why the node cannot respond, if the store shows a reason. Knowing this saves a timeout. */
const findNodeProblem = async (client: FetchClient, node: string): Promise<OrderProblem | undefined> => {
  const [record, connection] = await Promise.all(
    [nodeRecordKey(node), connectionKey(node)].map((key) => ifAllowed(client.get(key, { timeoutMs }))),
  );
  if (record !== undefined) {
    const [knownNode] = nodesIn([record]);
    // Only the record of a node without a relay has `ownSchedule`.
    if (knownNode?.nodeRecord?.ownSchedule !== undefined) return 'no_relay';
  }
  if (connection === undefined) return undefined;
  // A relay keeps this future pending for as long as its session lasts.
  const isConnected = connection.state === 'pending' && connection.producerGoneSinceMs === undefined;
  return isConnected ? undefined : 'offline';
};

const problemOf = (error: unknown): OrderProblem => {
  if (hasErrorCode(error, 'PERMISSION_DENIED')) return 'denied';
  return hasErrorCode(error, 'VERSION_NOT_SUPPORTED') ? 'too_old' : 'offline';
};

/** The latest contiguous bytes received of an output. Older chunks are dropped once the newer ones add up to `bytesMax`. */
class ReceivedTail {
  /** The chunks hold the output's bytes from `startOffset` up to `endOffset`. */
  chunks: Uint8Array[] = [];
  startOffset: number;
  endOffset: number;
  readonly #bytesMax: number;

  constructor(offset: number, bytesMax: number) {
    this.startOffset = offset;
    this.endOffset = offset;
    this.#bytesMax = bytesMax;
  }

  get byteLength(): number {
    return this.endOffset - this.startOffset;
  }

  add({ omittedBytes: gapBytes, bytes, offset: offsetAfterPiece }: OutputPiece): void {
    if (gapBytes > 0) {
      this.chunks = [];
      this.startOffset = this.endOffset + gapBytes;
    }
    this.chunks.push(Buffer.from(bytes));
    this.endOffset = offsetAfterPiece;
    this.#dropSurplusChunks();
  }

  #dropSurplusChunks(): void {
    for (;;) {
      const [oldest] = this.chunks;
      if (oldest === undefined || this.byteLength - oldest.length < this.#bytesMax) return;
      this.chunks.shift();
      this.startOffset += oldest.length;
    }
  }
}

/** Fetches the last `bytesMax` bytes of an order's output. Keeps the text in `archived` if the node delivers less. */
const fetchOrder = async (
  reader: OutputReader,
  archived: ArchivedOutput,
  bytesMax: number,
): Promise<ArchivedOutput> => {
  const { order, printedBytes = 0 } = archived;
  const from = Math.max(0, printedBytes - bytesMax);
  const received = new ReceivedTail(from, bytesMax);
  let problem: OrderProblem | undefined;
  try {
    const signal = AbortSignal.timeout(readMsMax);
    for await (const piece of reader.read({ order, from, isRunning: () => false, signal })) {
      received.add(piece);
      if (piece.end === 'gone' || piece.end === 'offline') problem = piece.end;
    }
  } catch (error) {
    problem = problemOf(error);
  }
  const isEndMissing = received.endOffset < printedBytes;
  if (isEndMissing) return { ...archived, problem: problem ?? 'gone' };
  const hasNothingNew = received.byteLength <= Buffer.byteLength(archived.text);
  if (problem !== undefined && hasNothingNew) return { ...archived, problem };
  const tail = tailOf(Buffer.concat(received.chunks), received.startOffset, bytesMax);
  const wasCutByLimit = tail.omittedBytes > 0 && received.byteLength >= bytesMax;
  return { ...archived, ...tail, isLimited: wasCutByLimit, problem };
};

/** Neither the node nor the history has any trace of the order. `isExpected` marks an order that is known to have run. */
const probablyNeverRan = ({ problem, text, isExpected }: ArchivedOutput): boolean =>
  problem === 'gone' && text === '' && isExpected !== true;

/**
 * If the servers had already deleted a step's orders, only the node knows how many attempts there were. The record then has `attemptsMax`,
 * and the node is asked for one attempt after another, until one is missing.
 */
const mayHaveUnlistedNextAttempt = ({ problem, attempt, attemptsMax = 0 }: ArchivedOutput): boolean =>
  problem === undefined && attempt < attemptsMax;

/** An empty record for the step's next attempt, which may not exist. An order's key ends with its attempt number. */
const nextAttempt = ({ step, phase, attempt, attemptsMax = 0, order }: ArchivedOutput): ArchivedOutput => ({
  step,
  ...(phase !== undefined && { phase }),
  attempt: attempt + 1,
  order: order.replace(/\d+$/, String(attempt + 1)),
  text: '',
  omittedBytes: 0,
  problem: 'pending',
  attemptsMax,
});

/** Returns the node's outputs in one run, with the incomplete ones fetched as far as possible. */
export const fetchOutputFromNode = async (
  client: FetchClient,
  { node, bytesMax, outputs: archivedOutputs }: NodeOutput,
): Promise<readonly ArchivedOutput[]> => {
  const reader = new OutputReader(client, timeoutMs);
  const deadlineMs = performance.now() + readMsMax;
  // Once this is set, the node is not asked for the remaining orders.
  let nodeProblem = await findNodeProblem(client, node);
  let outputs: readonly ArchivedOutput[] = [];
  const queue = [...archivedOutputs];
  for (let archived = queue.shift(); archived !== undefined; archived = queue.shift()) {
    let output = archived;
    if (needsFetch(archived) && performance.now() < deadlineMs) {
      if (nodeProblem === undefined) output = await fetchOrder(reader, archived, bytesMax);
      else output = { ...archived, problem: nodeProblem };
      if (output.problem === 'offline') nodeProblem = 'offline';
      if (probablyNeverRan(output)) continue;
      if (mayHaveUnlistedNextAttempt(output)) queue.unshift(nextAttempt(output));
    }
    outputs = truncateToLimit([...outputs, output], bytesMax);
  }
  return outputs;
};
