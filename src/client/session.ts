/**
 * The idempotency session. The cluster remembers the answers to its writes, so a write that is sent twice is applied once. The client
 * chooses the session's id, opens the session before its first write, and resumes it on every later connection. The cluster forgets a
 * session whose client has been disconnected for the grace period (`graceMs`).
 *
 * `open_session` without `resume` creates the session if it does not exist. That could apply a write twice:
 * 1. Such a request is delayed. The client sends it again, with the same id, because another id would look like another agent.
 * 2. A write is applied, but its answer is lost. The client stays disconnected, and the cluster forgets the session.
 * 3. The delayed request recreates the session, without its answers. The client resumes it, and resends the write.
 *
 * Two rules prevent this. No write is sent before the server has confirmed the session. And if its creation was requested more than once,
 * no write is resent unless the session is resumed within half of the grace period.
 */
import { strict as assert } from 'node:assert';
import type { FuturestoreError, RequestBody } from '../protocol/index.ts';

/**
 * An idempotency session that outlives this process, for programs that keep a record of their writes. It is opened with the
 * connection and never closed, and a later process resumes it by its id. Its writes have names (`WriteOptions.name`).
 */
export interface LastingSession {
  /** The id that an earlier process got from `opened`. Absent: a new session is made. */
  readonly id?: string;
  /** Refuses writes without a name. Such a write would use up a sequence number that the program's own record still holds free. */
  readonly onlyNamedWrites?: boolean;
  /** Called when the session is open, also after each reconnect. From now on, writes in this session can have names. */
  opened(id: string): void;
  /** The session has expired or was refused. Its unanswered writes may have happened. A new session is opened. */
  lost(id: string, why: FuturestoreError): void;
}

interface Identity {
  /** 32 lower-case hex digits. */
  readonly id: string;
  /** The cluster has confirmed that the session exists. Before that, no write is sent in it. */
  readonly confirmed: boolean;
  /** How often `open_session` was sent without `resume`. */
  readonly createRequests: number;
}

export type SessionState =
  /** No write was made yet, or the session was lost. */
  | { readonly kind: 'absent' }
  /** There is a session, but it is not open on the present connection. */
  | { readonly kind: 'detached'; readonly identity: Identity }
  | { readonly kind: 'opening'; readonly identity: Identity; readonly request: number }
  /** The server could not open the session. The client will try again. */
  | { readonly kind: 'retrying'; readonly identity: Identity }
  /** The session is open on the present connection, so writes may be sent. */
  | { readonly kind: 'attached'; readonly identity: Identity };

type OpenSession = Extract<RequestBody, { kind: 'open_session' }>;

export class Session {
  readonly #graceMs: number;
  readonly #newId: () => string;
  #state: SessionState = { kind: 'absent' };
  #nextSequence = 1;
  /** When the session was last open. Attempts to resume it do not count, because the cluster may not have seen them. */
  #lastAttachedMs = 0;

  /** `resumedId`: the id of a session that an earlier process opened, to be resumed. */
  constructor(graceMs: number, newId: () => string, resumedId?: string) {
    this.#graceMs = graceMs;
    this.#newId = newId;
    if (resumedId !== undefined)
      this.#state = { kind: 'detached', identity: { id: resumedId, confirmed: true, createRequests: 0 } };
  }

  get state(): SessionState {
    return this.#state;
  }

  /** Undefined: there is no session. */
  get id(): string | undefined {
    return this.#state.kind === 'absent' ? undefined : this.#state.identity.id;
  }

  /** The id of the session in which the next write is sent. If there is none, its id is chosen now, and it is opened with the next frame. */
  reserve(): string {
    if (this.#state.kind === 'absent') this.#state = { kind: 'detached', identity: this.#newIdentity() };
    return this.#state.identity.id;
  }

  #newIdentity(): Identity {
    this.#nextSequence = 1;
    return { id: this.#newId(), confirmed: false, createRequests: 0 };
  }

  /** Whether writes may be sent on the present connection. */
  get mayWrite(): boolean {
    return this.#state.kind === 'attached';
  }

  /** The sequence number of the next write. */
  get nextSequence(): number {
    return this.#nextSequence;
  }

  /** Assigns a write its sequence number: the next one, or the one that the caller has `chosen`. */
  takeSequence(chosen = this.#nextSequence): number {
    this.#nextSequence = Math.max(this.#nextSequence, chosen + 1);
    return chosen;
  }

  /** Whether a delayed `open_session` may have recreated the session without its answers. See the file header. */
  mayHaveLostAnswers(nowMs: number): boolean {
    const state = this.#state;
    if (state.kind === 'absent' || state.kind === 'attached') return false;
    const { confirmed, createRequests } = state.identity;
    return confirmed && createRequests > 1 && nowMs - this.#lastAttachedMs >= this.#graceMs / 2;
  }

  /** Returns the request that opens the session on this connection, or undefined if none is needed. `request` is its id. */
  open(request: number, hasWrites: boolean): OpenSession | undefined {
    const state = this.#state;
    switch (state.kind) {
      case 'absent':
        return hasWrites ? this.#startOpening(this.#newIdentity(), request) : undefined;
      case 'detached':
      case 'retrying':
        return this.#startOpening(state.identity, request);
      case 'opening':
      case 'attached':
        return undefined;
      default:
        return state satisfies never;
    }
  }

  #startOpening(before: Identity, request: number): OpenSession {
    const identity = before.confirmed ? before : { ...before, createRequests: before.createRequests + 1 };
    this.#state = { kind: 'opening', identity, request };
    return { kind: 'open_session', session: identity.id, graceMs: this.#graceMs, resume: identity.confirmed };
  }

  opened(): void {
    const state = this.#state;
    assert(state.kind === 'opening', `a session that is ${state.kind} cannot have been opened`);
    this.#state = { kind: 'attached', identity: { ...state.identity, confirmed: true } };
  }

  /** The server could not open the session, and the client will try again. */
  postponed(): void {
    const state = this.#state;
    assert(state.kind === 'opening', `a session that is ${state.kind} cannot be postponed`);
    this.#state = { kind: 'retrying', identity: state.identity };
  }

  /** The connection was lost, or another one takes over. */
  detached(nowMs: number): void {
    const state = this.#state;
    if (state.kind === 'absent' || state.kind === 'detached') return;
    if (state.kind === 'attached') this.#lastAttachedMs = nowMs;
    this.#state = { kind: 'detached', identity: state.identity };
  }

  /** The session is given up. The next write opens a new one. */
  lost(): void {
    this.#state = { kind: 'absent' };
  }
}
