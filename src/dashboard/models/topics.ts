/** The topics that the page can show. Each has its own URL, which can be shared with a colleague. */

/** A part of a long list: the server sends only the rows that are seen. */
export interface Window {
  readonly from: number;
  readonly count: number;
}

export type Topic =
  /** What is wrong now. */
  | { readonly kind: 'now'; readonly window: Window }
  /** The incidents of the last week. */
  | { readonly kind: 'incidents'; readonly window: Window }
  /** One of them. `cluster`: as in its address. `atMs`: which time is meant, if it has happened several times. */
  | { readonly kind: 'incident'; readonly cluster: string; readonly id: string; readonly atMs?: number }
  /** Everybody who waits, grouped by what is missing. `filter`: only groups whose key or waiter contains the text. */
  | { readonly kind: 'waits'; readonly filter: string; readonly window: Window }
  /** Why one key has no value, and who waits for it. */
  | { readonly kind: 'wait'; readonly key: string; readonly window: Window }
  | { readonly kind: 'nodes'; readonly filter: string; readonly window: Window }
  | { readonly kind: 'node'; readonly node: string }
  | { readonly kind: 'future'; readonly key: string; readonly window: Window }
  | { readonly kind: 'cluster' }
  | { readonly kind: 'plan-runs'; readonly window: Window }
  | { readonly kind: 'schedules'; readonly window: Window }
  | { readonly kind: 'turns'; readonly window: Window }
  /** `step`: the one whose targets are listed. */
  | {
      readonly kind: 'plan-run';
      readonly plan: string;
      readonly run: string;
      readonly step?: string;
      readonly window: Window;
    }
  /** What nodes print in a step: all of them, or one. */
  | {
      readonly kind: 'output';
      readonly plan: string;
      readonly run: string;
      readonly step: string;
      readonly node?: string;
    }
  /** The same run as a net. */
  | { readonly kind: 'plan-net'; readonly plan: string; readonly run: string }
  /** The token game of a net from a file. Only the command net simulate shows it. */
  | { readonly kind: 'net-game' };

/** Rows of one window. The server refuses more. */
export const windowCountMax = 200;
