import { editDistance } from '../../lib/text/index.ts';

/** Another segment in the place of one, or one segment more or less. As far as a key may be from the wanted one. */
const segmentCost = 3;
const slash = 0x2f;

/**
 * The key that is most like the wanted one, for somebody who may have misspelt it: a few other characters, or one other segment.
 * Undefined if none is near. Looks at all keys once, which takes less than 0.1 s for 100,000 of them.
 */
export function nearestKey(wanted: string, keys: Iterable<string>): string | undefined {
  let nearest: string | undefined;
  let least = segmentCost;
  const inSlashes = `/${wanted}/`;
  for (const key of keys) {
    if (key === wanted) continue;
    const distance = keyDistance(inSlashes, `/${key}/`, least);
    if (distance > least || (distance === least && nearest !== undefined && nearest <= key)) continue;
    nearest = key;
    least = distance;
  }
  return nearest;
}

/** Both begin and end with a slash. A result above `most` only says that they are further apart than that. */
function keyDistance(a: string, b: string, most: number): number {
  const start = commonStart(a, b);
  const end = commonEnd(a, b, start);
  const left = a.slice(start, Math.max(start, a.length - end));
  const right = b.slice(start, Math.max(start, b.length - end));
  // Without this, any two keys of one segment would be near.
  const isAlone = start + end === 2;
  if (left === '' || right === '') return left.includes('/') || right.includes('/') ? Infinity : segmentCost;
  const segments = left.split('/');
  const others = right.split('/');
  if (segments.length !== others.length) return Infinity;
  let distance = 0;
  for (const [index, segment] of segments.entries()) {
    distance += segmentDistance(segment, others[index] ?? '', isAlone);
    if (distance > most) break;
  }
  return distance;
}

/** How many characters at the beginning are equal, up to a slash. */
function commonStart(a: string, b: string): number {
  const length = Math.min(a.length, b.length);
  let start = 0;
  for (let at = 0; at < length && a.charCodeAt(at) === b.charCodeAt(at); at += 1) {
    if (a.charCodeAt(at) === slash) start = at + 1;
  }
  return start;
}

/** The same for the end. It can share one slash with the beginning. */
function commonEnd(a: string, b: string, start: number): number {
  const length = Math.min(a.length, b.length) - start + 1;
  let end = 0;
  for (let count = 1; count <= length; count += 1) {
    const code = a.charCodeAt(a.length - count);
    if (code !== b.charCodeAt(b.length - count)) break;
    if (code === slash) end = count;
  }
  return end;
}

function segmentDistance(a: string, b: string, mustBeAlike: boolean): number {
  if (a === b) return 0;
  // In a short segment, few other characters make another word.
  const most = Math.min(segmentCost - 1, Math.max(1, Math.floor(Math.max(a.length, b.length) / 3)));
  const distance = Math.abs(a.length - b.length) > most ? Infinity : editDistance(a, b);
  if (distance <= most) return distance;
  return mustBeAlike ? Infinity : segmentCost;
}
