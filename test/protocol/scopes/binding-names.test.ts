/** Bindings that compile, but are refused before they take effect. */
import { describe, expect, test } from 'vitest';
import {
  bindingNameProblems,
  checkExpectations,
  compilePolicies,
  wideBindingProblems,
} from '../../../src/protocol/scopes/index.ts';
import type { BindingDocument, PolicyDocument, PolicyProblem } from '../../../src/protocol/scopes/index.ts';

type Binding = Partial<BindingDocument>;

const jwt = { issuer: 'https://sso', audience: 'a', algorithms: ['ES256'], keys: '{}', identity: 'sub' };
const names = { 'auth0:5f7c': 'ann' };
const realms: PolicyDocument['realms'] = {
  puppet: { tls: { issuer: 'PEM', identity: 'cn' }, vars: { node: 'cn', role: 'extension:pp_role' } },
  hosts: { tls: { issuer: 'PEM', identity: 'dns' }, vars: { node: 'dns' } },
  sso: { jwt: { ...jwt, names, other_names: 'encode' }, vars: { user: 'cn', groups: 'list:groups' } },
  ci: { jwt: { ...jwt, names, other_names: 'refuse' } },
  console: { jwt, vars: { user: 'cn' }, capped: true },
};

const documentWith = (...bindings: Binding[]): PolicyDocument => ({
  realms,
  policies: {
    admin: [{ allow: ['acl.change'] }],
    writer: [{ allow: ['*'], on: '**' }],
    reader: [{ allow: ['get'], on: '**' }],
  },
  bindings: bindings.map((binding) => ({ policies: ['admin'], ...binding })),
});

const textOf = (problems: readonly PolicyProblem[]): string =>
  problems.map(({ place, problem }) => `${place} ${problem}`).join();

describe('a binding that cannot match', () => {
  test.each<[Binding, string]>([
    [{ realm: 'puppet', where: { role: 'web*' } }, 'no wildcards'],
    [{ where: { role: '${node}' } }, 'no wildcards or variables'],
    [{ where: { node: 'web1, web2' } }, 'one key segment'],
    [{ where: { role: 'web', groups: 'ops' } }, 'no realm has all of role, groups'],
    [{ realm: 'puppet', where: { role: 'é'.repeat(64) } }, 'up to 127 bytes'],
    [{ realm: 'puppet', principal: 'web1', where: { node: 'web2' } }, 'write two bindings'],
    [{ realm: 'hosts', principal: 'Web1' }, "lower case, 'web1'"],
    [{ realm: 'console', principal: 'Ann' }, "spells this name 'ann'"],
    [{ realm: 'console', where: { user: 'ann+ops@example.com' } }, "'ann=2Bops@example.com'"],
    [{ realm: 'sso', where: { user: 'bob+ops' } }, "as 'bob=2Bops'"],
    [{ realm: 'sso', principal: 'auth0:5f7c' }, "gives this subject, 'ann'"],
    [{ realm: 'ci', principal: 'bob' }, 'refuses other names'],
  ])('%j is reported, but still compiles', (binding, advice) => {
    const { document } = compilePolicies(documentWith(binding));
    expect(textOf(bindingNameProblems(document))).toContain(advice);
  });

  test.each<Binding>([
    { where: { groups: 'cn=Domain Users,dc=example' } },
    { where: { node: 'Web1' } },
    { realm: 'puppet', principal: 'web1', where: { node: 'web1' } },
    { realm: 'console', principal: 'ann=2Bops@example.com' },
    { realm: 'sso', principal: 'bob=2Bops' },
    { realm: 'ci', principal: 'ann' },
  ])('is not %j', (binding) => {
    expect(bindingNameProblems(documentWith(binding))).toEqual([]);
  });

  test.each([
    ['list:$.realm_access.roles', true],
    ['claim:/kubernetes.io/namespace', true],
    ['claim:"kubernetes.io".namespace', true],
    [String.raw`claim:kubernetes\.io.namespace`, true],
    ['list:roles[*]', true],
    ['claim:kubernetes.io.namespace', false],
    ['list:https://example.com/roles', false],
  ])('has the source %s: %j', (source, isReported) => {
    const document = { ...documentWith(), realms: { sso: { jwt, vars: { value: source } } } };
    expect(textOf(bindingNameProblems(document)).includes('would match no claim')).toBe(isReported);
  });

  test('cannot be tested with the same wrong name', () => {
    const policies = compilePolicies(documentWith({ realm: 'console', principal: 'Ann' }));
    expect(() =>
      checkExpectations(policies, [{ as: 'console:Ann', verb: 'acl.get', expect: 'deny' }]),
    ).toThrow("no client can be 'console:Ann'");
  });
});

describe('a binding that makes a whole realm administrators', () => {
  test.each<[Binding, boolean]>([
    [{ realm: 'puppet' }, true],
    [{ realm: 'puppet', policies: ['writer'] }, true],
    [{}, true],
    [{ realm: 'puppet', policies: ['reader'] }, false],
    [{ realm: 'puppet', principal: 'admin' }, false],
    [{ where: { groups: 'ops' } }, false],
    [{ realm: 'console' }, false],
  ])('is %j: %j', (binding, isWide) => {
    expect(wideBindingProblems(documentWith(binding)).length > 0).toBe(isWide);
  });

  test('is a problem only for the realms and powers that it adds', () => {
    const inForce = documentWith({ realm: 'puppet' });
    const problemsOf = (...bindings: Binding[]) =>
      textOf(wideBindingProblems(documentWith(...bindings), inForce));
    expect(problemsOf({ realm: 'sso', principal: 'ann' }, { realm: 'puppet' })).toBe('');
    expect(problemsOf({ realm: 'puppet', policies: ['admin', 'writer'] })).toMatch(
      /allows writing all keys:/,
    );
    expect(problemsOf({})).toMatch(/^bindings\[0\] gives everyone in the realm hosts/);
  });
});

test.each(['contractor*', '${user}'])(
  'the value %s for a claim needs force once, because it may be literal',
  (groups) => {
    const document = documentWith({ realm: 'sso', where: { groups } });
    expect(bindingNameProblems(document)).toEqual([]);
    expect(textOf(wideBindingProblems(document, documentWith()))).toContain('no wildcards');
    expect(wideBindingProblems(document, document)).toEqual([]);
  },
);
