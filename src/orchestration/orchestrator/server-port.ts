/**
 * The interfaces through which the orchestrator uses the server that hosts it. They are declared here, because orchestration must not
 * import the store.
 *
 * The orchestrator acts like a gateway with numbered client connections: it submits requests, sends notices (which get no answer), and
 * receives events.
 */
import type { AnswerBody, Change, Failure, RequestOf } from '../../protocol/index.ts';
import type { PolicyDocument, Principal } from '../../protocol/scopes/index.ts';

export interface Timer {
  readonly cancel: () => void;
}

export interface Environment {
  /** Milliseconds since an arbitrary start. It never goes backwards. */
  monotonicMs(): number;
  randomBytes(count: number): Uint8Array;
  /** Runs the callback after all input that has already arrived. */
  defer(callback: () => void): void;
  setTimer(delayMs: number, callback: () => void): Timer;
}

export interface Logger {
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  /** For a bug in the orchestrator, or a record that makes it throw. */
  error(fields: object, message: string): void;
}

interface SessionFields {
  readonly session: string;
  /** Who is named as the producer of what the session writes. */
  readonly principal: string;
}

export type ServerRequestBody =
  | RequestOf<'subscribe' | 'get' | 'list' | 'clock'>
  | (SessionFields & {
      readonly kind: 'session_open';
      readonly graceMs: number;
      readonly resume: boolean;
      /** The identity whose permissions apply to the session's writes. It can differ from the producer. */
      readonly subject: { readonly principal: Principal; readonly credential: Principal };
    })
  | (SessionFields & RequestOf<'write'> & { readonly author?: string; readonly byServer?: true });

/** The orchestrator chooses the connection numbers, and never reuses one. */
export type ServerRequest = ServerRequestBody & { readonly connection: number; readonly request: number };

export type ServerNotice =
  /** This many bytes of changes were processed, so the server may send more. */
  | { readonly kind: 'delivered'; readonly connection: number; readonly bytes: number }
  | { readonly kind: 'closed'; readonly connection: number; readonly session: string | undefined };

export type ServerEvent =
  | { readonly kind: 'status'; readonly status: Leadership }
  /** New policies. Undefined: the policy file still applies. */
  | { readonly kind: 'access'; readonly document: PolicyDocument | undefined }
  | {
      readonly kind: 'answer';
      readonly connection: number;
      readonly request: number;
      readonly body: AnswerBody;
    }
  | {
      readonly kind: 'push';
      readonly connection: number;
      readonly changes: readonly { readonly change: Change }[];
      /** These changes complete the initial state. */
      readonly caughtUp: boolean;
      /** All changes up to this one have been reported. */
      readonly revision: number;
      readonly bytes: number;
    }
  /** A subscription has ended. */
  | { readonly kind: 'ended'; readonly connection: number; readonly failure: Failure }
  /** Events for real gateways, which the orchestrator ignores. */
  | {
      readonly kind:
        'progress' | 'ticket_keys' | 'sessions_opened' | 'session_detached' | 'names_wanted' | 'stream';
    };

export interface Leadership {
  /** Set if the server leads. */
  readonly leading?: true;
}

export interface ServerPort {
  submit(requests: readonly ServerRequest[]): void;
  notify(notices: readonly ServerNotice[]): void;
  /** The current status. Updates arrive as events. */
  readonly status: Leadership;
}

/** Receives the server's events. */
export interface ServerListener<Event = ServerEvent> {
  /** How many agents are connected through this listener. */
  readonly connections: number;
  /** It must not call the server, except for `notify`. */
  deliver(events: readonly Event[]): void;
}
