import { expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { fileWithRestrictedSecrets } from '../../../src/cli/access/policy-file-edits.ts';
import { policyText } from '../../../src/cli/cluster/yaml-text.ts';
import {
  compilePolicies,
  openRules,
  readsLess,
  roleRules,
  sensitiveRefusal,
  withRestrictedSecrets,
  type BindingDocument,
  type PolicyDocument,
  type RuleDocument,
  type Scope,
} from '../../../src/protocol/scopes/index.ts';

const reads = ['get', 'await', 'list', 'subscribe'];
const own = { allow: reads, on: ['nodes/${node}/**', 'shared/**'] };
const password = [{ allow: ['get'], on: 'shared/password' }];
const bob = { realm: 'puppet', principal: 'bob', policies: ['viewer'] };

const site = (policies: PolicyDocument['policies'], ...bindings: BindingDocument[]): PolicyDocument => ({
  realms: {
    puppet: { tls: { issuer: 'ca.pem', identity: 'cn' }, vars: { node: 'cn', role: 'extension:pp_role' } },
  },
  policies: { agent: [own], viewer: roleRules.viewer, password, ...policies },
  bindings: [{ realm: 'puppet', policies: ['agent'] }, ...bindings],
});
const scopeOf = (document: PolicyDocument, name: string): Scope =>
  compilePolicies(document).scopeFor({ realm: 'puppet', name, variables: { role: 'ops' } });
const secrets = ['shared/password', 'shared/token', 'nodes/bob/out/key', 'nodes/db/out/key'];
const secretsIn = (scope: Scope): readonly string[] =>
  secrets.filter(
    (key) =>
      scope.allows('get', key) && sensitiveRefusal(scope, 'get', { key, isSealed: false }) === undefined,
  );

const oldViewer = [{ allow: reads, on: '**' }];
const oldSite = site({ agent: [{ ...own, on: [...own.on, 'nodes/*/out/**'] }], viewer: oldViewer }, bob);

test.each<[string, BindingDocument[], string[]]>([
  ['by name', [bob], []],
  ['by group', [{ realm: 'puppet', where: { role: 'ops' }, policies: ['viewer'] }], []],
  ['beside a rule for the whole realm', [bob, { realm: 'puppet', policies: ['password'] }], []],
  ['with a rule of its own', [bob, { ...bob, policies: ['password'] }], ['shared/password']],
  [
    'with a rule of its group',
    [bob, { where: { role: 'ops' }, policies: ['password'] }],
    ['shared/password'],
  ],
  ["with the realm's policy by name", [bob, { ...bob, policies: ['agent'] }], secrets.slice(0, 3)],
])('a viewer %s gets secrets only from bindings that select it', (_, bindings, expected) => {
  expect(secretsIn(scopeOf(site({}, ...bindings), 'bob'))).toEqual(expected);
});

test('nodes keep the shared secrets, whoever connects first', () => {
  for (const names of [
    ['bob', 'db'],
    ['db', 'bob'],
  ]) {
    const policies = compilePolicies(site({}, bob));
    const found = names.map((name) => [name, secretsIn(policies.scopeFor({ realm: 'puppet', name }))]);
    expect(Object.fromEntries(found)).toEqual({
      bob: [],
      db: ['shared/password', 'shared/token', 'nodes/db/out/key'],
    });
  }
});

test("the realm's denies hold for a viewer's own rule", () => {
  const agent = [own, { deny: ['get'], on: 'shared/password' }];
  const { forSensitive } = scopeOf(site({ agent }, { ...bob, policies: ['viewer', 'password'] }), 'bob');
  expect(forSensitive?.allows('get', 'shared/password')).toBe(false);
});

test('the policies of earlier releases keep their meaning', () => {
  for (const name of ['bob', 'web']) expect(secretsIn(scopeOf(oldSite, name))).toEqual(secrets);
  const monitor = [{ allow: reads, on: '**', sensitive: false }];
  const monitored = site({ monitor }, { ...bob, policies: ['monitor'] });
  expect(secretsIn(scopeOf(monitored, 'bob'))).toEqual(secrets.slice(0, 3));
});

test('restricting them closes both rules, and takes nothing else away', () => {
  expect(openRules(oldSite).map(({ policy }) => policy)).toEqual(['agent', 'viewer']);
  const after = withRestrictedSecrets(oldSite);
  expect(openRules(after)).toEqual([]);
  expect(secretsIn(scopeOf(after, 'bob'))).toEqual([]);
  expect(secretsIn(scopeOf(after, 'db'))).toEqual(['shared/password', 'shared/token', 'nodes/db/out/key']);
  expect(secretsIn(scopeOf(after, 'web'))).toEqual(['shared/password', 'shared/token']);
  expect(scopeOf(after, 'web').allowsPattern('subscribe', 'nodes/*/out/**')).toBe(true);
  expect(readsLess(scopeOf(oldSite, 'bob'), scopeOf(after, 'bob'))).toBe(true);
});

test.each<[RuleDocument[], 'intended' | 'restricted' | 'left open']>([
  [[own, { allow: ['get'], on: 'nodes/*/out/**' }], 'restricted'],
  [[own, { allow: ['*'], on: ['nodes/*/out/**', 'apps/**'], value_max: '1KiB' }], 'restricted'],
  [[own, { allow: ['await'], on: 'nodes/**' }], 'left open'],
  [[own, { allow: ['get'], on: '**' }], 'left open'],
  [
    [
      { allow: ['get'], on: 'nodes/*/out/**' },
      { allow: ['resolve'], on: 'nodes/${node}/out/**' },
    ],
    'left open',
  ],
  [[own, { allow: ['get'], on: ['nodes/*/out/etcd/**', 'nodes/db/out/**'] }], 'intended'],
  [[own, { allow: ['list'], on: 'nodes/*/out/**' }], 'intended'],
  [[{ allow: ['get'], on: 'nodes/*/out/**' }], 'intended'],
])('the rules %j are %s, in a document and in a file alike', (agent, expected) => {
  const before = site({ agent });
  const after = withRestrictedSecrets(before);
  const counts = { intended: [0, 0], restricted: [1, 0], 'left open': [1, 1] };
  expect([openRules(before).length, openRules(after).length]).toEqual(counts[expected]);
  const text = stringify(before, { aliasDuplicateObjects: false });
  expect(parse(fileWithRestrictedSecrets(text, before))).toEqual(after);
});

test('the policies of a new cluster have no open rule', () => {
  for (const puppet of [undefined, { hasList: true, server: 'puppet' }])
    expect(openRules(parse(policyText(puppet)) as PolicyDocument)).toEqual([]);
});
