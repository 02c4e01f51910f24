/**
 * Finds the keys of a pattern without visiting all others: which keys a walk in sorted order can skip, and how keys are
 * grouped so that the matches of a pattern with `*` are adjacent.
 *
 * A pattern's segments have the kinds `literal`, `one` (`*`) and `rest` (`**`). Its `literalPrefix` is the text before the first wildcard.
 */
import { segmentAt, type Pattern } from './patterns.ts';

/** The character after '/'. All keys below `a` begin with 'a/', so they come before 'a0'. */
const afterSlash = '0';

/**
 * Returns the position at which a walk over the sorted keys continues after `key`, which does not match the pattern. No key between
 * the two matches. Returns `key` itself if nothing can be skipped, and undefined if no later key matches.
 */
export function skipFrom(pattern: Pattern, key: string): string | undefined {
  const { segments, literalPrefix } = pattern;
  if (pattern.exact || !key.startsWith(literalPrefix)) return undefined;
  // Find the first segment at which the key stops matching. The examples are for the pattern 'nodes/*/out'.
  let segmentStart = 0;
  for (let index = 0; ; index += 1) {
    const segment = segmentAt(pattern, index);
    // The key has too many segments. At 'nodes/a/out/x', skip everything below 'nodes/a/out/'.
    if (segment === undefined) return positionAfterFolder(key, segmentStart, literalPrefix);

    const segmentEnd = endOfSegment(key, segmentStart);
    if (segment.kind === 'literal' && !sliceEquals(key, segmentStart, segmentEnd, segment.text)) {
      const separator = index === segments.length - 1 ? '' : '/';
      const wantedPosition = key.slice(0, segmentStart) + segment.text + separator;
      // At 'nodes/a/classes', jump ahead to 'nodes/a/out'.
      if (wantedPosition > key) return wantedPosition;
      // At 'nodes/a/relay', the walk has already passed 'nodes/a/out', so skip the rest of 'nodes/a/'.
      return positionAfterFolder(key, segmentStart, literalPrefix);
    }

    // The key has too few segments. At 'nodes/a', skip nothing: a jump to 'nodes/a/out' would miss 'nodes/a-b/out', which sorts earlier.
    if (segmentEnd === key.length) return key;
    segmentStart = segmentEnd + 1;
  }
}

/** The index of the next slash, or the key's length for the last segment. */
const endOfSegment = (key: string, segmentStart: number): number => {
  const slashAt = key.indexOf('/', segmentStart);
  return slashAt < 0 ? key.length : slashAt;
};

/** `key.slice(start, end) === text`, without allocating a string. */
const sliceEquals = (key: string, start: number, end: number, text: string): boolean =>
  end - start === text.length && key.startsWith(text, start);

/**
 * The position after all keys in a folder, such as 'nodes/a0' for 'nodes/a/'. The folder is the first `folderLength` characters of `key`.
 * Undefined if no match can follow it.
 */
const positionAfterFolder = (
  key: string,
  folderLength: number,
  literalPrefix: string,
): string | undefined => {
  const containsAllMatches = folderLength <= literalPrefix.length;
  return containsAllMatches ? undefined : key.slice(0, folderLength - 1) + afterSlash;
};

/**
 * The shape of a pattern: which of its segments are literal text, and which are `*`. A shape divides keys into groups. The
 * keys of a group have the same text in the literal segments, so they are exactly the matches of one pattern of this shape.
 *
 * For example, with the shape (literal, `*`, literal), 'nodes/a/out' and 'nodes/b/out' are both in the group 'nodes/out/'.
 */
export class KeyShape {
  /** Equal for all patterns of the same shape. It has one character per segment: '=' for a literal, '*' for `*` and '+' for `**`. */
  readonly id: string;
  readonly #isLiteral: readonly boolean[];
  /** Whether the pattern ends with `**`. */
  readonly #endsWithRest: boolean;

  constructor(pattern: Pattern) {
    const singleSegments = pattern.segments.filter(({ kind }) => kind !== 'rest');
    this.#isLiteral = singleSegments.map(({ kind }) => kind === 'literal');
    this.#endsWithRest = singleSegments.length < pattern.segments.length;
    this.id =
      this.#isLiteral.map((isLiteral) => (isLiteral ? '=' : '*')).join('') + (this.#endsWithRest ? '+' : '');
  }

  /** The name of the key's group. Undefined if the key has too many or too few segments for this shape. */
  groupOf(key: string): string | undefined {
    let group = '';
    let segmentStart = 0;
    for (const isLiteral of this.#isLiteral) {
      if (segmentStart > key.length) return undefined;
      const end = endOfSegment(key, segmentStart);
      if (isLiteral) group += `${key.slice(segmentStart, end)}/`;
      segmentStart = end + 1;
    }
    // A final `**` needs at least one more segment. Without it, the key must end here.
    const hasMoreSegments = segmentStart <= key.length;
    return hasMoreSegments === this.#endsWithRest ? group : undefined;
  }
}

/** Whether the pattern's keys are adjacent in sorted order, which is the case if it has no `*`. */
export const isContiguous = ({ segments }: Pattern): boolean => segments.every(({ kind }) => kind !== 'one');

/** The name of the group that the pattern matches, as `KeyShape.groupOf` returns it for the pattern's own shape. */
export const groupOfPattern = ({ segments }: Pattern): string =>
  segments.map((segment) => (segment.kind === 'literal' ? `${segment.text}/` : '')).join('');
