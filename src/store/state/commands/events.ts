/**
 * Stores the events of a write, such as who started, approved or cancelled a run. They get the write's revision, and no policy or quota
 * applies to them.
 *
 * A write carries a note for each event that it may cause. The note names one of the write's operations by its index, and becomes an event
 * only if that operation changed something. Each event is stored as a future with a JSON value, and `lastEventKey` holds the latest number.
 */
import { eventKey, eventsProducer, lastEventKey } from '../../../protocol/events/index.ts';
import { resolveTo, type Change, type Operation, type WriteResult } from '../../../protocol/index.ts';
import type { Tables } from '../records/tables.ts';
import type { WriteEvents } from '../types.ts';
import { write } from './writes.ts';

/** The number of the latest event, or 0 if there is none. */
export const lastEventOf = ({ futures }: Tables): number => {
  const last = futures.find(lastEventKey)?.future;
  // Ignore a value that a client wrote to this key.
  if (last?.producer !== eventsProducer) return 0;
  const number = Number(Buffer.from(last.value ?? []).toString());
  return Number.isSafeInteger(number) ? number : 0;
};

const supersedeWithJson = (key: string, json: string): Operation =>
  resolveTo(key, new TextEncoder().encode(json), { contentType: 'application/json', supersede: true });

/** Writes the events, and appends the resulting changes to `changes`. */
export const recordEvents = (
  tables: Tables,
  { lastNumber, notes }: WriteEvents,
  { revision, results }: WriteResult,
  changes: Change[],
): void => {
  const effectiveNotes = notes.filter(({ operation }) => results[operation]?.unchanged === false);
  if (effectiveNotes.length === 0) return;
  const { epoch, timeMs, generationFloor } = tables.counters;
  // `lastNumber` is the proposing server's count. It is higher if this server's stored state lacks the events of some entries.
  const previousNumber = Math.max(lastNumber, lastEventOf(tables));
  const operations = effectiveNotes.map(({ fields }, index) => {
    const number = previousNumber + 1 + index;
    const id = `${epoch}-${revision}-${number}`;
    // `fields` is the JSON text of the event's other properties, without the braces.
    return supersedeWithJson(
      eventKey(number),
      `{"id":"${id}","number":${number},"atMs":${timeMs},${fields}}`,
    );
  });
  operations.push(supersedeWithJson(lastEventKey, String(previousNumber + effectiveNotes.length)));
  const context = {
    nowMs: timeMs,
    revision,
    principal: eventsProducer,
    session: undefined,
    strictQuotas: false,
    restoreFloor: tables.renumbering.floor,
  };
  write(tables.futures, generationFloor, operations, context, revision, changes);
};
