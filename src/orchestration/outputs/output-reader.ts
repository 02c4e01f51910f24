/** Reads an order's output, while the order runs and for some days afterwards. */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { declareOperation, deleteOperation } from '../../client/index.ts';
import type { Future } from '../../client/index.ts';
import type { Operation } from '../../protocol/index.ts';
import { outputPartKey } from '../../protocol/keys/index.ts';
import type { WantedOutput } from '../../protocol/keys/index.ts';
import { readOutputPart } from '../plans/index.ts';
import type { OutputPart } from '../plans/index.ts';

/** A node that is away does not answer. Then it is asked again. */
const askAgainMs = 60_000;
/** A node begins the program a moment after the order. */
const beginsWithinMs = 1_000;

interface Limits {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
}

export interface OutputClient {
  batch(operations: readonly Operation[], limits: Limits): Promise<unknown>;
  await(
    alternatives: { readonly anyOf: readonly (readonly string[])[] },
    limits: Limits,
  ): Promise<{ readonly futures: readonly Future[] }>;
}

export interface Printed {
  /** How many bytes are missing before these lines, because the node does not keep them any more. */
  readonly leftOut: number;
  readonly lines: readonly string[];
  /** Nothing comes after them. */
  readonly isLast: boolean;
}

const codeOf = (error: unknown): unknown =>
  error instanceof Error && 'code' in error ? error.code : undefined;

export class OutputReader {
  readonly #client: OutputClient;
  /** Makes the keys unique. */
  readonly #viewer: string;
  readonly #answerWithinMs: number;

  constructor(client: OutputClient, answerWithinMs = askAgainMs, viewer = randomBytes(6).toString('hex')) {
    this.#viewer = viewer;
    this.#client = client;
    this.#answerWithinMs = answerWithinMs;
  }

  /** Waits until the order has printed something there, or has ended. Undefined if the node does not answer. */
  part(order: string, from: number, signal?: AbortSignal): Promise<OutputPart | undefined> {
    return this.#ask({ order, from }, signal);
  }

  /** The same for the result of a task that has finished. */
  resultPart(order: string, from: number): Promise<OutputPart | undefined> {
    return this.#ask({ order, from, isResult: true });
  }

  async #ask(wanted: WantedOutput, signal?: AbortSignal): Promise<OutputPart | undefined> {
    const answerWithinMs = this.#answerWithinMs;
    const key = outputPartKey(wanted, this.#viewer);
    const limits = { timeoutMs: answerWithinMs, ...(signal !== undefined && { signal }) };
    await this.#client.batch([declareOperation(key, { deadlineMs: answerWithinMs })], limits);
    try {
      const { futures } = await this.#client.await({ anyOf: [[key]] }, limits);
      const read = readOutputPart(futures[0]?.value ?? new Uint8Array());
      return read.ok ? read.value : undefined;
    } catch (error) {
      if (codeOf(error) === 'FUTURE_REJECTED' || codeOf(error) === 'TIMED_OUT') return undefined;
      throw error;
    } finally {
      // The same place can be asked for again.
      await this.#client.batch([deleteOperation(key)], { timeoutMs: answerWithinMs }).catch(() => undefined);
    }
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
    let from = start;
    let begun = '';
    while (!signal.aborted) {
      const part = await this.part(order, from, signal);
      if (part === undefined) continue;
      if (part.isGone === true) {
        await sleep(beginsWithinMs, undefined, { signal });
        if (!goesOn()) return;
        continue;
      }
      const bytes = Buffer.from(part.bytes, 'base64');
      const lines = (begun + decoder.decode(bytes, { stream: true })).split('\n');
      begun = lines.pop() ?? '';
      if (part.isLast && begun !== '') lines.push(begun);
      yield { leftOut: part.at - from, lines, isLast: part.isLast };
      if (part.isLast) return;
      from = part.at + bytes.length;
    }
  }
}
