/** Makes a client's claims, and remembers their keys, so that closing the client lets its successor renew them. */
import { timerMsMax } from '../protocol/index.ts';
import { toClusterTime, toFuture, toRestoreFloor, toSessionConnected } from './answers.ts';
import { clientClosed, TimedOutError } from './base/index.ts';
import type { ClientEnvironment } from './base/index.ts';
import { claimKey, leaveClaim, localTimeOf } from './claims.ts';
import type { Claim, ClaimOptions, ClaimPort } from './claims.ts';
import { principalOf } from './client-state.ts';
import type { Engine } from './engine.ts';
import type { ClientState } from './options.ts';
import type { RequestSender } from './request-sender.ts';
import type { RequestOptions } from './requests.ts';
import { restoreFloorOf } from './restore-floor.ts';

/** A worker may claim a key for each of its jobs. Its older claims end only with their TTLs. */
const rememberedKeysMax = 1024;
/** How often a claimant looks whether a disconnected holder has returned, or lost its session. */
const pollMs = 500;
/** A connected client takes this long to leave its claims, even if it is to close at once. */
const leaveMsMin = 1_000;

interface ClaimParts {
  readonly environment: ClientEnvironment;
  readonly engine: Engine;
  readonly sender: RequestSender;
  readonly state: () => ClientState;
}

export class ClientClaims {
  readonly #parts: ClaimParts;
  /** The keys that may have this client's mark, oldest first, each with its latest call. */
  readonly #keys = new Map<string, Promise<Claim>>();
  /** The sessions with which this client has marked claims. */
  readonly #sessions = new Set<string>();
  #leaving: Promise<void> | undefined;

  constructor(parts: ClaimParts) {
    this.#parts = parts;
  }

  async claim(key: string, options: ClaimOptions): Promise<Claim> {
    if (this.#leaving !== undefined) throw clientClosed();
    const isByName = (options.as ?? undefined) !== undefined;
    let hasWaited = false;
    const port = this.#portOf(key, this.#parts.sender.sharedDeadline(options), () => (hasWaited = true));
    const call = claimKey(key, options, isByName ? { ...port, sessions: undefined } : port);
    if (!isByName) this.#remember(key, call);
    try {
      const claim = await call;
      if (!claim.won && this.#keys.get(key) === call) this.#keys.delete(key);
      return claim;
    } catch (error) {
      if (!hasWaited || !(error instanceof TimedOutError) || error.mayHaveHappened) throw error;
      const message = `${key} is held by another client with this name, which has lost its connection: claim it again when that client's session has ended, by default after 60 s`;
      throw new TimedOutError(message, /* mayHaveHappened */ false);
    }
  }

  /** Call it before the client closes. Never rejects: a claim that was not left in time ends with its TTL. Undefined if there are none. */
  leaveAll(graceMs: number): Promise<void> | undefined {
    if (this.#leaving !== undefined || this.#keys.size === 0) return this.#leaving;
    const { environment, sender, state } = this.#parts;
    const limitMs = state().kind === 'connected' ? Math.max(graceMs, leaveMsMin) : graceMs;
    this.#leaving = new Promise((resolve) => {
      const late = new AbortController();
      const timer = environment.setTimer(Math.min(limitMs, timerMsMax), () => {
        late.abort();
        resolve();
      });
      const left = [...this.#keys].map(async ([key, call]) => {
        const claim = await call.catch(() => undefined);
        // The end of the session frees a claim without a TTL.
        if (claim !== undefined && claim.validForMs === undefined && !sender.hasTiedFutures) return;
        await leaveClaim(this.#portOf(key, () => ({ signal: late.signal })));
      });
      void Promise.allSettled(left).then(() => resolve(environment.clearTimer(timer)));
    });
    return this.#leaving;
  }

  #remember(key: string, call: Promise<Claim>): void {
    this.#keys.delete(key);
    this.#keys.set(key, call);
    for (const oldest of this.#keys.keys()) {
      if (this.#keys.size <= rememberedKeysMax) return;
      this.#keys.delete(oldest);
    }
  }

  #portOf(key: string, options: () => RequestOptions, onPause?: () => void): ClaimPort {
    const { environment, engine, sender, state } = this.#parts;
    return {
      get: () => sender.read({ kind: 'get', key, stale: false }, toFuture, options()),
      write: (operation) => sender.writeOne(operation, options()),
      principal: () => principalOf(state()),
      now: () => localTimeOf(environment),
      clusterMs: () => sender.request({ kind: 'clock' }, toClusterTime, options()),
      restoreFloor: () =>
        restoreFloorOf(state(), () => sender.request({ kind: 'clock' }, toRestoreFloor, options())),
      sessions: {
        current: () => {
          const session = engine.session.reserve();
          this.#sessions.add(session);
          return session;
        },
        isOwn: (session) => session === engine.session.id || this.#sessions.has(session),
        isConnected: (session) => sender.request({ kind: 'clock', session }, toSessionConnected, options()),
        pause: async () => {
          onPause?.();
          if (this.#leaving !== undefined) throw clientClosed();
          const { timeoutMs = Infinity } = options();
          await new Promise<void>((resolve) => environment.setTimer(Math.min(pollMs, timeoutMs), resolve));
          if (timeoutMs <= pollMs) throw new TimedOutError('no time is left', /* mayHaveHappened */ false);
        },
      },
    };
  }
}
