/**
 * The graph of who waits for whom, from which deadlocks are detected. It is updated as waiting records and futures change.
 *
 * In a waiting record, a client lists its waits and the keys that it owes (has yet to publish). A client that awaits `(a and b) or c`,
 * then awaits `d`, and then publishes `url`, adds these nodes to the graph. Inputs are on the left:
 *
 *   key a ─┬─ set ─┬─ wait ─┬─ gate ── key url
 *   key b ─┘       │        │
 *   key c ─── set ─┘        │
 *   key d ─────────── wait ─┘
 *
 * A node is live (can still be satisfied) if at least `needed` of its inputs are live:
 *
 * - A set needs all of its keys.
 * - A wait needs one of its sets, or `atLeast` of them. Most waits have a single set, and take its keys as direct inputs.
 * - A gate needs all the waits that come before an owed key.
 * - A pending key that its producer owes needs one of its gates. Any other key is always live.
 */
import assert from 'node:assert/strict';
import type { Future } from '../../protocol/index.ts';
import { Dependencies } from './dependencies.ts';
import { KnownRecord, NamedKey, type StoredRecord } from './graph-subjects.ts';
import type { PatternWait, SetsWait, Wait, WaitingRecord } from '../../protocol/waiting/index.ts';

/** What the graph needs to know of a future. */
export type FutureState = Pick<Future, 'state' | 'generation' | 'producer'>;

/** A wait's options. Stored only if it has any, because they change how a rejection affects it. */
type WaitOptions = Pick<SetsWait, 'atLeast' | 'leastGeneration'>;

/** The kind of the nodes that stand for keys. All others belong to a record. */
export const keyKind = 1;

/** Nodes are numbered from 1. */
const noNode = 0;
/** The `needed` of a node that is live whatever its inputs are. */
const noneNeeded = 0;

const isSameList = (one: readonly number[], other: readonly number[]): boolean =>
  one.length === other.length && one.every((node, index) => node === other[index]);

export class WaitFacts {
  readonly graph = new Dependencies();
  readonly records = new Map<string, KnownRecord>();
  readonly keys = new Map<string, NamedKey>();
  /** By node: the key that it stands for, or the record that it belongs to. */
  readonly subjects: (NamedKey | KnownRecord | undefined)[] = [undefined];
  readonly waitOptions = new Map<number, WaitOptions>();
  readonly waitsWithDefault = new Set<number>();
  readonly patternWaits = new Map<number, PatternWait>();

  /** Adds a record, or replaces it. */
  setRecord(stored: StoredRecord): void {
    const previous = this.records.get(stored.key);
    const record = new KnownRecord(stored);
    this.records.set(stored.key, record);
    record.waitNodes = stored.record.waits.map((wait) => this.#addWait(record, wait));
    this.#addOwedKeys(record, stored.record);
    record.trimArrays();
    // The old version is removed last, so that keys which both versions name keep their state.
    if (previous !== undefined) this.#removeFromGraph(previous);
  }

  /** Returns whether the record existed. */
  removeRecord(key: string): boolean {
    const record = this.records.get(key);
    if (record === undefined) return false;
    this.records.delete(key);
    this.#removeFromGraph(record);
    return true;
  }

  /** Returns whether the graph has changed. Ignored if no record names the key, or if a later state is known. */
  setFuture(name: string, revision: number, future: FutureState | undefined): boolean {
    const key = this.keys.get(name);
    if (key === undefined || revision < key.revision) return false;
    const wasRejected = key.state === 'rejected';
    const previousGeneration = key.generation;
    const changedNodesBefore = this.graph.changed.length;
    key.revision = revision;
    key.state = future?.state ?? 'absent';
    key.generation = future?.generation ?? 0;
    key.producer = future?.state === 'pending' ? future.producer : '';
    this.#linkToProducer(key);
    const isRejected = key.state === 'rejected';
    const isRejectedInNewGeneration = isRejected && key.generation !== previousGeneration;
    if (wasRejected !== isRejected || isRejectedInNewGeneration) this.#updateWaitsFor(key);
    return this.graph.changed.length > changedNodesBefore;
  }

  recordOf(node: number): KnownRecord {
    const subject = this.subjects[node];
    assert(subject instanceof KnownRecord, `node ${node} belongs to no record`);
    return subject;
  }

  #addNode(subject: NamedKey | KnownRecord, needed: number): number {
    const node = this.graph.addNode(needed);
    this.subjects[node] = subject;
    return node;
  }

  /** Adds a set or a gate. */
  #addAllOfNode(record: KnownRecord, inputs: readonly number[]): number {
    const node = this.#addNode(record, inputs.length);
    this.graph.setInputs(node, inputs);
    record.innerNodes.push(node);
    return node;
  }

  #getOrAddKey(name: string): NamedKey {
    const existing = this.keys.get(name);
    if (existing !== undefined) return existing;
    const node = this.graph.addNode(noneNeeded, keyKind);
    const key = new NamedKey(name, node);
    this.subjects[node] = key;
    this.keys.set(name, key);
    return key;
  }

  #addWait(record: KnownRecord, wait: Wait): number {
    const node = this.#addNode(record, noneNeeded);
    // Any client could publish a matching key, so a pattern wait is always live.
    if (wait.kind === 'pattern') {
      this.patternWaits.set(node, wait);
      return node;
    }
    if (wait.hasDefault === true) this.waitsWithDefault.add(node);
    const { atLeast, leastGeneration } = wait;
    if (atLeast !== undefined || leastGeneration !== undefined) {
      this.waitOptions.set(node, {
        ...(atLeast !== undefined && { atLeast }),
        ...(leastGeneration !== undefined && { leastGeneration }),
      });
    }
    const sets = wait.sets.map((set) => set.map((name) => this.#getOrAddKey(name).node));
    const [firstSet = []] = sets;
    const inputs = sets.length === 1 ? firstSet : sets.map((set) => this.#addAllOfNode(record, set));
    this.graph.setInputs(node, inputs);
    this.#updateNeeded(node);
    return node;
  }

  /** Gives each owed key its gate. Keys that come after the same waits share one. */
  #addOwedKeys(record: KnownRecord, { waits, owes }: WaitingRecord): void {
    const allWaitIndexes = waits.map((_, index) => index);
    const gatesByWaits = new Map<string, number>();
    for (const { key: name, after = allWaitIndexes } of owes) {
      const waitIndexes = [...new Set(after)].sort((a, b) => a - b);
      const waitsId = waitIndexes.join();
      const gate = gatesByWaits.get(waitsId) ?? this.#addGate(record, waitIndexes);
      gatesByWaits.set(waitsId, gate);
      const key = this.#getOrAddKey(name);
      record.owedKeys.push(key);
      record.gates.push(gate);
      key.allGates = [...key.allGates, gate];
      this.#linkToProducer(key);
    }
  }

  #addGate(record: KnownRecord, waitIndexes: readonly number[]): number {
    const waitNodes = waitIndexes.map((index) => record.waitNodes[index] ?? noNode);
    // A single wait serves as the gate itself.
    if (waitNodes.length === 1) return waitNodes[0] ?? noNode;
    return this.#addAllOfNode(record, waitNodes);
  }

  /**
   * Makes a pending key depend on the records that owe it. Only its producer's records count, so that no client can speak for
   * another. If there are several, one live record is enough, since any of them might settle the key.
   */
  #linkToProducer(key: NamedKey): void {
    const producerGates = key.allGates
      .filter((gate) => key.state === 'pending' && this.recordOf(gate).principal === key.producer)
      .sort((a, b) => (this.recordOf(a).key < this.recordOf(b).key ? -1 : 1));
    const [first] = producerGates;
    // The two strings are already equal. Keeping only the record's copy saves memory.
    if (first !== undefined) key.producer = this.recordOf(first).principal;
    if (isSameList(this.graph.inputsOf(key.node), producerGates)) return;
    this.graph.setInputs(key.node, producerGates);
    this.graph.setNeeded(key.node, producerGates.length > 0 ? 1 : noneNeeded);
  }

  #updateWaitsFor(key: NamedKey): void {
    for (const node of this.graph.outputsOf(key.node)) {
      const isWait = this.recordOf(node).waitNodes.includes(node);
      // Otherwise the node is a set, whose only output is its wait.
      this.#updateNeeded(isWait ? node : (this.graph.outputsOf(node)[0] ?? noNode));
    }
  }

  /**
   * Computes how many live inputs the wait needs. A wait that a rejected key has ended needs none, because its client is no longer blocked.
   */
  #updateNeeded(wait: number): void {
    const graph = this.graph;
    const { atLeast, leastGeneration = 0 } = this.waitOptions.get(wait) ?? {};
    const isRejected = (node: number): boolean => {
      const key = this.subjects[node];
      return key instanceof NamedKey && key.state === 'rejected' && key.generation >= leastGeneration;
    };
    const inputs = graph.inputsOf(wait);
    const hasSingleSet = this.subjects[inputs[0] ?? noNode] instanceof NamedKey;
    if (hasSingleSet) {
      graph.setNeeded(wait, inputs.some(isRejected) ? noneNeeded : inputs.length);
      return;
    }
    let rejected = 0;
    for (const set of inputs) {
      const keys = graph.inputsOf(set);
      const hasRejected = keys.some(isRejected);
      if (hasRejected) rejected += 1;
      graph.setNeeded(set, hasRejected ? noneNeeded : keys.length);
    }
    // Any rejection ends an ordinary wait. A wait with `atLeast` ends only when too few sets remain.
    const ended = atLeast === undefined ? rejected > 0 : inputs.length - rejected < atLeast;
    // The rejected sets were made live above, but do not help the wait. So "at least 2" with 1 rejected set needs 3 live sets.
    graph.setNeeded(wait, ended ? 0 : (atLeast ?? 1) + rejected);
  }

  #removeFromGraph(record: KnownRecord): void {
    const graph = this.graph;
    const affectedKeys = new Set(record.owedKeys);
    for (const [index, key] of record.owedKeys.entries()) {
      const gate = record.gates[index] ?? noNode;
      key.allGates = key.allGates.toSpliced(key.allGates.indexOf(gate), 1);
    }
    for (const key of affectedKeys) this.#linkToProducer(key);

    // A node can be removed only when nothing depends on it, so all edges are removed first.
    const nodes = [...record.waitNodes, ...record.innerNodes];
    for (const node of nodes) {
      for (const input of graph.inputsOf(node)) {
        const key = this.subjects[input];
        if (key instanceof NamedKey) affectedKeys.add(key);
      }
      graph.removeInputs(node);
    }
    for (const node of nodes) this.#removeNode(node);
    for (const key of affectedKeys) this.#removeKeyIfUnused(key);
  }

  #removeKeyIfUnused(key: NamedKey): void {
    const isStillOwed = key.allGates.length > 0;
    const isStillAwaited = this.graph.firstOutput[key.node] !== 0;
    if (isStillOwed || isStillAwaited) return;
    this.#removeNode(key.node);
    this.keys.delete(key.name);
  }

  #removeNode(node: number): void {
    this.graph.removeNode(node);
    this.subjects[node] = undefined;
    this.waitOptions.delete(node);
    this.waitsWithDefault.delete(node);
    this.patternWaits.delete(node);
  }
}
