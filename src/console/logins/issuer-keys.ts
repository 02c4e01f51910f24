/**
 * The public keys of a CI system. A token with an unknown key waits for a new fetch instead of being refused, so a rotation locks nobody
 * out. While the issuer is down, the known keys stay valid for a day.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { createLocalJWKSet, errors, type JSONWebKeySet, type JWTVerifyGetKey } from 'jose';
import { messageWithCauses, type Fetch } from '../http/outgoing.ts';
import { HttpError } from '../http/problems.ts';
import type { Logger } from '../part.ts';

/** Older keys are fetched again, so that a key that the issuer has withdrawn is no longer accepted. */
const freshMs = 5 * 60_000;
/** How long the cached keys stay valid if they cannot be fetched again. */
const staleMsMax = 24 * 3_600_000;
/** Limits fetches, because anyone can trigger one with an unknown key. */
const fetchEveryMs = 1000;
/** After a failed fetch, stale keys are used for this long before the next attempt to refresh them. */
const retryMs = 60_000;

export class IssuerKeys {
  readonly #issuer: string;
  readonly #fetch: Fetch;
  readonly #logger: Logger;
  readonly #now: () => number;
  #cached: { readonly findKey: JWTVerifyGetKey; readonly atMs: number } | undefined;
  #fetching: Promise<boolean> | undefined;
  #lastFetchStartedMs = -Infinity;
  #failedAtMs = -Infinity;

  constructor(issuer: string, fetch: Fetch, logger: Logger, now: () => number) {
    this.#issuer = issuer;
    this.#fetch = fetch;
    this.#logger = logger;
    this.#now = now;
  }

  readonly keyFor: JWTVerifyGetKey = async (header, token) => {
    const isRefreshDue = this.#cacheAgeMs() > freshMs && !this.#hasFailedRecently();
    if (isRefreshDue) await this.#refresh();
    try {
      if (this.#cached !== undefined && this.#cacheAgeMs() <= staleMsMax)
        return await this.#cached.findKey(header, token);
    } catch (error) {
      if (!(error instanceof errors.JWKSNoMatchingKey)) throw error;
    }
    // The cached keys are missing, too old, or lack the token's key.
    const isRefreshed = await this.#refresh();
    if (!isRefreshed || this.#cached === undefined)
      throw new HttpError(
        503,
        `cannot fetch the keys of ${this.#issuer}: see the console's log, and try again`,
      );
    return this.#cached.findKey(header, token);
  };

  /** Infinity if nothing is cached. */
  #cacheAgeMs(): number {
    return this.#now() - (this.#cached?.atMs ?? -Infinity);
  }

  #hasFailedRecently(): boolean {
    return this.#now() - this.#failedAtMs <= retryMs;
  }

  /** Fetches the keys, or joins a fetch in progress. Returns false if it fails. */
  #refresh(): Promise<boolean> {
    this.#fetching ??= this.#load().finally(() => {
      this.#fetching = undefined;
    });
    return this.#fetching;
  }

  async #load(): Promise<boolean> {
    // The rate limit uses real time, as `sleep` does, rather than the injected clock.
    await sleep(Math.max(0, this.#lastFetchStartedMs + fetchEveryMs - performance.now()));
    this.#lastFetchStartedMs = performance.now();
    try {
      const discovery = `${this.#issuer.replace(/\/$/, '')}/.well-known/openid-configuration`;
      const { jwks_uri: address } = (await this.#json(discovery)) as { readonly jwks_uri?: unknown };
      if (typeof address !== 'string') throw new Error(`${discovery} has no jwks_uri`);
      this.#cached = {
        findKey: createLocalJWKSet((await this.#json(address)) as JSONWebKeySet),
        atMs: this.#now(),
      };
      return true;
    } catch (error) {
      this.#failedAtMs = this.#now();
      this.#logger.warn(
        { issuer: this.#issuer, problem: messageWithCauses(error) },
        'cannot fetch the keys of a CI system',
      );
      return false;
    }
  }

  async #json(address: string): Promise<unknown> {
    const response = await this.#fetch(address);
    if (response.status !== 200) throw new Error(`${address} responded with status ${response.status}`);
    return response.json();
  }
}
