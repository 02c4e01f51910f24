/** Which peers this server hears, and which it reaches. It reaches a peer if messages pass in both directions. */
import type { PeerStatus } from '../../peers/index.ts';

export interface ContactsOptions {
  readonly self: number;
  readonly peers: () => readonly number[];
  /** Whether this server's own connection to the peer is open. */
  readonly isLinked: (peer: number) => boolean;
  readonly statusOf: (peer: number) => PeerStatus | undefined;
  readonly silenceMsMax: number;
}

export class Contacts {
  readonly #options: ContactsOptions;
  readonly #heardAtMs = new Map<number, number>();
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

  heard(peer: number, nowMs: number): void {
    this.#heardAtMs.set(peer, nowMs);
  }

  /** `suspendedMs`: how long this process has not run since the last call. That is no silence of the peers. */
  update(nowMs: number, suspendedMs: number): void {
    const { self, peers, isLinked, statusOf, silenceMsMax } = this.#options;
    for (const [peer, atMs] of this.#heardAtMs) {
      if (nowMs - suspendedMs - atMs > silenceMsMax) this.#heardAtMs.delete(peer);
      else if (suspendedMs > 0) this.#heardAtMs.set(peer, Math.min(nowMs, atMs + suspendedMs));
    }
    this.#hears = peers()
      .filter((peer) => this.#heardAtMs.has(peer))
      .sort((a, b) => a - b);
    // An older server does not report whom it hears. The link to it closes a few seconds later, for lack of answers to pings.
    this.#reaches = this.#hears.filter(
      (peer) => isLinked(peer) && statusOf(peer)?.health?.hears.includes(self) !== false,
    );
  }
}
