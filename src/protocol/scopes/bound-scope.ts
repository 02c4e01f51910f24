/**
 * Answers what one principal may do. Default is deny; deny beats allow.
 *
 * A `RuleSet` has compiled rules, whose patterns can contain variables, as in `nodes/${node}/out`. A `BoundScope` combines rule sets with
 * one principal's values for these variables. A key verb, such as `get`, applies to a key. A cluster verb, such as `cluster.status`, has
 * no key.
 */
import { isKeyVerb, type ClusterVerb, type KeyVerb, type Verb } from './document.ts';
import { bindVariables, contains, overlaps, parsePattern, widenVariables, type Pattern } from './patterns.ts';
import { allowed, setKeyQuery, denied, RuleTrie, type VariableValues } from './rule-trie.ts';
import type { Decision, Scope, ScopeLimits } from './scope.ts';
import { planOfOrders } from './start-rule.ts';
import type { Rule } from './compiled-rule.ts';

/** The rules of some policies, for all principals that have them. */
export class RuleSet {
  readonly rules: readonly Rule[];
  /** Indexes the rules by their key patterns. */
  readonly trie: RuleTrie;
  readonly clusterAllows: ReadonlySet<ClusterVerb>;
  readonly clusterDenies: ReadonlySet<ClusterVerb>;
  readonly limits: Partial<ScopeLimits>;
  /** The published plans that the rules allow starting, and those whose runs they allow reading. */
  readonly starts: ReadonlySet<string>;
  readonly follows: ReadonlySet<string>;
  /** The rule set that applies to sensitive values: this one, minus the rules that exclude such values. */
  readonly forSensitive: RuleSet;

  constructor(rules: readonly Rule[], variableNumbers: ReadonlyMap<string, number>) {
    this.rules = rules;
    this.trie = new RuleTrie(rules, variableNumbers);
    this.clusterAllows = clusterVerbsOf(rules, 'allow');
    this.clusterDenies = clusterVerbsOf(rules, 'deny');
    this.limits = mostGenerous(rules.map(({ limits }) => limits));
    this.starts = new Set(rules.flatMap(({ starts = [] }) => starts));
    this.follows = new Set(rules.flatMap(({ follows = [] }) => follows));
    const unrestricted = rules.filter(({ excludesSensitive }) => excludesSensitive !== true);
    this.forSensitive =
      unrestricted.length === rules.length ? this : new RuleSet(unrestricted, variableNumbers);
  }
}

const clusterVerbsOf = (rules: readonly Rule[], effect: Rule['effect']): ReadonlySet<ClusterVerb> =>
  new Set(rules.filter((rule) => rule.effect === effect).flatMap((rule) => [...rule.clusterVerbs]));

const unlimited: ScopeLimits = {
  pending: Number.POSITIVE_INFINITY,
  keys: Number.POSITIVE_INFINITY,
  subscriptions: Number.POSITIVE_INFINITY,
  requestsInFlight: Number.POSITIVE_INFINITY,
  requestsPerSecond: Number.POSITIVE_INFINITY,
  storedBytes: Number.POSITIVE_INFINITY,
  connections: Number.POSITIVE_INFINITY,
};

/** The highest value of each limit. Limits that no rule gives are left out. */
function mostGenerous(all: readonly Partial<ScopeLimits>[]): Partial<ScopeLimits> {
  const highest: { -readonly [Name in keyof ScopeLimits]?: number } = {};
  for (const limits of all) {
    for (const name of Object.keys(unlimited) as (keyof ScopeLimits)[]) {
      const limit = limits[name];
      if (limit !== undefined) highest[name] = Math.max(highest[name] ?? 0, limit);
    }
  }
  return highest;
}

/** A rule for cluster verbs has no pattern that an explanation could show. */
const patternOfClusterRule = '';

export class BoundScope implements Scope {
  /** The narrower scope for sensitive values. Undefined if it is the same as this one. */
  readonly forSensitive: Scope | undefined;
  readonly #ruleSets: readonly RuleSet[];
  /** The principal's variables by name. */
  readonly #values: Readonly<Record<string, string>>;
  /** The same values as an array, which is the form that the tries take. */
  readonly #valuesByNumber: VariableValues;

  constructor(
    ruleSets: readonly RuleSet[],
    valuesByNumber: VariableValues,
    values: Readonly<Record<string, string>>,
  ) {
    this.#ruleSets = ruleSets;
    this.#valuesByNumber = valuesByNumber;
    this.#values = values;
    const narrower = ruleSets.map(({ forSensitive }) => forSensitive);
    const isSame = narrower.every((ruleSet, index) => ruleSet === ruleSets[index]);
    this.forSensitive = isSame ? undefined : new BoundScope(narrower, valuesByNumber, values);
  }

  get limits(): ScopeLimits {
    return { ...unlimited, ...mostGenerous(this.#ruleSets.map(({ limits }) => limits)) };
  }

  allows(verb: Verb, key: string): boolean {
    if (!isKeyVerb(verb)) return this.#allowsCluster(verb);
    // `setKeyQuery` stores the verb and key in state that all tries share, and `decide` reads them from there.
    setKeyQuery(verb, key, this.#valuesByNumber);
    let granted = false;
    for (const { trie } of this.#ruleSets) {
      // Once one trie has allowed the key, the others need to search only for a deny.
      const found = trie.decide(/* deniesOnly */ granted);
      if (found === denied) return false;
      if (found === allowed) granted = true;
    }
    return granted || this.#readsOrdersOfFollowedPlan(verb, key);
  }

  mayStart(plan: string): boolean {
    return this.#ruleSets.some(({ starts }) => starts.has(plan));
  }

  followedPlans(): readonly string[] {
    return [...new Set(this.#ruleSets.flatMap(({ follows }) => [...follows]))];
  }

  /**
   * A `start` or `follow` rule for a published plan allows reading the orders of its runs. The tries cannot check this, because the plan's
   * name is only a part of one segment in an order's key.
   */
  #readsOrdersOfFollowedPlan(verb: KeyVerb, keyOrPattern: string): boolean {
    const plan = planOfOrders(verb, keyOrPattern);
    return plan !== undefined && this.#ruleSets.some(({ follows }) => follows.has(plan));
  }

  #allowsCluster(verb: ClusterVerb): boolean {
    return (
      this.#ruleSets.some(({ clusterAllows }) => clusterAllows.has(verb)) &&
      !this.#ruleSets.some(({ clusterDenies }) => clusterDenies.has(verb))
    );
  }

  /** Whether the verb is allowed on all keys that match the pattern. */
  allowsPattern(verb: Verb, patternOrText: Pattern | string): boolean {
    const pattern = typeof patternOrText === 'string' ? patternOrNone(patternOrText) : patternOrText;
    if (pattern === undefined || !isKeyVerb(verb)) return false;
    for (const { trie } of this.#ruleSets)
      if (trie.deniesPart(verb, pattern, this.#valuesByNumber)) return false;
    for (const { trie } of this.#ruleSets)
      if (trie.contains(verb, pattern, this.#valuesByNumber)) return true;
    return this.#readsOrdersOfFollowedPlan(verb, pattern.text);
  }

  /** The pattern of an allow rule that contains `pattern`, if there is one. */
  allowanceOf(verb: Verb, pattern: Pattern): string | undefined {
    if (!isKeyVerb(verb)) return undefined;
    for (const { trie } of this.#ruleSets) {
      const allowance = trie.coveringAllowPattern(verb, pattern, this.#valuesByNumber);
      if (allowance !== undefined) return allowance;
    }
    return undefined;
  }

  /**
   * The rules' patterns with the principal's values filled in. A variable without a value never adds permissions: in a deny it is widened
   * to `*`, and an allow that uses it is dropped.
   */
  patternsOf(verb: KeyVerb): { readonly allow: readonly Pattern[]; readonly deny: readonly Pattern[] } {
    const allow: Pattern[] = [];
    const deny: Pattern[] = [];
    for (const { rules } of this.#ruleSets) {
      for (const { effect, keyVerbs, patterns } of rules) {
        if (!keyVerbs.has(verb)) continue;
        for (const pattern of patterns) {
          if (effect === 'deny') deny.push(widenVariables(pattern, this.#values));
          else if (effect === 'allow') {
            const bound = bindVariables(pattern, this.#values);
            if (bound !== undefined) allow.push(bound);
          }
        }
      }
    }
    return { allow, deny };
  }

  valueBytesMax(verb: Verb, key: string): number {
    return this.#highestLimit('valueBytesMax', verb, key);
  }

  ttlMaxMs(verb: Verb, key: string): number {
    return this.#highestLimit('ttlMaxMs', verb, key);
  }

  #highestLimit(quantity: 'valueBytesMax' | 'ttlMaxMs', verb: Verb, key: string): number {
    if (!isKeyVerb(verb)) return 0;
    setKeyQuery(verb, key, this.#valuesByNumber);
    let highest = 0;
    for (const { trie } of this.#ruleSets) {
      const found = trie.highestLimit(quantity);
      // A negative limit means that a rule denies the key.
      if (found < 0) return 0;
      highest = Math.max(highest, found);
    }
    return highest;
  }

  /** Finds the rule that decides: the first deny that applies, or else the first allow. */
  explain(verb: Verb, keyOrPattern: string): Decision {
    const rules = this.#ruleSets.flatMap((ruleSet) => ruleSet.rules);
    for (const effect of ['deny', 'allow'] as const) {
      for (const rule of rules) {
        if (rule.effect !== effect) continue;
        const pattern = this.#matchingPatternText(rule, verb, keyOrPattern);
        if (pattern === undefined) continue;
        const { policy, index } = rule;
        return { allowed: effect === 'allow', rule: { policy, index, effect, pattern } };
      }
    }
    return { allowed: false };
  }

  /** The rule's pattern that applies to the request, for display. Undefined if the rule does not apply. */
  #matchingPatternText(rule: Rule, verb: Verb, keyOrPattern: string): string | undefined {
    if (!isKeyVerb(verb)) return rule.clusterVerbs.has(verb) ? patternOfClusterRule : undefined;
    const requestedKeys = patternOrNone(keyOrPattern);
    if (requestedKeys === undefined || !rule.keyVerbs.has(verb)) return undefined;
    const plan = planOfOrders(verb, keyOrPattern);
    if (plan !== undefined && rule.follows?.includes(plan) === true)
      return `the orders of the runs of ${plan}`;
    // A deny applies if it covers any of the requested keys, and an allow only if it covers all of them.
    for (const pattern of rule.patterns) {
      if (rule.effect === 'deny') {
        if (overlaps(widenVariables(pattern, this.#values), requestedKeys)) return pattern.text;
        continue;
      }
      const bound = bindVariables(pattern, this.#values);
      if (bound !== undefined && contains(bound, requestedKeys)) return pattern.text;
    }
    return undefined;
  }
}

function patternOrNone(text: string): Pattern | undefined {
  const parsed = parsePattern(text);
  return parsed.ok ? parsed.pattern : undefined;
}
