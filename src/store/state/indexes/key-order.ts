/**
 * A set of rows (the numbers that stand for keys), sorted by key, with secondary indexes for patterns with `*`.
 *
 * Patterns have the same shape if they differ only in their literal segments, as `a/*` and `b/*` do. For an indexed shape, each pattern has
 * a group: the sorted rows that match it. A search within a group visits no other keys, so keys that are hidden from the reader neither
 * slow it down nor show in its duration.
 *
 * Groups are built when first needed, a few keys per read, and then kept up to date. They are not part of the replicated state.
 */
import { groupOfPattern, KeyShape, type Pattern } from '../../../protocol/scopes/index.ts';
import { OrderedRows } from './ordered-rows.ts';
import type { SortableKeys } from './row-keys.ts';

/**
 * The most shapes that are indexed, because each one costs time whenever a key is added or deleted. Few are needed: searches normally use
 * the patterns of the policies' allow rules.
 */
const shapesMax = 8;
/** A shape can be evicted for a new one once this many lookups have passed without using it. */
const idleLookupsMax = 1000;

/** How many groups a shape may have. With one key each they take about 20 MB. Indexing of a shape with more is abandoned. */
const groupsMax = 100_000;

/**
 * New keys are buffered, and inserted in order when there are this many or at the next read, which uses the CPU cache better. With
 * 600,000 random keys, a write takes 8.6 instead of 12.8 µs. The first reader waits two or three milliseconds.
 */
const bufferedMax = 4096;

/** The groups of one shape. */
class Groups {
  readonly shape: KeyShape;
  readonly #keys: SortableKeys;
  /** By a name that identifies the group's pattern. A group with a single key is stored as its row. */
  readonly #groups = new Map<string, number | OrderedRows>();
  /** The last key that `buildMore` has put into its group. The initial '' sorts before all keys. */
  #builtUpTo = '';
  /** True once `buildMore` has reached the end of the keys. */
  isComplete = false;
  /** True if there would be too many groups. */
  abandoned = false;
  /** The number of the last lookup that used this shape, for eviction. */
  lastLookup = 0;

  constructor(shape: KeyShape, keys: SortableKeys) {
    this.shape = shape;
    this.#keys = keys;
  }

  /** Puts up to `keysMax` more keys into their groups. */
  buildMore(all: OrderedRows, keysMax: number): void {
    if (this.isComplete || this.abandoned) return;
    const resumeAfter = this.#builtUpTo;
    let keysLeft = keysMax;
    let hasStoppedEarly = false;
    // The callback returns its key to continue the scan, and undefined to stop it.
    all.scan(resumeAfter, (key, row) => {
      if (key === resumeAfter) return key;
      if (keysLeft === 0 || this.abandoned) {
        hasStoppedEarly = true;
        return undefined;
      }
      keysLeft--;
      this.#put(key, row);
      this.#builtUpTo = key;
      return key;
    });
    this.isComplete = !hasStoppedEarly;
  }

  /** Whether adding or deleting this key must update the groups. Keys that `buildMore` has not reached yet are left to it. */
  #covers(key: string): boolean {
    return !this.abandoned && (this.isComplete || key <= this.#builtUpTo);
  }

  add(key: string, row: number): void {
    if (this.#covers(key)) this.#put(key, row);
  }

  #put(key: string, row: number): void {
    const name = this.shape.groupOf(key);
    if (name === undefined) return;
    const group = this.#groups.get(name);
    if (group === undefined) {
      this.#groups.set(name, row);
      if (this.#groups.size > groupsMax) this.#abandon();
      return;
    }
    const rows = this.#asOrderedRows(group);
    rows.add(key, row);
    this.#groups.set(name, rows);
  }

  #abandon(): void {
    this.abandoned = true;
    this.#groups.clear();
  }

  delete(key: string, row: number): void {
    if (!this.#covers(key)) return;
    const name = this.shape.groupOf(key);
    if (name === undefined) return;
    const group = this.#groups.get(name);
    if (group instanceof OrderedRows) {
      group.delete(key, row);
      if (group.size > 0) return;
    }
    // The key was the group's only one.
    this.#groups.delete(name);
  }

  rowsOf(name: string): OrderedRows {
    return this.#asOrderedRows(this.#groups.get(name));
  }

  #asOrderedRows(group: number | OrderedRows | undefined): OrderedRows {
    if (group instanceof OrderedRows) return group;
    const rows = new OrderedRows(this.#keys);
    if (group !== undefined) rows.add(this.#keys.keyOf(group), group);
    return rows;
  }
}

export class KeyOrder {
  readonly #keys: SortableKeys;
  readonly #sorted: OrderedRows;
  /** The rows of new keys that are neither sorted in nor in groups yet. */
  #buffered = new Map<string, number>();
  readonly #indexedShapes: Groups[] = [];
  #lookupCount = 0;

  constructor(keys: SortableKeys) {
    this.#keys = keys;
    this.#sorted = new OrderedRows(keys);
  }

  get size(): number {
    return this.#sorted.size + this.#buffered.size;
  }

  /** All rows in key order. The caller must not keep or change the result. */
  get all(): OrderedRows {
    this.#insertBuffered();
    return this.#sorted;
  }

  /** The key must be new. Until the key is deleted here, the row must not get another one. */
  add(key: string, row: number): void {
    this.#buffered.set(key, row);
    if (this.#buffered.size >= bufferedMax) this.#insertBuffered();
  }

  /** Like `add`, for a key that comes behind all others. */
  append(key: string, row: number): void {
    this.#sorted.append(key, row);
    for (const groups of this.#indexedShapes) groups.add(key, row);
  }

  /** The key must be in the set, with this row. */
  delete(key: string, row: number): void {
    if (this.#buffered.delete(key)) return;
    this.#sorted.delete(key, row);
    for (const groups of this.#indexedShapes) groups.delete(key, row);
  }

  /** Inserts the buffered keys into the sorted set and the groups. */
  #insertBuffered(): void {
    if (this.#buffered.size === 0) return;
    const buffered = this.#buffered;
    this.#buffered = new Map();
    const keys = [...buffered.keys()].sort();
    const rows = keys.map((key) => buffered.get(key) ?? 0);
    this.#sorted.addSorted(keys, rows);
    for (const groups of this.#indexedShapes)
      for (const [index, key] of keys.entries()) groups.add(key, rows[index] ?? 0);
  }

  /**
   * The rows that match the pattern, which must have a `*`. If the index cannot answer, the result is:
   * - 'making' while the groups of this shape are being built. Each call adds up to `keysMax` keys to them.
   * - undefined if the shape cannot be indexed within `shapesMax` and `groupsMax`.
   */
  matching(pattern: Pattern, keysMax: number): OrderedRows | 'making' | undefined {
    const groups = this.#getOrAddGroups(new KeyShape(pattern));
    if (groups === undefined) return undefined;
    groups.buildMore(this.all, keysMax);
    if (groups.abandoned) return undefined;
    return groups.isComplete ? groups.rowsOf(groupOfPattern(pattern)) : 'making';
  }

  #getOrAddGroups(shape: KeyShape): Groups | undefined {
    this.#lookupCount++;
    let groups = this.#indexedShapes.find((candidate) => candidate.shape.id === shape.id);
    if (groups === undefined) {
      if (this.#indexedShapes.length >= shapesMax) {
        const idleIndex = this.#indexedShapes.findIndex(
          ({ lastLookup }) => this.#lookupCount - lastLookup > idleLookupsMax,
        );
        if (idleIndex < 0) return undefined;
        this.#indexedShapes.splice(idleIndex, 1);
      }
      groups = new Groups(shape, this.#keys);
      this.#indexedShapes.push(groups);
    }
    groups.lastLookup = this.#lookupCount;
    return groups;
  }
}
