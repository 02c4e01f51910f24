/**
 * Queues the client's requests, packs them into frames, and tracks them until they are answered. A `Pending` is a request of the calling
 * program. A `ControlRequest` is one that the client makes for itself.
 *
 * The queues belong to the current link, one socket to a server, and are emptied when that link is lost.
 *
 * Each write gets the next sequence number of the session when it is first sent; until then its `sequence` is 0. The cluster remembers its
 * answers by these numbers, and a write keeps its number on the next link, so a resent write is applied only once.
 *
 * So the numbers follow the order of sending, and an urgent write can overtake the queued ones without disturbing them.
 */
import { Queue, TransientMap } from '../lib/collections/index.ts';
import {
  FuturestoreError,
  limits as protocolLimits,
  requestKinds,
  staleSnapshotLevel,
} from '../protocol/index.ts';
import type { ProtocolLimits, Request, RequestBody, Welcome } from '../protocol/index.ts';
import type { ClientEnvironment } from './base/index.ts';
import { PauseProbes } from './pause-probes.ts';
import { Pending, writeSessionLostError, requestBytesWith, tooLarge } from './requests.ts';
import type { RequestContent } from './requests.ts';
import type { Session } from './session.ts';
import type { Subscription } from './subscription.ts';
import { WriteBarriers } from './write-barriers.ts';
import { WriteWindow } from './write-window.ts';

/** The share of the requests in flight that may be awaits. They can wait for long, and must not block the others. */
const awaitsShare = 0.75;
/** How many of the requests in flight are reserved for cancels, subscriptions and the session. */
const controlReserve = 32;
/** While the window is limited, this many of the answers that a server remembers are reserved for urgent writes. */
const urgentReserve = 512;
/**
 * While the window is limited, a frame has this many bytes of writes at most, or else only one. A server reads a frame only when all of it has arrived, so a
 * long one would delay the renewal at its start, and its answers would make the link look fast.
 */
const pacedFrameBytes = 16 * 1024;
/** How many requests a server accepts in one frame. */
const requestsPerFrameMax = protocolLimits.requestsInFlightPerConnectionMax;

/** A request that the client itself makes, for its session, subscriptions, cancels or token. It belongs to one link. */
export interface ControlRequest {
  readonly request: Request;
  /** An upper bound of its encoded size. */
  readonly bytes: number;
  readonly subscription: Subscription | undefined;
}

export class Outbox {
  /** Unlike the queues, they outlast the link. */
  readonly barriers = new WriteBarriers();
  readonly window: WriteWindow;
  readonly probes = new PauseProbes();
  readonly #session: Session;
  /** Called with a request that can't be sent, and the reason. It must settle the request, which drops it from its queue. */
  readonly #refuse: (pending: Pending, error: FuturestoreError) => void;
  readonly #controls = new Queue<ControlRequest>();
  /** Those of the last link, in the order of their sequence numbers. Not even an urgent write overtakes them. */
  readonly #resentWrites = new Queue<Pending>();
  readonly #urgentWrites = new Queue<Pending>();
  /** Those that were refused for now. Behind a write that waits for a number, they would wait for their own answers. */
  readonly #repeatedWrites = new Queue<Pending>();
  readonly #writes = new Queue<Pending>();
  /** Urgent writes that are backing off. The others wait for them, or they would use up a rate limit again. */
  readonly #refusedUrgent = new Set<Pending>();
  readonly #otherRequests = new Queue<Pending>();
  readonly #awaits = new Queue<Pending>();
  readonly #inFlight = new TransientMap<number, Pending | ControlRequest>();
  /** Writes with a sequence number, in the order of these numbers. */
  readonly #unansweredWrites = new TransientMap<number, Pending>();
  #awaitsInFlight = 0;
  #nextId = 1;
  #limits: ProtocolLimits = defaultLimits;
  /** Undefined until the server's welcome has arrived on this link. */
  #serverLevel: number | undefined;

  constructor(
    session: Session,
    environment: ClientEnvironment,
    refuse: (pending: Pending, error: FuturestoreError) => void,
  ) {
    this.window = new WriteWindow(environment);
    this.#session = session;
    this.#refuse = refuse;
  }

  /** The limits of the server, or of the last one. */
  get limits(): ProtocolLimits {
    return this.#limits;
  }

  /** Call it when the server's welcome arrives. */
  welcomed(server: Welcome): void {
    this.#serverLevel = server.level ?? 1;
    this.#limits = server.limits;
  }

  /** Whether any request but an await is in flight. */
  get isAnswerDue(): boolean {
    return this.#inFlight.size > this.#awaitsInFlight;
  }

  get hasWrites(): boolean {
    const queues = [this.#writes, this.#resentWrites, this.#urgentWrites, this.#repeatedWrites];
    return queues.some((queue) => firstQueued(queue) !== undefined);
  }

  /** The writes that were sent in the present session and have no answer yet, in the order of their sequence numbers. */
  get unansweredWrites(): readonly Pending[] {
    return [...this.#unansweredWrites.values()];
  }

  /** A new request id. No id is used twice, not even on another link, so that a late answer cannot be mistaken. */
  takeId(): number {
    const id = this.#nextId;
    this.#nextId += 1;
    return id;
  }

  enqueue(pending: Pending): void {
    if (pending.isUrgent) this.#refusedUrgent.delete(pending);
    this.#queueOf(pending).push(pending);
  }

  /** Queues the waiting requests for a new link. */
  enqueueAll(requests: Iterable<Pending>): void {
    for (const write of this.#unansweredWrites.values()) {
      if (write.phase !== 'queued') continue;
      // Refused writes have left the window, so there can be too many for a renewal to wait for.
      if (this.window.isLimited && !write.answerLost) this.enqueue(write);
      else this.#resentWrites.push(write);
    }
    for (const pending of requests)
      if (pending.phase === 'queued' && pending.sequence === 0) this.enqueue(pending);
  }

  /** Queues a control request, and returns its id. */
  control(body: RequestBody): number {
    const id = this.takeId();
    this.#controls.push({
      request: { id, body },
      bytes: requestBytesWith(textsOf(body)),
      subscription: undefined,
    });
    return id;
  }

  /** `adapt` may change the subscription's request. */
  subscribe(subscription: Subscription, adapt = (body: RequestBody): RequestBody => body): number {
    const id = this.takeId();
    const body = adapt(subscription.body(id));
    this.#controls.push({
      request: { id, body },
      bytes: requestBytesWith(subscription.patterns),
      subscription,
    });
    return id;
  }

  /**
   * Call it when the link is lost. Empties the queues, and marks the requests in flight as `queued`. The owner of this outbox enqueues them
   * again for the next link.
   */
  clear(): void {
    this.#serverLevel = undefined;
    this.#controls.clear();
    this.#resentWrites.clear();
    this.#urgentWrites.clear();
    this.#refusedUrgent.clear();
    this.#repeatedWrites.clear();
    this.#writes.clear();
    this.window.clear();
    this.probes.clear();
    this.#otherRequests.clear();
    this.#awaits.clear();
    for (const request of this.#inFlight.values()) {
      if (!(request instanceof Pending) || request.phase !== 'in_flight') continue;
      request.phase = 'queued';
      request.answerLost = true;
    }
    this.#inFlight.clear();
    this.#awaitsInFlight = 0;
  }

  /** The request with this id, which has now been answered. Undefined: there is none. */
  takeAnswered(id: number): Pending | ControlRequest | undefined {
    const request = this.#inFlight.get(id);
    if (request === undefined) return undefined;
    this.#inFlight.delete(id);
    if (!(request instanceof Pending)) return request;
    if (request.content.kind === 'await') this.#awaitsInFlight -= 1;
    this.window.answered(id);
    // Unless the answer is a temporary refusal, `forget` follows at once.
    if (request.isUrgent && request.phase !== 'done') this.#refusedUrgent.add(request);
    return request;
  }

  /** Call it when the request has settled. A write then no longer counts as unanswered. */
  forget(pending: Pending): void {
    if (pending.sequence !== 0) this.#unansweredWrites.delete(pending.sequence);
    if (pending.isUrgent) this.#refusedUrgent.delete(pending);
  }

  /** Fills the next frame: first `openSession`, which opens the session, then controls, writes, other requests, and awaits. */
  nextRequests(openSession: Request | undefined, bytesMax: number, nowMs: number): readonly Request[] {
    const requests: Request[] = [];
    let bytesLeft = bytesMax;
    if (openSession !== undefined) {
      // It has no strings, so its size is only the fixed overhead.
      const control = { request: openSession, bytes: requestBytesWith([]), subscription: undefined };
      this.#inFlight.set(openSession.id, control);
      requests.push(openSession);
      bytesLeft -= control.bytes;
    }
    bytesLeft = this.#fillControls(requests, bytesLeft);
    // The frame is full, and nothing may overtake the remaining controls.
    if (this.#controls.length > 0) return requests;
    if (this.#session.mayWrite) bytesLeft = this.#fillWrites(requests, bytesLeft, nowMs);
    bytesLeft = this.#fill(this.#otherRequests, requests, bytesLeft, nowMs);
    this.#fill(this.#awaits, requests, bytesLeft, nowMs);
    return requests;
  }

  #queueOf(pending: Pending): Queue<Pending> {
    const { kind } = pending.content;
    if (pending.isUrgent) return this.#urgentWrites;
    if (kind === 'write') return pending.sequence === 0 ? this.#writes : this.#repeatedWrites;
    return kind === 'await' ? this.#awaits : this.#otherRequests;
  }

  /** Moves as many control requests to `requests` as fit. Returns the bytes left in the frame. */
  #fillControls(requests: Request[], bytes: number): number {
    let bytesLeft = bytes;
    for (let control = this.#controls.peek(); control !== undefined; control = this.#controls.peek()) {
      if (control.bytes > bytesLeft || requests.length >= requestsPerFrameMax) return bytesLeft;
      this.#controls.shift();
      const { subscription, request } = control;
      // `subscription.request` is the id of its current request. It differs if the subscription has ended or was queued again.
      if (subscription !== undefined && subscription.request !== request.id) continue;
      bytesLeft -= control.bytes;
      this.#inFlight.set(request.id, control);
      requests.push(request);
    }
    return bytesLeft;
  }

  #fillWrites(requests: Request[], bytes: number, nowMs: number): number {
    let bytesLeft = this.#fill(this.#resentWrites, requests, bytes, nowMs);
    if (firstQueued(this.#resentWrites) !== undefined) return bytesLeft;
    bytesLeft = this.#fill(this.#urgentWrites, requests, bytesLeft, nowMs);
    if (this.#refusedUrgent.size > 0) return bytesLeft;
    bytesLeft = this.#fill(this.#repeatedWrites, requests, bytesLeft, nowMs);
    if (firstQueued(this.#repeatedWrites) !== undefined) return bytesLeft;
    return this.#fill(this.#writes, requests, bytesLeft, nowMs);
  }

  /** Moves as many requests from the queue to `requests` as the limits allow. Returns the bytes left in the frame. */
  #fill(queue: Queue<Pending>, requests: Request[], bytes: number, nowMs: number): number {
    let bytesLeft = bytes;
    const inFlightMax = Math.max(1, this.limits.requestsInFlightMax - controlReserve);
    const awaitsMax = Math.max(1, Math.floor(inFlightMax * awaitsShare));
    while (this.#inFlight.size < inFlightMax && requests.length < requestsPerFrameMax) {
      const pending = firstQueued(queue);
      if (pending === undefined) return bytesLeft;
      const refusal = this.#refusalOf(pending);
      if (refusal !== undefined) {
        this.#refuse(pending, refusal);
        continue;
      }
      if (this.#serverLevel === undefined && !mayPrecedeWelcome(pending.content)) return bytesLeft;
      if (pending.bytes > bytesLeft) return bytesLeft;
      const isAwait = pending.content.kind === 'await';
      if (isAwait && this.#awaitsInFlight >= awaitsMax) return bytesLeft;
      if (pending.content.kind === 'write') {
        if (this.probes.holds(pending)) return bytesLeft;
        const mayWait = !pending.isUrgent && queue !== this.#resentWrites;
        if (mayWait && (this.window.isFull || this.barriers.holds(pending))) return bytesLeft;
        const isFrameFull = requests.length > 0 && bytes - bytesLeft + pending.bytes > pacedFrameBytes;
        if (mayWait && this.window.isLimited && isFrameFull) return bytesLeft;
        const hasSequence = this.#tryAssignSequence(pending);
        if (!hasSequence) return bytesLeft;
      }
      queue.shift();
      bytesLeft -= pending.bytes;
      if (isAwait) this.#awaitsInFlight += 1;
      requests.push(this.#markInFlight(pending, this.#bodyOf(pending), nowMs));
    }
    return bytesLeft;
  }

  /** Why the request cannot be sent at all, if there is such a reason. */
  #refusalOf({ content, bytes, name }: Pending): FuturestoreError | undefined {
    const { frameBytesMax } = this.limits;
    if (bytes > frameBytesMax) return tooLarge(content, bytes, frameBytesMax);
    // A write's `name` is a session and sequence number that the caller has chosen. It cannot be sent in any other session.
    if (name !== undefined && name.session !== this.#session.id) return writeSessionLostError(content);
    if (mentionsStaleSnapshot(content) && (this.#serverLevel ?? Infinity) < staleSnapshotLevel)
      return new FuturestoreError('VERSION_NOT_SUPPORTED', 'a server of 0.5 does not know the option stale');
    return undefined;
  }

  #markInFlight(pending: Pending, body: RequestBody, nowMs: number): Request {
    const id = this.takeId();
    pending.id = id;
    pending.phase = 'in_flight';
    pending.sent = true;
    this.#inFlight.set(id, pending);
    if (body.kind === 'write') this.window.sent(id, pending.bytes, nowMs);
    if (pending.timeoutMs === undefined) return { id, body };
    const leftMs = Math.ceil(pending.deadlineAtMs - nowMs);
    return { id, timeoutMs: Math.min(pending.timeoutMs, Math.max(1, leftMs)), body };
  }

  /** Gives a write its sequence number, unless it has one. Fails while the server has too many of this session's answers to remember. */
  #tryAssignSequence(pending: Pending): boolean {
    if (pending.sequence === 0) {
      const answersToRemember = this.#session.nextSequence - this.#firstUnansweredSequence();
      const reserve = this.window.isLimited && !pending.isUrgent ? urgentReserve : 0;
      if (answersToRemember + reserve >= protocolLimits.rememberedAnswersMax) return false;
      pending.sequence = this.#session.takeSequence(pending.name?.sequence);
      this.#unansweredWrites.set(pending.sequence, pending);
    }
    return true;
  }

  #bodyOf({ content, sequence }: Pending): RequestBody {
    if (content.kind !== 'write') return content;
    // `answeredBelow` lets the server forget the answers to all lower numbers. A number that the caller has chosen can be lower than those
    // of earlier writes, and the server must still keep its answer.
    const answeredBelow = Math.min(sequence, this.#firstUnansweredSequence());
    return { kind: 'write', sequence, answeredBelow, operations: content.operations };
  }

  /** The first key of `#unansweredWrites`, or the next sequence number if all writes are answered. */
  #firstUnansweredSequence(): number {
    for (const sequence of this.#unansweredWrites.keys()) return sequence;
    return this.#session.nextSequence;
  }
}

/** A server of 0.5 refuses the field, also if it is false. `snapshot.ts` then asks without it. */
const mentionsStaleSnapshot = (content: RequestContent): boolean =>
  content.kind === 'snapshot_read' && content.stale !== undefined;

/** The welcome may show that the client must refuse the server, and by then nothing may have taken effect there. */
const mayPrecedeWelcome = (content: RequestContent): boolean =>
  requestKinds[content.kind].effect === 'read' && !mentionsStaleSnapshot(content);

/** The strings that add to a control request's size. */
const textsOf = (body: RequestBody): readonly string[] => {
  if (body.kind === 'get') return [body.key];
  return body.kind === 'authenticate' ? [body.token] : [];
};

/** The first request in the queue that is still waiting. Drops those before it, which have settled meanwhile. */
function firstQueued(queue: Queue<Pending>): Pending | undefined {
  let first = queue.peek();
  while (first !== undefined && first.phase !== 'queued') {
    queue.shift();
    first = queue.peek();
  }
  return first;
}

/** Used until the server's welcome names its own limits. */
const defaultLimits: ProtocolLimits = {
  frameBytesMax: protocolLimits.frameBytesMax,
  valueBytesMax: protocolLimits.valueBytesMax,
  requestsInFlightMax: protocolLimits.requestsInFlightPerConnectionMax,
  subscriptionsMax: protocolLimits.subscriptionsPerConnectionMax,
  operationsPerWriteMax: protocolLimits.operationsPerWriteMax,
};
