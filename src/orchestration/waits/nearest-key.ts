/** Suggests a key for one that may be misspelt. */
import { editDistance } from '../../lib/text/index.ts';

/** The cost of adding or removing a whole segment, where one character costs 1. No suggestion is further away than this. */
const segmentCost = 3;
const slash = 0x2f;

/**
 * The most similar key that differs in a few characters, or by one segment too many or too few. Undefined if there is none: a sibling with
 * another name is no typo. Scans all keys once, which takes less than 0.1 s for 100,000.
 */
export function nearestKey(unknownKey: string, keys: Iterable<string>): string | undefined {
  let nearest: string | undefined;
  let bestDistance = segmentCost;
  const inSlashes = `/${unknownKey}/`;
  for (const key of keys) {
    if (key === unknownKey) continue;
    const distance = keyDistance(inSlashes, `/${key}/`, bestDistance);
    if (distance > bestDistance) continue;
    // Of equally near keys, the alphabetically first wins.
    const losesTie = distance === bestDistance && nearest !== undefined && nearest <= key;
    if (losesTie) continue;
    nearest = key;
    bestDistance = distance;
  }
  return nearest;
}

/**
 * Strips the segments that both keys start and end with, and compares the rest. For `/nodes/web1/url/` and `/nodes/web2/url/`, the prefix
 * is `/nodes/`, the suffix is `/url/`, and `web1` is compared with `web2`.
 *
 * Both keys must start and end with a slash. Any result above `limit` only means "too far".
 */
function keyDistance(a: string, b: string, limit: number): number {
  const prefixLength = commonPrefixLength(a, b);
  const suffixLength = commonSuffixLength(a, b, prefixLength);
  const restOfA = a.slice(prefixLength, a.length - suffixLength);
  const restOfB = b.slice(prefixLength, b.length - suffixLength);
  if (restOfA === '') return insertionCost(restOfB);
  if (restOfB === '') return insertionCost(restOfA);

  const segmentsOfA = restOfA.split('/');
  const segmentsOfB = restOfB.split('/');
  if (segmentsOfA.length !== segmentsOfB.length) return Infinity;
  let distance = 0;
  for (const [index, segment] of segmentsOfA.entries()) {
    distance += typoDistance(segment, segmentsOfB[index] ?? '') ?? Infinity;
    if (distance > limit) break;
  }
  return distance;
}

/** The cost of segments that only one of the keys has. More than one is too far. */
function insertionCost(extraSegments: string): number {
  return extraSegments.includes('/') ? Infinity : segmentCost;
}

/** The length of the longest common prefix that ends with a slash. */
function commonPrefixLength(a: string, b: string): number {
  const lengthMax = Math.min(a.length, b.length);
  let prefixLength = 0;
  for (let at = 0; at < lengthMax && a.charCodeAt(at) === b.charCodeAt(at); at += 1) {
    if (a.charCodeAt(at) === slash) prefixLength = at + 1;
  }
  return prefixLength;
}

/** The length of the longest common suffix that starts with a slash. */
function commonSuffixLength(a: string, b: string, prefixLength: number): number {
  // The suffix may overlap the prefix by one slash: `/x/z/` and `/x/y/z/` have the prefix `/x/` and the suffix `/z/`.
  const lengthMax = Math.min(a.length, b.length) - prefixLength + 1;
  let suffixLength = 0;
  for (let length = 1; length <= lengthMax; length += 1) {
    const code = a.charCodeAt(a.length - length);
    if (code !== b.charCodeAt(b.length - length)) break;
    if (code === slash) suffixLength = length;
  }
  return suffixLength;
}

/** The edit distance between two segments. Undefined if they differ by more than a typo. */
function typoDistance(a: string, b: string): number | undefined {
  if (a === b) return 0;
  if (a.length === b.length && a.toLowerCase() === b.toLowerCase()) return 1;
  // Two edits would turn a short segment into a different word.
  const isShort = Math.max(a.length, b.length) < 6;
  const editsMax = isShort ? 1 : 2;
  if (Math.abs(a.length - b.length) > editsMax) return undefined;
  const edits = editDistance(a, b);
  return edits <= editsMax ? edits : undefined;
}
