/** The interface between the local server and its data source: a cluster or a token game. */
import type { ActionRequest, GameMove, Line, Topic, View } from '../models/index.ts';

export type Shown = View | { readonly kind: 'not-shown'; readonly reason: string };

/** A topic that somebody looks at. */
export interface Followed {
  /** Undefined: not known yet. */
  view(): Shown | undefined;
  close(): void;
}

export interface Source {
  readonly principal: string;
  /** '' if nobody has named the cluster, or if there is none. */
  readonly clusterName: string;
  readonly line: Line;
  /** Cluster time. */
  nowMs(): number;
  follow(topic: Topic): Followed;
  /** What was done, as a sentence. Rejects with a FuturestoreError, or another one whose message is for people. */
  act(request: ActionRequest): Promise<string>;
  /** Only a token game has moves. */
  play?(move: GameMove): void;
  /** Calls back whenever something may have changed. Returns how to end that. */
  watch(changed: () => void): () => void;
}
