/**
 * The queue of messages for one connection. Answers and pushes wait as plain data, and are encoded only when the socket has room, so a
 * client that does not read causes no copies of values. The queue is bounded indirectly: a request counts as in flight until its answer
 * is sent, and the server stops pushing when too many changes are unsent.
 *
 * A push carries changes for a subscription. Bytes are "sent" when they are passed to the WebSocket, and "taken" when they have left its
 * buffer. The buffer has two limits: from `pushBufferedBytesMax` on, the server is asked for no more pushes, and from
 * `answerBufferedBytesMax` on, nothing more is sent from the queue.
 */
import { limits as protocolLimits } from '../../../protocol/index.ts';
import type {
  Answer,
  AnswerBody,
  Failure,
  FrameCodec,
  ServerFrame,
  SharedChange,
} from '../../../protocol/index.ts';
import type { GatewayEvent } from '../../server/index.ts';
import type { AgentWebSocket } from '../sockets/listener.ts';
import { answerBytes } from './answer-sizes.ts';
import { firstLevelWithSharedPushes, pushForLevel } from './client-levels.ts';
import { PushesOfFrame } from './push-merging.ts';
import type { HeldMemory } from '../quotas/held-memory.ts';
import type { GatewayLimits } from '../settings.ts';
import type { SocketProgress } from './stall-watch.ts';

type PushEvent = Extract<GatewayEvent, { kind: 'push' }>;

export type Outgoing =
  /** An answer from the server. Its request is in flight until the answer has been sent. */
  | { readonly kind: 'answer'; readonly request: number; readonly body: AnswerBody }
  /** An answer from the gateway itself. Its request is not in flight. */
  | { readonly kind: 'own_answer'; readonly request: number; readonly body: AnswerBody }
  | PushEvent
  | {
      readonly kind: 'ended';
      readonly subscription: number;
      readonly revision: number;
      readonly failure: Failure;
    }
  /** All subscriptions have got everything up to this revision, in the messages before this one. */
  | { readonly kind: 'progress'; readonly revision: number };

/** Is notified of what has been sent. */
export interface OutboxOwner {
  answerSent(request: number): void;
  pushSent(subscription: number, revision: number): void;
  progressSent(revision: number): void;
  /** The socket has taken this many more bytes of pushes. */
  pushesTaken(bytes: number): void;
}

export interface OutboxParts {
  readonly ws: AgentWebSocket;
  readonly codec: FrameCodec;
  readonly limits: GatewayLimits;
  /** Counts the queued bytes against the memory limit of the client's principal. */
  readonly memory: HeldMemory;
  readonly owner: OutboxOwner;
  /** The client's protocol level. */
  readonly level: number;
}

/** Larger frames would save nothing, and hold up the messages behind them. */
const frameBytesTarget = 256 * 1024;

/** Three quarters of a frame, because base64 makes a snapshot part a third larger in JSON. */
const snapshotPartBytesMax = Math.floor(protocolLimits.serverFrameBytesMax * 0.75) - 1024;

/** For each change in a push. */
const changeOverheadBytes = 8;
const pushOverheadBytes = 64;

/**
 * Splits a push that is too large for one frame. A client resumes after the `revision` of its last push, so each part carries the last
 * revision that it completes. If the client resumes in the middle of a revision, it gets that whole revision again.
 */
const splitPush = (push: PushEvent): PushEvent[] => {
  const { catchingUpTo = push.revision } = push;
  const parts: PushEvent[] = [];
  let changes: SharedChange[] = [];
  let bytes = 0;
  for (const next of push.changes) {
    const isPartFull =
      changes.length > 0 && bytes + next.encoded.length + changeOverheadBytes > frameBytesTarget;
    if (isPartFull) {
      const lastCompleteRevision = next.change.revision - 1;
      parts.push({ ...push, changes, bytes, revision: lastCompleteRevision, caughtUp: false, catchingUpTo });
      changes = [];
      bytes = 0;
    }
    changes.push(next);
    bytes += next.encoded.length;
  }
  parts.push({ ...push, changes, bytes });
  return parts;
};

const failedAnswer = (request: number, failure: Failure): Outgoing => ({
  kind: 'answer',
  request,
  body: { kind: 'failed', failure },
});

export class Outbox {
  readonly #ws: AgentWebSocket;
  readonly #codec: FrameCodec;
  readonly #limits: GatewayLimits;
  readonly #memory: HeldMemory;
  readonly #owner: OutboxOwner;
  readonly level: number;
  readonly #queue: Outgoing[] = [];
  /** The part of `#queue` before this index has been sent. */
  #head = 0;
  /** Bytes of pushes that were sent, but not yet reported as taken. */
  #unreportedPushBytes = 0;
  #bytesSent = 0;
  /** The part of the principal's memory that is counted for the socket's buffer. */
  #chargedBufferBytes = 0;

  constructor({ ws, codec, limits, memory, owner, level }: OutboxParts) {
    this.#ws = ws;
    this.#codec = codec;
    this.#limits = limits;
    this.#memory = memory;
    this.#owner = owner;
    this.level = level;
  }

  get #hasQueuedMessages(): boolean {
    return this.#head < this.#queue.length;
  }

  /** Further answers would have to wait. */
  get full(): boolean {
    return this.#hasQueuedMessages || this.#ws.bufferedAmount >= this.#limits.answerBufferedBytesMax;
  }

  /** So much is unsent that the connection must be watched for progress. */
  get congested(): boolean {
    return this.#hasQueuedMessages || this.#ws.bufferedAmount >= this.#limits.pushBufferedBytesMax;
  }

  /** Whether the socket's buffer still holds data. */
  get hasUnsentBytes(): boolean {
    return this.#ws.bufferedAmount > 0;
  }

  get progress(): SocketProgress {
    const { bufferedAmount, bytesTaken = this.#bytesSent - bufferedAmount, bytesConfirmed = 0 } = this.#ws;
    return { taken: bytesTaken, confirmed: bytesConfirmed };
  }

  add(outgoing: Outgoing): void {
    if (outgoing.kind === 'push' && outgoing.bytes > frameBytesTarget)
      for (const part of splitPush(outgoing)) this.#enqueue(part);
    else if (outgoing.kind === 'answer') this.#enqueue(this.#answerWithinLimits(outgoing));
    else this.#enqueue(outgoing);
  }

  #enqueue(outgoing: Outgoing): void {
    this.#memory.add(this.#bytesOf(outgoing));
    this.#queue.push(outgoing);
  }

  /** Sends queued messages while the socket has room. */
  flush(): void {
    while (this.#hasQueuedMessages && this.#ws.bufferedAmount < this.#limits.answerBufferedBytesMax) {
      this.#sendNextFrame();
    }
    this.#compactQueue();
    this.#reportTakenPushes();
    this.#chargeSocketBuffer();
  }

  /** Drops the sent part of the queue, but only when that is worth moving the rest. */
  #compactQueue(): void {
    if (this.#head === this.#queue.length) {
      this.#queue.length = 0;
      this.#head = 0;
    } else if (this.#head > 256 && this.#head * 2 > this.#queue.length) {
      this.#queue.splice(0, this.#head);
      this.#head = 0;
    }
  }

  /** Once the socket's buffer is nearly empty, reports the sent pushes as taken, so that the server prepares more. */
  #reportTakenPushes(): void {
    if (this.#unreportedPushBytes > 0 && this.#ws.bufferedAmount < this.#limits.pushBufferedBytesMax) {
      const bytes = this.#unreportedPushBytes;
      this.#unreportedPushBytes = 0;
      this.#owner.pushesTaken(bytes);
    }
  }

  /** Charges the socket's buffer to the principal's memory. A small buffer is not charged. */
  #chargeSocketBuffer(): void {
    const { bufferedAmount } = this.#ws;
    const bytes = bufferedAmount < this.#limits.pushBufferedBytesMax ? 0 : bufferedAmount;
    if (bytes === this.#chargedBufferBytes) return;
    this.#memory.add(bytes - this.#chargedBufferBytes);
    this.#chargedBufferBytes = bytes;
  }

  /** Sends a frame at once, before the messages that wait. */
  sendNow(frame: ServerFrame): void {
    const bytes = this.#codec.encodeServerFrame(frame);
    this.#bytesSent += bytes.length;
    this.#ws.sendMessage(bytes, this.#codec.binary);
  }

  /** Replaces the waiting answer to the request by a refusal. */
  replaceAnswerWithFailure(request: number, failure: Failure): void {
    const at = this.#queue.findIndex(
      (waiting, index) => index >= this.#head && waiting.kind === 'answer' && waiting.request === request,
    );
    const before = this.#queue[at];
    if (before === undefined) return;
    const refusal = failedAnswer(request, failure);
    this.#memory.add(this.#bytesOf(refusal) - this.#bytesOf(before));
    this.#queue[at] = refusal;
  }

  /** Changes the answers that wait. */
  changeAnswers(change: (body: AnswerBody) => AnswerBody): void {
    for (let at = this.#head; at < this.#queue.length; at += 1) {
      const waiting = this.#queue[at];
      if (waiting?.kind !== 'answer') continue;
      const body = change(waiting.body);
      if (body === waiting.body) continue;
      this.#memory.add(answerBytes(body) - answerBytes(waiting.body));
      this.#queue[at] = { ...waiting, body };
    }
  }

  /** Removes the waiting pushes of the subscription. Returns their bytes. */
  dropPushes(subscription: number): number {
    let bytes = 0;
    const kept: Outgoing[] = [];
    for (const waiting of this.#queue.slice(this.#head)) {
      if (waiting.kind === 'push' && waiting.subscription === subscription) {
        bytes += waiting.bytes;
        this.#memory.add(-this.#bytesOf(waiting));
      } else {
        kept.push(waiting);
      }
    }
    this.#queue.length = 0;
    this.#queue.push(...kept);
    this.#head = 0;
    return bytes;
  }

  clear(): void {
    this.#queue.length = 0;
    this.#head = 0;
    this.#unreportedPushBytes = 0;
  }

  /** Sends as many queued messages as fit into one frame, and at least one. */
  #sendNextFrame(): void {
    const answers: Answer[] = [];
    const pushes = new PushesOfFrame(this.level >= firstLevelWithSharedPushes);
    const bytesMax = Math.min(frameBytesTarget, this.#limits.frameBytesMax);
    let bytes = 0;
    for (;;) {
      const next = this.#queue[this.#head];
      if (next === undefined) break;
      const nextBytes = this.#bytesOf(next);
      if (bytes > 0 && bytes + nextBytes > bytesMax) break;
      bytes += nextBytes;
      this.#head += 1;
      this.#memory.add(-nextBytes);
      if (next.kind === 'progress') {
        // A progress message ends the frame, because its revision covers only the messages before it.
        this.sendNow({ answers, pushes: pushes.all, revision: next.revision });
        this.#owner.progressSent(next.revision);
        return;
      }
      this.#addToFrame(next, answers, pushes);
    }
    this.sendNow({ answers, pushes: pushes.all });
  }

  #addToFrame(next: Exclude<Outgoing, { kind: 'progress' }>, answers: Answer[], pushes: PushesOfFrame): void {
    switch (next.kind) {
      case 'answer':
        answers.push({ id: next.request, body: next.body });
        this.#owner.answerSent(next.request);
        return;
      case 'own_answer':
        answers.push({ id: next.request, body: next.body });
        return;
      case 'push':
        pushes.add(pushForLevel(next, this.level));
        this.#unreportedPushBytes += next.bytes;
        this.#owner.pushSent(next.subscription, next.revision);
        return;
      case 'ended':
        pushes.add({
          subscription: next.subscription,
          changes: [],
          revision: next.revision,
          caughtUp: false,
          ended: next.failure,
        });
        return;
      default:
        next satisfies never;
    }
  }

  /**
   * An answer that is too large for a frame becomes an error: the client would refuse the frame and ask again for
   * ever. An answer with values also becomes an error if the principal's memory has no room for it.
   */
  #answerWithinLimits(answer: Extract<Outgoing, { readonly kind: 'answer' }>): Outgoing {
    const { request, body } = answer;
    const bytes = answerBytes(body);
    const { frameBytesMax } = this.#limits;
    // A client cannot ask for less of a snapshot part or of the policies, so these get a higher limit.
    const mayExceedFrame = body.kind === 'snapshot_part' || body.kind === 'access';
    const bytesMax = mayExceedFrame ? Math.max(frameBytesMax, snapshotPartBytesMax) : frameBytesMax;
    if (bytes > bytesMax) {
      const message = `the response would be about ${bytes} bytes, but a frame is limited to ${frameBytesMax}: request fewer keys at a time`;
      return failedAnswer(request, { code: 'LIMIT_EXCEEDED', message });
    }
    const hasValues = body.kind === 'got' || body.kind === 'awaited' || body.kind === 'listed';
    if (!hasValues || this.#memory.hasRoomFor(bytes)) return answer;
    const failure = this.#memory.refusal('TOO_MANY_REQUESTS', `the response needs about ${bytes} bytes`);
    return failedAnswer(request, failure);
  }

  #bytesOf(outgoing: Outgoing): number {
    switch (outgoing.kind) {
      case 'answer':
      case 'own_answer':
        return answerBytes(outgoing.body);
      case 'push':
        return pushOverheadBytes + outgoing.bytes + outgoing.changes.length * changeOverheadBytes;
      case 'ended':
        // A UTF-16 unit takes at most three bytes in UTF-8.
        return pushOverheadBytes + outgoing.failure.message.length * 3;
      case 'progress':
        return pushOverheadBytes;
      default:
        return outgoing satisfies never;
    }
  }
}
