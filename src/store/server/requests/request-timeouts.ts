/** Fails the requests whose deadlines have passed. One timer serves all requests: it is set for the earliest deadline. */
import type { Failure } from '../../../protocol/index.ts';
import type { Feed, Waiting } from '../../feed/index.ts';
import type { Environment, Timer } from '../environment.ts';
import type { Commands } from './commands.ts';
import type { InFlight, Requests } from './in-flight.ts';
import { timedOut } from './timed-out.ts';

/** The longest delay that a timer accepts. For a later deadline it is set again. */
const timerMsMax = 0x7fff_ffff;

interface RequestTimeoutsOptions {
  readonly environment: Environment;
  readonly commands: Commands;
  readonly feed: Feed;
  /** Requests another iteration of the server's loop. */
  readonly schedule: () => void;
  /** Runs the work of a timer. An exception in it ends the server. */
  readonly guard: (work: () => void) => void;
}

/** Answers the request with the failure, at the end of the next iteration. */
type FailLater = (inFlight: InFlight, failure: Failure) => void;

export class RequestTimeouts {
  readonly #options: RequestTimeoutsOptions;
  readonly #requests: Requests;
  readonly #failLater: FailLater;
  #deadlineTimer: { readonly timer: Timer; readonly atMs: number } | undefined;

  constructor(options: RequestTimeoutsOptions, requests: Requests, failLater: FailLater) {
    this.#options = options;
    this.#requests = requests;
    this.#failLater = failLater;
  }

  /** Called at the end of each iteration. */
  armTimer(): void {
    const { environment, guard, feed } = this.#options;
    this.#requests.dropFinishedDeadlines(feed.counts.waits);
    const atMs = this.#requests.nextDeadlineMs();
    if (atMs === Infinity) return;
    const firesInTime = this.#deadlineTimer !== undefined && this.#deadlineTimer.atMs <= atMs;
    if (firesInTime) return;
    this.#deadlineTimer?.timer.cancel();
    const remainingMs = Math.max(0, Math.ceil(atMs - environment.monotonicMs()));
    const delayMs = Math.min(timerMsMax, remainingMs);
    const timer = environment.setTimer(delayMs, () => guard(() => this.#failTimedOutRequests()));
    this.#deadlineTimer = { timer, atMs };
  }

  stop(): void {
    this.#deadlineTimer?.timer.cancel();
    this.#deadlineTimer = undefined;
  }

  #failTimedOutRequests(): void {
    this.#deadlineTimer = undefined;
    const nowMs = this.#options.environment.monotonicMs();
    for (const inFlight of this.#requests.timedOut(nowMs)) {
      // Remove the request's log command from the queue, so that it is not sent again.
      if (inFlight.commandNumber !== undefined) this.#options.commands.abandon(inFlight.commandNumber);
      this.#failLater(inFlight, timedOut(inFlight.request));
    }
    for (const waiting of this.#requests.waitsTimedOut(nowMs)) this.#failAwaitInFeed(waiting, nowMs);
    this.#options.schedule();
  }

  /**
   * When the feed takes an await over, `#requests` keeps only its deadline. A placeholder request therefore receives the failure. Like any
   * request, the client can still cancel it until the answer is delivered.
   */
  #failAwaitInFeed({ connection, request }: Waiting, nowMs: number): void {
    const { gateway, id } = connection;
    this.#options.feed.cancel(gateway, id, request);
    const placeholder = { kind: 'await', connection: id, request, alternatives: [] } as const;
    const inFlight = this.#requests.add(gateway, placeholder, nowMs);
    this.#failLater(inFlight, timedOut(placeholder));
  }
}
