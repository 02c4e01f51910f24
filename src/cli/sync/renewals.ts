/**
 * Decides which expired values `futurestore sync` keeps in its files. An outage stops all renewals, so when the servers
 * return, the values of healthy producers expire. Such a value stays until its producer has had time to publish it again.
 */
import type { Future } from '../../protocol/index.ts';

/** The TTL in milliseconds of each key that has one. */
export type Ttls = ReadonlyMap<string, number>;

export interface HeldKey {
  readonly key: string;
  readonly ttlMs: number;
  /** The time that its producer still has. */
  readonly leftMs: number;
}

/** A producer renews at least once per TTL, after it has reconnected. Clients pause for up to 10 s between attempts. */
const reconnectMs = 15_000;
const graceMsMax = 120_000;
/** A shorter gap is a move to another server. */
const gapMsMin = 1_000;
/** An expiry that the servers apply this late shows an outage that the connection did not, such as hung disks. */
const lateMsMin = 2_000;
/** A store that is more than half full deletes expired keys by itself. A later deletion is deliberate. */
const evictionMsMax = 2_000;

/** The shortest gap that explains an expiry after it. A producer has half a TTL to spare, and may need twice the gap to reconnect. */
const harmfulGapMs = (ttlMs: number): number => Math.max(gapMsMin, Math.min(ttlMs / 4, reconnectMs));

interface Expiring {
  readonly ttlMs: number;
  /** Absent if an earlier process has written the value. */
  readonly revision?: number;
  /** When this revision arrived. */
  readonly seenAtMs: number;
  /** When its expiry arrived. */
  expiredAtMs?: number;
  /** Set by an outage, and removed by a renewal. By `#uptimeMs`. */
  graceEndMs?: number;
}

/** By key. Undefined stands for a deletion. */
type Changes = ReadonlyMap<string, Future | undefined>;

export const ttlsOf = (values: ReadonlyMap<string, Future>): Ttls => {
  const ttls = new Map<string, number>();
  for (const [key, { expiresAtMs, changedAtMs }] of values)
    if (expiresAtMs !== undefined) ttls.set(key, expiresAtMs - changedAtMs);
  return ttls;
};

export class Renewals {
  readonly #keys = new Map<string, Expiring>();
  #isLive = false;
  #observedAtMs: number;
  /** For how long the mirror has been live in all. Producers can renew only in that time. */
  #uptimeMs = 0;
  #gapMs = 0;
  /** Since the last state. */
  #longestGapMs = 0;

  /** `written`: what an earlier process has left in the files. */
  constructor(written: Ttls, nowMs: number) {
    this.#observedAtMs = nowMs;
    for (const [key, ttlMs] of written) this.#keys.set(key, { ttlMs, seenAtMs: nowMs });
  }

  /** The keys that have expired, and whose producers still have time. */
  heldKeys(): readonly HeldKey[] {
    const held: HeldKey[] = [];
    for (const [key, { ttlMs, expiredAtMs, graceEndMs = 0 }] of this.#keys) {
      if (expiredAtMs === undefined) continue;
      if (graceEndMs > this.#uptimeMs) held.push({ key, ttlMs, leftMs: graceEndMs - this.#uptimeMs });
      else this.#keys.delete(key);
    }
    return held;
  }

  /** Call it at least once a second. */
  observe(isLive: boolean, nowMs: number): void {
    const elapsedMs = nowMs - this.#observedAtMs;
    if (this.#isLive) this.#uptimeMs += elapsedMs;
    this.#gapMs = this.#isLive ? 0 : this.#gapMs + elapsedMs;
    this.#longestGapMs = Math.max(this.#longestGapMs, this.#gapMs);
    this.#isLive = isLive;
    this.#observedAtMs = nowMs;
  }

  /** Call it with the changes that lead to each state of the mirror. A whole state omits deleted keys. */
  commit(changes: Changes, isWholeState: boolean, nowMs: number): void {
    this.observe(/* isLive */ true, nowMs);
    const gapMs = this.#hasLateExpiry(changes) ? Infinity : this.#longestGapMs;
    [this.#gapMs, this.#longestGapMs] = [0, 0];
    for (const [key, future] of changes) if (future?.state === 'resolved') this.#resolved(key, future, nowMs);
    // A key that had already expired gets no more time, or repeated outages would keep it for ever.
    if (gapMs >= gapMsMin)
      for (const entry of this.#keys.values())
        if (entry.expiredAtMs === undefined && gapMs >= harmfulGapMs(entry.ttlMs)) this.#startGrace(entry);
    for (const [key, future] of changes) this.#checkEnd(key, future, gapMs >= gapMsMin, nowMs);
    if (isWholeState)
      for (const [key, { expiredAtMs }] of this.#keys)
        if (expiredAtMs === undefined && !changes.has(key))
          this.#checkEnd(key, undefined, gapMs >= gapMsMin, nowMs);
  }

  #resolved(key: string, { revision, expiresAtMs, changedAtMs }: Future, nowMs: number): void {
    const known = this.#keys.get(key);
    if (expiresAtMs === undefined) this.#keys.delete(key);
    else if (known?.revision !== revision || known.expiredAtMs !== undefined)
      this.#keys.set(key, { ttlMs: expiresAtMs - changedAtMs, revision, seenAtMs: nowMs });
  }

  #checkEnd(key: string, future: Future | undefined, isAfterGap: boolean, nowMs: number): void {
    const entry = this.#keys.get(key);
    if (entry === undefined || future?.state === 'resolved') return;
    const { expiredAtMs, seenAtMs, ttlMs } = entry;
    const mayBeEvicted =
      expiredAtMs === undefined
        ? isAfterGap && nowMs >= seenAtMs + ttlMs
        : nowMs - expiredAtMs < evictionMsMax;
    const hasExpired = future === undefined ? mayBeEvicted : future.state === 'expired';
    if (!hasExpired) this.#keys.delete(key);
    else if (expiredAtMs === undefined) {
      entry.expiredAtMs = nowMs;
      if (isAfterGap) this.#startGrace(entry);
    }
  }

  #startGrace(entry: Expiring): void {
    entry.graceEndMs = this.#uptimeMs + Math.min(entry.ttlMs + reconnectMs, graceMsMax);
  }

  #hasLateExpiry(changes: Changes): boolean {
    for (const [key, future] of changes) {
      const { revision, expiredAtMs } = this.#keys.get(key) ?? {};
      if (future?.state !== 'expired' || revision === undefined || expiredAtMs !== undefined) continue;
      if (future.changedAtMs - (future.expiresAtMs ?? Infinity) >= lateMsMin) return true;
    }
    return false;
  }
}
