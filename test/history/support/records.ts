/** Short ways to write the records of a history by hand. Unless it is given, a request takes one millisecond. */
import type { Tolerances } from '../index.ts';
import type {
  HistoryAwait,
  HistoryClaim,
  HistoryError,
  HistoryEvent,
  HistoryFault,
  HistoryFuture,
  HistoryMirror,
  HistoryOperation,
  HistoryRead,
  HistoryRest,
  HistoryRestore,
  HistorySubscription,
  HistoryWrite,
  HistoryWritten,
} from '../records.ts';

export const tolerances: Tolerances = { earlySlackMs: 0, lateSlackMs: 100, deliveryMs: 100 };

export interface Value {
  readonly key: string;
  readonly generation: number;
  readonly revision: number;
  readonly text: string;
  /** Written at cluster time 0, so this is also its expiry. */
  readonly ttlMs: number | undefined;
  readonly changedAtMs?: number;
}

/** A key without more is absent. */
type Shown = Value | { readonly key: string };
type Write = Extract<HistoryOperation, { readonly input: HistoryWrite }>;

export const value = (key: string, generation: number, revision: number, ttlMs?: number): Value => ({
  key,
  generation,
  revision,
  ttlMs,
  text: `${key}${generation}`,
});

const futureOf = (shown: Shown): HistoryFuture => {
  if (!('text' in shown)) return { key: shown.key, seen: { state: 'absent' } };
  const { key, text, ttlMs, ...numbers } = shown;
  return {
    key,
    seen: { state: 'resolved', value: text, ...numbers, ...(ttlMs !== undefined && { expiresAtMs: ttlMs }) },
  };
};

const asked = (callMs: number): { client: number; callMs: number; returnMs: number } => ({
  client: 1,
  callMs,
  returnMs: callMs + 1,
});

const inputOf = ({ key, text, ttlMs }: Value): HistoryWrite => ({
  kind: 'resolve',
  key,
  value: text,
  supersede: true,
  ...(ttlMs !== undefined && { ttlMs }),
});

const outputOf = ({ generation, revision }: Value): HistoryWritten => ({
  generation,
  revision,
  state: 'resolved',
  unchanged: false,
});

export const put = (callMs: number, written: Value): Write => ({
  ...asked(callMs),
  kind: 'resolve',
  key: written.key,
  input: inputOf(written),
  output: outputOf(written),
});

export const putBoth = (callMs: number, ...written: readonly Value[]): HistoryOperation => ({
  ...asked(callMs),
  kind: 'batch',
  input: written.map(inputOf),
  output: written.map(outputOf),
});

/** Deletes the key's first generation. */
export const deleted = (callMs: number, key: string, revision: number): Write => ({
  ...asked(callMs),
  kind: 'delete',
  key,
  input: { kind: 'delete', key },
  output: outputOf(value(key, 1, revision)),
});

/** A write of `a` with a TTL of one second, which a relay has queued. */
export const queued = (callMs: number, returnMs: number, output: HistoryWritten | HistoryError): Write => ({
  ...put(callMs, value('a', 2, 0, 1000)),
  relay: 'web',
  queuedMs: callMs + 1,
  returnMs,
  output,
});

export const got = (callMs: number, shown: Shown): HistoryOperation => ({
  ...asked(callMs),
  kind: 'get',
  key: shown.key,
  output: futureOf(shown).seen,
});

export const staleExpiry = (callMs: number, shown: Value): HistoryRead => {
  const event = expiry(callMs, shown);
  return { ...staleGet(callMs, shown), output: event.kind === 'future' ? [event] : [] };
};

export const staleGet = (callMs: number, shown: Value): HistoryRead => ({
  ...asked(callMs),
  kind: 'read',
  how: 'stale get',
  output: [futureOf(shown)],
});

export const listed = (
  callMs: number,
  shown: readonly Value[],
  more: Partial<HistoryRead> = {},
): HistoryRead => ({
  ...asked(callMs),
  kind: 'read',
  how: 'list',
  output: shown.map(futureOf),
  ...more,
});

export const cached = (callMs: number, shown: Value): HistoryRead => ({
  ...staleGet(callMs, shown),
  how: 'cached get',
  relay: 'web',
});

/** An await for one of `a` and `b`. */
export const awaited = (
  callMs: number,
  shown: readonly Value[] | 'open',
  more: Partial<HistoryAwait> = {},
): HistoryAwait => ({
  ...asked(callMs),
  kind: 'await',
  keys: ['a', 'b'],
  atLeast: 1,
  output: shown === 'open' ? shown : shown.map(futureOf),
  ...more,
});

export const event = (atMs: number, shown: Value): HistoryEvent => ({
  kind: 'future',
  atMs,
  revision: shown.revision,
  ...futureOf(shown),
});

/** The change of `lapsed`, with a later version in its place. */
export const substitute = (atMs: number, lapsed: Value, shown: Value): HistoryEvent => ({
  kind: 'future',
  atMs,
  revision: lapsed.revision,
  ...futureOf(shown),
});

export const expiry = (atMs: number, { key, generation, revision }: Value): HistoryEvent => ({
  kind: 'future',
  atMs,
  key,
  revision,
  seen: { state: 'expired', generation, revision },
});

export const deletion = (atMs: number, key: string, revision: number): HistoryEvent => ({
  kind: 'deleted',
  atMs,
  key,
  revision,
});

export const caughtUp = (atMs: number, revision: number, clusterId = 'first'): HistoryEvent => ({
  kind: 'caught_up',
  atMs,
  position: { clusterId, revision },
});

export const reset = (atMs: number, clusterId: string): HistoryEvent => ({
  kind: 'reset',
  atMs,
  position: { clusterId, revision: 0 },
});

export const subscription = (
  callMs: number,
  events: readonly HistoryEvent[],
  patterns = ['*'],
): HistorySubscription => ({
  kind: 'subscription',
  client: 2,
  patterns,
  callMs,
  events,
});

export const mirror = (
  ...states: readonly (readonly [atMs: number, revision: number, ...changes: Shown[]])[]
): HistoryMirror => ({
  kind: 'mirror',
  client: 3,
  patterns: ['*'],
  callMs: 0,
  states: states.map(([atMs, revision, ...changes]) => ({
    atMs,
    position: { clusterId: 'first', revision },
    changes: changes.map(futureOf),
  })),
});

/** A claim that is valid for one second. */
export const won = (atMs: number, name: string, generation: number): HistoryClaim => ({
  kind: 'claim',
  client: 4,
  key: 'lock',
  name,
  ttlMs: 1000,
  callMs: atMs,
  returnMs: atMs,
  generation,
  validForMs: 1000,
});

export const fault = (beginMs: number, endMs: number, isOutage: boolean): HistoryFault => ({
  kind: 'fault',
  name: 'fault',
  beginMs,
  endMs,
  isOutage,
});

export const restore = (given: Pick<HistoryRestore, 'saveMs' | 'revision' | 'lostMs'>): HistoryRestore => ({
  kind: 'restore',
  ...given,
  startMs: given.lostMs + 10,
  endMs: given.lostMs + 20,
  clusterId: 'restored',
});

export const rested = (sinceMs: number): HistoryRest => ({ kind: 'rest', sinceMs });
