/**
 * Finds bindings that make a whole realm administrators, as one does that has lost its `principal`. That can be intended, so they are
 * refused only without `force`, and only when they are new. The same holds for a wildcard that is compared with a claim.
 */
import { literalPatternProblems } from './binding-names.ts';
import type { PolicyDocument, PolicyProblem, RuleDocument } from './document.ts';

const administrativeVerbs: ReadonlySet<string> = new Set(['acl.change', 'member.change', 'snapshot.save']);

/** What the rule allows that only an administrator should have. */
const powersOf = ({ allow = [], on = [] }: RuleDocument): readonly string[] => {
  const writesAllKeys = [on].flat().includes('**') && (allow.includes('*') || allow.includes('resolve'));
  return [
    ...allow.filter((verb) => administrativeVerbs.has(verb)),
    ...(writesAllKeys ? ['writing all keys'] : []),
  ];
};

/** A binding gives everyone in a realm a policy with these powers. */
interface WideGrant {
  /** Of the binding. */
  readonly index: number;
  readonly realm: string;
  readonly policy: string;
  readonly powers: readonly string[];
}

const wideGrantsIn = ({ realms, policies, bindings }: PolicyDocument): readonly WideGrant[] =>
  bindings.flatMap(({ realm: boundRealm, principal, where, policies: names }, index) => {
    if (principal !== undefined || where !== undefined) return [];
    return Object.entries(realms)
      .filter(([realm, { capped }]) => (boundRealm ?? realm) === realm && capped !== true)
      .flatMap(([realm]) =>
        names.map((policy) => ({ index, realm, policy, powers: (policies[policy] ?? []).flatMap(powersOf) })),
      );
  });

/** `document` must compile. What a whole realm has under `inForce` already is no problem, so that other changes need no `force`. */
export const wideBindingProblems = (
  document: PolicyDocument,
  inForce?: PolicyDocument,
): readonly PolicyProblem[] => {
  const granted = inForce === undefined ? [] : wideGrantsIn(inForce);
  const known = new Set(granted.flatMap(({ realm, powers }) => powers.map((power) => `${realm} ${power}`)));
  const ofRealms = wideGrantsIn(document).flatMap(({ index, realm, policy, powers }) => {
    const added = new Set(powers.filter((power) => !known.has(`${realm} ${power}`)));
    if (added.size === 0) return [];
    const problem = `gives everyone in the realm ${realm} the policy ${policy}, which allows ${[...added].join(', ')}: add principal or where`;
    return { place: `bindings[${index}]`, problem };
  });
  return [...ofRealms, ...literalPatternProblems(document, inForce)];
};
