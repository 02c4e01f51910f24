/** Finds what is new for a destination, and queues it. */
import { isDeepStrictEqual } from 'node:util';
import { listEvents } from '../../orchestration/operations/index.ts';
import { relevantMs, type Observed } from './conditions.ts';
import { isWantedBy, type Notification } from './notification.ts';
import { timeoutMs, type NotifyClient, type Outbox, type State } from './outbox.ts';
import { notificationOfEvent } from './run-events.ts';
import type { Destination } from './settings.ts';

/** Beyond this, events wait in the servers until there is room. */
const outboxMax = 1000;
/** Of events, and of conditions. Both together must fit into one write. */
const atOnce = 100;
/** A new console needs this long to record the incidents that it finds. */
const settleMs = 60_000;
/** A condition that returns sooner, or that a lagging console has not seen yet, is not new. */
const forgetAfterMs = 3600 * 1000;
/** The state must fit into a value. */
const knownMax = 20_000;

interface Collecting {
  readonly client: NotifyClient;
  readonly destination: Destination;
  readonly observed: Observed;
  readonly nowMs: number;
  /** The cluster time at which this console started. */
  readonly startedAtMs: number;
  readonly warn: (message: string) => void;
}

interface Collected {
  readonly state: State;
  readonly found: readonly Notification[];
}

const firstState = async ({ client, startedAtMs }: Collecting): Promise<State> => {
  const { events } = await listEvents({ client, timeoutMs }, { limit: 1000 });
  const after = events.findLast(({ atMs }) => atMs < startedAtMs)?.id ?? 'start';
  return { sinceMs: startedAtMs, after, known: {} };
};

const fromEvents = async ({ client, nowMs, warn }: Collecting, state: State): Promise<Collected> => {
  const { events, missed } = await listEvents({ client, timeoutMs }, { after: state.after, limit: atOnce });
  if (missed > 0) warn(`the servers deleted ${missed} events before they were checked for notifications`);
  const own = events.filter(({ atMs }) => atMs >= state.sinceMs);
  const recent = own.filter(({ atMs }) => atMs >= nowMs - relevantMs);
  if (recent.length < own.length)
    warn(`skipped ${own.length - recent.length} events that are over three days old`);
  const found = await Promise.all(recent.map((event) => notificationOfEvent(client, event)));
  return {
    state: { ...state, after: events.at(-1)?.id ?? state.after },
    found: found.filter((notification) => notification !== undefined),
  };
};

/** Conditions become known even if the destination does not want them, so that widening its filter does not send the past. */
const fromConditions = ({ observed, nowMs }: Collecting, state: State): Collected => {
  const { conditions, isWhole } = observed;
  const settlesAtMs = state.settlesAtMs ?? (isWhole ? nowMs + settleMs : undefined);
  const isSettled = nowMs >= (settlesAtMs ?? Infinity);
  const present = new Set(conditions.map(({ notification }) => notification.id));
  const before = Object.entries(state.known);
  const keptMs = before.length < knownMax ? forgetAfterMs : 0;
  const known = new Map<string, number>();
  for (const [id, goneAtMs] of before) {
    if (present.has(id)) known.set(id, 0);
    else if (goneAtMs === 0) known.set(id, isWhole ? nowMs : 0);
    else if (!isWhole || nowMs - goneAtMs < keptMs) known.set(id, goneAtMs);
  }
  const found: Notification[] = [];
  for (const { notification, sinceMs } of conditions) {
    if (known.has(notification.id) || known.size >= knownMax) continue;
    if (isSettled || sinceMs >= state.sinceMs) {
      if (found.length === atOnce) continue;
      found.push(notification);
    }
    known.set(notification.id, 0);
  }
  return {
    state: { ...state, ...(settlesAtMs !== undefined && { settlesAtMs }), known: Object.fromEntries(known) },
    found,
  };
};

export const collect = async (outbox: Outbox, collecting: Collecting): Promise<void> => {
  if (outbox.size >= outboxMax) return;
  const events = await fromEvents(collecting, outbox.state ?? (await firstState(collecting)));
  const { state, found } = fromConditions(collecting, events.state);
  if (isDeepStrictEqual(state, outbox.state)) return;
  const wanted = [...events.found, ...found].filter((one) => isWantedBy(collecting.destination, one));
  await outbox.add(state, wanted, collecting.nowMs);
};
