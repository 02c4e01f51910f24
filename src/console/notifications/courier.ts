/**
 * Delivers the notifications of one destination, such as a webhook or a mail address. Each destination has its own courier, so a slow one
 * holds up no other.
 *
 * Several consoles can run at once, but only the one that holds the destination's claim, a lease in the store, delivers. The courier works
 * in rounds. Each round extends the claim, adds new notifications to the outbox (a queue in the store), and starts or checks one delivery
 * attempt. An attempt can take minutes, and so span many rounds.
 *
 * A notification leaves the outbox when the destination accepts it or wants no retry, or after three days of retries.
 */
import { withAnySignal } from '../../lib/signals/index.ts';
import { errorMessage } from '../../lib/values/index.ts';
import { backoffMs } from '../../lib/waiting/index.ts';
import type { Logger } from '../part.ts';
import { Claim } from './claim.ts';
import { queueNewNotifications } from './collect.ts';
import { notificationAgeMsMax, type ObservedConditions } from './conditions.ts';
import type { Notification } from './notification.ts';
import { Outbox, timeoutMs, type NotifyClient, type QueuedNotification } from './outbox.ts';
import type { Destination } from './settings.ts';

/** The result of a delivery attempt. `problem` is logged and stored, so it never quotes the destination's address or response. */
export type DeliveryResult =
  /** With a `problem`, the delivery succeeded only in part. */
  | { readonly isDelivered: true; readonly problem?: string }
  | {
      readonly isDelivered: false;
      readonly problem: string;
      readonly retryAfterMs?: number | undefined;
      /** The destination wants no retry. */
      readonly isFinal?: boolean;
      /** The recipients that need no further attempt, if this one has reached any. */
      readonly served?: readonly string[];
    };

/** An attempt whose result is not recorded yet. */
interface Delivery {
  readonly queued: QueuedNotification;
  readonly outbox: Outbox;
  readonly attempt: Promise<DeliveryResult>;
  readonly stop: AbortController;
}

/** A copy of the destination's queue. It is valid only for this generation of the claim and this client. */
interface LoadedOutbox {
  readonly generation: number;
  readonly client: NotifyClient;
  /** A backup can have the same claim with another outbox. */
  readonly rewinds: number | undefined;
  readonly outbox: Outbox;
}

interface CourierOptions {
  readonly name: string;
  readonly destination: Destination;
  readonly client: () => NotifyClient;
  /** Returns the cluster's ongoing problems, which cause notifications just as events do. */
  readonly observe: () => ObservedConditions;
  readonly send: (
    notification: Notification,
    signal: AbortSignal,
    served?: readonly string[],
  ) => Promise<DeliveryResult>;
  readonly logger: Logger;
  /** A monotonic clock. */
  readonly now: () => number;
  /** Resolves early when `signal` is aborted. */
  readonly sleep: (ms: number) => Promise<void>;
  readonly random: () => number;
  readonly signal: AbortSignal;
}

const roundIntervalMs = 1000;
// A failure causes two delays, each with exponential backoff. The failed notification waits for its retry:
const retryBackoff = { baseMs: 5000, capMs: 3600 * 1000 };
// And all deliveries to the destination pause:
const pauseBackoff = { baseMs: 1000, capMs: 60_000 };

/** Slack accepts one message a second on a webhook, and can block a sender that exceeds this. */
const slackIntervalMs = 1000;

export class Courier {
  readonly #options: CourierOptions;
  readonly #claim: Claim;
  readonly #createdAt: number;
  #loadedOutbox: LoadedOutbox | undefined;
  #delivery: Delivery | undefined;
  #failuresInARow = 0;
  #pausedUntilMs = 0;
  /** When the last attempt ended, by the monotonic clock. */
  #lastAttemptAt = -Infinity;
  /** The id of the last delivered notification, which is not sent again if removing it from the outbox has failed. */
  #lastDelivered: string | undefined;

  constructor(options: CourierOptions) {
    this.#options = options;
    this.#claim = new Claim(options.name);
    this.#createdAt = options.now();
  }

  /** Runs until the signal is aborted. */
  async run(): Promise<void> {
    const { client, sleep, signal } = this.#options;
    let lastProblem: string | undefined;
    while (!signal.aborted) {
      try {
        const activity = await this.#round(client());
        lastProblem = undefined;
        if (activity === 'busy') continue;
      } catch (error) {
        // The copy may no longer match the store.
        this.#loadedOutbox = undefined;
        const problem = errorMessage(error);
        if (problem !== lastProblem && !signal.aborted)
          this.#log('warn', {}, `notifications are delayed: ${problem}`);
        lastProblem = problem;
      }
      await sleep(roundIntervalMs);
    }
    try {
      await this.#interrupt(client());
      await this.#claim.release(client());
    } catch {
      // The claim expires by itself.
    }
  }

  #log(level: keyof Logger, fields: object, message: string): void {
    this.#options.logger[level]({ destination: this.#options.name, ...fields }, message);
  }

  /** Queues new notifications, and tries to deliver one. After a `busy` round, the next one starts at once. */
  async #round(client: NotifyClient): Promise<'busy' | 'idle'> {
    const { name, now, signal } = this.#options;
    const nowMs = await client.clock({ timeoutMs });
    const courierAgeMs = now() - this.#createdAt;
    // The claim's generation changes whenever another console may have held the claim, and so may have changed the outbox.
    const generation = await this.#claim.hold(client, nowMs);
    const isHeldByAnotherConsole = generation === undefined;
    if (isHeldByAnotherConsole) {
      await this.#interrupt(client);
      return 'idle';
    }

    let outbox = this.#cachedOutbox(generation, client);
    if (outbox === undefined) {
      const rewinds = client.state?.rewinds;
      outbox = await Outbox.read(client, name);
      this.#loadedOutbox = { generation, client, rewinds, outbox };
      for (const key of outbox.unreadable) this.#log('warn', { key }, 'ignored an unreadable record');
    }
    await queueNewNotifications(outbox, {
      client,
      destination: this.#options.destination,
      observed: this.#options.observe(),
      nowMs,
      startedAtMs: Math.floor(nowMs - courierAgeMs),
      warn: (message) => this.#log('warn', {}, message),
    });

    if (this.#delivery !== undefined) {
      // An earlier round started this attempt. Its result goes into the current outbox, which may have been reloaded since.
      await this.#recordIfFinished(client, { ...this.#delivery, outbox });
      return 'busy';
    }

    const isTooSoon =
      this.#options.destination.type === 'slack' && now() - this.#lastAttemptAt < slackIntervalMs;
    if (nowMs < this.#pausedUntilMs || isTooSoon) return 'idle';
    const queued = outbox.next(nowMs);
    if (queued === undefined || signal.aborted) return 'idle';
    // Check the claim again, because queueing the new notifications can take long, for example during an election.
    const generationNow = await this.#claim.hold(client, await client.clock({ timeoutMs }));
    if (generationNow !== generation) return 'idle';
    const isAlreadyDelivered = queued.notification.id === this.#lastDelivered;
    if (isAlreadyDelivered) {
      await outbox.remove(queued);
    } else {
      this.#delivery = this.#startDelivery(queued, outbox);
      await this.#recordIfFinished(client, this.#delivery);
    }
    return 'busy';
  }

  #cachedOutbox(generation: number, client: NotifyClient): Outbox | undefined {
    const loaded = this.#loadedOutbox;
    const isSameStore = loaded?.client === client && loaded.rewinds === client.state?.rewinds;
    return isSameStore && loaded.generation === generation ? loaded.outbox : undefined;
  }

  #startDelivery(queued: QueuedNotification, outbox: Outbox): Delivery {
    const { send, signal } = this.#options;
    const stop = new AbortController();
    const attempt = withAnySignal([signal, stop.signal], (either) =>
      send(queued.notification, either, queued.served),
    );
    return { queued, outbox, attempt, stop };
  }

  /** Records the attempt's result, if it arrives before the next round is due. */
  async #recordIfFinished(client: NotifyClient, delivery: Delivery): Promise<void> {
    const attemptFinished = Promise.allSettled([delivery.attempt]);
    const nextRoundDue = this.#options.sleep(roundIntervalMs);
    // Of the two promises, only `attemptFinished` resolves to a value.
    const hasFinished = (await Promise.race([attemptFinished, nextRoundDue])) !== undefined;
    if (hasFinished) await this.#recordResult(client, delivery);
  }

  /** Stops the attempt in progress, and records its result, since it may have succeeded already. */
  async #interrupt(client: NotifyClient): Promise<void> {
    if (this.#delivery === undefined) return;
    this.#delivery.stop.abort();
    await this.#recordResult(client, this.#delivery);
  }

  async #recordResult(client: NotifyClient, delivery: Delivery): Promise<void> {
    const { now, random, signal } = this.#options;
    const { queued, outbox, stop } = delivery;
    const { id, type } = queued.notification;
    this.#delivery = undefined;
    const result = await delivery.attempt;
    this.#lastAttemptAt = now();
    const attempts = queued.attempts + 1;
    const fields = { id, type, attempts };
    if (result.isDelivered) {
      this.#lastDelivered = id;
      this.#failuresInARow = 0;
      if (result.problem === undefined) this.#log('info', fields, 'delivered a notification');
      else this.#log('warn', fields, `delivered a notification, but ${result.problem}`);
      return outbox.remove(queued);
    }
    // The console has interrupted the attempt, and the destination is not at fault.
    if ((signal.aborted || stop.signal.aborted) && result.served === undefined) return undefined;
    const { problem, retryAfterMs = 0, isFinal = false, served = queued.served } = result;
    const nowMs = await client.clock({ timeoutMs });
    const requestedDelayMs = Math.min(retryAfterMs, retryBackoff.capMs);
    // One recipient's trouble must not delay the mail of the others.
    if (served === undefined) this.#pauseAfterFailure(nowMs, requestedDelayMs);
    if (isFinal || nowMs - queued.queuedAtMs >= notificationAgeMsMax) {
      this.#log('error', fields, `gave up a notification${isFinal ? '' : ' after three days'}: ${problem}`);
      return outbox.remove(queued);
    }
    const jitterFactor = 1 - random() / 4;
    const waitMs = Math.max(requestedDelayMs, backoffMs(retryBackoff, attempts - 1) * jitterFactor);
    this.#log('warn', fields, `will retry a notification in ${Math.round(waitMs / 1000)} s: ${problem}`);
    const dueAtMs = Math.round(nowMs + waitMs);
    return outbox.postpone({ ...queued, attempts, problem, dueAtMs, ...(served && { served }) });
  }

  #pauseAfterFailure(nowMs: number, requestedDelayMs: number): void {
    this.#failuresInARow += 1;
    const pauseMs = backoffMs(pauseBackoff, this.#failuresInARow - 1);
    this.#pausedUntilMs = nowMs + Math.max(requestedDelayMs, pauseMs);
  }
}
