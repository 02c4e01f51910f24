/**
 * Keeps `futurestore sync` from removing files because a pattern was mistyped. A file may go if the patterns still cover its key, which
 * has then lost its value. Other files may go only if some value remains, and every new pattern matches one.
 */
import { namesText } from '../../lib/values/index.ts';
import { matches, parsePattern } from '../../protocol/scopes/index.ts';
import { UsageError } from '../command/exit-codes.ts';
import { escapeForTerminal } from '../command/output.ts';
import { keyOfName } from './named-values.ts';
import type { Target } from './target.ts';

const namesShownMax = 5;

export const isExactKey = (pattern: string): boolean => !pattern.includes('*');

export const missingKeyText = (key: string): string =>
  `${key} names a single key, which has no value: for the keys below it, use '${key}/**'`;

const matcherOf = (pattern: string): ((key: string) => boolean) => {
  const parsed = parsePattern(pattern);
  if (!parsed.ok) throw new RangeError(`the pattern ${pattern} must have been checked`);
  return (key) => matches(parsed.pattern, key);
};

/** `keys`: those that the files are about to have. */
export const refuseMistypedPatterns = async (
  target: Target,
  patterns: readonly string[],
  keys: readonly string[],
): Promise<void> => {
  const earlier = await target.readPatterns();
  const isNew = (pattern: string): boolean => earlier?.includes(pattern) !== true;
  const suspects =
    keys.length === 0 ? patterns : patterns.filter((one) => isNew(one) && !keys.some(matcherOf(one)));
  if (suspects.length === 0) return;
  // Without a record, the names do not show which keys they stand for, so a suspect cannot account for any.
  const covering = (earlier === undefined ? patterns.filter((one) => !suspects.includes(one)) : patterns).map(
    matcherOf,
  );
  const lost = (await target.names()).filter((name) => {
    const key = keyOfName(earlier ?? patterns, name);
    return !covering.some((covers) => covers(key));
  });
  if (lost.length === 0) return;
  const names = escapeForTerminal(namesText(lost.slice(0, namesShownMax), lost.length));
  const origin =
    earlier === undefined ? '' : ` It was written for ${escapeForTerminal(earlier.join(' and '))}.`;
  throw new UsageError(
    `${target.path} stays as it is: no value matches ${suspects.join(' or ')}, and it would lose ${names}.${origin} ` +
      suspects
        .filter(isExactKey)
        .map((key) => `${missingKeyText(key)}. `)
        .join('') +
      `Correct the pattern, or if it is right, delete ${target.path} first`,
  );
};
