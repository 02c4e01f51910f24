/**
 * Decides which socket gets the next TLS handshake. A handshake costs as much as a hundred requests, and is wasted if its client gives up
 * before the welcome. After an outage, more clients arrive at once than can be served within their timeout. So:
 *
 * - One handshake starts per iteration of the event loop. Connected agents, and handshakes that have started, are served in between.
 * - Accepting comes first. Node.js accepts only one socket per iteration, so the queue would otherwise form in the kernel, where a socket's
 *   age is unknown and the oldest comes first.
 * - Once the queue is long, the newest socket comes first, because its client has the most time left.
 * - The others are refused only after `waitMs`. A waiting socket costs no CPU time, and keeps its client from trying again.
 * - An address with many waiting sockets comes after all others.
 *
 * The class has no clock or sockets of its own, so that storms can be tested in virtual time.
 */
import assert from 'node:assert/strict';
import { Counts } from '../../../lib/collections/index.ts';
import { AcceptBacklog, type BacklogOptions } from './accept-backlog.ts';

export interface HandshakeQueueOptions<Socket> {
  /** The queue's capacity. */
  readonly placesMax: number;
  readonly waitMs: number;
  readonly backlog: BacklogOptions;
  readonly nowMs: () => number;
  /** Calls back once the event loop has polled its sockets, like `setImmediate`. */
  readonly nextIteration: (callback: () => void) => void;
  /** `isFromLongLine`: its line, or the kernel's, has kept sockets waiting. One address alone makes only the second line long. */
  readonly begin: (socket: Socket, isFromLongLine: boolean) => void;
  /** The socket has waited for longer than `waitMs`, or must make room for a newer one. */
  readonly refuse: (socket: Socket, reason: 'late' | 'full') => void;
}

interface Place<Socket> {
  readonly socket: Socket;
  readonly address: string;
  readonly sinceMs: number;
  readonly iteration: number;
  readonly line: Place<Socket>[];
}

/** A burst that is served within this time is served in order, and is no overload. */
const shortWaitMs = 1_000;
const isLong = (sinceMs: number | undefined, nowMs: number): boolean =>
  nowMs - (sinceMs ?? nowMs) > shortWaitMs;

/** A node's relay and a few commands fit into this many places. */
const placesPerAddress = 8;

/** Accepting may delay handshakes for this long at once, and for this share of the time, so that a flood of sockets cannot stop them. */
const acceptingMsMax = 1_000;
const acceptingShare = 0.2;

export class HandshakeQueue<Socket> {
  readonly #options: HandshakeQueueOptions<Socket>;
  readonly #backlog: AcceptBacklog;
  readonly #places = new Map<Socket, Place<Socket>>();
  readonly #countsByAddress = new Counts<string>();
  /** Both lines are in the order of arrival. The second has the sockets beyond `placesPerAddress`. */
  readonly #firstLine: Place<Socket>[] = [];
  readonly #secondLine: Place<Socket>[] = [];
  #iteration = 0;
  #iterationAtMs = -Infinity;
  #isIterationScheduled = false;
  #hasAcceptedInIteration = false;
  /** Since when every iteration has accepted a socket, which means that more are waiting in the kernel. */
  #acceptingSinceMs: number | undefined;
  #acceptingBudgetMs = acceptingMsMax;
  #isDelayingHandshakes = false;

  constructor(options: HandshakeQueueOptions<Socket>) {
    this.#options = options;
    this.#backlog = new AcceptBacklog(options.backlog);
  }

  get length(): number {
    return this.#places.size;
  }

  /** The listener has accepted a socket, or dropped one. */
  accepted(): void {
    this.#hasAcceptedInIteration = true;
    this.#scheduleIteration();
  }

  /** The socket has sent the first bytes of its handshake. */
  enter(socket: Socket, address: string): void {
    const sinceMs = this.#options.nowMs();
    const line = this.#countsByAddress.add(address) > placesPerAddress ? this.#secondLine : this.#firstLine;
    const place = { socket, address, sinceMs, iteration: this.#iteration, line };
    line.push(place);
    this.#places.set(socket, place);
    if (this.#places.size > this.#options.placesMax)
      this.#refuse(this.#secondLine[0] ?? this.#firstLine[0] ?? place, 'full');
    this.#scheduleIteration();
  }

  /** The socket's client has left. */
  leave(socket: Socket): void {
    const place = this.#places.get(socket);
    if (place === undefined) return;
    this.#places.delete(socket);
    this.#countsByAddress.add(place.address, -1);
    place.line.splice(place.line.indexOf(place), 1);
    assert.equal(this.#firstLine.length + this.#secondLine.length, this.length, 'each socket is in one line');
    assert(this.length > 0 || this.#countsByAddress.size === 0, 'the queue is empty, but counts addresses');
  }

  #scheduleIteration(): void {
    if (this.#isIterationScheduled) return;
    this.#isIterationScheduled = true;
    this.#options.nextIteration(() => this.#endIteration());
  }

  #endIteration(): void {
    const nowMs = this.#options.nowMs();
    this.#isIterationScheduled = false;
    this.#backlog.endIteration(nowMs, this.#hasAcceptedInIteration);
    this.#accountForAccepting(nowMs);
    for (const place of this.#places.values()) {
      if (nowMs - place.sinceMs <= this.#options.waitMs) break;
      this.#refuse(place, 'late');
    }
    if (!this.#isDelayingHandshakes) this.#beginNext(nowMs);
    this.#iteration += 1;
    if (this.#places.size > 0 || this.#acceptingSinceMs !== undefined) this.#scheduleIteration();
  }

  /** Charges the past iteration to the budget for accepting, and decides whether the next one is for accepting too. */
  #accountForAccepting(nowMs: number): void {
    const elapsedMs = nowMs - this.#iterationAtMs;
    const spentMs = this.#isDelayingHandshakes ? elapsedMs : 0;
    const budgetMs = this.#acceptingBudgetMs + elapsedMs * acceptingShare - spentMs;
    // The lower bound forgives the debt of a process that was suspended.
    this.#acceptingBudgetMs = Math.max(-acceptingMsMax, Math.min(budgetMs, acceptingMsMax));
    this.#isDelayingHandshakes = this.#hasAcceptedInIteration && budgetMs > 0;
    this.#acceptingSinceMs = this.#hasAcceptedInIteration ? (this.#acceptingSinceMs ?? nowMs) : undefined;
    this.#hasAcceptedInIteration = false;
    this.#iterationAtMs = nowMs;
  }

  #beginNext(nowMs: number): void {
    const next = this.#nextIn(this.#firstLine, nowMs) ?? this.#nextIn(this.#secondLine, nowMs);
    if (next === undefined) return;
    const isFromLongLine = isLong(next.line[0]?.sinceMs, nowMs) || isLong(this.#acceptingSinceMs, nowMs);
    this.leave(next.socket);
    this.#options.begin(next.socket, isFromLongLine);
  }

  #nextIn(line: readonly Place<Socket>[], nowMs: number): Place<Socket> | undefined {
    // If a client has already left, the end of its stream is read one iteration after its first bytes.
    const isStillThere = ({ iteration }: Place<Socket>): boolean => iteration < this.#iteration;
    return isLong(line[0]?.sinceMs, nowMs) ? line.findLast(isStillThere) : line.find(isStillThere);
  }

  #refuse({ socket }: Place<Socket>, reason: 'late' | 'full'): void {
    this.leave(socket);
    this.#options.refuse(socket, reason);
  }
}
