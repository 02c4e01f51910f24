/**
 * Finds the rules that let all nodes read each other's sensitive values, or let viewers read any, and restricts them. Releases before 0.6
 * wrote such rules. A rule that names a key, or is bound to chosen principals, is intended.
 */
import type { PolicyDocument, RuleDocument } from './document.ts';
import { contains, parsePattern } from './patterns.ts';
import { allValuesPattern, ownKeysRegex, patternsOf } from './policy-upgrade.ts';
import { viewerRole } from './roles.ts';
import { allowsValues } from './rules.ts';

export interface OpenRule {
  readonly policy: string;
  readonly index: number;
  /** Who can read what, with the rule's place. */
  readonly problem: string;
  /**
   * The rule's patterns that must exclude sensitive values. Undefined if only an administrator can restrict the rule, because the nodes
   * would also lose their own secrets, or others outside `nodes/NODE/out`.
   */
  readonly patterns: readonly string[] | undefined;
}

const givesSecrets = (rule: RuleDocument): boolean => allowsValues(rule) && rule.sensitive !== false;

const coversAllNodes = (text: string): boolean => {
  const outer = parsePattern(text);
  const inner = parsePattern('nodes/*/out/*');
  return outer.ok && inner.ok && contains(outer.pattern, inner.pattern);
};

/** The policies of all principals of a realm, if that is a realm of nodes: its principals have keys of their own under `nodes/`. */
const policiesOfAllNodes = ({ realms, policies, bindings }: PolicyDocument): readonly string[][] =>
  Object.entries(realms)
    .filter(([, { capped }]) => capped !== true)
    .map(([name]) =>
      bindings
        .filter(({ realm = name, principal, where = {} }) => {
          return realm === name && principal === undefined && Object.keys(where).length === 0;
        })
        .flatMap((binding) => binding.policies),
    )
    .filter((names) =>
      names
        .flatMap((name) => policies[name] ?? [])
        .flatMap(patternsOf)
        .some((pattern) => pattern.startsWith('nodes/${')),
    );

const openRulesOfNodes = ({ policies }: PolicyDocument, names: readonly string[]): readonly OpenRule[] => {
  const keepsOwnSecrets = names
    .flatMap((name) => policies[name] ?? [])
    .some((rule) => givesSecrets(rule) && patternsOf(rule).some((pattern) => ownKeysRegex.test(pattern)));
  return names.flatMap((policy) =>
    (policies[policy] ?? []).flatMap((rule, index) => {
      const open = givesSecrets(rule) ? patternsOf(rule).filter(coversAllNodes) : [];
      if (open.length === 0) return [];
      const problem = `policies.${policy}[${index}] lets every node read the other nodes' sensitive values`;
      const isSeparable = keepsOwnSecrets && open.every((pattern) => pattern === allValuesPattern);
      return { policy, index, problem, patterns: isSeparable ? open : undefined };
    }),
  );
};

const openRulesOfViewers = ({ policies }: PolicyDocument): readonly OpenRule[] =>
  (policies[viewerRole] ?? []).flatMap((rule, index) => {
    if (!givesSecrets(rule) || !patternsOf(rule).includes('**')) return [];
    const problem = `policies.${viewerRole}[${index}] lets viewers read all sensitive values`;
    return { policy: viewerRole, index, problem, patterns: patternsOf(rule) };
  });

export const openRules = (document: PolicyDocument): readonly OpenRule[] => {
  const all = [
    ...policiesOfAllNodes(document).flatMap((names) => openRulesOfNodes(document, names)),
    ...openRulesOfViewers(document),
  ];
  // Several realms can share a policy.
  return [...new Map(all.map((rule) => [`${rule.index} ${rule.policy}`, rule])).values()];
};

/** `changed` replaces the open rule. `added` is appended to its policy, so that the other rules keep their places. */
export const restrictedRule = (
  rule: RuleDocument,
  patterns: readonly string[],
): { readonly changed: RuleDocument; readonly added?: RuleDocument } => {
  const others = patternsOf(rule).filter((pattern) => !patterns.includes(pattern));
  if (others.length === 0) return { changed: { ...rule, sensitive: false } };
  return { changed: { ...rule, on: others }, added: { ...rule, on: patterns, sensitive: false } };
};

/** Restricts all open rules that have `patterns`. */
export const withRestrictedSecrets = (document: PolicyDocument): PolicyDocument => {
  const policies = { ...document.policies };
  for (const { policy, index, patterns } of openRules(document)) {
    const rules = policies[policy];
    const rule = rules?.[index];
    if (rules === undefined || rule === undefined || patterns === undefined) continue;
    const { changed, added } = restrictedRule(rule, patterns);
    policies[policy] = [...rules.with(index, changed), ...(added === undefined ? [] : [added])];
  }
  return { ...document, policies };
};
