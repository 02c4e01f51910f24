import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  clusterVerbs,
  compilePolicies,
  keyVerbs,
  ownPolicies,
  type Principal,
  type RuleDocument,
} from '../../../src/protocol/scopes/index.ts';

const segment = fc.constantFrom('a', 'b', '*', '${node}', '${role}');
const on = fc
  .tuple(fc.array(segment, { maxLength: 2 }), fc.oneof(segment, fc.constant('**')))
  .map(([head, last]) => [...head, last].join('/'));
const verbs = fc.uniqueArray(fc.constantFrom(...keyVerbs, '*'), { minLength: 1, maxLength: 3 });
const some = fc.uniqueArray(fc.constantFrom(...clusterVerbs), { minLength: 1, maxLength: 3 });
const rules: fc.Arbitrary<readonly RuleDocument[]> = fc.array(
  fc.oneof(
    fc.record({ allow: verbs, on }),
    fc.record({ deny: verbs, on }),
    fc.record({ allow: some }),
    fc.record({ deny: some }),
  ),
  { maxLength: 5 },
);
const principals: readonly Principal[] = [
  { realm: 'agents', name: 'a' },
  { realm: 'agents', name: 'a', variables: { role: 'b' } },
];
const asked = ['a', 'b', 'a/b', 'b/a', 'a/b/z', '*', 'a/*', '**', 'a/**'];

test('a principal may do by its own policies what it may do by those of the cluster', async () => {
  await fc.assert(
    fc.property(rules, rules, fc.constantFrom(...principals), (mine, others, principal) => {
      const scope = compilePolicies({
        realms: {
          agents: {
            tls: { issuer: 'ca.pem', identity: 'cn' },
            vars: { node: 'cn', role: 'extension:pp_role' },
          },
        },
        policies: { mine, others },
        bindings: [
          { realm: 'agents', policies: ['mine'] },
          { realm: 'agents', principal: 'z', policies: ['others'] },
        ],
      }).scopeFor(principal);
      const own = compilePolicies(ownPolicies(principal, scope)).scopeFor({
        realm: principal.realm,
        name: principal.name,
      });
      for (const verb of clusterVerbs) expect(own.allows(verb, '')).toBe(scope.allows(verb, ''));
      for (const verb of keyVerbs)
        for (const key of asked)
          expect(own.explain(verb, key).allowed, `${verb} ${key}`).toBe(scope.explain(verb, key).allowed);
    }),
  );
});
