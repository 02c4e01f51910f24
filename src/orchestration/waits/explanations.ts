/**
 * Explains why a wait is stuck: the cycle of waiters, and a small set of facts that proves it.
 *
 * A blocked program writes a waiting record, with its waits and the keys that it will publish afterwards (its owed keys). These records
 * form a dependency graph, in which each node depends on its inputs:
 *
 * key → gate (the waits that its producer must finish first) → wait → set of keys → key
 *
 * Each node needs a certain number of its inputs. It is labelled live if that many can still be satisfied, and stuck otherwise. A node's
 * subject is the key (`NamedKey`) or the waiting record (`KnownRecord`) that it belongs to.
 */
import { labels } from './dependencies.ts';
import { KnownRecord, NamedKey } from './graph-subjects.ts';
import type { WaitLocation } from '../../protocol/waiting/index.ts';
import type { WaitFacts } from './wait-facts.ts';

/** An index into the graph's arrays. */
type GraphNode = number;
const noNode: GraphNode = 0;

/** The facts behind the decision to fail a wait. The decision is correct if they were all true at the same revision. */
export interface Evidence {
  /** The keys of waiting records. */
  readonly records: readonly string[];
  readonly keys: readonly string[];
}

/** Why a key is not settled yet: its producer has to wait for something first. */
export interface Delay {
  /** The producer, as `realm:name`. */
  readonly principal: string;
  /** Where it publishes the key. */
  readonly by: WaitLocation;
  /** Where it waits before it can publish. */
  readonly at: WaitLocation;
  /** What it waits for: a key, or a number of keys that match a pattern. */
  readonly awaits:
    | { readonly kind: 'key'; readonly key: string; readonly leastGeneration: number }
    | { readonly kind: 'pattern'; readonly pattern: string; readonly atLeast: number };
}

/** One step of a cycle: a waiter, the key that it awaits, and where the next waiter publishes that key. */
export interface CycleStep {
  readonly record: string;
  readonly principal: string;
  /** Where this waiter is blocked. */
  readonly at: WaitLocation;
  readonly key: string;
  /** Where the next waiter in the cycle publishes the key. */
  readonly by: WaitLocation;
}

/** Something that a wait lacks: a key or, if `key` is absent, matches for its pattern. */
interface Missing {
  readonly wait: GraphNode;
  readonly key?: NamedKey;
}

/** A record's `places` are source locations: first one for each of its waits, and then one for each of its owed keys. */
const waitLocation = (waiter: KnownRecord, wait: GraphNode): WaitLocation =>
  waiter.places.at(waiter.waitNodes.indexOf(wait));

const publishLocation = (producer: KnownRecord, key: NamedKey, gate: GraphNode): WaitLocation => {
  const owedIndex = producer.owedKeys.findIndex(
    (owed, index) => owed === key && producer.gates[index] === gate,
  );
  return producer.places.at(producer.waitNodes.length + owedIndex);
};

/** Reads the graph, and changes nothing. The labels must be up to date. */
export class Explanations {
  readonly #facts: WaitFacts;

  constructor(facts: WaitFacts) {
    this.#facts = facts;
  }

  /** A small set of facts that proves the wait stuck, so that a caller need not verify everything that is stuck with it. */
  evidenceFor(start: GraphNode): Evidence {
    if (!this.#isStuck(start)) return { records: [], keys: [] };
    const records = new Set<string>();
    const keys = new Set<string>();
    const proof = new Set([start, ...this.#cycleThrough(start)]);
    // The loop also visits the nodes that it adds to the proof.
    for (const node of proof) {
      const subject = this.#facts.subjects[node];
      if (subject instanceof NamedKey) keys.add(subject.name);
      else if (subject !== undefined) records.add(subject.key);
      // A set with a rejected key is ruled out only while the key stays rejected, so that key is evidence too.
      for (const key of this.#rejectedKeysInLiveInputs(node)) keys.add(key.name);
      for (const input of this.#inputsToProveStuck(node, proof)) proof.add(input);
    }
    return { records: [...records], keys: [...keys] };
  }

  #isStuck(node: GraphNode): boolean {
    return this.#facts.graph.label[node] === labels.stuck;
  }

  /** Just enough stuck inputs to show that the node is stuck, in addition to those that the proof already has. */
  #inputsToProveStuck(node: GraphNode, proof: ReadonlySet<GraphNode>): ReadonlySet<GraphNode> {
    const { graph } = this.#facts;
    const inputs = graph.inputsOf(node);
    // For example, a node that needs 2 of its 5 inputs is stuck as soon as 4 of them are.
    const stuckCountRequired = inputs.length - (graph.needed[node] ?? 0) + 1;
    let stuckCount = inputs.filter((input) => proof.has(input)).length;
    const additions = new Set<GraphNode>();
    for (const input of inputs) {
      if (stuckCount >= stuckCountRequired) break;
      if (proof.has(input) || !this.#isStuck(input)) continue;
      // An input that is listed several times counts each time.
      additions.add(input);
      stuckCount += 1;
    }
    return additions;
  }

  *#rejectedKeysInLiveInputs(node: GraphNode): Generator<NamedKey> {
    const { graph, subjects } = this.#facts;
    for (const keySet of graph.inputsOf(node)) {
      if (this.#isStuck(keySet)) continue;
      for (const member of graph.inputsOf(keySet)) {
        const subject = subjects[member];
        if (subject instanceof NamedKey && subject.state === 'rejected') yield subject;
      }
    }
  }

  /**
   * Yields one delay for each key or pattern that the key's producer is waiting for; any one may be enough. Yields nothing if the
   * producer is not known to wait. For a stuck key every path leads to a deadlock, so only the first is yielded.
   */
  *delaysOf(name: string): Generator<Delay> {
    const { graph } = this.#facts;
    const key = this.#facts.keys.get(name);
    if (key === undefined) return;
    // A key has one gate for each record that owes it. Only those with the key's label explain it: no stuck gate delays a live key.
    const gates = graph
      .inputsOf(key.node)
      .filter((gate) => graph.label[gate] === graph.label[key.node])
      .map((gate) => ({ gate, allMissing: this.#missingFor(gate, noNode) }));
    const canBePublished = gates.some(({ allMissing }) => allMissing.length === 0);
    if (canBePublished) return;
    for (const { gate, allMissing } of gates)
      for (const missing of allMissing) {
        yield this.#delay(key, gate, missing);
        if (this.#isStuck(gate)) return;
      }
  }

  #delay(key: NamedKey, gate: GraphNode, missing: Missing): Delay {
    const producer = this.#facts.recordOf(gate);
    return {
      principal: producer.principal,
      by: publishLocation(producer, key, gate),
      at: waitLocation(producer, missing.wait),
      awaits: this.#describeMissing(missing),
    };
  }

  #describeMissing({ wait, key }: Missing): Delay['awaits'] {
    if (key !== undefined)
      return { kind: 'key', key: key.name, leastGeneration: this.#leastGenerationOf(wait) };
    const patternWait = this.#facts.patternWaits.get(wait);
    return { kind: 'pattern', pattern: patternWait?.pattern ?? '', atLeast: patternWait?.atLeast ?? 1 };
  }

  #leastGenerationOf(wait: GraphNode): number {
    return this.#facts.waitOptions.get(wait)?.leastGeneration ?? 0;
  }

  #isWait(node: GraphNode): boolean {
    const subject = this.#facts.subjects[node];
    return subject instanceof KnownRecord && subject.waitNodes.includes(node);
  }

  /**
   * Descends from a gate through its waits to their keys, and returns what the node still lacks: nothing if it is satisfied.
   * `waitAbove` is the wait that the descent has passed through, or `noNode` until it reaches one.
   */
  #missingFor(node: GraphNode, waitAbove: GraphNode): readonly Missing[] {
    const { graph, subjects, patternWaits } = this.#facts;
    const wait = this.#isWait(node) ? node : waitAbove;
    const subject = subjects[node];
    if (subject instanceof NamedKey) {
      const isAvailable = subject.state === 'resolved' && subject.generation >= this.#leastGenerationOf(wait);
      return isAvailable ? [] : [{ wait, key: subject }];
    }
    if (patternWaits.has(node)) return [{ wait }];

    let satisfiedCount = 0;
    const allMissing: Missing[] = [];
    for (const input of graph.inputsOf(node)) {
      const missing = this.#missingFor(input, wait);
      // A stuck node is explained by its stuck inputs, and a live node by its live ones.
      const explainsNode = graph.label[input] === graph.label[node];
      if (missing.length === 0) satisfiedCount += 1;
      else if (explainsNode) allMissing.push(...missing);
    }
    return satisfiedCount >= (graph.needed[node] ?? 0) ? [] : allMissing;
  }

  /** The shortest cycle through the wait, starting at the wait. Empty if there is none. */
  cycleOf(wait: GraphNode): readonly CycleStep[] {
    return this.#stepsOf(this.#cycleThrough(wait));
  }

  /** The shortest cycle of stuck nodes, as `[start, …, start]`. Each node is an input of the one before. Empty if there is none. */
  #cycleThrough(start: GraphNode): readonly GraphNode[] {
    if (!this.#isStuck(start)) return [];
    const reachedFrom = this.#searchStuckInputs(start);
    let node = reachedFrom[start] ?? noNode;
    if (node === noNode) return [];
    const backwards: GraphNode[] = [];
    while (node !== start) {
      backwards.push(node);
      node = reachedFrom[node] ?? start;
    }
    return [start, ...backwards.reverse(), start];
  }

  /** Searches breadth-first until it is back at `start`. Returns, for each node, the node from which it was reached, or `noNode`. */
  #searchStuckInputs(start: GraphNode): Int32Array {
    const { nodeNumberLimit, firstInput, nextInput, source } = this.#facts.graph;
    const reachedFrom = new Int32Array(nodeNumberLimit);
    const isReached = (node: GraphNode): boolean => reachedFrom[node] !== noNode;
    const queue = [start];
    // The loop also visits the nodes that it adds to the queue.
    for (const node of queue) {
      if (isReached(start)) break;
      // Like `inputsOf`, without allocating an array: a node's input edges form a linked list that ends with 0.
      for (let edge = firstInput[node] ?? 0; edge !== 0; edge = nextInput[edge] ?? 0) {
        const input = source[edge] ?? noNode;
        if (!this.#isStuck(input) || isReached(input)) continue;
        reachedFrom[input] = node;
        queue.push(input);
      }
    }
    return reachedFrom;
  }

  /** One step for each key in the cycle. The last wait before a key awaits it, and the node after it is its producer's gate. */
  #stepsOf(cycle: readonly GraphNode[]): readonly CycleStep[] {
    const steps: CycleStep[] = [];
    let lastWait = cycle[0] ?? noNode;
    for (const [index, node] of cycle.entries()) {
      if (this.#isWait(node)) lastWait = node;
      const subject = this.#facts.subjects[node];
      if (!(subject instanceof NamedKey)) continue;
      const gate = cycle[index + 1] ?? noNode;
      const producer = this.#facts.subjects[gate];
      if (producer instanceof KnownRecord) steps.push(this.#step(lastWait, subject, producer, gate));
    }
    return steps;
  }

  #step(wait: GraphNode, key: NamedKey, producer: KnownRecord, gate: GraphNode): CycleStep {
    const waiter = this.#facts.recordOf(wait);
    return {
      record: waiter.key,
      principal: waiter.principal,
      key: key.name,
      // Lazy, because a cycle can have ten thousand steps and the message shows only a few.
      get at() {
        return waitLocation(waiter, wait);
      },
      get by() {
        return publishLocation(producer, key, gate);
      },
    };
  }
}
