/**
 * The form in which a server's events travel to another thread.
 *
 * Bytes get their own buffers. Values are often views of large buffers, which Node.js would copy whole or, if they are shared, keep alive in
 * both threads. Pushes travel as bare fields, because one change can cause thousands, and cloning an object costs more than sending its push.
 */
import type { AnswerBody, Change, Future, SharedChange } from '../../protocol/index.ts';
import type { GatewayEvent } from '../server/index.ts';

/** A push is a run of `connection, subscription, revision, caughtUp, catchingUpTo, bytes, count`, and then `count` changes. Any other event is one object. */
export type PackedEvents = readonly (GatewayEvent | SharedChange | number | boolean)[];

const copyFuture = (future: Future): Future =>
  future.value === undefined ? future : { ...future, value: new Uint8Array(future.value) };

const copyBody = (body: AnswerBody): AnswerBody => {
  switch (body.kind) {
    case 'got':
      return body.future === undefined ? body : { ...body, future: copyFuture(body.future) };
    case 'listed':
    case 'awaited':
      return { ...body, futures: body.futures.map(copyFuture) };
    case 'snapshot_part':
      return { ...body, part: { ...body.part, records: new Uint8Array(body.part.records) } };
    default:
      return body;
  }
};

const copyChange = (change: Change): Change =>
  change.kind === 'deleted' ? change : { ...change, future: copyFuture(change.future) };

/** A change that several subscriptions share stays one object. */
export const packEvents = (events: readonly GatewayEvent[]): PackedEvents => {
  const copies = new Map<SharedChange, SharedChange>();
  const copyShared = (shared: SharedChange): SharedChange => {
    const copy = { change: copyChange(shared.change), encoded: new Uint8Array(shared.encoded) };
    copies.set(shared, copy);
    return copy;
  };
  const packed: PackedEvents[number][] = [];
  for (const event of events) {
    if (event.kind === 'push') {
      const { connection, subscription, revision, caughtUp, catchingUpTo = 0, bytes, changes } = event;
      packed.push(connection, subscription, revision, caughtUp, catchingUpTo, bytes, changes.length);
      for (const shared of changes) packed.push(copies.get(shared) ?? copyShared(shared));
    } else {
      packed.push(event.kind === 'answer' ? { ...event, body: copyBody(event.body) } : event);
    }
  }
  return packed;
};

export const unpackEvents = (packed: PackedEvents): readonly GatewayEvent[] => {
  const events: GatewayEvent[] = [];
  let at = 0;
  while (at < packed.length) {
    const first = packed[at++];
    if (typeof first !== 'number') {
      events.push(first as GatewayEvent);
      continue;
    }
    const subscription = packed[at++] as number;
    const revision = packed[at++] as number;
    const caughtUp = packed[at++] as boolean;
    const catchingUpTo = packed[at++] as number;
    const bytes = packed[at++] as number;
    const count = packed[at++] as number;
    const changes = packed.slice(at, at + count) as SharedChange[];
    at += count;
    const push = {
      kind: 'push',
      connection: first,
      subscription,
      changes,
      revision,
      caughtUp,
      bytes,
    } as const;
    events.push(catchingUpTo === 0 ? push : { ...push, catchingUpTo });
  }
  return events;
};
