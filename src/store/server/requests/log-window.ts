/**
 * Limits the bytes that this server has sent towards the log and not yet applied. Nothing can overtake them, so every other write waits
 * for them, and heartbeats too.
 *
 * The window is what the cluster applies in two round trips plus `queueMs`, at the rate that was last measured. That keeps fast, narrow and
 * long links equally busy, while the rest of a flood stays in the fair queue.
 */
import assert from 'node:assert/strict';
import { TransientMap } from '../../../lib/collections/index.ts';
import type { Room } from './fair-queue.ts';

const queueMs = 100;
const windowBytesMin = 32 * 1024;
/** Raft sends no more to a follower at once. */
const windowBytesMax = 8 * 1024 * 1024;
/** Small writes have this much room beside the window, so they need not wait for it. */
const smallBytesMax = 32 * 1024;
/** Only with this little in flight can a latency raise the estimate of the round trip. It covers the smallest window. */
const unloadedBytesMax = 80 * 1024;
/** The part of such a latency that a link of this speed would explain does not count. */
const narrowBytesPerMs = 200;
/** How far a measurement is extrapolated. Buffers can make a short burst look faster than the link is. */
const growthMax = 8;

/** The window is sent in parts. As one message, it would leave the link idle until its acknowledgement. */
const flightsMin = 4;

/** An entry that was proposed, or a batch that was forwarded. */
interface Flight extends Room {
  readonly sentAtMs: number;
  /** What was in flight then, including itself. */
  readonly loadBytes: number;
  /** `#appliedBytes` and `#appliedAtMs` when it was sent. The rate is measured from there. */
  readonly appliedBytes: number;
  readonly appliedAtMs: number;
}

export interface LogWindowOptions {
  readonly nowMs: () => number;
  /** How long this server's last synced disk write took. */
  readonly lastSyncMs: () => number;
}

export class LogWindow<Key> {
  readonly #options: LogWindowOptions;
  readonly #flights = new TransientMap<Key, Flight>();
  #smallBytes = 0;
  #backlogBytes = 0;
  #windowBytes = windowBytesMin;
  #roundTripMs = 0;
  #linkBusyAtMs = -Infinity;
  #appliedBytes = 0;
  /** When a flight was last applied, or the first one after a pause was sent. */
  #appliedAtMs = 0;
  /** The last of the small flights that have waited behind an oversized value. The news of their commit must not wait behind the next. */
  #yieldsTo: Key | undefined;

  constructor(options: LogWindowOptions) {
    this.#options = options;
  }

  /** Forwarded commands cross two links in turn. To keep both busy with large values, the oldest flight does not count. */
  room(isForwarding: boolean): Room {
    const usedBytes = this.#backlogBytes - (isForwarding ? this.#oldestBacklogBytes() : 0);
    const isYielding = !isForwarding && this.#yieldsTo !== undefined;
    const backlogBytes = isYielding
      ? 0
      : Math.min(this.#windowBytes - usedBytes, this.#windowBytes / flightsMin);
    return { smallBytes: smallBytesMax - this.#smallBytes, backlogBytes };
  }

  #oldestBacklogBytes(): number {
    if (this.#backlogBytes === 0) return 0;
    for (const { backlogBytes } of this.#flights.values()) if (backlogBytes > 0) return backlogBytes;
    return 0;
  }

  sent(key: Key, { smallBytes, backlogBytes }: Room): void {
    const sentAtMs = this.#options.nowMs();
    if (this.#flights.size === 0) this.#appliedAtMs = sentAtMs;
    this.#smallBytes += smallBytes;
    this.#backlogBytes += backlogBytes;
    this.#flights.set(key, {
      smallBytes,
      backlogBytes,
      sentAtMs,
      loadBytes: this.#smallBytes + this.#backlogBytes,
      appliedBytes: this.#appliedBytes,
      appliedAtMs: this.#appliedAtMs,
    });
  }

  /** A large message is on a link, perhaps another server's. The flights that wait for it say nothing about the round trip. */
  linkBusy(): void {
    this.#linkBusyAtMs = this.#options.nowMs();
  }

  /** Ignores an unknown key. */
  applied(key: Key): void {
    const flight = this.#flights.get(key);
    if (flight === undefined) return;
    this.forget(key);
    const nowMs = this.#options.nowMs();
    this.#appliedBytes += flight.smallBytes + flight.backlogBytes;
    this.#appliedAtMs = nowMs;
    this.#measureRoundTrip(
      nowMs - flight.sentAtMs,
      flight.sentAtMs <= this.#linkBusyAtMs ? Infinity : flight.loadBytes,
    );
    // An entry may wait for one sync, and needs another. This also notices disks that slow down during a flood.
    const roundTripMs = Math.max(this.#roundTripMs, 2 * this.#options.lastSyncMs());
    const growth = Math.min(growthMax, (2 * roundTripMs + queueMs) / (nowMs - flight.appliedAtMs));
    const wantedBytes = (this.#appliedBytes - flight.appliedBytes) * growth;
    this.#windowBytes = Math.max(windowBytesMin, Math.min(wantedBytes, windowBytesMax));
    if (flight.backlogBytes > this.#windowBytes && this.#backlogBytes === 0)
      this.#yieldsTo = [...this.#flights.keys()].at(-1);
  }

  #measureRoundTrip(latencyMs: number, loadBytes: number): void {
    const leastMs = loadBytes <= unloadedBytesMax ? latencyMs - loadBytes / narrowBytesPerMs : 0;
    this.#roundTripMs = Math.min(latencyMs, Math.max(leastMs, this.#roundTripMs));
  }

  forget(key: Key): void {
    const flight = this.#flights.get(key);
    if (flight === undefined) return;
    this.#flights.delete(key);
    if (key === this.#yieldsTo) this.#yieldsTo = undefined;
    this.#smallBytes -= flight.smallBytes;
    this.#backlogBytes -= flight.backlogBytes;
    assert(
      this.#flights.size > 0 || this.#smallBytes + this.#backlogBytes === 0,
      'an empty window has bytes',
    );
  }

  /** Everything in flight may be lost, and the next path may be slower. */
  reset(): void {
    this.#flights.clear();
    this.#yieldsTo = undefined;
    this.#smallBytes = 0;
    this.#backlogBytes = 0;
    this.#windowBytes = windowBytesMin;
  }
}
