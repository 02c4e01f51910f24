/**
 * Restricts the range that the server scans for a pattern.
 *
 * The matches of a wildcard pattern can be far apart in key order, with thousands of hidden keys in between. The duration of a scan
 * would reveal how many there are. So the server scans only within a pattern whose keys the agent may all see.
 */
import { isContiguous, parsePattern, type KeyVerb, type Scope } from '../../../protocol/scopes/index.ts';

/** In place of a pattern to scan within: the server may scan any key. */
const unrestricted = '';

/**
 * The pattern to scan within, or `unrestricted` if no hidden key can lie between the matches. That is the case if the requested pattern,
 * or a wider one that the agent may see, is contiguous: its keys are adjacent in key order, like those of `nodes/web1/**`.
 */
const scanPatternFor = (verb: KeyVerb, patternText: string, scope: Scope): string => {
  const requested = parsePattern(patternText);
  if (!requested.ok || isContiguous(requested.pattern)) return unrestricted;
  const coveringRulePattern = scope.allowanceOf(verb, requested.pattern);
  if (coveringRulePattern === undefined) return patternText;
  const allowed = parsePattern(coveringRulePattern);
  // If a deny rule hides some keys of the wider pattern, scan only the requested pattern itself.
  if (!allowed.ok || !scope.allowsPattern(verb, allowed.pattern)) return patternText;
  return isContiguous(allowed.pattern) ? unrestricted : allowed.pattern.text;
};

/** The `within` field that the gateway adds to a list, or to an await of a pattern. Omitted if the scan is unrestricted. */
export const searchWithin = (
  verb: 'list' | 'await',
  pattern: string,
  scope: Scope | undefined,
): { readonly within?: string } => {
  const within = scope === undefined ? unrestricted : scanPatternFor(verb, pattern, scope);
  return within === unrestricted ? {} : { within };
};

/** The `within` field of a subscription, with one entry per pattern. Omitted if no pattern needs it, which is the common case. */
export const subscribeWithin = (
  patterns: readonly string[],
  scope: Scope | undefined,
): { readonly within?: readonly string[] } => {
  if (scope === undefined) return {};
  const within = patterns.map((pattern) => scanPatternFor('subscribe', pattern, scope));
  return within.some((patternText) => patternText !== unrestricted) ? { within } : {};
};
