/** Every version of a key that any program was told of, whichever way it came. */
import type { Eras } from './eras.ts';
import type {
  History,
  HistoryError,
  HistoryFuture,
  HistoryOperation,
  HistoryRecord,
  HistorySeen,
  HistoryWrite,
  HistoryWritten,
} from './records.ts';

/** The write of one key, alone or in a batch. */
export interface KeyWrite {
  readonly source: HistoryOperation;
  readonly input: HistoryWrite;
  readonly output: HistoryWritten | 'unknown';
}

export interface Sighting {
  readonly key: string;
  readonly revision: number;
  readonly state: 'pending' | 'resolved' | 'rejected' | 'expired' | 'deleted';
  /** Undefined for a deletion. */
  readonly generation: number | undefined;
  /** The value or the code of the rejection, if the program was told. */
  readonly content: string | undefined;
  readonly atMs: number;
  readonly era: number | undefined;
  readonly source: Extract<HistoryRecord, { readonly client: number }>;
  /** What was read. Absent for deletions, and for the answers to writes. */
  readonly seen?: Exclude<HistorySeen, { readonly state: 'absent' }>;
  /** The write that made this version, if this is its answer. */
  readonly write?: KeyWrite;
}

const isList = <Item>(output: readonly Item[] | HistoryError | string): output is readonly Item[] =>
  Array.isArray(output);

/** The writes of an operation that have happened, or may have. */
export const writesOf = (source: HistoryOperation): KeyWrite[] => {
  if (source.kind === 'get') return [];
  if (source.kind !== 'batch') {
    const { input, output } = source;
    return output !== 'unknown' && 'error' in output ? [] : [{ source, input, output }];
  }
  const { output } = source;
  if (output !== 'unknown' && !isList(output)) return [];
  return source.input.map((input, at) => ({
    source,
    input,
    output: output === 'unknown' ? output : (output[at] ?? 'unknown'),
  }));
};

export const describeSource = ({ source, atMs }: Pick<Sighting, 'source' | 'atMs'>): string =>
  `the ${source.kind === 'read' ? source.how : source.kind} of client ${source.client} at ${Math.round(atMs)}`;

type Origin = Pick<Sighting, 'source' | 'atMs' | 'era'>;

const read = ({ key, seen }: HistoryFuture, { source, atMs, era }: Origin): Sighting[] => {
  if (seen.state === 'absent') return [];
  const { revision, state, generation } = seen;
  return [{ key, revision, state, generation, content: seen.value ?? seen.code, atMs, era, source, seen }];
};

const deletion = (key: string, revision: number, origin: Origin): Sighting => ({
  key,
  revision,
  state: 'deleted',
  generation: undefined,
  content: undefined,
  ...origin,
});

const written = (write: KeyWrite, origin: Origin): Sighting[] => {
  const { input, output } = write;
  if (output === 'unknown' || output.unchanged) return [];
  const { key } = input;
  const { revision, state, generation } = output;
  if (input.kind === 'delete') return [{ ...deletion(key, revision, origin), write }];
  return [{ key, revision, state, generation, content: input.value ?? input.code, ...origin, write }];
};

function* sightingsOf(source: HistoryRecord, eras: Eras): Generator<Sighting> {
  switch (source.kind) {
    case 'claim':
    case 'release':
    case 'producer':
    case 'fault':
    case 'restore':
    case 'rest':
      return;
    case 'subscription': {
      let era = eras.ofCluster(source.clusterId);
      for (const event of source.events) {
        const origin = { source, atMs: event.atMs, era };
        if (event.kind === 'future') yield* read(event, origin);
        else if (event.kind === 'deleted') yield deletion(event.key, event.revision, origin);
        else era = eras.ofCluster(event.position.clusterId);
      }
      return;
    }
    case 'mirror':
      for (const { atMs, position, changes } of source.states) {
        const origin = { source, atMs, era: eras.ofCluster(position.clusterId) };
        for (const change of changes) yield* read(change, origin);
      }
      return;
    case 'read':
    case 'await': {
      // A cache may answer with what any earlier cluster had.
      const isCached = source.kind === 'read' && source.how.startsWith('cached');
      const era = eras.ofAnswer(isCached ? { ...source, callMs: -Infinity } : source);
      const origin = { source, atMs: source.returnMs ?? Infinity, era };
      if (isList(source.output)) for (const future of source.output) yield* read(future, origin);
      return;
    }
    case 'get':
    case 'batch':
    case 'declare':
    case 'resolve':
    case 'reject':
    case 'delete':
    case 'touch': {
      const origin = { source, atMs: source.returnMs ?? Infinity, era: eras.ofAnswer(source) };
      for (const write of writesOf(source)) yield* written(write, origin);
      if (source.kind === 'get' && source.output !== 'unknown' && !('error' in source.output))
        yield* read({ key: source.key, seen: source.output }, origin);
      return;
    }
    default:
      source satisfies never;
  }
}

/** They are made anew each time, because a long history has millions. */
export function* allSightings(history: History, eras: Eras): Generator<Sighting> {
  for (const record of history) yield* sightingsOf(record, eras);
}
