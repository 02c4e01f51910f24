/**
 * Decides whether `futurestore sync` waits for producers. An outage stops all renewals, so when the servers return, the
 * values of healthy producers expire. A state that lacks such a value is not written until its producer has had time to
 * publish it again.
 */
import type { MirrorState } from '../../client/index.ts';
import type { Future } from '../../protocol/index.ts';

/** The TTL in milliseconds of each key that has one. */
export type Ttls = ReadonlyMap<string, number>;

/** A producer renews at least once per TTL, after it has reconnected. Clients pause for up to 10 s between attempts. */
const reconnectMs = 15_000;
const graceMsMax = 120_000;
/** A shorter gap is a move to another server. */
const gapMsMin = 1_000;
/** An expiry that is this late shows an outage that the connection did not, such as hung disks. */
const lateMsMin = 2_000;

interface Expiring {
  readonly ttlMs: number;
  readonly revision?: number;
  /** When this revision arrived. */
  readonly seenAtMs: number;
  isMissing: boolean;
  /** Set by an outage, and removed by a renewal. By `#uptimeMs`. */
  graceEndMs?: number;
}

export const ttlsOf = (values: ReadonlyMap<string, Future>): Ttls => {
  const ttls = new Map<string, number>();
  for (const [key, { expiresAtMs, changedAtMs }] of values)
    if (expiresAtMs !== undefined) ttls.set(key, expiresAtMs - changedAtMs);
  return ttls;
};

export class Renewals {
  readonly #keys = new Map<string, Expiring>();
  #state: MirrorState | undefined;
  #observedAtMs: number;
  /** For how long the mirror has been current in all. Producers can renew only in that time. */
  #uptimeMs = 0;
  #gapMs = 0;

  /** `written`: what an earlier process has left in the files. */
  constructor(written: Ttls, nowMs: number) {
    this.#observedAtMs = nowMs;
    for (const [key, ttlMs] of written) this.#keys.set(key, { ttlMs, seenAtMs: nowMs, isMissing: false });
  }

  /** The keys that the last state lacks, and whose producers still have time. */
  get awaited(): readonly { readonly key: string; readonly leftMs: number }[] {
    return [...this.#keys]
      .filter(([, entry]) => entry.isMissing && this.#leftMs(entry) > 0)
      .map(([key, entry]) => ({ key, leftMs: this.#leftMs(entry) }));
  }

  /** Call it at least once a second. */
  observe(state: MirrorState | undefined, nowMs: number): void {
    const elapsedMs = nowMs - this.#observedAtMs;
    if (this.#state?.isCurrent === true) {
      this.#uptimeMs += elapsedMs;
      this.#gapMs = 0;
    } else this.#gapMs += elapsedMs;
    if (state !== undefined && state !== this.#state) this.#compare(state.values, nowMs);
    this.#state = state;
    this.#observedAtMs = nowMs;
  }

  #leftMs({ graceEndMs = 0 }: Expiring): number {
    return graceEndMs - this.#uptimeMs;
  }

  #compare(values: MirrorState['values'], nowMs: number): void {
    const ttls = ttlsOf(values);
    for (const [key, ttlMs] of ttls) {
      const revision = values.get(key)?.revision ?? 0;
      const known = this.#keys.get(key);
      if (known?.revision !== revision || known.isMissing)
        this.#keys.set(key, { ttlMs, revision, seenAtMs: nowMs, isMissing: false });
    }
    const wasOutage = this.#gapMs >= gapMsMin || this.#hasLateExpiry(values, nowMs);
    for (const [key, entry] of this.#keys) {
      // A key that was already missing gets no more time, or repeated outages would freeze the files for ever.
      if (wasOutage && !entry.isMissing)
        entry.graceEndMs = this.#uptimeMs + Math.min(entry.ttlMs + reconnectMs, graceMsMax);
      entry.isMissing = !values.has(key);
      if (entry.isMissing ? this.#leftMs(entry) <= 0 : !ttls.has(key)) this.#keys.delete(key);
    }
  }

  #hasLateExpiry(values: MirrorState['values'], nowMs: number): boolean {
    return [...this.#keys].some(
      ([key, { isMissing, seenAtMs, ttlMs }]) =>
        !isMissing && !values.has(key) && nowMs >= seenAtMs + ttlMs + lateMsMin,
    );
  }
}
