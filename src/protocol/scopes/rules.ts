/**
 * Compiles the rules of a policy document, and reports every problem with its place.
 *
 * A place is a path in the document, such as `policies.agent[1].on`. After a problem, compilation continues with a placeholder to find the
 * others. `start` and `follow` rules, which name published plans, are compiled in start-rule.ts.
 */
import { millisecondsIn, parseSize } from './amounts.ts';
import {
  clusterVerbs,
  isClusterVerb,
  isKeyVerb,
  keyVerbs,
  type ClusterVerb,
  type KeyVerb,
  type LimitDocument,
  type RuleDocument,
} from './document.ts';
import { parsePattern, type Pattern } from './patterns.ts';
import type { ScopeLimits } from './scope.ts';
import { compileStartRule } from './start-rule.ts';
import type { ReportPolicyProblem, Rule, RuleBody } from './compiled-rule.ts';

type Effect = Rule['effect'];

const effects = ['allow', 'deny', 'limit'] as const satisfies readonly Effect[];

const valueVerbs: ReadonlySet<string> = new Set(['*', 'get', 'await', 'subscribe']);

export const allowsValues = ({ allow = [] }: RuleDocument): boolean =>
  allow.some((verb) => valueVerbs.has(verb));

export function compileRules(
  policy: string,
  rules: readonly RuleDocument[],
  variables: ReadonlySet<string>,
  report: ReportPolicyProblem,
): readonly Rule[] {
  return rules.flatMap((rule, index) => {
    const place = `policies.${policy}[${index}]`;
    if (rule.sensitive !== undefined && !allowsValues(rule))
      report(
        `${place}.sensitive`,
        'must be omitted: it applies only to a rule that allows get, await or subscribe',
      );
    const namesPublishedPlans = (rule.start ?? rule.follow) !== undefined;
    const bodies = namesPublishedPlans
      ? compileStartRule(place, rule, report)
      : [compileRule(place, rule, variables, report)];
    return bodies.map((body) => ({ policy, index, ...body }));
  });
}

function compileRule(
  place: string,
  rule: RuleDocument,
  variables: ReadonlySet<string>,
  report: ReportPolicyProblem,
): RuleBody {
  const givenEffects = effects.filter((effect) => rule[effect] !== undefined);
  const [effect = 'allow'] = givenEffects;
  if (givenEffects.length !== 1) report(place, 'needs exactly one of allow, deny and limit');
  if (effect === 'limit') return compileLimitRule(place, rule, report);
  const verbs = compileVerbs(`${place}.${effect}`, rule[effect] ?? [], report);
  return {
    effect,
    ...verbs,
    patterns: compilePatterns(place, rule, verbs, variables, report),
    valueBytesMax: compileMaximumSetting(place, effect, rule, valueMax, report),
    ttlMaxMs: compileMaximumSetting(place, effect, rule, ttlMax, report),
    limits: {},
    excludesSensitive: rule.sensitive === false,
  };
}

type Verbs = Pick<Rule, 'keyVerbs' | 'clusterVerbs'>;

function compileVerbs(place: string, names: readonly string[], report: ReportPolicyProblem): Verbs {
  const ofKeys = new Set<KeyVerb>();
  const ofCluster = new Set<ClusterVerb>();
  if (names.length === 0) report(place, 'must list at least one verb');
  for (const name of names) {
    if (name === '*') for (const verb of keyVerbs) ofKeys.add(verb);
    else if (isKeyVerb(name)) ofKeys.add(name);
    else if (isClusterVerb(name)) ofCluster.add(name);
    else
      report(
        place,
        `unknown verb '${name}': valid verbs are * ${keyVerbs.join(' ')} ${clusterVerbs.join(' ')}`,
      );
  }
  return { keyVerbs: ofKeys, clusterVerbs: ofCluster };
}

function compilePatterns(
  place: string,
  { on }: RuleDocument,
  verbs: Verbs,
  variables: ReadonlySet<string>,
  report: ReportPolicyProblem,
): readonly Pattern[] {
  const texts = typeof on === 'string' ? [on] : (on ?? []);
  const hasKeyVerbs = verbs.keyVerbs.size > 0;
  const hasOnlyClusterVerbs = !hasKeyVerbs && verbs.clusterVerbs.size > 0;
  if (texts.length === 0 && hasKeyVerbs)
    report(`${place}.on`, 'is missing: specify a key pattern, or ** for all keys');
  if (on !== undefined && hasOnlyClusterVerbs) {
    report(`${place}.on`, 'must be omitted: all verbs of the rule apply to the cluster, not to keys');
  }
  const patterns: Pattern[] = [];
  for (const [index, text] of texts.entries()) {
    const parsed = parsePattern(text, { variables: true });
    const patternPlace = typeof on === 'string' ? `${place}.on` : `${place}.on[${index}]`;
    if (!parsed.ok) {
      report(patternPlace, `the pattern '${text}' ${parsed.problem}`);
      continue;
    }
    for (const segment of parsed.pattern.segments) {
      if (segment.kind === 'variable' && !variables.has(segment.name)) {
        report(patternPlace, `the variable '${segment.name}' is not in any realm's vars`);
      }
    }
    patterns.push(parsed.pattern);
  }
  return patterns;
}

/** A setting of an `allow` rule that limits the values it permits: their size or their TTL. */
interface MaximumSetting {
  readonly setting: 'value_max' | 'ttl_max';
  readonly parse: (text: string) => number | undefined;
  readonly problemInDeny: string;
  readonly problemIfInvalid: string;
}

const valueMax: MaximumSetting = {
  setting: 'value_max',
  parse: parseSize,
  problemInDeny: 'must be omitted: a deny rule applies to values of any size',
  problemIfInvalid: 'is not a size: use a whole number with B, KiB or MiB, as in 64KiB',
};

const ttlMax: MaximumSetting = {
  setting: 'ttl_max',
  parse: millisecondsIn,
  problemInDeny: 'must be omitted: a deny rule applies to values with any TTL',
  problemIfInvalid: 'is not a duration: use a whole number with ms, s, m, h or d, as in 30d',
};

function compileMaximumSetting(
  place: string,
  effect: Effect,
  rule: RuleDocument,
  { setting, parse, problemInDeny, problemIfInvalid }: MaximumSetting,
  report: ReportPolicyProblem,
): number {
  const text = rule[setting];
  if (text === undefined) return Number.POSITIVE_INFINITY;
  if (effect === 'deny') report(`${place}.${setting}`, problemInDeny);
  const maximum = parse(text);
  if (maximum === undefined) report(`${place}.${setting}`, `'${text}' ${problemIfInvalid}`);
  return maximum ?? 0;
}

function compileLimitRule(place: string, rule: RuleDocument, report: ReportPolicyProblem): RuleBody {
  for (const setting of ['on', 'value_max', 'ttl_max'] as const) {
    if (rule[setting] === undefined) continue;
    report(
      `${place}.${setting}`,
      'must be omitted: a limit applies to the principal, not to individual keys',
    );
  }
  return {
    effect: 'limit',
    keyVerbs: new Set(),
    clusterVerbs: new Set(),
    patterns: [],
    valueBytesMax: 0,
    ttlMaxMs: 0,
    limits: compileLimits(`${place}.limit`, rule.limit ?? {}, report),
  };
}

/** `setting` is the name in the document, and `field` that in `ScopeLimits`. `min` is 1 where 0 would lock the principal out. */
const countLimits = [
  { setting: 'pending', field: 'pending', min: 0 },
  { setting: 'keys', field: 'keys', min: 0 },
  { setting: 'subscriptions', field: 'subscriptions', min: 0 },
  { setting: 'requests_in_flight', field: 'requestsInFlight', min: 1 },
  { setting: 'requests_per_second', field: 'requestsPerSecond', min: 1 },
  { setting: 'connections', field: 'connections', min: 1 },
] as const;

/** Far more than any server can hold. A larger number is probably a typing error. */
const countMax = 1_000_000_000;

function compileLimits(
  place: string,
  limit: LimitDocument,
  report: ReportPolicyProblem,
): Partial<ScopeLimits> {
  const limits: { -readonly [Name in keyof ScopeLimits]?: number } = {};
  if (Object.keys(limit).length === 0) report(place, 'is empty: set at least one limit');
  for (const { setting, field, min } of countLimits) {
    const count = limit[setting];
    if (count === undefined) continue;
    if (Number.isInteger(count) && count >= min && count <= countMax) limits[field] = count;
    else report(`${place}.${setting}`, `${count} is not a whole number from ${min} to ${countMax}`);
  }
  if (limit.stored !== undefined) {
    const bytes = parseSize(limit.stored);
    if (bytes === undefined) report(`${place}.stored`, `'${limit.stored}' ${valueMax.problemIfInvalid}`);
    else limits.storedBytes = bytes;
  }
  return limits;
}
