/**
 * Tracks the current digest of each input (a key, a key pattern or a PuppetDB question) that some node's last Puppet run read.
 *
 * A digest is a number that changes with the content. For a key it is the generation of its value, or 0 without one. For a pattern it is
 * the sum of a hash for each resolved match. Questions only have their consumers here; their digests are in `PresentAnswer`.
 */
import type { Future } from '../../protocol/index.ts';
import { parsePattern, SegmentTrie } from '../../protocol/scopes/index.ts';
import { digestOf, digestAfterReplacing, sumOfDigests } from './digests.ts';
import type { Answer, Input, Source } from './records.ts';

/** One key's contribution to an input: its `digest`, and the `previous` one that was replaced at `atMs`. */
export interface KeySource extends Source {
  readonly revision: number;
  /** The producer's name without its realm. Empty if it is unknown. */
  readonly producer: string;
  readonly state: Future['state'] | 'deleted';
}

/** An input as it is now. An `Input`, in contrast, has the digest that a node's Puppet run saw. */
export interface PresentInput {
  readonly kind: Input['kind'];
  readonly name: string;
  /** The nodes that have this input. */
  readonly consumers: Set<string>;
  /** Counts the changes of `keys`. */
  updates: number;
  digest: number;
  /** The input's key, or the keys that match its pattern. Empty for a question. */
  keys: KeySource[];
  /** The object that `retain` returned last. Most nodes have seen the same digest, and so can share it. */
  retained: Input | undefined;
  /** For a pattern, each key's index in `keys`. Undefined for other inputs. */
  positions: Map<string, number> | undefined;
}

/** PuppetDB's current answer to a question: a query, or a collection of exported resources. */
export interface PresentAnswer extends Answer {
  readonly revision: number;
  readonly digest: number;
  /** What each node contributes to a collection. */
  readonly digestByNode: ReadonlyMap<string, number> | undefined;
}

export const presentAnswer = (answer: Answer, revision: number): PresentAnswer => ({
  ...answer,
  revision,
  digest: sumOfDigests(answer.sources.map(({ digest }) => digest)),
  digestByNode: answer.isCollection
    ? new Map(answer.sources.map(({ name, digest }) => [name, digest]))
    : undefined,
});

/** A pattern's deleted keys are remembered only to explain reruns. They are dropped whenever its number of keys reaches a multiple of this. */
const keysBetweenPrunes = 1024;

interface KeyChange {
  readonly key: string;
  readonly revision: number;
  /** Undefined if the key was deleted. */
  readonly future: Future | undefined;
  readonly atMs: number;
}

const noValueDigest = 0;

/** What a key contributes to the digest of an input of this kind. */
const keyDigest = (kind: Input['kind'], { key, future }: KeyChange): number => {
  if (future?.state !== 'resolved') return noValueDigest;
  return kind === 'key' ? future.generation : digestOf(`${key} ${future.generation}`);
};

const withoutRealm = (principal: string): string => principal.slice(principal.indexOf(':') + 1);

/** The starting point for a key that an input has not seen before. */
const unseenKey = { digest: noValueDigest, previous: noValueDigest, atMs: 0, producer: '' } as const;

const sourceAfter = (change: KeyChange, kind: Input['kind'], oldSource: KeySource | undefined): KeySource => {
  const { key, revision, future, atMs } = change;
  const old = oldSource ?? unseenKey;
  const digest = keyDigest(kind, change);
  const hasNewDigest = digest !== old.digest;
  return {
    name: key,
    digest,
    previous: hasNewDigest ? old.digest : old.previous,
    atMs: hasNewDigest ? atMs : old.atMs,
    revision,
    producer: future === undefined ? old.producer : withoutRealm(future.producer),
    state: future?.state ?? 'deleted',
  };
};

/** The key's index in `keys`, or the next free index if the key is new. */
const positionOf = ({ kind, keys, positions }: PresentInput, key: string): number => {
  if (kind === 'key') return 0;
  return positions?.get(key) ?? keys.length;
};

export class PresentInputs {
  /** New keys and patterns, whose digests are unknown until the caller lists their futures and calls `applyListing`. */
  readonly awaitingListing = new Set<PresentInput>();
  readonly #byName: Readonly<Record<Input['kind'], Map<string, PresentInput>>> = {
    key: new Map(),
    pattern: new Map(),
    question: new Map(),
  };
  readonly #patterns = new SegmentTrie<PresentInput>();
  readonly #onChange: (present: PresentInput) => void;

  constructor(onChange: (present: PresentInput) => void) {
    this.#onChange = onChange;
  }

  get({ kind, name }: Pick<Input, 'kind' | 'name'>): PresentInput | undefined {
    return this.#byName[kind].get(name);
  }

  /** The patterns that match the key, but have no record of it. A new leader has none of a deleted key. */
  patternsWithout(key: string): readonly string[] {
    const names: string[] = [];
    this.#patterns.match(key, ({ name, positions }) => {
      if (positions?.has(key) !== true) names.push(name);
    });
    return names;
  }

  /** The keys and patterns that some node has. */
  get storeInputs(): readonly string[] {
    return [...this.#byName.key.keys(), ...this.#byName.pattern.keys()];
  }

  /** Replaces a node's inputs. Returns equal ones that are shared with other nodes, to save memory. */
  replace(node: string, oldInputs: readonly Input[], newInputs: readonly Input[]): readonly Input[] {
    const shared = newInputs.map((input) => this.#retain(node, input));
    const kept = new Set(newInputs.map((input) => this.get(input)));
    for (const input of oldInputs) if (!kept.has(this.get(input))) this.#release(node, input);
    return shared;
  }

  /** An equal input that a node has, to save memory. Otherwise the input itself. */
  shared(input: Input): Input {
    const retained = this.get(input)?.retained;
    return retained?.digest === input.digest ? retained : input;
  }

  #retain(node: string, input: Input): Input {
    const present = this.get(input) ?? this.#add(input);
    present.consumers.add(node);
    if (input.digests !== undefined) return input;
    if (present.retained?.digest !== input.digest)
      present.retained = { kind: present.kind, name: present.name, digest: input.digest };
    return present.retained;
  }

  #release(node: string, input: Input): void {
    const present = this.get(input);
    if (present === undefined) return;
    present.consumers.delete(node);
    if (present.consumers.size > 0) return;
    this.#byName[input.kind].delete(input.name);
    this.awaitingListing.delete(present);
    const parsed = parsePattern(input.name);
    if (parsed.ok) this.#patterns.remove(parsed.pattern, present);
  }

  applyListing(present: PresentInput, futures: readonly Future[]): void {
    for (const future of futures) {
      const { key, revision, changedAtMs } = future;
      this.#updateKey(present, { key, revision, future, atMs: changedAtMs });
    }
    this.awaitingListing.delete(present);
    this.#onChange(present);
  }

  /** Returns whether any node uses the key. */
  applyChange(
    { key, revision }: Pick<Future, 'key' | 'revision'>,
    future: Future | undefined,
    atMs: number,
  ): boolean {
    const exact = this.#byName.key.get(key);
    const affected = exact === undefined ? [] : [exact];
    this.#patterns.match(key, (present) => affected.push(present));
    for (const present of affected) {
      this.#updateKey(present, { key, revision, future, atMs });
      this.#onChange(present);
    }
    return affected.length > 0;
  }

  #add({ kind, name }: Input): PresentInput {
    const positions = kind === 'pattern' ? new Map<string, number>() : undefined;
    const present: PresentInput = {
      kind,
      name,
      consumers: new Set(),
      updates: 0,
      digest: 0,
      keys: [],
      retained: undefined,
      positions,
    };
    this.#byName[kind].set(name, present);
    if (kind !== 'question') this.awaitingListing.add(present);
    const parsed = kind === 'pattern' ? parsePattern(name) : undefined;
    if (parsed?.ok === true) this.#patterns.add(parsed.pattern, present);
    return present;
  }

  /** Records one key's new state in the input, and adjusts the input's digest. */
  #updateKey(present: PresentInput, change: KeyChange): void {
    const position = positionOf(present, change.key);
    const oldSource = present.keys[position];
    // A listing can be older or newer than the subscription, so the higher revision wins.
    if (oldSource !== undefined && oldSource.revision >= change.revision) return;
    const source = sourceAfter(change, present.kind, oldSource);
    present.updates += 1;
    present.digest = digestAfterReplacing(present.digest, oldSource?.digest ?? noValueDigest, source.digest);
    if (present.kind === 'key') {
      present.keys = [source];
      return;
    }
    present.keys[position] = source;
    present.positions?.set(change.key, position);
    const isNewKey = oldSource === undefined;
    if (isNewKey && present.keys.length % keysBetweenPrunes === 0) this.#pruneDeletedKeys(present);
  }

  #pruneDeletedKeys(present: PresentInput): void {
    // Until the listing has arrived, deleted keys must stay, or an older listing would bring them back.
    if (this.awaitingListing.has(present)) return;
    present.keys = present.keys.filter(({ state }) => state !== 'deleted');
    present.positions = new Map(present.keys.map(({ name }, at) => [name, at]));
  }
}
