/** Finds bindings that make a whole realm administrators, as one does that has lost its `principal`. That can be intended, so it is no error. */
import type { PolicyDocument, RuleDocument } from './document.ts';

const administrativeVerbs: ReadonlySet<string> = new Set(['acl.change', 'member.change', 'snapshot.save']);

/** What the rule allows that only an administrator should have. */
const powerOf = ({ allow = [], on = [] }: RuleDocument): string | undefined => {
  const verbs = [allow].flat();
  const writesAllKeys = [on].flat().includes('**') && (verbs.includes('*') || verbs.includes('resolve'));
  return (
    verbs.find((verb) => administrativeVerbs.has(verb)) ?? (writesAllKeys ? 'writing all keys' : undefined)
  );
};

export const wideBindingWarnings = ({ realms, policies, bindings }: PolicyDocument): readonly string[] =>
  bindings.flatMap(({ realm, principal, where = {}, policies: names }, index) => {
    if (principal !== undefined || Object.keys(where).length > 0) return [];
    if (realm !== undefined && realms[realm]?.capped === true) return [];
    const who = realm === undefined ? 'every realm' : `the realm ${realm}`;
    return names.flatMap((name) => {
      const powers = new Set((policies[name] ?? []).flatMap((rule) => powerOf(rule) ?? []));
      if (powers.size === 0) return [];
      return `bindings[${index}] gives everyone in ${who} the policy ${name}, which allows ${[...powers].join(', ')}: unless that is intended, add principal or where`;
    });
  });
