import { expect, test } from 'vitest';
import {
  clusterVerbs,
  compilePolicies,
  keyVerbs,
  ownPolicies,
  ownScope,
  roleRules,
} from '../../../src/protocol/scopes/index.ts';
import type { RuleDocument, Scope } from '../../../src/protocol/scopes/index.ts';

const ann = { realm: 'console', name: 'ann' };

const scopeWith = (rules: readonly RuleDocument[], capped = true): Scope =>
  compilePolicies({
    realms: { console: { capped } },
    policies: { all: rules },
    bindings: [{ policies: ['all'] }],
  }).scopeFor(ann);

const keys = [
  'incidents/1/notes/ann',
  'plans/a/requests/console/ann/1',
  'plans/a/requests/console/bob/1',
  'plans/a/runs/1/approvals/gate',
  'plans/b/runs/1/approvals/gate/console/ann',
  'plans/a/runs/1/result',
  'plans/a/runs/1',
  'plans/a/published',
  'nodes/web1/orders/20270101-0000-aaaaaa@a/one.1',
  'nodes/web1/orders/20270101-0000-aaaaaa@b/one.1',
  'futurestore/console/links/1',
  'schedules/nightly',
  'schedules/nightly/state',
  'nodes/web1/turns/db',
  'nodes/web1/turns/db/granted',
  'nodes/web1/turns/db/at_work',
  'reruns/paused',
  'reruns/paused/web1',
  'reruns/nodes/web1',
  'reruns/settings',
];

const allowedBy = (scope: Scope): readonly string[] => [
  ...keys.flatMap((key) =>
    keyVerbs.filter((verb) => scope.allows(verb, key)).map((verb) => `${verb} ${key}`),
  ),
  ...clusterVerbs.filter((verb) => scope.allows(verb, '')),
];

// Promise: a-console-is-not-root
test('of all permissions, a capped realm keeps only reads, its own requests, answers, pauses, releases and incidents', () => {
  expect(
    allowedBy(scopeWith(roleRules.admin)).filter(
      (one) => !/^(get|await|list|subscribe) | incidents/.test(one),
    ),
  ).toEqual([
    'resolve plans/a/requests/console/ann/1',
    'delete plans/a/requests/console/ann/1',
    'resolve plans/a/runs/1/approvals/gate',
    'reject plans/a/runs/1/approvals/gate',
    'resolve plans/b/runs/1/approvals/gate/console/ann',
    'reject plans/b/runs/1/approvals/gate/console/ann',
    'resolve schedules/nightly/state',
    'reject nodes/web1/turns/db/granted',
    'delete nodes/web1/turns/db/at_work',
    'resolve reruns/paused',
    'delete reruns/paused',
    'resolve reruns/paused/web1',
    'delete reruns/paused/web1',
    'cluster.status',
    'member.list',
  ]);
  expect(allowedBy(scopeWith([]))).toEqual([]);
  expect(scopeWith(roleRules.admin).allowsPattern('resolve', 'nodes/*/orders/1/*')).toBe(false);
  expect(scopeWith(roleRules.admin, false).allowsPattern('resolve', 'nodes/*/orders/1/*')).toBe(true);
});

test.each<[readonly RuleDocument[]]>([
  [roleRules.admin],
  [
    [
      { allow: ['*'], on: ['plans/a/**', '*/*/runs/*/*/*'] },
      { deny: ['reject'], on: '**' },
    ],
  ],
  [[{ start: 'a' }, { follow: 'b' }]],
])('the rights that a principal receives, and their explanation, are those that it has (%#)', (rules) => {
  const scope = scopeWith(rules);
  const told = ownScope(ownPolicies(ann, scope), ann);
  expect(allowedBy(told)).toEqual(allowedBy(scope));
  expect(['a', 'b'].map((plan) => told.mayStart(plan))).toEqual(
    ['a', 'b'].map((plan) => scope.mayStart(plan)),
  );
  expect(allowedBy({ ...scope, allows: (verb, key) => scope.explain(verb, key).allowed })).toEqual(
    allowedBy(scope),
  );
});

test("follow lets a principal read one plan's runs and orders, and nothing more", () => {
  const scope = scopeWith([{ follow: 'a' }], false);
  expect(allowedBy(scope).filter((one) => !/^(await|list|subscribe) /.test(one))).toEqual([
    'get plans/a/runs/1/approvals/gate',
    'get plans/a/runs/1/result',
    'get plans/a/runs/1',
    'get plans/a/published',
    'get nodes/web1/orders/20270101-0000-aaaaaa@a/one.1',
  ]);
  expect(scope.mayStart('a')).toBe(false);
  expect(() => scopeWith([{ follow: '*' }])).toThrow('without wildcards');
});
