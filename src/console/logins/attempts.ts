/** Rate-limits login attempts, in fixed windows. Each console has its own counters. */
import { HttpError } from '../http/problems.ts';

const keysMax = 50_000;

export class LoginRateLimiter {
  readonly #max: number;
  readonly #windowMs: number;
  readonly #now: () => number;
  /** The oldest first. */
  readonly #windows = new Map<string, { count: number; readonly endsAtMs: number }>();

  constructor(max: number, windowMs: number, now: () => number) {
    this.#max = max;
    this.#windowMs = windowMs;
    this.#now = now;
  }

  /** Counts one attempt. Throws if the key has used up its attempts. */
  count(key: string): void {
    const nowMs = this.#now();
    this.#dropOldWindows(nowMs);
    const window = this.#windows.get(key) ?? { count: 0, endsAtMs: nowMs + this.#windowMs };
    this.#windows.set(key, window);
    window.count += 1;
    if (window.count <= this.#max) return;
    const seconds = Math.ceil((window.endsAtMs - nowMs) / 1000);
    throw new HttpError(429, `too many login attempts: try again in ${seconds} s`, {
      headers: { 'Retry-After': String(seconds) },
    });
  }

  forget(key: string): void {
    this.#windows.delete(key);
  }

  /** Drops the expired windows. If the map is full, it also drops the oldest current one, to make room. */
  #dropOldWindows(nowMs: number): void {
    for (const [key, { endsAtMs }] of this.#windows) {
      if (endsAtMs > nowMs && this.#windows.size < keysMax) break;
      this.#windows.delete(key);
    }
  }
}

/** The rate limit key of an address. IPv6 addresses are grouped by /64, because one machine can use all of them. */
export const networkOf = (address: string): string => {
  const isIpv6 = address.includes(':') && !address.includes('.');
  // An IPv4 address can arrive in its mapped form, `::ffff:192.0.2.1`.
  if (!isIpv6) return address.replace(/^::ffff:/i, '');
  // Expand `::` to get all eight groups, and keep the first four: `2001:db8::1` becomes `2001:db8:0:0`.
  const [head = [], tail = []] = address.split('::').map((part) => part.split(':').filter(Boolean));
  const zeros = Array<string>(Math.max(0, 8 - head.length - tail.length)).fill('0');
  return [...head, ...zeros, ...tail].slice(0, 4).join(':');
};
