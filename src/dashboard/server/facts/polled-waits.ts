/**
 * Polls who is waiting, and reads what explains each wait: the awaited futures, and similar keys in case one is misspelled.
 *
 * Waits are known from the awaits that the servers hold, and from waiting records, in which clients list what they wait for.
 */
import type { Future, OpenAwait } from '../../../client/index.ts';
import {
  allWaits,
  findSimilarKey,
  listAll,
  readFutureStates,
  type StoreReader,
} from '../../../orchestration/operations/index.ts';
import { parseTurnKey, turnSubkeysPattern } from '../../../protocol/keys/index.ts';
import { namedKeys } from '../../../protocol/waiting/index.ts';
import type { WaitFacts, WaitingRecordFact } from './facts.ts';

/** Further keys are left for the next polls. */
const keysPerPoll = 2000;
/** Looking for a misspelled key takes several list requests. */
const typoLookupsPerPoll = 10;
const noSimilarKey = '';

/** The future of each key, or undefined if the key does not exist. Keys that the viewer may not see are omitted. */
type FutureByKey = WaitFacts['states'];

/** The awaited patterns and, for each key that belongs to a turn (a cluster-wide semaphore), the pattern of that turn's queue. */
const patternsToList = (awaits: readonly OpenAwait[], keys: ReadonlySet<string>): ReadonlySet<string> => {
  const patterns = new Set<string>();
  for (const { pattern } of awaits) if (pattern !== undefined) patterns.add(pattern);
  for (const key of keys) {
    const turn = parseTurnKey(key)?.turn;
    if (turn !== undefined) patterns.add(turnSubkeysPattern(turn));
  }
  return patterns;
};

export class PolledWaits {
  readonly #reader: StoreReader;
  readonly #timeoutMs: number;
  readonly #records = new Map<string, WaitingRecordFact>();
  /** Least recently polled first. */
  readonly #polledKeys = new Set<string>();
  /** Replaced by a new object on each change, because views cache by its identity. */
  facts: WaitFacts = {
    awaits: [],
    silent: [],
    records: this.#records,
    states: new Map(),
    similarKeys: new Map(),
    futuresByPattern: new Map(),
  };

  constructor(reader: StoreReader, timeoutMs: number) {
    this.#reader = reader;
    this.#timeoutMs = timeoutMs;
  }

  putRecord(key: string, record: WaitingRecordFact | undefined): void {
    if (record === undefined) this.#records.delete(key);
    else this.#records.set(key, record);
    this.facts = { ...this.facts };
  }

  /** `shownKeys` are read too, for the open views. Adds a line to `warnings` if some keys must wait for a later poll. */
  async poll(shownKeys: readonly string[], warnings: string[]): Promise<void> {
    const timeoutMs = this.#timeoutMs;
    const { awaits, silent } = await allWaits(this.#reader, '**', timeoutMs);
    const neededKeys = new Set([...shownKeys, ...this.#keysOfWaits(awaits)]);

    const batch = this.#chooseBatch(neededKeys, warnings);
    const batchStates = await readFutureStates(this.#reader, batch, timeoutMs);
    this.#markPolled(batch);
    const states = new Map([...this.facts.states].filter(([key]) => neededKeys.has(key)));
    for (const key of batch) {
      const isVisible = batchStates.has(key);
      if (isVisible) states.set(key, batchStates.get(key));
      else states.delete(key);
    }

    const near = await this.#findSimilarKeys(states);
    const matching = new Map<string, readonly Future[]>();
    for (const pattern of patternsToList(awaits, neededKeys))
      matching.set(pattern, await listAll(this.#reader, pattern, { timeoutMs }));
    this.facts = { ...this.facts, awaits, silent, states, similarKeys: near, futuresByPattern: matching };
  }

  *#keysOfWaits(awaits: readonly OpenAwait[]): Iterable<string> {
    for (const { alternatives } of awaits) for (const { keys } of alternatives) yield* keys;
    for (const { stored } of this.#records.values()) yield* namedKeys(stored.record);
  }

  /** Forgets the keys that are no longer needed, and chooses which to read: new ones first, and then those that were polled longest ago. */
  #chooseBatch(neededKeys: ReadonlySet<string>, warnings: string[]): string[] {
    for (const key of this.#polledKeys) if (!neededKeys.has(key)) this.#polledKeys.delete(key);
    const newKeys = [...neededKeys].filter((key) => !this.#polledKeys.has(key));
    if (newKeys.length > keysPerPoll)
      warnings.push(`${newKeys.length - keysPerPoll} awaited keys have not been checked yet.`);
    return [...newKeys, ...this.#polledKeys].slice(0, keysPerPoll);
  }

  /** Moves the keys to the end of `#polledKeys`. */
  #markPolled(keys: readonly string[]): void {
    for (const key of keys) {
      this.#polledKeys.delete(key);
      this.#polledKeys.add(key);
    }
  }

  /** Maps each absent key to an existing one with a similar name. Earlier results are kept until the key is declared. */
  async #findSimilarKeys(states: FutureByKey): Promise<ReadonlyMap<string, string>> {
    const isAbsent = (key: string): boolean => states.get(key) === undefined;
    const similarKeys = new Map([...this.facts.similarKeys].filter(([key]) => isAbsent(key)));
    const keysToLookUp = [...states.keys()].filter((key) => isAbsent(key) && !similarKeys.has(key));
    for (const key of keysToLookUp.slice(0, typoLookupsPerPoll))
      similarKeys.set(key, (await findSimilarKey(this.#reader, key, this.#timeoutMs)) ?? noSimilarKey);
    return similarKeys;
  }
}
