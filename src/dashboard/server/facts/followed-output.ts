/** Streams the output of orders for one page, from the page's request until it closes. `order` is always an order's key. */
import { createHash } from 'node:crypto';
import { FuturestoreError } from '../../../client/index.ts';
import { errorMessage } from '../../../lib/values/index.ts';
import { OutputReader, type OutputClient } from '../../../orchestration/outputs/index.ts';
import { appendLines, type KeptLine } from './printed-lines.ts';

export interface OrderOutput {
  readonly lines: readonly KeptLine[];
  /** Earlier lines were dropped. */
  readonly isTruncated: boolean;
  /** Some of the output was never read, so the lines' numbers are unknown. */
  readonly hasGap?: boolean;
  /** A checksum of all that was read, including what `lines` omits. */
  readonly sum?: string;
  /** No more lines will follow. */
  readonly isFinished: boolean;
  /** The byte offset up to which the node has sent the output. */
  readonly offset?: number;
  /** Why the output cannot be read. */
  readonly problem?: string;
}

const emptyOutput: OrderOutput = { lines: [], isTruncated: false, isFinished: false };

export interface FollowedOutputOptions {
  readonly client: OutputClient;
  readonly isRunning: (order: string) => boolean;
  readonly changed: () => void;
  readonly signal: AbortSignal;
}

export class FollowedOutput {
  readonly #options: FollowedOutputOptions;
  readonly #reader: OutputReader;
  readonly #orders = new Map<string, OrderOutput>();

  constructor(options: FollowedOutputOptions) {
    this.#options = options;
    this.#reader = new OutputReader(options.client);
  }

  /** The output read so far. Undefined if it has not been requested. */
  cached(order: string): OrderOutput | undefined {
    return this.#orders.get(order);
  }

  /** Returns the output read so far. The first call starts reading, at byte offset `from`. Only the last lines are kept. */
  request(order: string, from: number, linesMax: number): OrderOutput {
    const cached = this.#orders.get(order);
    if (cached !== undefined) return cached;
    const initial: OrderOutput = { ...emptyOutput, isTruncated: from > 0, hasGap: from > 0 };
    this.#orders.set(order, initial);
    void this.#read(order, from, linesMax);
    return initial;
  }

  async #read(order: string, from: number, linesMax: number): Promise<void> {
    const { isRunning, changed, signal } = this.#options;
    const update = (changes: Partial<OrderOutput>): void => {
      this.#orders.set(order, { ...(this.#orders.get(order) ?? emptyOutput), ...changes });
      changed();
    };
    const hash = createHash('sha256');
    try {
      for await (const { omittedBytes, offset, lines: texts, isLast } of this.#reader.lines(
        order,
        () => isRunning(order),
        signal,
        from,
      )) {
        const { lines: before, isTruncated } = this.#orders.get(order) ?? emptyOutput;
        const lines = appendLines(before, texts, linesMax);
        for (const text of texts) hash.update(`${text}\n`);
        update({
          lines,
          sum: hash.copy().digest('hex'),
          ...(omittedBytes > 0 && { hasGap: true }),
          offset,
          isTruncated: isTruncated || omittedBytes > 0 || lines.length < before.length + texts.length,
          isFinished: isLast,
        });
      }
      if (this.#orders.get(order)?.isFinished !== true)
        update({ isFinished: true, problem: 'The node no longer has this output.' });
    } catch (error) {
      if (signal.aborted) return;
      const isForbidden = error instanceof FuturestoreError && error.code === 'PERMISSION_DENIED';
      update({
        isFinished: true,
        problem: isForbidden
          ? 'You lack permission to request output from this node.'
          : `Cannot read the output: ${errorMessage(error)}`,
      });
    }
  }
}
