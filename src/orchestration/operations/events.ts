/**
 * Lists the events of runs, and reports those that the servers no longer have.
 *
 * The servers number the events, and keep the latest `eventsKept` in a ring buffer of keys. Event N is in the slot
 * `N % eventsKept`, whose key is `eventKey(N)`. The keys sort in the order of their slots.
 *
 * An event's id is `EPOCH-REVISION-NUMBER`. After a restore, the revision is higher, so ids stay unique although numbers may be used again.
 */
import {
  eventKey,
  eventsKept,
  eventsPattern,
  eventsProducer,
  lastEventKey,
} from '../../protocol/events/index.ts';
import type { RunEvent } from '../../protocol/events/index.ts';
import type { Future } from '../../protocol/index.ts';
import type { StorePage, StoreReader } from './context.ts';
import { checkPositive, OrchestrationError } from './errors.ts';
import { pageFuturesMax } from './reads.ts';

interface EventsContext {
  readonly client: Pick<StoreReader, 'get' | 'list'>;
  readonly timeoutMs: number;
}

export interface EventsRequest {
  /** The id of the last event that the caller has, or 'start' for the oldest ones. Absent: the newest events. */
  readonly after?: string | undefined;
  /** Default: 100. */
  readonly limit?: number | undefined;
}

export interface EventsPage {
  /** The oldest first. */
  readonly events: readonly RunEvent[];
  /** How many events between `after` and the end of this page the servers no longer have. */
  readonly missed: number;
  /** The cluster no longer has the history that `after` is from, for example after a restore. The numbers may repeat. */
  readonly isRewound: boolean;
}

/** The parts of an event's id. */
interface EventPosition {
  readonly epoch: number;
  readonly revision: number;
  readonly number: number;
}

const parseEventId = (id: string): EventPosition | undefined => {
  const match = /^(\d{1,15})-(\d{1,15})-(\d{1,15})$/.exec(id);
  if (match === null) return undefined;
  return { epoch: Number(match[1]), revision: Number(match[2]), number: Number(match[3]) };
};

/** The position of the caller's last event. Undefined if the request names no event. */
const parseCursor = (after: string | undefined): EventPosition | undefined => {
  if (after === undefined || after === 'start') return undefined;
  const cursor = parseEventId(after);
  if (cursor !== undefined) return cursor;
  throw new OrchestrationError(
    'invalid_request',
    `${after} is not the id of an event: use one such as 1-5120-17, or start`,
  );
};

const isAfter = (event: RunEvent, cursor: EventPosition): boolean => {
  const position = parseEventId(event.id);
  if (position === undefined) return false;
  // Restoring an older snapshot lowers the epoch, and a restore that keeps the snapshot's numbers lowers the revision.
  if (position.epoch > cursor.epoch || position.revision > cursor.revision) return true;
  return (
    position.epoch === cursor.epoch &&
    position.revision === cursor.revision &&
    position.number > cursor.number
  );
};

/** Parses a value that the servers have written. No client can write as `eventsProducer`, so the value needs no validation. */
const jsonOf = (future: Future | undefined): unknown =>
  future?.producer === eventsProducer && future.value !== undefined
    ? JSON.parse(new TextDecoder().decode(future.value))
    : undefined;

const eventOf = (future: Future | undefined): RunEvent | undefined => jsonOf(future) as RunEvent | undefined;

/** Event numbers, including both ends. */
interface NumberRange {
  readonly first: number;
  readonly last: number;
}

/** Splits a range into chunks that can each be listed in key order: a chunk fits into a store page, and does not wrap around the ring. */
function* chunksOf(range: NumberRange): Generator<NumberRange, void, undefined> {
  let { first } = range;
  while (first <= range.last) {
    const slotsUntilWrap = eventsKept - (first % eventsKept);
    const count = Math.min(range.last - first + 1, slotsUntilWrap, pageFuturesMax);
    yield { first, last: first + count - 1 };
    first += count;
  }
}

/** Reads the events in the range that the servers still have. */
async function* readEvents(
  { client, timeoutMs }: EventsContext,
  range: NumberRange,
): AsyncGenerator<RunEvent, void, undefined> {
  for (const { first, last } of chunksOf(range)) {
    const limit = last - first + 1;
    const isInFirstSlot = first % eventsKept === 0;
    let after: string | undefined = isInFirstSlot ? '' : eventKey(first - 1);
    // The store may return fewer keys than `limit`, so continue until the chunk's last key.
    while (after !== undefined && after < eventKey(last)) {
      const page: StorePage = await client.list(eventsPattern, { timeoutMs, after, limit, values: true });
      // A slot may have been overwritten with a newer event meanwhile.
      for (const event of page.futures.map(eventOf))
        if (event !== undefined && event.number >= first && event.number <= last) yield event;
      after = page.next;
    }
  }
}

/** Counts the gaps in the events' numbers. If `expectedFirst` is known, the numbers missing before the first event count too. */
const countMissed = (events: readonly RunEvent[], expectedFirst: number | undefined): number => {
  const [first] = events;
  const last = events.at(-1);
  if (first === undefined || last === undefined) return 0;
  const expectedCount = last.number - (expectedFirst ?? first.number) + 1;
  return expectedCount - events.length;
};

export const listEvents = async (
  context: EventsContext,
  { after, limit = 100 }: EventsRequest = {},
): Promise<EventsPage> => {
  const { client, timeoutMs } = context;
  checkPositive('limit', limit);
  const cursor = parseCursor(after);
  const newestNumber = Number(jsonOf(await client.get(lastEventKey, { timeoutMs })) ?? 0);
  const oldestNumber = Math.max(1, newestNumber - eventsKept + 1);

  // The cursor's event should still be in its slot, unless a newer event has overwritten it. Anything else means a rewound history.
  let isRewound = false;
  if (cursor !== undefined && cursor.number >= oldestNumber) {
    const eventInSlot = eventOf(await client.get(eventKey(cursor.number), { timeoutMs }));
    const isStillThere = eventInSlot?.id === after;
    const isOverwritten = eventInSlot !== undefined && eventInSlot.number > cursor.number;
    isRewound = !isStillThere && !isOverwritten;
  }

  let firstWanted: number;
  if (cursor !== undefined) firstWanted = cursor.number + 1;
  else if (after === 'start') firstWanted = 1;
  else firstWanted = Math.max(1, newestNumber - limit + 1);

  // After a rewind, the cursor's number says nothing about where to continue, so the whole ring is searched for later ids.
  const first = isRewound ? oldestNumber : Math.max(oldestNumber, firstWanted);
  const events: RunEvent[] = [];
  for await (const event of readEvents(context, { first, last: newestNumber })) {
    if (cursor === undefined || isAfter(event, cursor)) events.push(event);
    if (events.length === limit) break;
  }
  return { events, missed: countMissed(events, isRewound ? undefined : firstWanted), isRewound };
};
