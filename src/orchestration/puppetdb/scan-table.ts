/**
 * The scans of one table, and what each of them last saw of each node.
 *
 * No rows are kept, only a fingerprint for each scan that a node matches. The memory therefore grows with the size of the answers.
 */
import { createHash } from 'node:crypto';
import { isObject } from '../../lib/values/index.ts';
import { sumOfDigests } from '../reruns/index.ts';
import type { Row } from './question-queries.ts';
import { comparableText, type Condition, type Path, type Scan } from './question-scans.ts';

type Equality = Extract<Condition, { readonly kind: 'equals' }>;

/** Equal scans of different questions are one `SharedScan`. */
export interface SharedScan<Reader> extends Pick<Scan, 'condition' | 'paths'> {
  readonly key: string;
  /** Scans are numbered in the order in which they were added. */
  readonly number: number;
  readonly readers: Set<Reader>;
  /** One of the equalities that all matching rows meet. The scan is indexed by it. */
  readonly indexedBy: Equality | undefined;
}

/** One node's rows, as seen by the scans up to `lastNumber`. Nothing is known for later ones. */
export interface Reading<Reader> {
  readonly lastNumber: number;
  readonly fingerprints: ReadonlyMap<SharedScan<Reader>, number>;
}

/** Where the path meets a list or a scalar early, returns that in a list: it is compared with nothing, but its changes count. */
const valueAt = (row: Row, path: Path): unknown => {
  let value: unknown = row;
  for (const key of path) {
    if (value === undefined) return undefined;
    if (!isObject(value)) return [value];
    value = Object.hasOwn(value, key) ? value[key] : undefined;
  }
  return value;
};

/** What the value can equal. Undefined if that is unknown. */
const textsAt = (row: Row, path: Path): readonly string[] | undefined => {
  const value = valueAt(row, path);
  if (value === undefined) return [];
  const texts = (path[0] === 'tags' && Array.isArray(value) ? value : [value]).map(comparableText);
  return texts.every((text) => text !== undefined) ? texts : undefined;
};

const mayMatch = (condition: Condition, row: Row): boolean => {
  if (condition.kind === 'equals')
    return textsAt(row, condition.path)?.some((text) => condition.values.includes(text)) ?? true;
  const isMet = (part: Condition): boolean => mayMatch(part, row);
  return condition.kind === 'and' ? condition.parts.every(isMet) : condition.parts.some(isMet);
};

/** The equalities that every matching row meets. */
export const equalitiesOf = (condition: Condition): readonly Equality[] => {
  if (condition.kind === 'equals') return [condition];
  if (condition.kind === 'and') return condition.parts.flatMap(equalitiesOf);
  // `a = 1 or a = 2` is one equality with two values.
  const [first, ...others] = condition.parts.map((part) => equalitiesOf(part));
  return (first ?? []).flatMap(({ kind, path, literals, values }) => {
    const alike = others.map((all) => all.find((other) => pathKey(other.path) === pathKey(path)));
    if (!alike.every((other) => other !== undefined)) return [];
    return [
      {
        kind,
        path,
        literals: [...literals, ...alike.flatMap((other) => other.literals)],
        values: [...values, ...alike.flatMap((other) => other.values)],
      },
    ];
  });
};

const pathKey = (path: Path): string => JSON.stringify(path);

const fingerprintOf = (row: Row, paths: readonly Path[]): number => {
  // The wrapping tells a missing value from null.
  const text = JSON.stringify(paths.map((path) => ({ value: valueAt(row, path) })));
  return createHash('sha256').update(text).digest().readUIntBE(0, 6);
};

export class ScanTable<Reader> {
  /** The last reading of each node. */
  readonly readings = new Map<string, Reading<Reader>>();
  #lastNumber = 0;
  readonly #scans = new Map<string, SharedScan<Reader>>();
  readonly #unindexed = new Set<SharedScan<Reader>>();
  readonly #indexes = new Map<
    string,
    { readonly path: Path; readonly byValue: Map<string, Set<SharedScan<Reader>>> }
  >();

  get lastNumber(): number {
    return this.#lastNumber;
  }

  get scans(): readonly SharedScan<Reader>[] {
    return [...this.#scans.values()];
  }

  add({ condition, paths }: Scan, reader: Reader): SharedScan<Reader> {
    const key = JSON.stringify([condition, paths]);
    const scan = this.#scans.get(key) ?? this.#create(key, condition, paths);
    scan.readers.add(reader);
    return scan;
  }

  remove(scan: SharedScan<Reader>, reader: Reader): void {
    if (!scan.readers.delete(reader) || scan.readers.size > 0) return;
    this.#scans.delete(scan.key);
    this.#unindexed.delete(scan);
    if (scan.indexedBy === undefined) return;
    const { path, values } = scan.indexedBy;
    const byValue = this.#indexes.get(pathKey(path))?.byValue;
    for (const value of values) {
      const scans = byValue?.get(value);
      if (scans?.delete(scan) === true && scans.size === 0) byValue?.delete(value);
    }
    if (byValue?.size === 0) this.#indexes.delete(pathKey(path));
  }

  /** `rows` must be all rows of one node that the scans up to `lastNumber` can match. */
  read(rows: readonly Row[], lastNumber = this.#lastNumber): Reading<Reader> {
    const fingerprints = new Map<SharedScan<Reader>, number>();
    for (const row of rows)
      for (const scan of this.#candidates(row))
        if (scan.number <= lastNumber && mayMatch(scan.condition, row))
          fingerprints.set(scan, sumOfDigests([fingerprints.get(scan) ?? 0, fingerprintOf(row, scan.paths)]));
    return { lastNumber, fingerprints };
  }

  #create(key: string, condition: Condition, paths: readonly Path[]): SharedScan<Reader> {
    // The least used equality is the most selective one, such as a node's name in a tag.
    const usesOf = ({ path, values }: Equality): number =>
      values.reduce(
        (sum, value) => sum + (this.#indexes.get(pathKey(path))?.byValue.get(value)?.size ?? 0),
        0,
      );
    const [indexedBy] = equalitiesOf(condition)
      .toReversed()
      .sort((one, other) => usesOf(one) - usesOf(other));
    this.#lastNumber += 1;
    const scan = { key, number: this.#lastNumber, condition, paths, readers: new Set<Reader>(), indexedBy };
    this.#scans.set(key, scan);
    if (indexedBy === undefined) this.#unindexed.add(scan);
    else {
      const { path, values } = indexedBy;
      const index = this.#indexes.get(pathKey(path)) ?? {
        path,
        byValue: new Map<string, Set<typeof scan>>(),
      };
      this.#indexes.set(pathKey(path), index);
      for (const value of values) index.byValue.set(value, (index.byValue.get(value) ?? new Set()).add(scan));
    }
    return scan;
  }

  #candidates(row: Row): ReadonlySet<SharedScan<Reader>> {
    const candidates = new Set(this.#unindexed);
    for (const { path, byValue } of this.#indexes.values())
      for (const text of textsAt(row, path) ?? byValue.keys())
        for (const scan of byValue.get(text) ?? []) candidates.add(scan);
    return candidates;
  }
}
