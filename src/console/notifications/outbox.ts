/**
 * The queue of notifications for one destination, such as a webhook. It is stored below `futurestore/console/notifications/NAME`:
 *
 * - `state`: the last event that was handled, and the conditions that were already queued.
 * - `outbox/ID`: a notification that is not delivered yet. It is written together with the state, so each is queued exactly once.
 *
 * A condition is an ongoing problem, such as a stuck turn. It has no event, so it is remembered in order to be sent only once.
 */
import * as v from 'valibot';
import { deleteOperation, resolveOperation, type Future, type Operation } from '../../client/index.ts';
import type { StoreClient } from '../../orchestration/operations/index.ts';
import { hasErrorCode } from '../../protocol/index.ts';
import { consolePrefix } from '../../protocol/scopes/index.ts';
import { notificationSchema, type Notification } from './notification.ts';

export interface NotifyClient extends Pick<StoreClient, 'get' | 'list' | 'batch'> {
  readonly state?: { readonly kind: string; readonly rewinds?: number };
  clock(options: { readonly timeoutMs: number }): Promise<number>;
}

const stateSchema = v.object({
  /** When a console first ran with this destination. Nothing earlier is sent. */
  sinceMs: v.number(),
  /** The id of the last run event that was handled, or 'start' before the first. */
  after: v.pipe(v.string(), v.regex(/^(?:start|\d{1,15}-\d{1,15}-\d{1,15})$/)),
  /** Until this time, a condition that started before `sinceMs` is only remembered, and causes no notification. */
  settlesAtMs: v.exactOptional(v.number()),
  /** The remembered conditions, by notification id. The value is when the condition ended, or 0 if it is still ongoing. */
  known: v.record(v.string(), v.number()),
});

const queuedSchema = v.object({
  notification: notificationSchema,
  queuedAtMs: v.number(),
  attempts: v.number(),
  dueAtMs: v.number(),
  /** Why the last attempt failed. */
  problem: v.exactOptional(v.string()),
  /** The recipients of a mail that have it, or are refused for good. */
  served: v.exactOptional(v.pipe(v.array(v.string()), v.readonly())),
});

export type DestinationState = Readonly<v.InferOutput<typeof stateSchema>>;
export type QueuedNotification = Readonly<v.InferOutput<typeof queuedSchema>>;

export const timeoutMs = 10_000;

export const destinationKey = (destination: string, part: string): string =>
  `${consolePrefix}/notifications/${destination}/${part}`;

const parseIfValid = <Schema extends v.GenericSchema>(
  schema: Schema,
  future: Future | undefined,
): v.InferOutput<Schema> | undefined => {
  try {
    return v.parse(schema, JSON.parse(new TextDecoder().decode(future?.value)));
  } catch {
    return undefined;
  }
};

/** An in-memory copy of one destination's records. After any error, call `read` again: the failed write may still have been applied. */
export class Outbox {
  readonly #client: NotifyClient;
  readonly #name: string;
  readonly #queued = new Map<string, QueuedNotification>();
  #state: DestinationState | undefined;
  #stateRevision: number | undefined;
  /** Keys that this version cannot read. */
  readonly unreadable: string[] = [];

  private constructor(client: NotifyClient, name: string) {
    this.#client = client;
    this.#name = name;
  }

  static async read(client: NotifyClient, name: string): Promise<Outbox> {
    const outbox = new Outbox(client, name);
    // Read the state first. If another console then queues more, the state changes and this copy's next write fails.
    const state = await client.get(destinationKey(name, 'state'), { timeoutMs });
    outbox.#state = parseIfValid(stateSchema, state);
    outbox.#stateRevision = state?.revision;
    if (state !== undefined && outbox.#state === undefined) outbox.unreadable.push(state.key);
    for (let after: string | undefined = ''; after !== undefined;) {
      const page = await client.list(destinationKey(name, 'outbox/*'), {
        timeoutMs,
        after,
        limit: 1000,
        values: true,
      });
      for (const future of page.futures) {
        const queued = parseIfValid(queuedSchema, future);
        if (queued !== undefined && future.key === outbox.#keyOf(queued))
          outbox.#queued.set(queued.notification.id, queued);
        else outbox.unreadable.push(future.key);
      }
      after = page.next;
    }
    return outbox;
  }

  /** Undefined before the destination's first start. */
  get state(): DestinationState | undefined {
    return this.#state;
  }

  get size(): number {
    return this.#queued.size;
  }

  /** The notification that has been due longest. A failed one is postponed, so it does not block the others. */
  next(nowMs: number): QueuedNotification | undefined {
    return [...this.#queued.values()]
      .filter(({ dueAtMs }) => dueAtMs <= nowMs)
      .sort(
        (one, other) => one.dueAtMs - other.dueAtMs || one.notification.atMs - other.notification.atMs,
      )[0];
  }

  #keyOf({ notification }: QueuedNotification): string {
    return destinationKey(this.#name, `outbox/${notification.id}`);
  }

  #saveOperation(queued: QueuedNotification): Operation {
    return resolveOperation(this.#keyOf(queued), { json: queued }, { supersede: true });
  }

  /** Saves the state and queues the notifications, in one write. Fails if another console has changed the state. */
  async add(state: DestinationState, notifications: readonly Notification[], nowMs: number): Promise<void> {
    const ifRevision = this.#stateRevision;
    const writeOptions = ifRevision === undefined ? { ifAbsent: true } : { ifRevision, supersede: true };
    const added = notifications.map((notification) => ({
      notification,
      queuedAtMs: nowMs,
      attempts: 0,
      dueAtMs: nowMs,
    }));
    const { results } = await this.#client.batch(
      [
        resolveOperation(destinationKey(this.#name, 'state'), { json: state }, writeOptions),
        ...added.map((queued) => this.#saveOperation(queued)),
      ],
      { timeoutMs },
    );
    this.#state = state;
    this.#stateRevision = results[0]?.revision;
    for (const queued of added) this.#queued.set(queued.notification.id, queued);
  }

  /** Saves a notification to which the caller has given a later `dueAtMs`. */
  async postpone(queued: QueuedNotification): Promise<void> {
    await this.#client.batch([this.#saveOperation(queued)], { timeoutMs });
    this.#queued.set(queued.notification.id, queued);
  }

  async remove(queued: QueuedNotification): Promise<void> {
    try {
      await this.#client.batch([deleteOperation(this.#keyOf(queued))], { timeoutMs });
    } catch (error) {
      if (!hasErrorCode(error, 'NOT_FOUND')) throw error;
    }
    this.#queued.delete(queued.notification.id);
  }
}
