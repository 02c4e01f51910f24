/** Deadlock detection. Its input is waiting records, in which clients list their waits and the keys that they will publish afterwards. */
import assert from 'node:assert/strict';
import { Deadlocks, type Deadlock } from './deadlocks.ts';
import { labels } from './dependencies.ts';
import { Explanations, type Delay, type Evidence, type CycleStep } from './explanations.ts';
import { KnownRecord, type StoredRecord } from './graph-subjects.ts';
import { updateLabels } from './live-labels.ts';
import { stalledWaits, type WillNeverBeDeclared, type StalledWait } from './stalled-waits.ts';
import { keyKind, WaitFacts, type FutureState } from './wait-facts.ts';

export type { Delay, Evidence, CycleStep } from './explanations.ts';
export type { StoredRecord } from './graph-subjects.ts';
export type { FutureState } from './wait-facts.ts';

/** A wait that must fail to break a deadlock. */
export interface Verdict {
  /** The key of the waiting record. */
  readonly record: string;
  readonly revision: number;
  /** The index of the wait in its record. */
  readonly wait: number;
}

/**
 * The wait-for graph. Callers add waiting records and the states of the futures that they name, in any order, and it finds the
 * waits that can never be satisfied. It is optimistic: a key of unknown state may be resolved at any time.
 *
 * A verdict is correct only if the graph reflects one revision of the store, so ask for verdicts only between revisions.
 */
export class WaitGraph {
  /** The records and key states, and the graph that is built from them. */
  readonly #facts = new WaitFacts();
  readonly #explanations = new Explanations(this.#facts);
  readonly #deadlocks = new Deadlocks();
  /** A cache, cleared by every change. */
  #verdicts: readonly Verdict[] | undefined = [];

  get records(): number {
    return this.#facts.records.size;
  }

  /** Whether a record names the key, so that its state matters. */
  mentionsKey(key: string): boolean {
    return this.#facts.keys.has(key);
  }

  /** Adds or replaces a record. Afterwards, call `setFuture` for each of its `namedKeys`. */
  setRecord(stored: StoredRecord): void {
    this.#facts.setRecord(stored);
    this.#verdicts = undefined;
  }

  removeRecord(key: string): void {
    if (this.#facts.removeRecord(key)) this.#verdicts = undefined;
  }

  /**
   * Sets a key's state at a revision; `future` is undefined if the key is absent. Ignored if no record names the key, or if a
   * later state is known.
   */
  setFuture(name: string, revision: number, future: FutureState | undefined): void {
    if (this.#facts.setFuture(name, revision, future)) this.#verdicts = undefined;
  }

  /**
   * The waits that must fail, one per deadlock: a wait with a default if there is one, in the most recently written record. The result
   * does not depend on the order in which facts were added.
   */
  verdicts(): readonly Verdict[] {
    return this.#analyseIfChanged();
  }

  /** Brings each vertex's label (stuck or not) and the verdicts up to date. */
  #analyseIfChanged(): readonly Verdict[] {
    if (this.#verdicts === undefined) {
      const { graph } = this.#facts;
      const deadlocks = this.#deadlocks.update(graph, updateLabels(graph));
      this.#verdicts = deadlocks.map((deadlock) => this.#verdictOn(deadlock)).sort(byRecordAndWait);
    }
    return this.#verdicts;
  }

  /** Picks the first candidate of the newest record. A deadlock is a list of vertices. */
  #verdictOn(deadlock: Deadlock): Verdict {
    const withDefault = deadlock.filter((vertex) => this.#facts.waitsWithDefault.has(vertex));
    const candidates = withDefault.length > 0 ? withDefault : deadlock;
    const newest = this.#newestRecordIn(candidates);
    const verticesOfNewest = new Set(candidates.filter((vertex) => this.#recordOf(vertex) === newest));
    const wait = newest.waitNodes.findIndex((vertex) => verticesOfNewest.has(vertex));
    return { record: newest.key, revision: newest.revision, wait };
  }

  #newestRecordIn(vertices: readonly number[]): KnownRecord {
    let newest: KnownRecord | undefined;
    for (const vertex of vertices) {
      const record = this.#recordOf(vertex);
      if (record === undefined) continue;
      if (newest === undefined || isLater(record, newest)) newest = record;
    }
    assert(newest !== undefined, 'a deadlock without a waiting record');
    return newest;
  }

  /** The waiting record to which a vertex belongs. Undefined for the vertex of a key. */
  #recordOf(vertex: number): KnownRecord | undefined {
    const { graph, subjects } = this.#facts;
    if (graph.kind[vertex] === keyKind) return undefined;
    const subject = subjects[vertex];
    return subject instanceof KnownRecord ? subject : undefined;
  }

  /** Whether the wait can never be met unless another one fails. */
  isStuck(record: string, wait: number): boolean {
    this.#analyseIfChanged();
    return this.#facts.graph.label[this.#vertexOf({ record, wait })] === labels.stuck;
  }

  /** A small set of facts that proves the wait stuck. */
  evidenceFor(verdict: Pick<Verdict, 'record' | 'wait'>): Evidence {
    this.#analyseIfChanged();
    return this.#explanations.evidenceFor(this.#vertexOf(verdict));
  }

  /** The waits that keep the key's producer from publishing it. For a stuck key, following them leads to the deadlock. */
  delaysOf(key: string): Iterator<Delay> {
    this.#analyseIfChanged();
    return this.#explanations.delaysOf(key);
  }

  /** The shortest cycle through the wait, starting at the wait. Empty if there is none. */
  cycleOf(verdict: Pick<Verdict, 'record' | 'wait'>): readonly CycleStep[] {
    this.#analyseIfChanged();
    return this.#explanations.cycleOf(this.#vertexOf(verdict));
  }

  /** Finds the waits for keys that are not declared and never will be. */
  stalledWaits(willNeverBeDeclared: WillNeverBeDeclared): Generator<StalledWait> {
    return stalledWaits(this.#facts, willNeverBeDeclared);
  }

  /** The wait's vertex in the graph, or 0, which no vertex has, if the wait is unknown. */
  #vertexOf({ record, wait }: Pick<Verdict, 'record' | 'wait'>): number {
    return this.#facts.records.get(record)?.waitNodes[wait] ?? 0;
  }
}

const byRecordAndWait = (one: Verdict, other: Verdict): number => {
  if (one.record === other.record) return one.wait - other.wait;
  return one.record < other.record ? -1 : 1;
};

const isLater = (one: KnownRecord, other: KnownRecord): boolean =>
  one.revision === other.revision ? one.key > other.key : one.revision > other.revision;
