/** Types shared by the two ways of fetching output: streams and futures. */
import type { Future, Stream, StreamRequest } from '../../client/index.ts';
import type { Operation } from '../../protocol/index.ts';

interface Limits {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
}

export interface OutputClient {
  get?(key: string, limits: Limits): Promise<Future | undefined>;
  openStream?(request: StreamRequest): Promise<Stream>;
  batch(operations: readonly Operation[], limits: Limits): Promise<unknown>;
  await(
    alternatives: { readonly anyOf: readonly (readonly string[])[] },
    limits: Limits,
  ): Promise<{ readonly futures: readonly Future[] }>;
}

export interface FetchedOutput {
  /** The offset of the first byte. It is beyond the requested offset if the node has discarded the bytes in between. */
  readonly at: number;
  readonly bytes: Uint8Array;
  /** The order has finished, and no more output follows. */
  readonly isLast: boolean;
  /** The node has nothing of this order, or nothing any more. */
  readonly isGone?: true;
}
