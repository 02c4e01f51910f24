import { clusterVerbs, keyVerbs, type KeyVerb, type PolicyDocument, type RuleDocument } from './document.ts';
import type { Pattern } from './patterns.ts';
import { compilePolicies } from './policies.ts';
import type { Principal, Scope } from './scope.ts';

/** Rules that name plans stand apart, because older clients would refuse the whole document. */
export interface OwnPolicies extends PolicyDocument {
  readonly planRules?: readonly RuleDocument[];
}

/**
 * What one principal may do, as a policy document for it alone: so it can be told without the rules of others. Variables have their
 * values. Limits are left out.
 */
export const ownPolicies = ({ realm, name }: Principal, scope: Scope): OwnPolicies => {
  const rules: RuleDocument[] = [
    ...keyRules(scope, 'allow'),
    ...keyRules(scope, 'deny'),
    ...clusterVerbs.flatMap((verb) => (scope.allows(verb, '') ? [{ allow: [verb] }] : [])),
  ];
  const planRules = scope
    .followedPlans()
    .map((plan) => (scope.mayStart(plan) ? { start: plan } : { follow: plan }));
  return {
    ...(planRules.length > 0 && { planRules }),
    realms: { [realm]: {} },
    policies: { own: rules },
    bindings: [{ realm, principal: name, policies: ['own'] }],
  };
};

/** The reverse. */
export const ownScope = ({ planRules, ...document }: OwnPolicies, principal: Principal): Scope => {
  const { policies } = document;
  const whole = planRules === undefined ? policies : { own: [...(policies['own'] ?? []), ...planRules] };
  return compilePolicies({ ...document, policies: whole }).scopeFor(principal);
};

/** One rule for all verbs with the same patterns. */
const keyRules = (scope: Scope, effect: 'allow' | 'deny'): readonly RuleDocument[] => {
  const verbs = new Map<string, { readonly verbs: KeyVerb[]; readonly on: readonly string[] }>();
  for (const verb of keyVerbs) {
    const on = textsOf(scope.patternsOf(verb)[effect]);
    const same = verbs.get(on.join(' '));
    if (same !== undefined) same.verbs.push(verb);
    else if (on.length > 0) verbs.set(on.join(' '), { verbs: [verb], on });
  }
  return [...verbs.values()].map(({ verbs, on }) => ({ [effect]: verbs, on }));
};

const textsOf = (patterns: readonly Pattern[]): readonly string[] =>
  [...new Set(patterns.map(({ text }) => text))].sort();
