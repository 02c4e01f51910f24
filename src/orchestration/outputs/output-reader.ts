/** Reads an order's output, while the order runs and for some days afterwards. */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { OutputCursor } from './output-cursor.ts';
import type { CursorOptions } from './output-cursor.ts';
import type { OutputClient } from './parts.ts';

/** A node that is away does not answer. Then it is asked again. */
const askAgainMs = 60_000;
/** A node begins the program a moment after the order. */
const beginsWithinMs = 1_000;

export interface Printed {
  /** How many bytes are missing before these lines, because the node does not keep them any more. */
  readonly leftOut: number;
  readonly lines: readonly string[];
  /** Nothing comes after them. */
  readonly isLast: boolean;
}

export class OutputReader {
  readonly #client: OutputClient;
  /** Makes the keys unique, if futures have to be used. */
  readonly #viewer: string;
  readonly #answerWithinMs: number;

  constructor(client: OutputClient, answerWithinMs = askAgainMs, viewer = randomBytes(6).toString('hex')) {
    this.#viewer = viewer;
    this.#client = client;
    this.#answerWithinMs = answerWithinMs;
  }

  /** The caller must read it to its end, or close it. */
  open(options: CursorOptions): OutputCursor {
    return new OutputCursor(this.#client, options, this.#viewer, this.#answerWithinMs);
  }

  /**
   * The lines from a place on, as they are printed. Ends without a last one if the node keeps nothing of the order, and the order doesn't go
   * on.
   */
  async *lines(
    order: string,
    goesOn: () => boolean,
    signal: AbortSignal,
    start = 0,
  ): AsyncGenerator<Printed, void, undefined> {
    const decoder = new TextDecoder();
    const cursor = this.open({ order, from: start, signal });
    let from = start;
    let begun = '';
    try {
      while (!signal.aborted) {
        const part = await cursor.next();
        if (part === undefined) continue;
        if (part.isGone === true) {
          await sleep(beginsWithinMs, undefined, { signal });
          if (!goesOn()) return;
          continue;
        }
        const lines = (begun + decoder.decode(part.bytes, { stream: true })).split('\n');
        begun = lines.pop() ?? '';
        if (part.isLast && begun !== '') lines.push(begun);
        yield { leftOut: part.at - from, lines, isLast: part.isLast };
        if (part.isLast) return;
        from = part.at + part.bytes.length;
      }
    } finally {
      cursor.close();
    }
  }
}
