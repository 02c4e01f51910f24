/**
 * Decides which expired values a mirror without local expiry keeps. An outage stops all renewals, so when the servers
 * return, the values of healthy producers expire. Such a value stays until its producer has had time to publish it again.
 *
 * Even a short outage can cost a renewal, and the value then expires long after it. With a TTL of 60 s, renewed every 35 s:
 *
 *     0 s renewed    30-39 s outage    35 s renewal fails    60 s expired, and kept    70 s renewed
 */
import type { Future } from '../protocol/index.ts';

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

export class MirrorRenewals {
  readonly #keys = new Map<string, Expiring>();
  #isLive = false;
  #observedAtMs: number;
  /** For how long the mirror has been live in all. Producers can renew only in that time. */
  #uptimeMs = 0;
  /** No held key ends before this uptime. */
  #firstEndMs = Infinity;
  #gapMs = 0;
  /** Since the last state. */
  #longestGapMs = 0;

  constructor(nowMs: number) {
    this.#observedAtMs = nowMs;
  }

  /** The least time until `takeEnded` has a key. */
  get firstEndInMs(): number {
    // Also during a gap, whose end need not change the state. A short rest would then wake the reader again and again.
    return Math.max(this.#firstEndMs - this.#uptimeMs, this.#isLive ? 0 : gapMsMin);
  }

  /** Adds the keys that an earlier process has seen. */
  inherit(ttls: Ttls): void {
    for (const [key, ttlMs] of ttls) this.#keys.set(key, { ttlMs, seenAtMs: this.#observedAtMs });
  }

  /** Whether the key has expired, and its producer still has time. */
  isHeld(key: string): boolean {
    return this.#keys.get(key)?.expiredAtMs !== undefined;
  }

  heldKeys(): readonly HeldKey[] {
    const held: HeldKey[] = [];
    for (const [key, { ttlMs, expiredAtMs, graceEndMs = 0 }] of this.#keys)
      if (expiredAtMs !== undefined) held.push({ key, ttlMs, leftMs: graceEndMs - this.#uptimeMs });
    return held;
  }

  /** Forgets the held keys whose time is over, and returns them. */
  takeEnded(): readonly string[] {
    if (this.#uptimeMs < this.#firstEndMs) return [];
    const ended: string[] = [];
    this.#firstEndMs = Infinity;
    for (const { key, leftMs } of this.heldKeys()) {
      if (leftMs > 0) this.#firstEndMs = Math.min(this.#firstEndMs, this.#uptimeMs + leftMs);
      else ended.push(key);
    }
    for (const key of ended) this.#keys.delete(key);
    return ended;
  }

  /** Call it whenever `isLive` may have changed, and before asking for times. */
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
    const isAfterGap = this.#longestGapMs >= gapMsMin || this.#hasLateExpiry(changes);
    [this.#gapMs, this.#longestGapMs] = [0, 0];
    for (const [key, future] of changes) if (future?.state === 'resolved') this.#resolved(key, future, nowMs);
    // A key that had already expired gets no more time, or repeated outages would keep it for ever.
    if (isAfterGap)
      for (const entry of this.#keys.values())
        if (entry.expiredAtMs === undefined)
          entry.graceEndMs = this.#uptimeMs + Math.min(entry.ttlMs + reconnectMs, graceMsMax);
    for (const [key, future] of changes) this.#checkEnd(key, future, isAfterGap, nowMs);
    if (isWholeState)
      for (const [key, { expiredAtMs }] of this.#keys)
        if (expiredAtMs === undefined && !changes.has(key)) this.#checkEnd(key, undefined, isAfterGap, nowMs);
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
    const { expiredAtMs, seenAtMs, ttlMs, graceEndMs = 0 } = entry;
    const mayBeEvicted =
      expiredAtMs === undefined
        ? isAfterGap && nowMs >= seenAtMs + ttlMs
        : nowMs - expiredAtMs < evictionMsMax;
    const hasExpired = future === undefined ? mayBeEvicted : future.state === 'expired';
    if (!hasExpired || graceEndMs <= this.#uptimeMs) this.#keys.delete(key);
    else {
      entry.expiredAtMs ??= nowMs;
      this.#firstEndMs = Math.min(this.#firstEndMs, graceEndMs);
    }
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
