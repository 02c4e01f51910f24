/** A history with the indexes that the rules share. */
import assert from 'node:assert/strict';
import { Eras } from './eras.ts';
import { append } from './lists.ts';
import { isOperation, recordsOf } from './records.ts';
import type { History, HistoryFault, HistoryOperation, HistoryRest, HistoryWrite } from './records.ts';
import { allSightings, writesOf, type KeyWrite, type Sighting } from './sightings.ts';
import { Timeline, Versions } from './timeline.ts';

/** How exact the run's clocks and links are. Infinity turns off what depends on that bound. */
export interface Tolerances {
  /** How early a deadline or expiry may come by the history's clock, because cluster time differs from it. */
  readonly earlySlackMs: number;
  /** How long after its expiry a server may still show a value. */
  readonly lateSlackMs: number;
  /** How long a message may be under way between a program and a working cluster, with retries. */
  readonly deliveryMs: number;
  /** How much later than any client a working server may learn of a write. Default: `deliveryMs`. */
  readonly lagMs?: number;
  /** Whether the store may have been more than half full, so that it deleted expired keys. */
  readonly mayEvict?: boolean;
  /** Limits the search for an order of one key's operations. */
  readonly stepsMax?: number;
}

export class Evidence {
  readonly history: History;
  readonly tolerances: Tolerances;
  readonly eras: Eras;
  readonly operations: readonly HistoryOperation[];
  readonly faults: readonly HistoryFault[];
  readonly rest: HistoryRest | undefined;
  readonly #writes = new Map<string, KeyWrite[]>();
  /** The writes whose revision is in no timeline. */
  readonly #unplaced = new Map<string, KeyWrite[]>();
  readonly #timelines: readonly Timeline[];

  constructor(history: History, tolerances: Tolerances) {
    this.history = history;
    this.tolerances = tolerances;
    this.eras = new Eras(history);
    this.operations = history.filter(isOperation);
    this.faults = recordsOf(history, 'fault');
    this.rest = recordsOf(history, 'rest').at(-1);
    for (const write of this.operations.flatMap((operation) => this.#attemptsOf(operation))) {
      append(this.#writes, write.input.key, write);
      if (write.output === 'unknown') append(this.#unplaced, write.input.key, write);
      if (tolerances.mayEvict === true && write.input.ttlMs !== undefined) this.#addEviction(write);
    }
    const eras = Array.from({ length: this.eras.last + 1 }, () => new Versions());
    for (const sighting of this.sightings())
      if (sighting.era !== undefined) eras[sighting.era]?.add(sighting);
    this.#timelines = eras.map((versions, era) => {
      const [previous, restore] = [eras[era - 1], this.eras.restores[era - 1]];
      if (previous !== undefined && restore !== undefined) versions.inherit(previous, restore.revision);
      return new Timeline(versions);
    });
  }

  /** A write that was open during a restore may have happened in the lost cluster, whatever the restored one has answered. */
  #attemptsOf(operation: HistoryOperation): KeyWrite[] {
    if (operation.output === 'unknown' || this.eras.ofAnswer(operation) !== undefined)
      return writesOf(operation);
    return [...writesOf({ ...operation, output: 'unknown' }), ...writesOf(operation)];
  }

  /** To a reader, the store's deletion of an expired key is like a deletion whose answer was lost. */
  #addEviction(write: KeyWrite): void {
    const { key } = write.input;
    const deletion = { ...write, input: { kind: 'delete', key }, output: 'unknown' } as const;
    append(this.#writes, key, deletion);
    append(this.#unplaced, key, deletion);
  }

  sightings(): Iterable<Sighting> {
    return allSightings(this.history, this.eras);
  }

  timeline(era: number): Timeline {
    const timeline = this.#timelines[era];
    assert(timeline !== undefined, `the history has no era ${era}`);
    return timeline;
  }

  /** The writes of a key that have happened, or may have. */
  writes(key: string): readonly KeyWrite[] {
    return this.#writes.get(key) ?? [];
  }

  /** Whether a write of this sort may have changed the key by that time, at a revision that nobody knows. */
  mayHaveUnseen(key: string, byMs: number, isOfSort: (write: HistoryWrite) => boolean = () => true): boolean {
    return (
      this.#unplaced.get(key)?.some(({ source, input }) => source.callMs <= byMs && isOfSort(input)) ?? false
    );
  }
}

export const isDeletion = ({ kind }: HistoryWrite): boolean => kind === 'delete';

/** Whether the key may be without a value after this write, at once or later. */
export const mayRemoveValue = ({ kind, ttlMs }: HistoryWrite): boolean =>
  kind !== 'resolve' || ttlMs !== undefined;
