/** Converts a principal's compiled permissions (its `Scope`) to a policy document and back, so that a client can learn what it may do. */
import { clusterVerbs, keyVerbs, type KeyVerb, type PolicyDocument, type RuleDocument } from './document.ts';
import type { Pattern } from './patterns.ts';
import { compilePolicies } from './policies.ts';
import type { Principal, Scope } from './scope.ts';

/**
 * `planRules` say which published plans the principal may start, or only follow (read their runs). They are in a separate field, because
 * a client below their level would refuse a policy with such rules.
 */
export interface OwnPolicies extends PolicyDocument {
  readonly planRules?: readonly RuleDocument[];
  /** For people: readable patterns in which not every sensitive value is readable. */
  readonly sensitiveWithheld?: readonly string[];
  /** The names of the principal's policies, which approval rules call roles. Only sent to the principal itself, and not before 0.6. */
  readonly roles?: readonly string[];
}

/**
 * One principal's permissions as a policy document, which can be sent to it without revealing other principals' rules. Variables
 * are substituted, and limits are omitted.
 */
export const ownPolicies = ({ realm, name }: Principal, scope: Scope): OwnPolicies => {
  const rules: RuleDocument[] = [
    ...keyRules(scope, 'allow'),
    ...keyRules(scope, 'deny'),
    // Verbs of the cluster have no key, hence the ''.
    ...clusterVerbs.flatMap((verb) => (scope.allows(verb, '') ? [{ allow: [verb] }] : [])),
  ];
  const planRules = scope
    .followedPlans()
    .map((plan) => (scope.mayStart(plan) ? { start: plan } : { follow: plan }));
  const sensitiveWithheld = sensitiveWithheldIn(scope);
  return {
    ...(sensitiveWithheld.length > 0 && { sensitiveWithheld }),
    ...(planRules.length > 0 && { planRules }),
    realms: { [realm]: {} },
    policies: { own: rules },
    bindings: [{ realm, principal: name, policies: ['own'] }],
  };
};

/** The inverse of `ownPolicies`. */
export const ownScope = ({ planRules, ...document }: OwnPolicies, principal: Principal): Scope => {
  const { policies } = document;
  const withPlanRules =
    planRules === undefined ? policies : { own: [...(policies['own'] ?? []), ...planRules] };
  return compilePolicies({ ...document, policies: withPlanRules }).scopeFor(principal);
};

const sensitiveWithheldIn = (scope: Scope): readonly string[] =>
  textsOf(
    (['get', 'await', 'subscribe'] as const).flatMap((verb) =>
      scope
        .patternsOf(verb)
        .allow.filter(
          (pattern) =>
            scope.hidesSensitive !== undefined || scope.forSensitive?.allowsPattern(verb, pattern) === false,
        ),
    ),
  );

/** One rule for all verbs with the same patterns. */
const keyRules = (scope: Scope, effect: 'allow' | 'deny'): readonly RuleDocument[] => {
  const rulesByPatterns = new Map<string, { readonly verbs: KeyVerb[]; readonly on: readonly string[] }>();
  for (const verb of keyVerbs) {
    const on = textsOf(scope.patternsOf(verb)[effect]);
    const existingRule = rulesByPatterns.get(on.join(' '));
    if (existingRule !== undefined) existingRule.verbs.push(verb);
    else if (on.length > 0) rulesByPatterns.set(on.join(' '), { verbs: [verb], on });
  }
  return [...rulesByPatterns.values()].map(({ verbs, on }) => ({ [effect]: verbs, on }));
};

const textsOf = (patterns: readonly Pattern[]): readonly string[] =>
  [...new Set(patterns.map(({ text }) => text))].sort();
