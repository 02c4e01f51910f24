/**
 * Tracks the session of one connection, which has at most one at a time.
 *
 * Each request in flight has a numeric tag. `open_session` has `requestTags.opening`, and requests within a session have that session's
 * tag. So a late answer for one session cannot end the next.
 *
 * To detach a session is to record in the log that it has no connection, which starts its grace period.
 */
import type { ErrorCode } from '../../../protocol/index.ts';
import { firstSessionTag, requestTags } from './requests-in-flight.ts';

/** The session's state, as far as the log has confirmed it. */
export type SessionStatus =
  | { readonly kind: 'none' }
  /** It is not known yet whether the session was opened or resumed. */
  | { readonly kind: 'opening' }
  | { readonly kind: 'opened'; readonly session: string };

export class AgentSession {
  /** The session that the client has asked to open. Undefined once it is closed or has expired. */
  #requestedId: string | undefined;
  /** `open_session` has failed, but may have reached the log nevertheless. The client may open the same session again. */
  #hasOpenFailed = false;
  /** Increases with each session of this connection. */
  #tag = firstSessionTag;
  #mustRetryOpen = false;

  /** The session that requests can use, even while it is being opened. Without one, requests that need a session are refused. */
  get id(): string | undefined {
    return this.#hasOpenFailed ? undefined : this.#requestedId;
  }

  /** Tags the session's in-flight requests. */
  get tag(): number {
    return this.#tag;
  }

  /** The session to detach when the connection ends, even if `open_session` has failed. */
  get idToDetach(): string | undefined {
    return this.#requestedId;
  }

  /** The client was asked to retry opening its session, so requests that it had already sent for it are not protocol errors. */
  get mustRetryOpen(): boolean {
    return this.#mustRetryOpen;
  }

  markOpenForRetry(): void {
    this.#mustRetryOpen = true;
  }

  /** Why this session cannot be opened; undefined if it can. */
  refusalToOpen(session: string): string | undefined {
    if (this.id !== undefined)
      return 'this connection already has a session: close it first (close_session), or reconnect';
    if (this.#requestedId !== undefined && this.#requestedId !== session)
      return 'it is not known whether the previous session was opened: open the same one again, or reconnect';
    return undefined;
  }

  /** `isOpening`: an `open_session` request is in flight. */
  status(isOpening: boolean): SessionStatus {
    if (this.#requestedId === undefined) return { kind: 'none' };
    const isInDoubt = isOpening || this.#hasOpenFailed;
    return isInDoubt ? { kind: 'opening' } : { kind: 'opened', session: this.#requestedId };
  }

  /** Records that the client has requested this session. */
  open(session: string): void {
    this.#mustRetryOpen = false;
    this.#hasOpenFailed = false;
    this.#requestedId = session;
    this.#tag += 1;
  }

  /** The server has closed a session. `tag`: the tag of the close request. */
  closed(tag: number): void {
    if (tag === this.#tag) this.#requestedId = undefined;
  }

  /** The request with this tag has failed. `isOpening`: an `open_session` request is in flight. */
  failed(tag: number, code: ErrorCode, isOpening: boolean): void {
    const hasExpired = code === 'SESSION_EXPIRED';
    if (tag === requestTags.opening) {
      if (hasExpired) this.#requestedId = undefined;
      else this.#hasOpenFailed = true;
      return;
    }
    // A write can be answered before `open_session` is. Only the answer to `open_session` then decides about the session.
    if (isOpening) return;
    if (hasExpired && tag === this.#tag) this.#requestedId = undefined;
  }
}
