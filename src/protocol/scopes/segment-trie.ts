import type { Pattern } from './patterns.ts';

/** No value, one value, or a set of several. Most nodes have one value, and storing it without a set saves 150 bytes a node. */
type Values<T> = undefined | T | Set<T>;

interface Node<T> {
  literals: Map<string, Node<T>> | undefined;
  /** The child for a `*` segment. */
  starChild: Node<T> | undefined;
  /** The values of patterns that end at this node. */
  exactValues: Values<T>;
  /** The values of patterns that end with `**` after this node. */
  restValues: Values<T>;
}

const makeNode = <T>(): Node<T> => ({
  literals: undefined,
  starChild: undefined,
  exactValues: undefined,
  restValues: undefined,
});

const isEmpty = <T>(node: Node<T>): boolean =>
  node.literals === undefined &&
  node.starChild === undefined &&
  node.exactValues === undefined &&
  node.restValues === undefined;

const addValue = <T>(values: Values<T>, value: T): T | Set<T> => {
  if (values === undefined) return value;
  return values instanceof Set ? values.add(value) : new Set([values, value]);
};

const has = <T>(values: Values<T>, value: T): boolean =>
  values instanceof Set ? values.has(value) : values === value;

/** Returns the remaining values. The caller has checked that `value` is among `values`. */
const removeValue = <T>(values: Values<T>, value: T): Values<T> => {
  if (!(values instanceof Set)) return undefined;
  values.delete(value);
  if (values.size > 1) return values;
  const [lone] = values;
  return lone;
};

const visitAll = <T>(values: T | Set<T>, visit: (value: T) => void): void => {
  if (values instanceof Set) for (const value of values) visit(value);
  else visit(values);
};

/**
 * Stores pairs of a pattern and a value, and finds those whose pattern matches a key. The time depends on the key's length
 * and on how many patterns match its beginning, not on how many there are. Each pair is stored once. Patterns must have no
 * variables. A value can be anything except a Set and undefined.
 */
export class SegmentTrie<T> {
  #root: Node<T> = makeNode();
  #size = 0;

  /** The number of (pattern, value) pairs. */
  get size(): number {
    return this.#size;
  }

  /** Returns false if the trie has the pair already. */
  add(pattern: Pattern, value: T): boolean {
    let node = this.#root;
    for (const segment of pattern.segments) {
      switch (segment.kind) {
        case 'literal': {
          node.literals ??= new Map();
          let next = node.literals.get(segment.text);
          if (next === undefined) {
            next = makeNode();
            node.literals.set(segment.text, next);
          }
          node = next;
          break;
        }
        case 'one':
          node.starChild ??= makeNode();
          node = node.starChild;
          break;
        case 'rest':
          if (has(node.restValues, value)) return false;
          node.restValues = addValue(node.restValues, value);
          this.#size += 1;
          return true;
        case 'variable':
          throw new Error(
            `The pattern ${pattern.text} has an unbound variable: bind it before adding it to a trie`,
          );
      }
    }
    if (has(node.exactValues, value)) return false;
    node.exactValues = addValue(node.exactValues, value);
    this.#size += 1;
    return true;
  }

  /** Returns false if the trie does not have the pair. Also removes nodes that have become empty. */
  remove(pattern: Pattern, value: T): boolean {
    if (!this.#remove(this.#root, pattern, 0, value)) return false;
    this.#size -= 1;
    return true;
  }

  #remove(node: Node<T>, pattern: Pattern, index: number, value: T): boolean {
    const segment = pattern.segments[index];
    if (segment === undefined) {
      if (!has(node.exactValues, value)) return false;
      node.exactValues = removeValue(node.exactValues, value);
      return true;
    }
    switch (segment.kind) {
      case 'literal': {
        const next = node.literals?.get(segment.text);
        if (next === undefined || !this.#remove(next, pattern, index + 1, value)) return false;
        if (isEmpty(next)) node.literals?.delete(segment.text);
        if (node.literals?.size === 0) node.literals = undefined;
        return true;
      }
      case 'one': {
        if (node.starChild === undefined || !this.#remove(node.starChild, pattern, index + 1, value))
          return false;
        if (isEmpty(node.starChild)) node.starChild = undefined;
        return true;
      }
      case 'rest': {
        if (!has(node.restValues, value)) return false;
        node.restValues = removeValue(node.restValues, value);
        return true;
      }
      case 'variable':
        return false;
      default:
        return segment satisfies never;
    }
  }

  /**
   * Calls `visit` for every pair whose pattern matches the key. A value that was added with several matching patterns is
   * visited once for each of them. The key must be valid, and `visit` must not change the trie.
   */
  match(key: string, visit: (value: T) => void): void {
    this.#match(this.#root, key, 0, visit);
  }

  /** `start` is the offset of the key's next segment. After the last segment, it is `key.length + 1`. */
  #match(node: Node<T>, key: string, start: number, visit: (value: T) => void): void {
    if (start > key.length) {
      if (node.exactValues !== undefined) visitAll(node.exactValues, visit);
      return;
    }
    // At least one segment is left, which is all that `**` requires.
    if (node.restValues !== undefined) visitAll(node.restValues, visit);
    if (node.literals === undefined && node.starChild === undefined) return;
    const slashAt = key.indexOf('/', start);
    const end = slashAt < 0 ? key.length : slashAt;
    const next = node.literals?.get(key.slice(start, end));
    if (next !== undefined) this.#match(next, key, end + 1, visit);
    if (node.starChild !== undefined) this.#match(node.starChild, key, end + 1, visit);
  }
}
