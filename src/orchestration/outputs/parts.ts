import type { Future, Stream, StreamRequest } from '../../client/index.ts';

export interface OutputClient {
  get?(
    key: string,
    limits: { readonly timeoutMs: number; readonly signal?: AbortSignal },
  ): Promise<Future | undefined>;
  openStream?(request: StreamRequest): Promise<Stream>;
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
