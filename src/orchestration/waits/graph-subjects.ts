/**
 * The keys and waiting records in the wait graph, which is used to detect deadlocks.
 *
 * In a waiting record, a client lists its waits and the keys that it owes (has yet to publish). Each key and each wait is a vertex of the
 * graph, identified by a number. An owed key also gets a gate: the vertex that stands for all waits that must finish before the client
 * publishes the key. If a client awaits a and b before it publishes c, then c depends on its gate, and the gate on both waits.
 */
import type { Future } from '../../protocol/index.ts';
import { Places } from './places.ts';
import type { WaitingRecord } from '../../protocol/waiting/index.ts';

/** A waiting record as it is in the store. */
export interface StoredRecord {
  readonly key: string;
  /** The revision of its last change. */
  readonly revision: number;
  /** Who wrote it: the future's producer, as `realm:name`. */
  readonly principal: string;
  readonly record: WaitingRecord;
  /** The bytes from which the record was parsed. If given, `Places` reads source locations from them instead of keeping a copy. */
  readonly value?: Uint8Array;
}

/** No vertex has the number 0. */
const noGate = 0;

/** A key that some record awaits or owes. */
export class NamedKey {
  readonly name: string;
  /** The key's vertex in the graph. */
  readonly node: number;
  /** The revision at which the state below was read; 0 if it is unknown. */
  revision = 0;
  state: Future['state'] | 'absent' = 'absent';
  generation = 0;
  producer = '';
  /** The compact form of `allGates`. To save memory, it is an array only if there are two or more. */
  gates: number | readonly number[] = noGate;

  constructor(name: string, vertex: number) {
    this.name = name;
    this.node = vertex;
  }

  /** One gate for each record that owes this key. */
  get allGates(): readonly number[] {
    if (typeof this.gates !== 'number') return this.gates;
    return this.gates === noGate ? [] : [this.gates];
  }

  set allGates(gates: readonly number[]) {
    this.gates = gates.length > 1 ? gates : (gates[0] ?? noGate);
  }
}

/** A waiting record that has been added to the graph, with its vertices. */
export class KnownRecord {
  readonly key: string;
  readonly revision: number;
  readonly principal: string;
  /** The source locations of the waits, followed by those of the owed keys. Used in messages. */
  readonly places: Places;
  /** The vertex of each wait, in record order. */
  waitNodes: readonly number[] = [];
  /** The vertices for sets of keys and for combinations of waits. */
  innerNodes: number[] = [];
  owedKeys: NamedKey[] = [];
  /** The gate of each entry in `owedKeys`. */
  gates: number[] = [];

  constructor({ key, revision, principal, record, value }: StoredRecord) {
    this.key = key;
    this.revision = revision;
    this.principal = principal;
    this.places = new Places(record, value);
  }

  /** Trims the arrays' spare capacity, which would otherwise be a tenth of the graph's memory. */
  trimArrays(): void {
    this.innerNodes = this.innerNodes.slice();
    this.owedKeys = this.owedKeys.slice();
    this.gates = this.gates.slice();
  }
}
