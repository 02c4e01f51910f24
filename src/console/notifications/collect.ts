/**
 * Finds the new notifications for a destination, such as a webhook or a mail address, and adds them to its outbox: a queue in the store.
 *
 * Notifications come from the servers' events, and from conditions: ongoing problems, such as a stuck turn, that are found by polling. The
 * destination's state records which events and conditions have been handled. It is written together with the notifications, which
 * prevents duplicates.
 */
import { isDeepStrictEqual } from 'node:util';
import { listEvents } from '../../orchestration/operations/index.ts';
import { notificationAgeMsMax, type ObservedConditions } from './conditions.ts';
import { isWantedBy, type Notification } from './notification.ts';
import { timeoutMs, type NotifyClient, type Outbox, type DestinationState } from './outbox.ts';
import { notificationOfEvent } from './run-events.ts';
import type { Destination } from './settings.ts';

/** While the outbox is full, further events stay on the servers. */
const outboxMax = 1000;
/** The limit for events, and also for conditions. Both together must fit into one write. */
const batchSize = 100;
/**
 * A new destination has a warm-up, in which conditions that are older than the destination are remembered but not sent. A new console
 * needs this long to find them all.
 */
const warmUpMs = 60_000;
/** A condition is remembered this long after it disappears, so that flapping or a lagging console causes no second notification. */
const forgetAfterMs = 3600 * 1000;
/** The most conditions that are remembered, because the state must fit into one value. */
const knownMax = 20_000;

/** The conditions that have been handled, by id: the time at which each disappeared, or `stillPresent`. Stored as `state.known`. */
type KnownConditions = Map<string, number>;
const stillPresent = 0;

interface CollectContext {
  readonly client: NotifyClient;
  readonly destination: Destination;
  readonly observed: ObservedConditions;
  readonly nowMs: number;
  /** The cluster time at which this console started. */
  readonly startedAtMs: number;
  readonly warn: (message: string) => void;
}

interface Collected {
  readonly state: DestinationState;
  readonly found: readonly Notification[];
}

/** A new destination is notified of what has happened since this console started. `after` is the id of the last handled event. */
const initialState = async ({ client, startedAtMs }: CollectContext): Promise<DestinationState> => {
  const { events } = await listEvents({ client, timeoutMs }, { limit: 1000 });
  const after = events.findLast(({ atMs }) => atMs < startedAtMs)?.id ?? 'start';
  return { sinceMs: startedAtMs, after, known: {} };
};

const fromEvents = async (
  { client, nowMs, warn }: CollectContext,
  state: DestinationState,
): Promise<Collected> => {
  const { events, missed } = await listEvents(
    { client, timeoutMs },
    { after: state.after, limit: batchSize },
  );
  if (missed > 0) warn(`the servers deleted ${missed} events before they were checked for notifications`);
  const sinceFirstUse = events.filter(({ atMs }) => atMs >= state.sinceMs);
  const recent = sinceFirstUse.filter(({ atMs }) => atMs >= nowMs - notificationAgeMsMax);
  if (recent.length < sinceFirstUse.length)
    warn(`skipped ${sinceFirstUse.length - recent.length} events that are over three days old`);
  const found = await Promise.all(recent.map((event) => notificationOfEvent(client, event)));
  return {
    state: { ...state, after: events.at(-1)?.id ?? state.after },
    found: found.filter((notification) => notification !== undefined),
  };
};

/** Records which known conditions have disappeared or returned, and forgets those that have been gone for long enough. */
const refreshedKnownConditions = (
  { observed, nowMs }: CollectContext,
  state: DestinationState,
): KnownConditions => {
  const presentIds = new Set(observed.conditions.map(({ notification }) => notification.id));
  const previous = Object.entries(state.known);
  // At the limit, make room by forgetting the conditions that are gone.
  const rememberGoneForMs = previous.length < knownMax ? forgetAfterMs : 0;
  const knownConditions: KnownConditions = new Map();
  for (const [id, goneAtMs] of previous) {
    if (presentIds.has(id)) {
      knownConditions.set(id, stillPresent);
    } else if (!observed.isWhole) {
      // The console sees only part of the cluster's data, so the condition's absence proves nothing.
      knownConditions.set(id, goneAtMs);
    } else if (goneAtMs === stillPresent) {
      // The condition has just disappeared.
      knownConditions.set(id, nowMs);
    } else if (nowMs - goneAtMs < rememberGoneForMs) {
      knownConditions.set(id, goneAtMs);
    }
  }
  return knownConditions;
};

/** Sets `settlesAtMs`, the end of the warm-up, the first time that the console sees all of the cluster's data. */
const withWarmUpEnd = ({ observed, nowMs }: CollectContext, state: DestinationState): DestinationState =>
  state.settlesAtMs === undefined && observed.isWhole ? { ...state, settlesAtMs: nowMs + warmUpMs } : state;

/** Finds the new conditions. Those that the destination filters out are remembered too, so widening its filter sends no old ones. */
const fromConditions = (context: CollectContext, previousState: DestinationState): Collected => {
  const state = withWarmUpEnd(context, previousState);
  const isWarmingUp = state.settlesAtMs === undefined || context.nowMs < state.settlesAtMs;
  const knownConditions = refreshedKnownConditions(context, state);
  const found: Notification[] = [];
  for (const { notification, sinceMs } of context.observed.conditions) {
    if (knownConditions.has(notification.id) || knownConditions.size >= knownMax) continue;
    const isOlderThanDestination = sinceMs < state.sinceMs;
    if (isWarmingUp && isOlderThanDestination) {
      knownConditions.set(notification.id, stillPresent);
      continue;
    }
    // If the batch is full, the condition stays unknown, so the next round finds it.
    if (found.length === batchSize) continue;
    found.push(notification);
    knownConditions.set(notification.id, stillPresent);
  }
  return { state: { ...state, known: Object.fromEntries(knownConditions) }, found };
};

export const queueNewNotifications = async (outbox: Outbox, context: CollectContext): Promise<void> => {
  if (outbox.size >= outboxMax) return;
  const events = await fromEvents(context, outbox.state ?? (await initialState(context)));
  const { state, found } = fromConditions(context, events.state);
  if (isDeepStrictEqual(state, outbox.state)) return;
  const wanted = [...events.found, ...found].filter((notification) =>
    isWantedBy(context.destination, notification),
  );
  await outbox.add(state, wanted, context.nowMs);
};
