/**
 * The interface between the local server and its data source: a cluster or a token game.
 *
 * A topic names the data that a page subscribes to, and a view is that data. The token game is the Petri net simulator.
 */
import type {
  ActionOutcome,
  ActionRequest,
  GameMove,
  ConnectionStatus,
  Topic,
  View,
} from '../models/index.ts';

export type ViewResult = View | { readonly kind: 'not-shown'; readonly reason: string };

/** A topic that a page is showing. */
export interface TopicSubscription {
  /** Undefined: not known yet. */
  view(): ViewResult | undefined;
  close(): void;
}

export interface Source {
  readonly principal: string;
  /** Empty if there is no cluster, or it has no name. */
  readonly clusterName: string;
  readonly connectionStatus: ConnectionStatus;
  /** Cluster time. */
  nowMs(): number;
  follow(topic: Topic): TopicSubscription;
  /** Performs an action. An error's message is shown to the user. With `seenWarnings`, any other warning keeps a run from starting. */
  act(request: ActionRequest, seenWarnings?: readonly string[]): Promise<ActionOutcome>;
  /** Only a token game has moves. */
  play?(move: GameMove): void;
  /** Calls back whenever something may have changed. Returns a function that unsubscribes. */
  watch(changed: () => void): () => void;
}
