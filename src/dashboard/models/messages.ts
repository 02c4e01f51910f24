/**
 * The protocol between the page and the local server: JSON messages over one WebSocket at `/live`.
 *
 * The page first sends `hello`, and the server answers `welcome` or `refused`. The page then subscribes to topics. For each, it receives
 * the whole view once, and then only changes.
 */
import type { Patch } from './changes.ts';
import type { GameMove } from './net-game.ts';
import type { ActionOutcome, ActionRequest } from './parts.ts';
import type { Topic } from './topics.ts';
import type { View } from './views.ts';

export const livePath = '/live';

/** A link is `http://127.0.0.1:PORT/#link=SECRET`. The page takes the secret from the address before it does anything else. */
export const linkPrefix = '#link=';

export type PageMessage =
  /** `link`: from the fragment of a new link. `session`: from an earlier `welcome`, kept by the browser for this origin. */
  | { readonly kind: 'hello'; readonly link: string; readonly session?: string }
  | { readonly kind: 'hello'; readonly session: string }
  /** `id` is chosen by the page. The same id again replaces the topic, for example when a list is scrolled. */
  | { readonly kind: 'follow'; readonly id: number; readonly topic: Topic }
  | { readonly kind: 'leave'; readonly id: number }
  /** `seenWarnings`: those that the dialog shows. Any other keeps a run from starting. */
  | {
      readonly kind: 'act';
      readonly id: number;
      readonly request: ActionRequest;
      readonly seenWarnings?: readonly string[];
    }
  /** A move in a token game. Its result arrives as a change to the view. */
  | { readonly kind: 'play'; readonly move: GameMove };

/** Whether the views are current. */
export interface ConnectionStatus {
  /** When a leader last confirmed them, if one ever has. It is sent every few seconds, so that the page notices a silent server. */
  readonly confirmedAtMs?: number | undefined;
  /** Why they are out of date, in sentences. Absent while they are current. */
  readonly problem?: string | undefined;
}

export type ServerMessage =
  | {
      readonly kind: 'welcome';
      readonly session: string;
      /** Tells a console's logins apart. It is no secret. */
      readonly login?: string;
      /** The viewer, such as 'operators:admin'. */
      readonly principal: string;
      /** Empty if the cluster has no name. */
      readonly clusterName: string;
      /** The command that starts the local server again, at the same address. Empty in a console. */
      readonly restart: string;
      /** The hash of the page's files. */
      readonly version: string;
    }
  /** The link or session is not valid. `login`: a console's login page, to redirect to. */
  | { readonly kind: 'refused'; readonly reason: string; readonly advice: string; readonly login?: string }
  /** A console cannot check the session now. The page tries again. */
  | { readonly kind: 'unavailable'; readonly reason: string }
  /** The connection status. `nowMs` is the cluster time of this message, so that ages do not depend on the browser's clock. */
  | { readonly kind: 'line'; readonly nowMs: number; readonly line: ConnectionStatus }
  | { readonly kind: 'view'; readonly id: number; readonly nowMs: number; readonly view: View }
  | { readonly kind: 'changes'; readonly id: number; readonly nowMs: number; readonly patch: Patch }
  /** The topic is invalid, or the viewer may not see it. */
  | { readonly kind: 'not-shown'; readonly id: number; readonly reason: string }
  | ({ readonly kind: 'done'; readonly id: number } & ActionOutcome)
  | { readonly kind: 'failed'; readonly id: number; readonly reason: string };
