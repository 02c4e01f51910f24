/**
 * Decides, for everything above Raft and the links, which peers are alive and how slow they are. This server *hears* a peer whose messages
 * arrive, and *reaches* one if messages pass in both directions.
 */
import assert from 'node:assert/strict';
import type { PeerStatus } from '../../peers/index.ts';
import type { HealthLimits } from './limits.ts';

export interface ContactsOptions {
  readonly self: number;
  readonly peers: () => readonly number[];
  /** Whether this server's own connection to the peer is open. */
  readonly isLinked: (peer: number) => boolean;
  readonly statusOf: (peer: number) => PeerStatus | undefined;
  readonly limits: HealthLimits;
}

export class Contacts {
  readonly #options: ContactsOptions;
  readonly #heardAtMs = new Map<number, number>();
  /** The peak of each peer's reported delays, fading with time. An average would hide a disk's rare slow syncs. */
  readonly #peaksMs = new Map<number, number>();
  #updatedAtMs: number | undefined;
  #hears: readonly number[] = [];
  #reaches: readonly number[] = [];

  constructor(options: ContactsOptions) {
    this.#options = options;
  }

  /** Sorted, like `reaches`. */
  get hears(): readonly number[] {
    return this.#hears;
  }

  get reaches(): readonly number[] {
    return this.#reaches;
  }

  /** Whether the peer is heard, and this server can send to it. Unlike the lists, it does not wait for an `update`. */
  isAlive(peer: number, nowMs: number): boolean {
    const { isLinked, limits } = this.#options;
    // If the next update is overdue, this process has been suspended.
    const untilMs = Math.min(nowMs, (this.#updatedAtMs ?? nowMs) + limits.timeoutMs / 2);
    return isLinked(peer) && untilMs - (this.#heardAtMs.get(peer) ?? -Infinity) <= limits.silenceMs;
  }

  /** The peer's smoothed delay. 0 until it has reported one. */
  delayMsOf(peer: number): number {
    return Math.max(this.#options.statusOf(peer)?.health?.delayMs ?? 0, this.#peaksMs.get(peer) ?? 0);
  }

  heard(peer: number, nowMs: number): void {
    this.#heardAtMs.set(peer, nowMs);
  }

  /** `suspendedMs`: how long this process has not run since the last call. That is no silence of the peers. */
  update(nowMs: number, suspendedMs: number): void {
    const { self, peers, isLinked, statusOf, limits } = this.#options;
    const elapsedMs = nowMs - (this.#updatedAtMs ?? nowMs);
    assert(
      elapsedMs >= 0 && suspendedMs >= 0,
      `${elapsedMs} ms have passed, ${suspendedMs} of them suspended`,
    );
    this.#updatedAtMs = nowMs;
    for (const [peer, atMs] of this.#heardAtMs) {
      if (nowMs - suspendedMs - atMs > limits.silenceMs) this.#heardAtMs.delete(peer);
      else if (suspendedMs > 0) this.#heardAtMs.set(peer, Math.min(nowMs, atMs + suspendedMs));
    }
    this.#hears = peers()
      .filter((peer) => this.#heardAtMs.has(peer))
      .sort((a, b) => a - b);
    // A peer that has not yet reported whom it hears counts as reached.
    this.#reaches = this.#hears.filter(
      (peer) => isLinked(peer) && statusOf(peer)?.health?.hears.includes(self) !== false,
    );
    const fading = 2 ** (-elapsedMs / limits.delayHalfLifeMs);
    // The cap keeps a peer's past outage from excusing a leader that hangs now.
    for (const peer of this.#hears)
      this.#peaksMs.set(peer, Math.min(limits.slowMs, fading * this.delayMsOf(peer)));
  }
}
