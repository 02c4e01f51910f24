/** Reads an order's output, while the order runs and for some days afterwards. */
import { setTimeout as sleep } from 'node:timers/promises';
import { OutputCursor } from './output-cursor.ts';
import type { CursorOptions } from './output-cursor.ts';
import type { OutputClient } from './parts.ts';

const defaultAnswerMs = 60_000;
/** The pause before asking again if the relay has no output yet: it may still have to start the program, or find it after a restart. */
const retryMs = 500;

export interface ReadOptions {
  /** The order's key. */
  readonly order: string;
  /** Whether the store shows the order as unfinished. */
  readonly isRunning: () => boolean;
  /** Stop if a running order prints nothing for this long. Default: wait until it finishes. */
  readonly quietMs?: number | undefined;
  /** Keep asking a node that does not respond, even after the order has finished. */
  readonly waitsForNode?: boolean;
  /** The offset of the first byte. */
  readonly from?: number;
  readonly signal: AbortSignal;
}

export interface OutputPiece {
  /** How many bytes are missing before these, because the node no longer has them. */
  readonly omittedBytes: number;
  readonly bytes: Uint8Array;
  /** The offset after these bytes. */
  readonly offset: number;
  /**
   * Why this is the last piece. `sent`: the node has sent all that it has, which can be less than the order printed. `gone`: it has nothing.
   * `quiet`: the order is still running. `offline`: the node did not respond.
   */
  readonly end?: 'sent' | 'gone' | 'quiet' | 'offline';
}

export interface Printed extends Pick<OutputPiece, 'omittedBytes' | 'offset'> {
  readonly lines: readonly string[];
  /** The node has sent all that it has. */
  readonly isLast: boolean;
}

/** Decides how to continue after a request that brought no output: ask again, or stop for the returned reason. */
const nextStepWithoutOutput = (
  { quietMs, waitsForNode = false }: ReadOptions,
  { wasRunning, hasTimedOut }: { readonly wasRunning: boolean; readonly hasTimedOut: boolean },
): 'retry' | 'quiet' | 'offline' | 'gone' => {
  if (wasRunning) return quietMs === undefined ? 'retry' : 'quiet';
  if (hasTimedOut) return waitsForNode ? 'retry' : 'offline';
  return 'gone';
};

export class OutputReader {
  readonly #client: OutputClient;
  readonly #answerWithinMs: number;

  constructor(client: OutputClient, answerWithinMs = defaultAnswerMs) {
    this.#client = client;
    this.#answerWithinMs = answerWithinMs;
  }

  /** Opens a cursor, which the caller must read to its end or close. */
  open(options: CursorOptions): OutputCursor {
    return new OutputCursor(this.#client, options, this.#answerWithinMs);
  }

  /** Yields each byte once, across restarts of the relay. The last piece has `end`. */
  async *read(options: ReadOptions): AsyncGenerator<OutputPiece, void, undefined> {
    const { order, isRunning, quietMs, from = 0, signal } = options;
    const cursor = this.open({ order, from, signal });
    let offset = from;
    try {
      for (;;) {
        signal.throwIfAborted();
        // Checked first: only an answer to a request that was made after the order finished is final.
        const wasRunning = isRunning();
        const timeoutMs = wasRunning && quietMs !== undefined ? quietMs : this.#answerWithinMs;
        const part = await cursor.next(timeoutMs);
        const hasTimedOut = part === undefined;
        if (hasTimedOut || part.isGone === true) {
          const nextStep = nextStepWithoutOutput(options, { wasRunning, hasTimedOut });
          if (nextStep !== 'retry') {
            yield { omittedBytes: 0, bytes: new Uint8Array(), offset, end: nextStep };
            return;
          }
          if (!hasTimedOut) await sleep(retryMs, undefined, { signal });
          continue;
        }
        const omittedBytes = Math.max(0, part.at - offset);
        offset = part.at + part.bytes.length;
        yield { omittedBytes, bytes: part.bytes, offset, ...(part.isLast && { end: 'sent' }) };
        if (part.isLast) return;
      }
    } finally {
      cursor.close();
    }
  }

  /** Like `read`, but yields whole lines, and waits for an offline node until `signal` is aborted. */
  async *lines(
    order: string,
    isRunning: () => boolean,
    signal: AbortSignal,
    from = 0,
  ): AsyncGenerator<Printed, void, undefined> {
    const decoder = new TextDecoder();
    let unfinishedLine = '';
    const pieces = this.read({ order, isRunning, waitsForNode: true, from, signal });
    for await (const { omittedBytes, offset, bytes, end } of pieces) {
      const lines = (unfinishedLine + decoder.decode(bytes, { stream: end === undefined })).split('\n');
      unfinishedLine = lines.pop() ?? '';
      if (end !== undefined && unfinishedLine !== '') lines.push(unfinishedLine);
      yield { omittedBytes, offset, lines, isLast: end === 'sent' };
    }
  }
}
