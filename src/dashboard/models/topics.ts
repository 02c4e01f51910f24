/** A topic names the live data that the page subscribes to. The server answers with the view of the same `kind`. */

/** The visible range of a long list. The server sends only these rows. */
export interface RowRange {
  readonly from: number;
  readonly count: number;
}

export type Topic =
  /** What the frame around every page shows. */
  | { readonly kind: 'viewer' }
  | { readonly kind: 'approvals'; readonly window: RowRange }
  /** One page of keys. `filter`: a key, a folder, a node or a pattern. `after`: the previous page's `next`, or ''. */
  | { readonly kind: 'keys'; readonly filter: string; readonly after: string }
  /** Which nodes use which nodes' values. `filter` is matched against keys and consumers. */
  | { readonly kind: 'flow'; readonly filter: string; readonly window: RowRange }
  /** `filter` is matched against each node's name, status, reasons and inputs. */
  | { readonly kind: 'reruns'; readonly filter: string; readonly window: RowRange }
  /** The active incidents. */
  | { readonly kind: 'now'; readonly window: RowRange }
  /** The incidents of the last week. */
  | { readonly kind: 'incidents'; readonly window: RowRange }
  /** One incident. `cluster`: the cluster's label in the URL. `atMs` selects an occurrence. */
  | { readonly kind: 'incident'; readonly cluster: string; readonly id: string; readonly atMs?: number }
  /** All waiters, grouped by missing key. `filter` is matched against keys and waiters. */
  | { readonly kind: 'waits'; readonly filter: string; readonly window: RowRange }
  /** Why one key has no value, and who waits for it. */
  | { readonly kind: 'wait'; readonly key: string; readonly window: RowRange }
  | { readonly kind: 'nodes'; readonly filter: string; readonly window: RowRange }
  | { readonly kind: 'node'; readonly node: string }
  | { readonly kind: 'future'; readonly key: string; readonly window: RowRange }
  | { readonly kind: 'cluster' }
  /** `plans`: only the runs of these. */
  | { readonly kind: 'plan-runs'; readonly plans?: readonly string[]; readonly window: RowRange }
  | { readonly kind: 'schedules'; readonly window: RowRange }
  | { readonly kind: 'turns'; readonly window: RowRange }
  /** `step`: the one whose targets are listed. */
  | {
      readonly kind: 'plan-run';
      readonly plan: string;
      readonly run: string;
      readonly step?: string;
      readonly window: RowRange;
    }
  /** A step's output, from all nodes or from one. */
  | {
      readonly kind: 'output';
      readonly plan: string;
      readonly run: string;
      readonly step: string;
      readonly node?: string;
      /** Asks for more lines of each group of nodes. */
      readonly isSearched?: boolean;
    }
  /** The same run as a net. */
  | { readonly kind: 'plan-net'; readonly plan: string; readonly run: string }
  /** The token game of a net from a file. Only the command net simulate shows it. */
  | { readonly kind: 'net-game' };

/** The most rows that one window may request. */
export const windowCountMax = 200;
