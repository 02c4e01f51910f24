/**
 * A subscription: an async iterable that outlives connections. It ends when the reader leaves the loop, its signal aborts,
 * the client is closed, or the server ends it for good. In the last case the iterator throws the reason.
 *
 * The reader is the program that iterates. The owner is the client's engine: it sends the subscribe request, and passes on what the
 * server returns.
 *
 * A position is a point in the cluster's history of changes, from which a subscription can continue. If the position is too old, the
 * server resets the subscription: it sends the whole present state instead.
 */
import { FuturestoreError } from '../protocol/index.ts';
import type { Failure, Position, Push, RequestBody, SubscriptionStart } from '../protocol/index.ts';
import { Backpressure } from './backpressure.ts';
import { ChangeBuffer } from './change-buffer.ts';
import type { SubscriptionEvent } from './change-buffer.ts';
import { CancelledError } from './base/index.ts';
import { listenForAbort, stopListening } from './signals.ts';
import type { Timed } from './base/index.ts';

const noRequest = 0;

export interface SubscriptionOwner {
  /** Subscribes again, from the subscription's position. */
  resubscribe(subscription: Subscription): void;
  /** Cancels the subscription at the server. `isFinal`: it will not be subscribed again. */
  unsubscribe(subscription: Subscription, isFinal: boolean): void;
  /** Returns the event with its value decrypted, if the value is sealed. */
  opened(event: SubscriptionEvent): SubscriptionEvent | Promise<SubscriptionEvent>;
  now(): number;
}

/** A mirror. Its subscription reports `caught_up` each time that the changes so far add up to the exact state of a revision, and only then. */
export interface SubscriptionWatcher {
  /** `isExact` has become false. */
  fellBehind(): void;
  ended(): void;
}

type Phase =
  /** Not subscribed on the present connection. */
  | { readonly kind: 'detached' }
  | { readonly kind: 'requested'; readonly request: number }
  | { readonly kind: 'catching_up'; readonly request: number }
  | { readonly kind: 'live'; readonly request: number }
  /** The buffer is full, so the subscription was cancelled at the server for now. */
  | { readonly kind: 'suspended' }
  /** The subscription has ended. `error` is thrown when the reader has taken everything. */
  | { readonly kind: 'over'; readonly error: FuturestoreError | undefined };

type NextResult = IteratorResult<SubscriptionEvent, undefined>;

/** A call of `next` that has no result yet. */
interface NextCall {
  resolve(result: NextResult | Promise<NextResult>): void;
  reject(error: FuturestoreError): void;
}

export class Subscription implements AsyncIterableIterator<SubscriptionEvent, undefined>, Timed {
  readonly patterns: readonly string[];
  readonly #start: SubscriptionStart;
  readonly #owner: SubscriptionOwner;
  readonly #signal: AbortSignal | undefined;
  readonly #watcher: SubscriptionWatcher | undefined;
  readonly #buffer: ChangeBuffer;
  readonly #backpressure = new Backpressure();
  readonly #nextCalls: NextCall[] = [];
  #phase: Phase = { kind: 'detached' };
  #isExact = false;
  #hasReportedCaughtUp = false;
  /** Which sensitive values the servers have shown, and whether that has mattered since the start or the last reset. */
  #visibility: string | undefined;
  #hasSensitiveKeys = false;
  /** The reader has ended the subscription, so it does not want what is still in the buffer. */
  #hasReaderLeft = false;
  /** How often the server has refused it since the last push. */
  retries = 0;
  /** The subscription is its own retry timer (`Timed`). The client's timer heap maintains these two fields, and calls `due`. */
  dueAtMs = 0;
  heapIndex = -1;

  constructor(
    patterns: readonly string[],
    start: SubscriptionStart,
    owner: SubscriptionOwner,
    signal: AbortSignal | undefined,
    watcher?: SubscriptionWatcher,
  ) {
    this.patterns = patterns;
    this.#start = start;
    this.#owner = owner;
    this.#signal = signal;
    this.#watcher = watcher;
    this.#buffer = new ChangeBuffer(
      start.kind === 'after' ? start.position : undefined,
      () => owner.now(),
      watcher !== undefined,
    );
    listenForAbort(signal, this);
  }

  /**
   * Where to continue later, also in another process: pass it as `from`. The reader has everything up to this position, and
   * nothing after it. Undefined until the server has said where the subscription starts.
   */
  get position(): Position | undefined {
    return this.#buffer.readerPosition;
  }

  /**
   * The reader has everything that the connected server has. False while there is no connection, while the subscription
   * catches up, and while the reader is behind.
   */
  get isCurrent(): boolean {
    return this.#phase.kind === 'live' && this.#buffer.isEmpty && !this.#buffer.hasSkippedKeys;
  }

  // ---- called by the owner

  /** The server is known to have sent exactly one revision's state, and still sends changes. */
  get isExact(): boolean {
    return this.#isExact;
  }

  /** The id of its request on the present connection. 0: it is not subscribed there. */
  get request(): number {
    const phase = this.#phase;
    return phase.kind === 'requested' || phase.kind === 'catching_up' || phase.kind === 'live'
      ? phase.request
      : noRequest;
  }

  /** Whether it should be subscribed as soon as there is a connection. */
  get wanting(): boolean {
    return this.#phase.kind === 'detached';
  }

  /** Starts an attempt to subscribe. The owner must send the returned body with this request id. */
  body(requestId: number): RequestBody {
    this.#phase = { kind: 'requested', request: requestId };
    const position = this.#buffer.receivedPosition;
    const start: SubscriptionStart = position === undefined ? this.#start : { kind: 'after', position };
    return { kind: 'subscribe', patterns: this.patterns, start };
  }

  /** The connection was lost, or the server refused the subscription for now. */
  detach(): void {
    if (this.request !== noRequest) this.#phase = { kind: 'detached' };
    this.#setExact(false);
  }

  /** The server may have lost its majority. The subscription still takes its changes, but is not current until one arrives. */
  doubt(): void {
    if (this.#phase.kind !== 'live') return;
    this.#phase = { kind: 'catching_up', request: this.#phase.request };
    this.#setExact(false);
  }

  /** Whether the reader may lack a value that it can now see, or have one that is now withheld. */
  isOutdatedBy(visibility: string | undefined): boolean {
    return this.#hasSensitiveKeys && visibility !== this.#visibility;
  }

  /** The server has accepted the request. `reset`: it cannot continue from the requested position, and sends the present state instead. */
  subscribed(position: Position, reset: boolean, visibility?: string): void {
    if (this.#phase.kind !== 'requested') return;
    this.#phase = { kind: 'catching_up', request: this.#phase.request };
    this.#visibility = visibility;
    if (reset) {
      this.#hasSensitiveKeys = false;
      this.#hasReportedCaughtUp = false;
      this.#backpressure.onReset();
      this.#buffer.markStarted(position, 'reset');
    } else {
      const startsWithPresentState =
        this.#start.kind === 'present_state' && this.#buffer.receivedPosition === undefined;
      this.#buffer.markStarted(position, startsWithPresentState ? 'present_state' : 'continued');
    }
    this.#answerNextCalls();
  }

  /** Buffers changes, and suspends the subscription if the buffer is then full. */
  pushed(push: Push): void {
    const phase = this.#phase;
    if (phase.kind !== 'catching_up' && phase.kind !== 'live') return;
    this.retries = 0;
    this.#hasSensitiveKeys ||= push.changes.some(
      (change) => change.kind === 'future' && change.future.sensitive,
    );
    this.#buffer.add(push.changes, push.revision);
    const isExact = push.catchingUpTo === undefined && push.ended === undefined;
    const hasAllKeys = push.caughtUp || isExact || push.catchingUpTo === push.revision;
    if (hasAllKeys) this.#becomeLive(phase.request);
    else this.#catchUp(phase.request, push);
    this.#setExact(isExact);
    this.#answerNextCalls();
    if (this.#backpressure.mustSuspend(this.#buffer)) this.#suspend();
  }

  #becomeLive(request: number): void {
    if (this.#phase.kind === 'live') return;
    this.#phase = { kind: 'live', request };
    // The reader gets a "caught up" event after the start and after a reset, but not after each reconnect.
    if (!this.#hasReportedCaughtUp && this.#watcher === undefined) this.#buffer.markCaughtUp();
    this.#hasReportedCaughtUp = true;
    this.#backpressure.onCaughtUp();
  }

  #catchUp(request: number, push: Push): void {
    this.#phase = { kind: 'catching_up', request };
    this.#backpressure.onCatchingUp(push);
  }

  #setExact(isExact: boolean): void {
    this.#isExact = isExact;
    if (!isExact) this.#watcher?.fellBehind();
    else if (this.#watcher !== undefined) this.#buffer.markCaughtUp();
  }

  #suspend(): void {
    if (this.#phase.kind !== 'live') this.#backpressure.onCatchUpInterrupted();
    this.#owner.unsubscribe(this, /* isFinal */ false);
    this.#phase = { kind: 'suspended' };
    this.#setExact(false);
  }

  /** A heartbeat: if the subscription has caught up, it has everything up to this revision. */
  heard(heartbeatRevision: number): void {
    if (this.#phase.kind !== 'live') return;
    this.#buffer.add([], heartbeatRevision);
    this.#setExact(true);
    this.#answerNextCalls();
  }

  /** Ends the subscription. An error is thrown when the reader has taken everything that was received. */
  end(error: FuturestoreError | undefined): void {
    if (this.#phase.kind === 'over') return;
    this.#phase = { kind: 'over', error };
    stopListening(this.#signal, this);
    this.#setExact(false);
    this.#watcher?.ended();
    this.#answerNextCalls();
  }

  failed(failure: Failure): void {
    this.end(new FuturestoreError(failure.code, failure.message));
  }

  // ---- called by the timers, the abort signal and the reader

  /** Called by the timers, when the pause after a refusal is over. */
  due(): void {
    if (this.#phase.kind === 'detached') this.#owner.resubscribe(this);
  }

  /** Called by the abort signal. */
  handleEvent(): void {
    this.#endByReader(
      new CancelledError(
        'the subscription was cancelled by its signal',
        /* mayHaveHappened */ false,
        this.#signal?.reason,
      ),
    );
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  /** Ends the subscription. Called by JavaScript when a `for await` loop is left. */
  return(): Promise<IteratorResult<SubscriptionEvent, undefined>> {
    this.#endByReader(undefined);
    return Promise.resolve({ done: true, value: undefined });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  next(): Promise<IteratorResult<SubscriptionEvent, undefined>> {
    return new Promise((resolve, reject) => {
      this.#nextCalls.push({ resolve, reject });
      this.#answerNextCalls();
    });
  }

  #endByReader(error: FuturestoreError | undefined): void {
    if (this.#phase.kind === 'over') return;
    this.#hasReaderLeft = true;
    this.#owner.unsubscribe(this, /* isFinal */ true);
    this.end(error);
  }

  /** Answers the waiting calls of `next` in order, as far as there are events. Resumes a suspended subscription if that has made room. */
  #answerNextCalls(): void {
    let answeredCount = 0;
    for (;;) {
      if (this.#buffer.isCaughtUpPostponed && this.#phase.kind === 'live') this.#buffer.markCaughtUp();
      const nextCall = this.#nextCalls[answeredCount];
      if (nextCall === undefined) break;
      const event = this.#hasReaderLeft ? undefined : this.#buffer.shift();
      if (event !== undefined) this.#handOut(event, nextCall);
      else if (this.#phase.kind === 'over') this.#reportEnd(nextCall);
      else break;
      answeredCount += 1;
    }
    if (answeredCount > 0) this.#nextCalls.splice(0, answeredCount);
    if (this.#phase.kind === 'suspended' && this.#backpressure.mayResume(this.#buffer)) {
      this.#phase = { kind: 'detached' };
      this.#owner.resubscribe(this);
    }
  }

  #handOut(event: SubscriptionEvent, nextCall: NextCall): void {
    const decrypted = this.#owner.opened(event);
    nextCall.resolve(
      decrypted instanceof Promise
        ? decrypted.then((value) => ({ done: false, value }))
        : { done: false, value: decrypted },
    );
  }

  #reportEnd(nextCall: NextCall): void {
    if (this.#phase.kind !== 'over') return;
    const { error } = this.#phase;
    // The error is thrown once. After that, the iterator is done.
    this.#phase = { kind: 'over', error: undefined };
    if (error === undefined) nextCall.resolve({ done: true, value: undefined });
    else nextCall.reject(error);
  }
}
