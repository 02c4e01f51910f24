/** Asks the servers whether the store has gone back, and then ends or restarts the requests that depend on its lost history. */
import { FuturestoreError } from '../protocol/index.ts';
import type { AnswerBody, ReceivedServerFrame, RequestBody, Welcome } from '../protocol/index.ts';
import { fullJitter, requestBackoff } from './connection/index.ts';
import type { ClientEnvironment, ClientLogger } from './base/index.ts';
import { isTransient } from './request-errors.ts';
import type { Pending, RequestContent } from './requests.ts';
import { Rewinds, type SeenStore } from './rewinds.ts';
import type { Subscription } from './subscription.ts';
import { CallbackTimer, type Timers } from './base/index.ts';

interface RecoveryParts {
  readonly environment: ClientEnvironment;
  readonly timers: Timers;
  readonly logger: ClientLogger | undefined;
  readonly pending: ReadonlySet<Pending>;
  readonly subscriptions: ReadonlySet<Subscription>;
  /** Sends a request of the client itself, whose answer must be passed to `answered`. */
  ask(body: RequestBody): void;
  /** Cancels the request at the server, and settles it. */
  fail(pending: Pending, error: FuturestoreError): void;
  /** Cancels the subscription at the server, and subscribes again. */
  restart(subscription: Subscription): void;
  /** Reports a rewind that was found after the welcome. */
  rewound(): void;
}

/** No cluster has this epoch, so every server answers a position in it with a reset. */
const noEpoch = 0;

const leastGenerationOf = ({ content }: Pending): number | undefined =>
  content.kind === 'await' ? content.leastGeneration : undefined;

const strandedAwaitError = (leastGeneration: number): FuturestoreError =>
  new FuturestoreError(
    'PRECONDITION_FAILED',
    `the store has gone back to a backup, so generation ${leastGeneration} may no longer be the one that this await is for: read the key again, and wait from its present generation`,
  );

export class RewindRecovery {
  readonly #parts: RecoveryParts;
  readonly #rewinds: Rewinds;
  /** The awaits and subscriptions that existed when the doubt arose, and have received no reset since. */
  readonly #suspectAwaits = new Set<Pending>();
  readonly #suspectSubscriptions = new Set<Subscription>();
  /** The subscriptions whose positions are from a lost history, or from other policies. The servers cannot tell. */
  readonly #lostPositions = new WeakSet<Subscription>();
  readonly #retryTimer = new CallbackTimer(() => this.#askForRevision());
  #retries = 0;

  constructor(parts: RecoveryParts, seen: SeenStore | undefined) {
    this.#parts = parts;
    this.#rewinds = new Rewinds(seen);
  }

  get count(): number {
    return this.#rewinds.count;
  }

  get seen(): SeenStore | undefined {
    return this.#rewinds.seen;
  }

  welcomed(server: Welcome): void {
    const { pending, subscriptions, timers } = this.#parts;
    const { count, isInDoubt: wasInDoubt } = this.#rewinds;
    this.#rewinds.welcomed(server);
    if (this.count > count) this.#log();
    if (!this.#rewinds.isInDoubt) return;
    if (!wasInDoubt || this.count > count) {
      for (const one of pending) if (leastGenerationOf(one) !== undefined) this.#suspectAwaits.add(one);
      for (const one of subscriptions) if (one.position !== undefined) this.#suspectSubscriptions.add(one);
    }
    timers.clear(this.#retryTimer);
    this.#retries = 0;
    this.#askForRevision();
  }

  linkLost(): void {
    this.#parts.timers.clear(this.#retryTimer);
  }

  #askForRevision(): void {
    if (this.#rewinds.isInDoubt) this.#parts.ask({ kind: 'clock' });
  }

  /** Call it for each answer, before the program gets it. `isOwn`: it is for a request of the client itself. */
  answered(request: RequestBody | RequestContent, body: AnswerBody, isOwn: boolean): void {
    if (!this.#rewinds.isInDoubt) return;
    if (body.kind === 'failed') {
      const isQuestion = isOwn && request.kind === 'clock';
      if (isQuestion && (isTransient(body.failure) || body.failure.code === 'TIMED_OUT')) this.#askLater();
    } else if (body.kind === 'clock' || body.kind === 'got' || body.kind === 'listed') {
      const isStale = 'stale' in request && request.stale;
      if (!isStale && body.revision !== undefined) this.#confirmed(body.revision);
    }
  }

  #askLater(): void {
    const { timers, environment } = this.#parts;
    const waitMs = fullJitter(requestBackoff, this.#retries, environment.random());
    this.#retries += 1;
    timers.set(this.#retryTimer, environment.now() + waitMs);
  }

  /** Call it for each frame, after its answers and pushes were handled. */
  received(frame: ReceivedServerFrame): void {
    this.#rewinds.received(frame);
  }

  /** Passes the server's answer to the subscription, unless other policies keep it from resuming. */
  subscribed(
    subscription: Subscription,
    { position, reset, visibility }: Extract<AnswerBody, { kind: 'subscribed' }>,
  ): void {
    if (reset) {
      this.#suspectSubscriptions.delete(subscription);
      this.#lostPositions.delete(subscription);
    } else if (subscription.isOutdatedBy(visibility)) return this.#forceReset(subscription);
    subscription.subscribed(position, reset, visibility);
  }

  #forceReset(subscription: Subscription): void {
    this.#lostPositions.add(subscription);
    this.#parts.restart(subscription);
  }

  /** The request to send for a subscription: its own, or one that forces a reset. */
  subscribeRequest(subscription: Subscription, body: RequestBody): RequestBody {
    if (!this.#lostPositions.has(subscription) || body.kind !== 'subscribe' || body.start.kind !== 'after')
      return body;
    return { ...body, start: { ...body.start, position: { ...body.start.position, epoch: noEpoch } } };
  }

  #confirmed(revision: number): void {
    const verdict = this.#rewinds.confirmed(revision);
    const awaits = [...this.#suspectAwaits];
    const subscriptions = [...this.#suspectSubscriptions];
    this.#suspectAwaits.clear();
    this.#suspectSubscriptions.clear();
    this.#parts.timers.clear(this.#retryTimer);
    if (verdict?.mayReuseNumbers === true)
      for (const one of awaits) this.#parts.fail(one, strandedAwaitError(leastGenerationOf(one) ?? 0));
    if (verdict?.isNewRewind !== true) return;
    for (const subscription of subscriptions) this.#forceReset(subscription);
    this.#log();
    this.#parts.rewound();
  }

  #log(): void {
    this.#parts.logger?.warn(
      { cluster: this.seen?.clusterId },
      'the store has gone back to a backup, or was replaced: writes that this client has seen may be lost',
    );
  }
}
