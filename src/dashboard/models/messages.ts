/**
 * The protocol between the page and the local server: JSON messages over one WebSocket at `/live`.
 *
 * The page first sends `hello`, and the server answers `welcome` or `refused`. The page then subscribes to topics. For each, it receives
 * the whole view once, and then only changes.
 */
import type { Patch } from './changes.ts';
import type { GameMove } from './net-game.ts';
import type { ActionRequest } from './parts.ts';
import type { Topic } from './topics.ts';
import type { View } from './views.ts';

export const livePath = '/live';

/** A link is `http://127.0.0.1:PORT/#link=SECRET`. The page takes the secret from the address before it does anything else. */
export const linkPrefix = '#link=';

export type PageMessage =
  /** `link`: from the fragment of a new link. `session`: from an earlier `welcome`, kept by the browser for this origin. */
  | { readonly kind: 'hello'; readonly link: string }
  | { readonly kind: 'hello'; readonly session: string }
  /** `id` is chosen by the page. The same id again replaces the topic, for example when a list is scrolled. */
  | { readonly kind: 'follow'; readonly id: number; readonly topic: Topic }
  | { readonly kind: 'leave'; readonly id: number }
  | { readonly kind: 'act'; readonly id: number; readonly request: ActionRequest }
  /** In a token game. The view of the game says what came of it. */
  | { readonly kind: 'play'; readonly move: GameMove };

/** The connection of the local server with the cluster. */
export type Line =
  | { readonly kind: 'live' }
  /** The views show how things were then. */
  | { readonly kind: 'cut'; readonly sinceMs: number; readonly reason: string };

export type ServerMessage =
  | {
      readonly kind: 'welcome';
      readonly session: string;
      /** Who looks: 'operators:admin'. */
      readonly principal: string;
      /** '' if nobody has named the cluster. */
      readonly clusterName: string;
      /** The command that starts the local server again, at the same address. Empty in a console. */
      readonly restart: string;
      /** Of the files of the page. */
      readonly version: string;
    }
  /** `advice` says what to do: the link was used before, or the dashboard was started anew. `login`: a console's page to go to instead. */
  | { readonly kind: 'refused'; readonly reason: string; readonly advice: string; readonly login?: string }
  /** `nowMs` is the cluster time of this message, so that ages can be shown without the clock of the browser. */
  | { readonly kind: 'line'; readonly nowMs: number; readonly line: Line }
  | { readonly kind: 'view'; readonly id: number; readonly nowMs: number; readonly view: View }
  | { readonly kind: 'changes'; readonly id: number; readonly nowMs: number; readonly patch: Patch }
  /** The viewer may not see the topic, or it makes no sense. */
  | { readonly kind: 'not-shown'; readonly id: number; readonly reason: string }
  | { readonly kind: 'done'; readonly id: number; readonly text: string }
  | { readonly kind: 'failed'; readonly id: number; readonly reason: string };
