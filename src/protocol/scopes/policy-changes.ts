/** The differences between two policy documents, which a person reads before one document replaces the other. */
import { canonicalJson } from './canonical-json.ts';
import type { BindingDocument, PolicyDocument, RealmDocument, RuleDocument } from './document.ts';

export type PolicyPart = RealmDocument | RuleDocument | readonly RuleDocument[] | BindingDocument;

/** `place` is a path such as `policies.agent[2]`: in the new document, or for a removed part in the old one. */
export type PolicyChange =
  | { readonly kind: 'added'; readonly place: string; readonly after: PolicyPart }
  | { readonly kind: 'removed'; readonly place: string; readonly before: PolicyPart }
  | {
      readonly kind: 'changed';
      readonly place: string;
      readonly before: PolicyPart;
      readonly after: PolicyPart;
    };

/**
 * Lists the changes of realms, then of policies, then of bindings. A changed realm is one change. Policies are compared rule
 * by rule. In each list, removed parts come before added ones.
 *
 * Differences without any effect are ignored: the order of rules, bindings, verbs, patterns and policy names, and whether a single
 * pattern is written as a string or as a list. An empty result means that both documents grant the same permissions.
 */
export function policyChanges(before: PolicyDocument, after: PolicyDocument): readonly PolicyChange[] {
  return [
    ...namedPartChanges('realms', before.realms, after.realms, (place, old, now) =>
      canonicalJson(old) === canonicalJson(now) ? [] : [{ kind: 'changed', place, before: old, after: now }],
    ),
    ...namedPartChanges('policies', before.policies, after.policies, (place, old, now) =>
      listChanges(place, old, now, meaningOfRule),
    ),
    ...listChanges('bindings', before.bindings, after.bindings, meaningOfBinding),
  ];
}

function namedPartChanges<T extends PolicyPart>(
  section: string,
  before: Readonly<Record<string, T>>,
  after: Readonly<Record<string, T>>,
  compare: (place: string, before: T, after: T) => readonly PolicyChange[],
): PolicyChange[] {
  const old = new Map(Object.entries(before));
  const now = new Map(Object.entries(after));
  const changes: PolicyChange[] = [];
  for (const [name, part] of old) {
    if (!now.has(name)) changes.push({ kind: 'removed', place: `${section}.${name}`, before: part });
  }
  for (const [name, part] of now) {
    const place = `${section}.${name}`;
    const was = old.get(name);
    if (was === undefined) changes.push({ kind: 'added', place, after: part });
    else changes.push(...compare(place, was, part));
  }
  return changes;
}

/** Compares lists whose parts have no names. Two parts with the same meaning are the same part, at any position. */
function listChanges<T extends PolicyPart>(
  place: string,
  before: readonly T[],
  after: readonly T[],
  meaning: (part: T) => string,
): PolicyChange[] {
  const changes: PolicyChange[] = [];
  for (const { index, part } of unmatchedParts(before, after, meaning))
    changes.push({ kind: 'removed', place: `${place}[${index}]`, before: part });
  for (const { index, part } of unmatchedParts(after, before, meaning))
    changes.push({ kind: 'added', place: `${place}[${index}]`, after: part });
  return changes;
}

/** The parts without a match in `others`. Each of `others` matches only once, so [a, a, b] against [a] leaves the second a, and b. */
function unmatchedParts<T>(
  parts: readonly T[],
  others: readonly T[],
  meaning: (part: T) => string,
): { index: number; part: T }[] {
  const matchesLeft = new Map<string, number>();
  for (const other of others) {
    const key = meaning(other);
    matchesLeft.set(key, (matchesLeft.get(key) ?? 0) + 1);
  }
  const unmatched: { index: number; part: T }[] = [];
  for (const [index, part] of parts.entries()) {
    const key = meaning(part);
    const count = matchesLeft.get(key) ?? 0;
    if (count === 0) unmatched.push({ index, part });
    else matchesLeft.set(key, count - 1);
  }
  return unmatched;
}

const asSet = (texts: readonly string[]): readonly string[] => [...new Set(texts)].toSorted();

/** A canonical text that is equal for rules with the same effect. */
const meaningOfRule = ({ allow, deny, on, start, follow, ...more }: RuleDocument): string =>
  canonicalJson({
    ...more,
    start: start && asSet([start].flat()),
    follow: follow && asSet([follow].flat()),
    allow: allow && asSet(allow),
    deny: deny && asSet(deny),
    on: on === undefined ? undefined : asSet(typeof on === 'string' ? [on] : on),
  });

const meaningOfBinding = ({ policies, ...more }: BindingDocument): string =>
  canonicalJson({ ...more, policies: asSet(policies) });

/**
 * A canonical text that is equal for two servers' policy files if they grant the same. It ignores what `policyChanges` ignores, and also
 * where a revocation list is kept, and the order and layout of certificates and keys.
 *
 * Servers of different releases compare its digest, so the text for an existing document must never change.
 */
export const meaningOfPolicies = ({ realms, policies, bindings }: PolicyDocument): string =>
  canonicalJson({
    realms: mapValues(realms, meaningOfRealm),
    policies: mapValues(policies, (rules) => asSet(rules.map(meaningOfRule))),
    bindings: asSet(bindings.map(meaningOfBinding)),
  });

const mapValues = <T>(parts: Readonly<Record<string, T>>, map: (part: T) => unknown): object =>
  Object.fromEntries(Object.entries(parts).map(([name, part]) => [name, map(part)]));

const meaningOfRealm = ({ tls, jwt, ...more }: RealmDocument): object => ({
  ...more,
  tls: tls && { ...tls, issuer: certificatesIn(tls.issuer), crl: tls.crl !== undefined },
  jwt: jwt && { ...jwt, algorithms: asSet(jwt.algorithms), keys: keysIn(jwt.keys) },
});

const certificatesIn = (pem: string): readonly string[] =>
  asSet(pem.replaceAll(/\s/g, '').match(/-----BEGIN.*?-----END/g) ?? [pem]);

const keysIn = (keySet: string): readonly string[] => {
  try {
    const { keys } = JSON.parse(keySet) as { readonly keys: readonly unknown[] };
    return asSet(keys.map((key) => canonicalJson(key)));
  } catch {
    // The gateway reports an invalid key set.
    return [keySet];
  }
};

/** The start of a server's warning that other servers enforce a different policy file. `acl diff` matches on it. */
export const policiesDifferStart = "this server's policies differ from those of";
