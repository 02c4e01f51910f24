/**
 * The cap: the most that a principal of a realm with `capped: true` may do, whatever its policies allow. A console signs the tokens of such
 * a realm, so the cap limits what a compromised console can do.
 *
 * It allows reading all but sensitive values, requesting runs of published plans and their cancellation, answering approvals, pausing and
 * resuming schedules and reruns, releasing turns, and writing the incident history.
 *
 * A realm is a source of identities, such as a CA or a token issuer, and a principal is one identity in it.
 */
import { isKeyVerb, type ClusterVerb, type KeyVerb, type Verb } from './document.ts';
import { contains, matches, overlaps, parsePattern, type Pattern } from './patterns.ts';
import type { Principal, Scope } from './scope.ts';

/** The principal name that a console uses for its own work. In a capped realm, only it may write below `consolePrefix`. */
export const consoleName = 'console';
export const consolePrefix = 'futurestore/console';

const readVerbs: ReadonlySet<Verb> = new Set(['get', 'await', 'list', 'subscribe']);
const clusterReadVerbs: ReadonlySet<Verb> = new Set<ClusterVerb>(['cluster.status', 'member.list']);

const parsePatterns = (texts: readonly string[]): readonly Pattern[] =>
  texts.flatMap((text) => {
    const parsed = parsePattern(text);
    return parsed.ok ? [parsed.pattern] : [];
  });

/** The keys that the cap allows for a write verb. A run's result is excluded: a forged one would make a resumed run skip steps. */
const writablePatterns = ({ realm, name }: Principal, verb: KeyVerb): readonly Pattern[] => {
  const texts = ['incidents/**'];
  if (name === consoleName) texts.push(`${consolePrefix}/**`);
  if (verb === 'resolve' || verb === 'delete') texts.push(`plans/*/requests/${realm}/${name}/*`);
  if (verb === 'resolve' || verb === 'reject') texts.push('plans/*/runs/*/approvals/**');
  // Pauses or resumes a schedule.
  if (verb === 'resolve') texts.push('schedules/*/state');
  // Pauses reruns, or ends a pause. The nodes' records are excluded: a forged one would start a Puppet run.
  if (verb === 'resolve' || verb === 'delete') texts.push('reruns/paused', 'reruns/paused/*');
  // Releasing a turn takes these two writes.
  if (verb === 'reject') texts.push('nodes/*/turns/*/granted');
  if (verb === 'delete') texts.push('nodes/*/turns/*/at_work');
  return parsePatterns(texts);
};

/** False if `inner` is a string that is not a valid pattern. */
const containsPatternOrText = (outer: Pattern, inner: Pattern | string): boolean => {
  if (typeof inner !== 'string') return contains(outer, inner);
  const parsed = parsePattern(inner);
  return parsed.ok && contains(outer, parsed.pattern);
};

/** The pattern of the keys that match both patterns, which must overlap. For `plans/**` and `plans/web/*`, it is `plans/web/*`. */
export const patternIntersection = (one: Pattern, other: Pattern): string => {
  const left = one.text.split('/');
  const right = other.text.split('/');
  const common: string[] = [];
  for (const [index, segment] of left.entries()) {
    if (segment === '**') return [...common, ...right.slice(index)].join('/');
    if (right[index] === '**') return [...common, ...left.slice(index)].join('/');
    common.push(segment === '*' ? (right[index] ?? '') : segment);
  }
  return common.join('/');
};

/** Wraps a principal's permissions (`scope`), so that a request must be allowed by both the policies and the cap. */
export const cappedScope = (scope: Scope, principal: Principal): Scope => {
  const capAllows = (verb: Verb, coversRequest: (writable: Pattern) => boolean): boolean => {
    if (!isKeyVerb(verb)) return clusterReadVerbs.has(verb);
    if (readVerbs.has(verb)) return true;
    return writablePatterns(principal, verb).some(coversRequest);
  };
  const capAllowsKey = (verb: Verb, key: string): boolean =>
    capAllows(verb, (writable) => matches(writable, key));
  const capAllowsPattern = (verb: Verb, pattern: Pattern | string): boolean =>
    capAllows(verb, (writable) => containsPatternOrText(writable, pattern));
  return {
    limits: scope.limits,
    // The narrower permissions for sensitive values, if there are any, are capped too.
    forSensitive: scope.forSensitive && cappedScope(scope.forSensitive, principal),
    // Only the console itself reads sensitive values, and only its own.
    hidesSensitive: (key) => principal.name !== consoleName || !key.startsWith(`${consolePrefix}/`),
    allows: (verb, key) => capAllowsKey(verb, key) && scope.allows(verb, key),
    allowsPattern: (verb, pattern) => capAllowsPattern(verb, pattern) && scope.allowsPattern(verb, pattern),
    // An allowance is the whole pattern of the rule that allows `pattern`. For a write it could exceed the cap, so none is returned.
    allowanceOf: (verb, pattern) => (readVerbs.has(verb) ? scope.allowanceOf(verb, pattern) : undefined),
    valueBytesMax: (verb, key) => (capAllowsKey(verb, key) ? scope.valueBytesMax(verb, key) : 0),
    ttlMaxMs: (verb, key) => (capAllowsKey(verb, key) ? scope.ttlMaxMs(verb, key) : 0),
    explain: (verb, on) => (capAllowsPattern(verb, on) ? scope.explain(verb, on) : { allowed: false }),
    mayStart: (plan) => scope.mayStart(plan),
    followedPlans: () => scope.followedPlans(),
    patternsOf: (verb) => {
      const { allow, deny } = scope.patternsOf(verb);
      if (readVerbs.has(verb)) return { allow, deny };
      const cappedAllows: string[] = [];
      for (const writable of writablePatterns(principal, verb))
        for (const allowed of allow)
          if (overlaps(allowed, writable)) cappedAllows.push(patternIntersection(allowed, writable));
      return { allow: parsePatterns(cappedAllows), deny };
    },
  };
};
