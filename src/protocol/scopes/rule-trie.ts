/**
 * Checks a key against many rules at once. The rules' patterns are in a trie of segments. Each node knows for which verbs
 * there are rules at or below it, so a check skips branches that cannot change the decision. With 1,000 rules it takes 0.2 µs. A loop over
 * all rules would take 31 µs.
 *
 * The trie contains variables, not their values. A check passes in the principal's values, so all principals with the same
 * policies share one trie. If a variable has no value, a deny treats it as `*`, and an allow does not match.
 */
import { keyVerbs, type KeyVerb } from './document.ts';
import { segmentAt, type Pattern, type Segment } from './patterns.ts';
import type { Rule } from './compiled-rule.ts';

/** The value of each variable, by the variable's number. undefined: it has no value, or one that is not a valid segment. */
export type VariableValues = readonly (string | undefined)[];

/** The verbs, as a bit set, that allow rules grant with the same size and TTL limits. */
interface GrantedLimits {
  verbs: number;
  readonly valueBytesMax: number;
  readonly ttlMaxMs: number;
}

type LimitName = 'valueBytesMax' | 'ttlMaxMs';

/**
 * The decisions of all rules whose patterns end at this place of the trie. `allow` and `deny` are bit sets of verbs.
 */
interface RuleEffects {
  allow: number;
  deny: number;
  readonly grantedLimits: GrantedLimits[];
}

class Node {
  /** Bit sets: the verbs for which there is an allow, or a deny, at or below this node. */
  subtreeAllows = 0;
  subtreeDenies = 0;
  /** As `subtreeDenies`, but without the patterns that end at this node. */
  deeperDenies = 0;
  /** The children, for patterns that continue with a literal segment, with `*`, or with a variable. */
  literals: Map<string, Node> | undefined = undefined;
  star: Node | undefined = undefined;
  variables: { readonly variable: number; readonly node: Node }[] | undefined = undefined;
  /** The rules whose patterns end at this node. */
  endingHere: RuleEffects | undefined = undefined;
  /** The rules whose patterns continue with `**`, which matches one or more segments. */
  doubleStar: RuleEffects | undefined = undefined;
}

const verbBits = Object.fromEntries(keyVerbs.map((verb, index) => [verb, 1 << index])) as Readonly<
  Record<KeyVerb, number>
>;

/** The result of a check. If rules disagree, a deny beats an allow. */
const undecided = 0;
export const allowed = 1;
export const denied = 2;
type TrieDecision = typeof undecided | typeof allowed | typeof denied;

/** Stands for "the key is denied" where a function returns a limit. */
const deniedLimit = -1;

/** A key, split into `count` segments, with the verb and the principal's values to check it for. */
interface KeyQuery {
  key: string;
  /** The array is reused: entries from `count` on are left over from earlier keys. */
  readonly segments: string[];
  count: number;
  verbBit: number;
  values: VariableValues;
}

/** One object for all checks, to spare allocations. This is safe because a check never starts during another one. */
const currentQuery: KeyQuery = { key: '', segments: [''], count: 1, verbBit: 0, values: [] };

/**
 * Sets the query that `decide` and `highestLimit` answer, on any trie. The key is split only if it differs from the last one, because a
 * write makes several queries about the same key.
 */
export function setKeyQuery(verb: KeyVerb, key: string, values: VariableValues): void {
  currentQuery.verbBit = verbBits[verb];
  currentQuery.values = values;
  if (key === currentQuery.key) return;
  currentQuery.key = key;
  let count = 0;
  let start = 0;
  for (;;) {
    const slash = key.indexOf('/', start);
    currentQuery.segments[count] = slash < 0 ? key.slice(start) : key.slice(start, slash);
    count += 1;
    if (slash < 0) break;
    start = slash + 1;
  }
  currentQuery.count = count;
}

export class RuleTrie {
  readonly #root = new Node();

  /** `variables` gives each variable its number, the index into `VariableValues`. */
  constructor(rules: readonly Rule[], variables: ReadonlyMap<string, number>) {
    for (const rule of rules) {
      let verbs = 0;
      for (const verb of rule.keyVerbs) verbs |= verbBits[verb];
      if (verbs === 0) continue;
      for (const pattern of rule.patterns) addPattern(this.#root, rule, verbs, pattern, variables);
    }
  }

  /** Decides about the key of `setKeyQuery`. `deniesOnly`: another trie has allowed the key, so only a deny matters. */
  decide(deniesOnly: boolean): TrieDecision {
    return decide(this.#root, currentQuery, 0, deniesOnly);
  }

  /** The highest limit that an allow grants to the key of `setKeyQuery`. 0: no allow matches. Negative: the key is denied. */
  highestLimit(limitName: LimitName): number {
    return highestLimitBelow(this.#root, currentQuery, 0, /* deniesOnly */ false, limitName);
  }

  /** Whether a single allow rule covers all keys of the pattern. */
  contains(verb: KeyVerb, pattern: Pattern, values: VariableValues): boolean {
    return contains(this.#root, pattern, 0, verbBits[verb], values);
  }

  /** The pattern of an allow that contains `pattern`, with its variables bound. undefined: there is no such allow. */
  coveringAllowPattern(verb: KeyVerb, pattern: Pattern, values: VariableValues): string | undefined {
    return coveringAllowPattern(this.#root, pattern, 0, verbBits[verb], values);
  }

  /** Whether a deny has a key in common with the pattern. */
  deniesPart(verb: KeyVerb, pattern: Pattern, values: VariableValues): boolean {
    return anyDenyOverlaps(this.#root, pattern, 0, verbBits[verb], values);
  }
}

function addPattern(
  root: Node,
  rule: Rule,
  verbs: number,
  pattern: Pattern,
  variables: ReadonlyMap<string, number>,
): void {
  let node = root;
  for (const segment of pattern.segments) {
    if (rule.effect === 'allow') node.subtreeAllows |= verbs;
    else {
      node.subtreeDenies |= verbs;
      node.deeperDenies |= verbs;
    }
    // `**` is always a pattern's last segment.
    if (segment.kind === 'rest') {
      node.doubleStar ??= { allow: 0, deny: 0, grantedLimits: [] };
      addEffects(node.doubleStar, rule, verbs);
      return;
    }
    node = childFor(node, segment, variables);
  }
  if (rule.effect === 'allow') node.subtreeAllows |= verbs;
  else node.subtreeDenies |= verbs;
  node.endingHere ??= { allow: 0, deny: 0, grantedLimits: [] };
  addEffects(node.endingHere, rule, verbs);
}

function childFor(
  node: Node,
  segment: Exclude<Segment, { kind: 'rest' }>,
  variables: ReadonlyMap<string, number>,
): Node {
  switch (segment.kind) {
    case 'one': // `*`
      node.star ??= new Node();
      return node.star;
    case 'literal': {
      node.literals ??= new Map();
      let next = node.literals.get(segment.text);
      if (next === undefined) {
        next = new Node();
        node.literals.set(segment.text, next);
      }
      return next;
    }
    case 'variable': {
      const variable = variables.get(segment.name);
      if (variable === undefined) throw new Error(`The variable ${segment.name} has no number: give it one`);
      node.variables ??= [];
      const existing = node.variables.find((edge) => edge.variable === variable);
      if (existing !== undefined) return existing.node;
      const next = new Node();
      node.variables.push({ variable, node: next });
      return next;
    }
    default:
      return segment satisfies never;
  }
}

function addEffects(effects: RuleEffects, rule: Rule, verbs: number): void {
  if (rule.effect === 'deny') {
    effects.deny |= verbs;
    return;
  }
  effects.allow |= verbs;
  const { valueBytesMax, ttlMaxMs } = rule;
  const same = effects.grantedLimits.find(
    (granted) => granted.valueBytesMax === valueBytesMax && granted.ttlMaxMs === ttlMaxMs,
  );
  if (same === undefined) effects.grantedLimits.push({ verbs, valueBytesMax, ttlMaxMs });
  else same.verbs |= verbs;
}

const allowsIn = (effects: RuleEffects | undefined, verbBit: number): boolean =>
  effects !== undefined && (effects.allow & verbBit) !== 0;

const deniesIn = (effects: RuleEffects | undefined, verbBit: number): boolean =>
  effects !== undefined && (effects.deny & verbBit) !== 0;

/** Whether a rule at or below the node can affect the result. */
function hasRelevantRules(node: Node, verbBit: number, deniesOnly: boolean): boolean {
  const verbs = deniesOnly ? node.subtreeDenies : node.subtreeAllows | node.subtreeDenies;
  return (verbs & verbBit) !== 0;
}

function decisionOf(effects: RuleEffects | undefined, verbBit: number, deniesOnly: boolean): TrieDecision {
  if (deniesIn(effects, verbBit)) return denied;
  if (deniesOnly) return undecided;
  return allowsIn(effects, verbBit) ? allowed : undecided;
}

/**
 * Matches the key's segments from `index` on against the rules at or below the node.
 *
 * `deniesOnly`: look only for a deny. Either an allow was found already, or no allow can match in this branch because a
 * variable has no value.
 */
function decide(node: Node, query: KeyQuery, index: number, deniesOnly: boolean): TrieDecision {
  const { verbBit } = query;
  if (!hasRelevantRules(node, verbBit, deniesOnly)) return undecided;
  const segment = query.segments[index];
  if (index >= query.count || segment === undefined) return decisionOf(node.endingHere, verbBit, deniesOnly);
  let decision = decisionOf(node.doubleStar, verbBit, deniesOnly);
  if (decision === denied) return denied;
  const literal = node.literals?.get(segment);
  if (literal !== undefined) {
    const found = decide(literal, query, index + 1, deniesOnly || decision === allowed);
    if (found === denied) return denied;
    if (found === allowed) decision = allowed;
  }
  if (node.variables !== undefined) {
    for (const { variable, node: next } of node.variables) {
      const value = query.values[variable];
      // A variable without a value matches any segment, but only in a deny.
      const isUnset = value === undefined;
      if (!isUnset && value !== segment) continue;
      const found = decide(next, query, index + 1, deniesOnly || isUnset || decision === allowed);
      if (found === denied) return denied;
      if (found === allowed) decision = allowed;
    }
  }
  if (node.star !== undefined) {
    const found = decide(node.star, query, index + 1, deniesOnly || decision === allowed);
    if (found === denied) return denied;
    if (found === allowed) decision = allowed;
  }
  return decision;
}

function highestLimitIn(
  effects: RuleEffects | undefined,
  verbBit: number,
  deniesOnly: boolean,
  limitName: LimitName,
): number {
  if (effects === undefined) return 0;
  if (deniesIn(effects, verbBit)) return deniedLimit;
  if (deniesOnly || !allowsIn(effects, verbBit)) return 0;
  let highest = 0;
  for (const granted of effects.grantedLimits) {
    if ((granted.verbs & verbBit) !== 0 && granted[limitName] > highest) highest = granted[limitName];
  }
  return highest;
}

/** Walks the trie as `decide` does, but visits every matching allow, because any of them may grant the highest limit. */
function highestLimitBelow(
  node: Node,
  query: KeyQuery,
  index: number,
  deniesOnly: boolean,
  limitName: LimitName,
): number {
  const { verbBit } = query;
  if (!hasRelevantRules(node, verbBit, deniesOnly)) return 0;
  const segment = query.segments[index];
  if (index >= query.count || segment === undefined)
    return highestLimitIn(node.endingHere, verbBit, deniesOnly, limitName);
  let highest = highestLimitIn(node.doubleStar, verbBit, deniesOnly, limitName);
  if (highest === deniedLimit) return deniedLimit;
  const literal = node.literals?.get(segment);
  if (literal !== undefined) {
    const found = highestLimitBelow(literal, query, index + 1, deniesOnly, limitName);
    if (found === deniedLimit) return deniedLimit;
    highest = Math.max(highest, found);
  }
  if (node.variables !== undefined) {
    for (const { variable, node: next } of node.variables) {
      const value = query.values[variable];
      // A variable without a value matches any segment, but only in a deny.
      const isUnset = value === undefined;
      if (!isUnset && value !== segment) continue;
      const found = highestLimitBelow(next, query, index + 1, deniesOnly || isUnset, limitName);
      if (found === deniedLimit) return deniedLimit;
      highest = Math.max(highest, found);
    }
  }
  if (node.star !== undefined) {
    const found = highestLimitBelow(node.star, query, index + 1, deniesOnly, limitName);
    if (found === deniedLimit) return deniedLimit;
    highest = Math.max(highest, found);
  }
  return highest;
}

/** Whether an allow at or below the node contains the pattern's segments from `index` on. */
function contains(
  node: Node,
  pattern: Pattern,
  index: number,
  verbBit: number,
  values: VariableValues,
): boolean {
  if ((node.subtreeAllows & verbBit) === 0) return false;
  const segment = segmentAt(pattern, index);
  if (segment === undefined) return allowsIn(node.endingHere, verbBit);
  if (allowsIn(node.doubleStar, verbBit)) return true;
  // Only `**` covers `**`.
  if (segment.kind === 'rest') return false;
  if (node.star !== undefined && contains(node.star, pattern, index + 1, verbBit, values)) return true;
  // The remaining children match a single name, so they cannot cover `*`.
  if (segment.kind !== 'literal') return false;
  const literal = node.literals?.get(segment.text);
  if (literal !== undefined && contains(literal, pattern, index + 1, verbBit, values)) return true;
  for (const { variable, node: next } of node.variables ?? []) {
    if (values[variable] === segment.text && contains(next, pattern, index + 1, verbBit, values)) return true;
  }
  return false;
}

/**
 * As `contains`, but returns the allow's pattern from `index` on, or '' if that pattern ends at this node. For example,
 * `nodes/web1/out/*` may be covered by `nodes/web1/**`.
 *
 * Literals are tried before `*`, because the store searches the returned pattern, and a literal's keys are adjacent in sorted order.
 */
function coveringAllowPattern(
  node: Node,
  pattern: Pattern,
  index: number,
  verbBit: number,
  values: VariableValues,
): string | undefined {
  if ((node.subtreeAllows & verbBit) === 0) return undefined;
  const segment = segmentAt(pattern, index);
  if (segment === undefined) return allowsIn(node.endingHere, verbBit) ? '' : undefined;
  if (allowsIn(node.doubleStar, verbBit)) return '**';
  if (segment.kind === 'rest') return undefined;
  const patternThrough = (next: Node, text: string): string | undefined => {
    const tail = coveringAllowPattern(next, pattern, index + 1, verbBit, values);
    if (tail === undefined) return undefined;
    return tail === '' ? text : `${text}/${tail}`;
  };
  if (segment.kind === 'literal') {
    const literal = node.literals?.get(segment.text);
    if (literal !== undefined) {
      const found = patternThrough(literal, segment.text);
      if (found !== undefined) return found;
    }
    for (const { variable, node: next } of node.variables ?? []) {
      if (values[variable] !== segment.text) continue;
      const found = patternThrough(next, segment.text);
      if (found !== undefined) return found;
    }
  }
  return node.star === undefined ? undefined : patternThrough(node.star, '*');
}

/** Whether a deny at or below the node has a key in common with the pattern's segments from `index` on. */
function anyDenyOverlaps(
  node: Node,
  pattern: Pattern,
  index: number,
  verbBit: number,
  values: VariableValues,
): boolean {
  if ((node.subtreeDenies & verbBit) === 0) return false;
  const segment = segmentAt(pattern, index);
  if (segment === undefined) return deniesIn(node.endingHere, verbBit);
  if (segment.kind === 'rest') return (node.deeperDenies & verbBit) !== 0;
  if (deniesIn(node.doubleStar, verbBit)) return true;
  if (node.star !== undefined && anyDenyOverlaps(node.star, pattern, index + 1, verbBit, values)) return true;
  for (const { variable, node: next } of node.variables ?? []) {
    const value = values[variable];
    const isDisjoint = segment.kind === 'literal' && value !== undefined && value !== segment.text;
    if (!isDisjoint && anyDenyOverlaps(next, pattern, index + 1, verbBit, values)) return true;
  }
  if (node.literals === undefined) return false;
  if (segment.kind === 'literal') {
    const literal = node.literals.get(segment.text);
    return literal !== undefined && anyDenyOverlaps(literal, pattern, index + 1, verbBit, values);
  }
  for (const next of node.literals.values()) {
    if (anyDenyOverlaps(next, pattern, index + 1, verbBit, values)) return true;
  }
  return false;
}
