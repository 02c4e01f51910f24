/**
 * Notices when the connected server shows that it reaches a majority, and asks it to if the client is stranded there.
 *
 * A stranded client's subscriptions are in doubt, but are not cancelled: a follower that cannot send to its peers still delivers changes,
 * and could not start them again.
 */
import type { AnswerBody, RequestBody } from '../protocol/index.ts';
import { CallbackTimer, type ClientEnvironment, type Timers } from './base/index.ts';
import { fullJitter, requestBackoff } from './connection/index.ts';
import type { RequestContent } from './requests.ts';
import type { Subscription } from './subscription.ts';

interface MajorityCheckParts {
  readonly environment: ClientEnvironment;
  readonly timers: Timers;
  readonly subscriptions: ReadonlySet<Subscription>;
  /** Sends a request of the client itself, and returns its id. */
  ask(body: RequestBody): number;
  /** Cancels the subscription at the server, and subscribes again. */
  restart(subscription: Subscription): void;
  shown(): void;
}

/** A waiting await is answered from the server's own state, so its answer shows nothing. */
function showsMajority(request: RequestBody | RequestContent, { kind }: AnswerBody): boolean {
  if (kind === 'got' || kind === 'listed') return !('stale' in request && request.stale);
  return kind === 'written' || kind === 'session_opened' || kind === 'subscribed' || kind === 'clock';
}

export class MajorityCheck {
  readonly #parts: MajorityCheckParts;
  readonly #doubted = new Set<Subscription>();
  readonly #retryTimer = new CallbackTimer(() => this.#ask());
  /** The latest request of a check that is in progress. */
  #question: number | undefined;
  #retries = 0;

  constructor(parts: MajorityCheckParts) {
    this.#parts = parts;
  }

  /** The server is silent or has sent the client away, and no other was found. */
  stranded(): void {
    for (const subscription of this.#parts.subscriptions) {
      if (!subscription.isCurrent) continue;
      subscription.doubt();
      this.#doubted.add(subscription);
    }
    if (this.#question === undefined) this.#ask();
  }

  #ask(): void {
    this.#question = this.#parts.ask({ kind: 'clock' });
  }

  /** Call it for each answer. */
  answered(id: number, request: RequestBody | RequestContent, body: AnswerBody): void {
    const { environment, timers, subscriptions } = this.#parts;
    if (showsMajority(request, body)) this.#parts.shown();
    if (id !== this.#question) return;
    if (body.kind === 'failed') {
      const waitMs = fullJitter(requestBackoff, this.#retries, environment.random());
      this.#retries += 1;
      timers.set(this.#retryTimer, environment.now() + waitMs + (body.failure.retryAfterMs ?? 0));
      return;
    }
    // Only a new start shows that a subscription without changes has missed none.
    for (const subscription of this.#doubted)
      if (subscriptions.has(subscription) && !subscription.isCurrent) this.#parts.restart(subscription);
    this.end();
  }

  /** Also call it when the link is lost. */
  end(): void {
    this.#parts.timers.clear(this.#retryTimer);
    this.#doubted.clear();
    this.#question = undefined;
    this.#retries = 0;
  }
}
