/**
 * Tells the server where to look for the keys of a pattern. The keys `nodes/x/out`, one for each node x, are far apart in
 * the sorted order. Between them may be thousands of keys that the agent must not know of, and the duration of a search
 * would reveal how many there are. So the server searches only within a pattern whose keys the agent may all see.
 */
import { isContiguous, parsePattern, type KeyVerb, type Scope } from '../../../protocol/scopes/index.ts';

/**
 * Returns '' if the whole order of keys can be searched: the pattern is one run of keys, or everything in between is
 * allowed.
 */
const withinOf = (verb: KeyVerb, text: string, scope: Scope): string => {
  const asked = parsePattern(text);
  if (!asked.ok || isContiguous(asked.pattern)) return '';
  const parsed = parsePattern(scope.allowanceOf(verb, asked.pattern) ?? '');
  // A deny may exclude some keys of the allowed pattern.
  if (!parsed.ok || !scope.allowsPattern(verb, parsed.pattern)) return text;
  return isContiguous(parsed.pattern) ? '' : parsed.pattern.text;
};

/** An additional field for a list, or for an await of a pattern. */
export const searchWithin = (
  verb: 'list' | 'await',
  pattern: string,
  scope: Scope | undefined,
): { readonly within?: string } => {
  const within = scope === undefined ? '' : withinOf(verb, pattern, scope);
  return within === '' ? {} : { within };
};

/**
 * An additional field for a subscription. Left out if no pattern needs it, because there are thousands of
 * subscriptions for one run of keys.
 */
export const subscribeWithin = (
  patterns: readonly string[],
  scope: Scope | undefined,
): { readonly within?: readonly string[] } => {
  if (scope === undefined) return {};
  const within = patterns.map((pattern) => withinOf('subscribe', pattern, scope));
  return within.some((text) => text !== '') ? { within } : {};
};
