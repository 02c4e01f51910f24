import { describe, expect, test } from 'vitest';
import {
  clusterVerbs,
  compilePolicies,
  keyVerbs,
  policyChanges,
} from '../../../src/protocol/scopes/index.ts';
import type { PolicyDocument, RuleDocument } from '../../../src/protocol/scopes/index.ts';

const documentOf = (...rules: readonly RuleDocument[]): PolicyDocument => ({
  // A realm's own variables with these names must not be mistaken for the principal's.
  realms: { sso: { vars: { name: 'cn', realm: 'cn' } } },
  policies: { deployers: rules },
  bindings: [{ policies: ['deployers'] }],
});
const scopeOf = (...rules: readonly RuleDocument[]) =>
  compilePolicies(documentOf(...rules)).scopeFor({ realm: 'sso', name: 'dev' });

const reads = 'get await list subscribe';
const run = '20261227-0915-k3f9x2';

describe('the start rule', () => {
  const scope = scopeOf({ start: 'deploy' });

  // Promise: requests-stay-within-the-publication
  test.each([
    ['plans/deploy/published', reads],
    [`plans/deploy/runs/${run}@deploy`, reads],
    [`plans/deploy/runs/${run}@deploy/result`, reads],
    [`plans/deploy/runs/${run}@deploy/approvals/gate`, reads],
    [`nodes/web1/orders/${run}@deploy/web.1`, reads],
    [`nodes/web1/orders/${run}@deploy/web.1/result`, reads],
    ['plans/deploy/requests/sso/dev/1', `${reads} resolve delete`],
    ['plans/deploy/requests/sso/eve/1', ''],
    ['plans/deploy/requests/dev/dev/1', ''],
    ['plans/deploy/requests/sso/dev/1/more', ''],
    ['plans/other/requests/sso/dev/1', ''],
    ['plans/other/published', ''],
    [`plans/other/runs/${run}@deploy`, ''],
    [`nodes/web1/orders/${run}/web.1`, ''],
    [`nodes/web1/orders/${run}@deploy2/web.1`, ''],
    [`nodes/web1/orders/${run}@other@deploy/web.1`, ''],
    [`nodes/web1/orders/${run}@deploy~viewer/web.1~0/result`, ''],
    [`nodes/web1/out/${run}@deploy/secret`, ''],
    ['nodes/web1/relay', ''],
    ['groups/web', ''],
    ['schedules/deploy', ''],
  ])('on %s allows: %s', (key, verbs) => {
    expect(keyVerbs.filter((verb) => scope.allows(verb, key)).join(' ')).toBe(verbs);
    expect(keyVerbs.filter((verb) => scope.explain(verb, key).allowed).join(' ')).toBe(verbs);
  });

  test('allows the orders of one run at a time, small requests, and nothing on the cluster', () => {
    expect(scope.allowsPattern('subscribe', `nodes/*/orders/${run}@deploy/**`)).toBe(true);
    for (const pattern of ['nodes/*/orders/**', 'nodes/*/orders/*/*', 'plans/*/runs/*', 'plans/deploy/**'])
      expect(scope.allowsPattern('list', pattern), pattern).toBe(false);
    expect(scope.valueBytesMax('resolve', 'plans/deploy/requests/sso/dev/1')).toBe(16 * 1024);
    expect(clusterVerbs.filter((verb) => scope.allows(verb, ''))).toEqual([]);
    expect([scope.mayStart('deploy'), scope.mayStart('other')]).toEqual([true, false]);
    expect(scopeOf({ allow: ['*'], on: '**' }).mayStart('deploy')).toBe(false);
  });

  test('gives way to a deny', () => {
    const denied = scopeOf({ start: 'deploy' }, { deny: ['*'], on: 'nodes/db1/**' });
    expect(denied.allows('get', `nodes/db1/orders/${run}@deploy/web.1`)).toBe(false);
    expect(denied.allowsPattern('list', `nodes/*/orders/${run}@deploy/**`)).toBe(false);
  });

  test.each<[RuleDocument, string]>([
    [{ start: '*' }, 'without wildcards'],
    [{ start: ['deploy', 'a/b'] }, "'a/b' is not the name of a plan"],
    [{ start: [] }, 'must list at least one plan'],
    [{ start: 'deploy', on: 'nodes/web1/**' }, '[0].on: must be omitted'],
    [{ start: 'deploy', deny: ['*'] }, '[0].deny: must be omitted'],
  ])('%j is refused', (rule, problem) => {
    expect(() => scopeOf(rule)).toThrow(problem);
  });

  test('changes only with its plans', () => {
    const one = documentOf({ start: 'deploy' });
    expect(policyChanges(one, documentOf({ start: ['deploy'] }))).toEqual([]);
    expect(policyChanges(one, documentOf({ start: ['deploy', 'other'] }))).not.toEqual([]);
  });
});
