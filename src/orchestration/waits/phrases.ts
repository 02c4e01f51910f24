/** Phrases about waits, for a reader who may lack permission to see some keys. */
import { limits } from '../../protocol/index.ts';
import { parsePrincipal } from '../../protocol/scopes/index.ts';
import type { WaitLocation } from '../../protocol/waiting/index.ts';
import { bytesOf, shownText } from './shown-text.ts';

/** Whether the reader of a string may learn that the key exists. */
export type CanSeeKey = (key: string) => boolean;

export const hiddenKey = 'a future that you lack permission to see';

/** The principal's name, without the realm. */
export const principalDisplayName = (principal: string): string =>
  shownText(parsePrincipal(principal)?.name ?? principal);

/** `File[/etc/a] (site.pp:12)`. Undefined if nothing is known of the place. */
export const placeText = ({ what, file, line }: WaitLocation): string | undefined => {
  const where = file === undefined ? undefined : shownText(file) + (line === undefined ? '' : `:${line}`);
  if (what === undefined) return where;
  return shownText(what) + (where === undefined ? '' : ` (${where})`);
};

/** A lazy list, so that only the parts that are shown are built. */
export interface Parts {
  readonly length: number;
  at(index: number): string | undefined;
}

const moreWaits = (count: number): string =>
  `, and so on through ${count} more ${count === 1 ? 'wait' : 'waits'}`;

/**
 * Joins the beginning and the parts into a string that fits in a rejection message. If it is too long, parts in the middle are
 * replaced with their count.
 */
export function sentenceWithinLimit(beginning: string, parts: Parts): string {
  let whole = beginning;
  for (let index = 0; index < parts.length && bytesOf(whole) <= limits.rejectionMessageBytesMax; index += 1)
    whole += parts.at(index) ?? '';
  if (bytesOf(whole) <= limits.rejectionMessageBytesMax) return whole;
  let bytesLeft = limits.rejectionMessageBytesMax - bytesOf(beginning) - bytesOf(moreWaits(parts.length));
  const head: string[] = [];
  const tail: string[] = [];
  // Take parts from both ends, starting with the last, which names the root cause.
  while (head.length + tail.length < parts.length) {
    const isForTail = tail.length <= head.length;
    const part = (isForTail ? parts.at(parts.length - 1 - tail.length) : parts.at(head.length)) ?? '';
    bytesLeft -= bytesOf(part);
    if (bytesLeft < 0) break;
    if (isForTail) tail.unshift(part);
    else head.push(part);
  }
  return beginning + head.join('') + moreWaits(parts.length - head.length - tail.length) + tail.join('');
}
