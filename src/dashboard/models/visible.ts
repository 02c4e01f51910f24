/** Escapes invisible characters, so that one string cannot pass for another on the page. */
import { isObject } from '../../lib/values/index.ts';

/** Invisible and bidirectional control characters, except newlines, tabs, and the joiners of emoji and some scripts. */
const misleading = /(?![\n\t\u200c\u200d])[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/gu;

export const visible = (text: string): string =>
  text.replace(misleading, (character) => `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`);

/** A replacer for `JSON.stringify`, or a reviver for `JSON.parse`. It also escapes field names, which can be user input. */
export const escapeInvisibleText = (_: string, value: unknown): unknown => {
  if (typeof value === 'string') return visible(value);
  if (!isObject(value)) return value;
  if (Object.keys(value).every((name) => name.search(misleading) < 0)) return value;
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [visible(name), field]));
};
