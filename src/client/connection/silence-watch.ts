/**
 * Notices that the server of the present connection has fallen silent, as it does when it is frozen or its machine is lost.
 *
 * A quiet connection is pinged. If no byte arrives within the client's patience after that, the server is suspected: the client looks for
 * another one, but keeps the connection. Servers answer pings without their disk or their peers, so a slow cluster is not suspected.
 *
 * Patience grows with each sign that the link or the servers are slow, and fades with time. A held lock limits it.
 *
 * It also notices a long pause of this process, which leaves it unknown whether the connection still exists.
 */
import { strict as assert } from 'node:assert';
import { connectionTimes } from '../../protocol/index.ts';
import type { Activity, ClientEnvironment, Timers } from '../base/index.ts';
import type { Link } from './link.ts';
import { CallbackTimer } from '../base/index.ts';

const { pingEveryMs, silenceMsMax } = connectionTimes;
/** How long a connection may be quiet before it is pinged, while an answer is due. */
const busyQuietMs = 1_000;
/** The same while none is due. */
const idleQuietMs = 8_000;
/** Allows for a few lost packets. */
const patienceMsMin = 1_500;
const patienceMsMax = 20_000;
const patienceHalfLifeMs = 30_000;
/** If a new connection falls silent this soon, the link is probably too narrow for what the client resends. */
const youngLinkMs = 2_000;
/** The frames of one heartbeat arrive within this time. */
const heartbeatSpreadMs = 500;
/** A busy process can be this late without a pause. */
const pauseMsMin = 2_000;
assert(2 * idleQuietMs > pingEveryMs, "an idle client must add only one ping to each of the server's");
assert(idleQuietMs + patienceMsMax < silenceMsMax, 'a server must be suspected before it is given up');

export interface SilenceOwner {
  /** Whether a request is in flight that a server answers without waiting for other clients. */
  isAnswerDue(): boolean;
  suspected(link: Link, silentMs: number): void;
  /** The suspected server has sent something. */
  recovered(): void;
  dead(link: Link, silentMs: number): void;
}

interface Watched {
  readonly link: Link;
  readonly sinceMs: number;
  heardAtMs: number;
  answerDueSinceMs: number | undefined;
  /** When the first part of an unfinished message was sent or received. */
  transferSinceMs?: number | undefined;
  /** Nothing has arrived since the last request. Even an await then gets one early ping, which shows that it has reached the server. */
  hasSentLast: boolean;
  /** When the timer is due, and how far the wall clock was ahead of the monotonic one when it was set. */
  alarm?: { readonly atMs: number; readonly wallAheadMs: number };
  /** When a pause was noticed, unless the server has been heard since. */
  pausedAtMs?: number | undefined;
  /** The first sign of life after a ping, and how long it took, until it is known to be more than a heartbeat. */
  reply?: { readonly atMs: number; readonly tookMs: number } | undefined;
  /** The ping since which nothing has arrived. */
  ping: { readonly atMs: number; readonly patienceMs: number; isOverdue: boolean } | undefined;
}

export class SilenceWatch {
  readonly #environment: ClientEnvironment;
  readonly #timers: Timers;
  readonly #owner: SilenceOwner;
  readonly #idleQuietMs: number;
  readonly #longPauseMs: number;
  // After a pause of this process, timers fire before the sockets are read. So what has arrived meanwhile is read first.
  readonly #timer = new CallbackTimer((firedAtMs) => this.#environment.defer(() => this.#check(firedAtMs)));
  #watched: Watched | undefined;
  #raised = { patienceMs: 0, atMs: -Infinity };
  readonly #patienceLimits = new Map<AbortSignal, number>();

  constructor(environment: ClientEnvironment, timers: Timers, sessionGraceMs: number, owner: SilenceOwner) {
    this.#environment = environment;
    this.#timers = timers;
    this.#owner = owner;
    // A session must reach another server within its grace period.
    this.#idleQuietMs = Math.min(idleQuietMs, Math.max(busyQuietMs, sessionGraceMs / 4));
    // A pause shows as a late timer, and may have started that much earlier.
    this.#longPauseMs = Math.max(pauseMsMin, sessionGraceMs - this.#idleQuietMs);
  }

  /** Whether this process has just paused for so long that the connection, and then the session, may have ended unnoticed. True once per pause. */
  takePause(): boolean {
    const watched = this.#watched;
    if (watched === undefined) return false;
    if (this.#hasOverslept(watched)) this.#arm(watched);
    const wasPaused = watched.pausedAtMs !== undefined;
    watched.pausedAtMs = undefined;
    return wasPaused;
  }

  get isSuspected(): boolean {
    return this.#watched?.ping?.isOverdue === true;
  }

  /** How long a server may take to answer a ping at present. */
  get patienceMs(): number {
    const halfLives = (this.#environment.now() - this.#raised.atMs) / patienceHalfLifeMs;
    return Math.max(patienceMsMin, this.#raised.patienceMs / 2 ** halfLives);
  }

  /** Until the signal is aborted, a ping gets at most this long, but never less than the minimum. */
  limitPatience(limitMs: number, until: AbortSignal): void {
    if (until.aborted) return;
    this.#patienceLimits.set(until, Math.max(patienceMsMin, limitMs));
    until.addEventListener('abort', () => this.#patienceLimits.delete(until));
  }

  /** Watches a link whose welcome has just arrived, instead of the previous one. */
  start(link: Link): void {
    this.stop();
    const nowMs = this.#environment.now();
    this.#raisePatience(nowMs - link.dialedAtMs);
    this.#watched = {
      link,
      sinceMs: nowMs,
      heardAtMs: nowMs,
      answerDueSinceMs: nowMs,
      hasSentLast: false,
      ping: undefined,
    };
    this.#arm(this.#watched);
  }

  stop(): void {
    const watched = this.#watched;
    if (watched?.ping?.isOverdue === true && watched.heardAtMs - watched.sinceMs < youngLinkMs)
      this.#raisePatience(2 * watched.ping.patienceMs);
    this.#watched = undefined;
    this.#timers.clear(this.#timer);
  }

  requestsSent(): void {
    const watched = this.#watched;
    if (watched === undefined) return;
    watched.hasSentLast = true;
    if (watched.answerDueSinceMs !== undefined) return;
    watched.answerDueSinceMs = this.#environment.now();
    this.#arm(watched);
  }

  heard(link: Link, activity?: Activity): void {
    const watched = this.#watched;
    if (watched?.link !== link) return;
    watched.heardAtMs = this.#environment.now();
    // What arrives right after a pause may have been sent long before.
    if (watched.heardAtMs - (watched.pausedAtMs ?? Infinity) >= patienceMsMin) watched.pausedAtMs = undefined;
    watched.hasSentLast = false;
    if (activity === 'part') this.#partTransferred(watched);
    this.#learnFromReply(watched, activity === 'pong');
    const { ping } = watched;
    if (ping === undefined) return;
    watched.ping = undefined;
    this.#arm(watched);
    if (ping.isOverdue) this.#owner.recovered();
  }

  messageReceived(link: Link): void {
    if (this.#watched?.link === link) this.#watched.transferSinceMs = undefined;
    this.heard(link);
  }

  /** The message that was just received answers a request. */
  answered(link: Link): void {
    if (this.#watched?.link === link) this.#confirmReply(this.#watched);
  }

  /** A server that cannot hear this client still sends its heartbeat. So a late sign of life needs an answer, a pong or a later sign. */
  #learnFromReply(watched: Watched, isPong: boolean): void {
    const { heardAtMs, ping, reply } = watched;
    if (reply !== undefined && (isPong || heardAtMs - reply.atMs >= heartbeatSpreadMs))
      this.#confirmReply(watched);
    if (ping === undefined) return;
    watched.reply = { atMs: heardAtMs, tookMs: heardAtMs - ping.atMs };
    if (isPong) this.#confirmReply(watched);
  }

  #confirmReply(watched: Watched): void {
    if (watched.reply === undefined) return;
    this.#raisePatience(2 * watched.reply.tookMs);
    watched.reply = undefined;
  }

  /** A new connection would start the message again. So it is worth waiting for as long as the transfer has taken. */
  #partTransferred(watched: Watched): void {
    const atMs = watched.heardAtMs;
    watched.transferSinceMs ??= atMs;
    this.#raisePatience(atMs - watched.transferSinceMs);
  }

  #raisePatience(patienceMs: number): void {
    if (patienceMs <= this.patienceMs) return;
    this.#raised = { patienceMs: Math.min(patienceMsMax, patienceMs), atMs: this.#environment.now() };
  }

  #nextStepAtMs({ link, heardAtMs, answerDueSinceMs = Infinity, ping }: Watched): number {
    if (!link.canPing) return heardAtMs + silenceMsMax;
    if (ping === undefined)
      return Math.min(heardAtMs + this.#idleQuietMs, Math.max(heardAtMs, answerDueSinceMs) + busyQuietMs);
    // Both count from the ping, because the silence before it may have been this process's own pause.
    if (!ping.isOverdue) return ping.atMs + ping.patienceMs;
    return Math.max(heardAtMs + silenceMsMax, ping.atMs + patienceMsMax);
  }

  #arm(watched: Watched): void {
    const [nowMs, atMs] = [this.#environment.now(), this.#nextStepAtMs(watched)];
    if (this.#hasOverslept(watched)) watched.pausedAtMs = nowMs;
    watched.alarm = { atMs: Math.max(nowMs, atMs), wallAheadMs: this.#wallAheadMs() };
    this.#timers.set(this.#timer, atMs);
  }

  /** The timers of a stopped process are late. On a suspended machine, only the wall clock advances. */
  #hasOverslept({ alarm }: Watched): boolean {
    if (alarm === undefined) return false;
    const lateMs = Math.max(this.#environment.now() - alarm.atMs, this.#wallAheadMs() - alarm.wallAheadMs);
    return lateMs >= this.#longPauseMs;
  }

  #wallAheadMs(): number {
    const nowMs = this.#environment.now();
    return (this.#environment.wallMs?.() ?? nowMs) - nowMs;
  }

  #check(firedAtMs: number): void {
    const watched = this.#watched;
    if (watched === undefined) return;
    if (!watched.hasSentLast && !this.#owner.isAnswerDue()) watched.answerDueSinceMs = undefined;
    if (firedAtMs >= this.#nextStepAtMs(watched)) this.#takeNextStep(watched);
    if (this.#watched === watched) this.#arm(watched);
  }

  #takeNextStep(watched: Watched): void {
    const { link, heardAtMs, ping } = watched;
    const nowMs = this.#environment.now();
    assert(
      ping === undefined || heardAtMs <= ping.atMs,
      'a ping is open although the server was heard since',
    );
    if (!link.canPing || ping?.isOverdue === true) {
      this.#owner.dead(link, nowMs - heardAtMs);
    } else if (ping === undefined) {
      let { patienceMs } = this;
      for (const limitMs of this.#patienceLimits.values()) patienceMs = Math.min(patienceMs, limitMs);
      watched.ping = { atMs: nowMs, patienceMs, isOverdue: false };
      link.ping();
    } else {
      ping.isOverdue = true;
      this.#owner.suspected(link, nowMs - heardAtMs);
    }
  }
}
