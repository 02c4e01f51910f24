/** Groups, names and email addresses in tokens, from the token to the decision. */
import * as fc from 'fast-check';
import { beforeAll, describe, expect, test } from 'vitest';
import {
  checkExpectations,
  compilePolicies,
  decodeAuthor,
  decodedName,
  isSegment,
  principalOf,
  scopeOf,
  tokenNamer,
} from '../../../src/protocol/scopes/index.ts';
import type { Author, JwtRealmDocument, PolicyDocument, Scope } from '../../../src/protocol/scopes/index.ts';
import { authorOf, Realms, type Identity } from '../../../src/store/gateway/identity/identity.ts';
import { decodeCommand, encodeCommand } from '../../../src/store/state/index.ts';
import { startGateway } from './harness.ts';
import { issuer, token, tokenKey, tokenRealm, type TokenKey } from './token-issuer.ts';

type Claims = Readonly<Record<string, unknown>>;

let key: TokenKey;
beforeAll(async () => {
  key = await tokenKey();
});

const documentOf = (jwt: Partial<JwtRealmDocument> = {}): PolicyDocument => ({
  realms: {
    sso: {
      ...tokenRealm([key.jwk], jwt),
      vars: { groups: 'list:groups', team: 'claim:team', mail: 'claim:email' },
    },
  },
  policies: { nodes: [{ allow: ['*'], on: 'nodes/**' }], 'no-db': [{ deny: ['*'], on: 'nodes/db1/**' }] },
  bindings: [
    { where: { groups: 'ops' }, policies: ['nodes'] },
    { where: { team: 'web' }, policies: ['nodes'] },
    { where: { mail: 'boss@example.com' }, policies: ['nodes'] },
    { where: { groups: 'contractors' }, policies: ['no-db'] },
  ],
});

const realmsOf = ({ realms }: PolicyDocument): Realms =>
  new Realms(realms, { version: () => undefined, read: () => '' }, { info() {}, error() {} });

/** The identity, or why it is refused. */
const judged = async (claims: Claims, realms = realmsOf(documentOf())): Promise<Identity | string> => {
  const proof = await realms.proveToken(await token({ key: key.key, claims }), Date.now());
  const verdict = proof.ok ? realms.judge({ token: proof.proved }, Date.now(), 'fresh') : proof;
  return verdict.ok ? verdict.identity : verdict.problem;
};

const identityOf = async (claims: Claims, realms?: Realms): Promise<Identity> => {
  const identity = await judged(claims, realms);
  if (typeof identity === 'string') throw new Error(identity);
  return identity;
};

const nameOf = async (claims: Claims, jwt: Partial<JwtRealmDocument>): Promise<string> => {
  const identity = await judged(claims, realmsOf(documentOf(jwt)));
  return typeof identity === 'string' ? `refused: ${identity}` : identity.principal.name;
};

const recordedAuthor = (identity: Identity): Author => decodeAuthor(authorOf(identity));

const nodes = ['web1', 'db1'];
const manyGroups = Array.from(
  { length: 200 },
  (_, at) => `cn=application-team-${at}-production,ou=groups,ou=engineering,dc=example,dc=com`,
);

describe('a claim that is a list', () => {
  // Promise: groups-bind-policies
  test.each<[Claims, readonly string[]]>([
    [{ groups: ['dev', 'ops'] }, nodes],
    [{ groups: ['contractors', 'ops'] }, ['web1']],
    [{ groups: ['contractors'], team: 'web' }, ['web1']],
    [{ groups: 'ops' }, nodes],
    [{ groups: [...manyGroups, null, 'ops'] }, nodes],
    [{ groups: ['Ops', 'ops2', 'op'] }, []],
    [{ groups: 'dev,ops' }, []],
    [{ groups: { ops: { 7: 'acme' }, contractors: false } }, nodes],
    [{ groups: null, team: null }, []],
    [{}, []],
  ])('decides alike for the client, the log and the stored author: %#', async (claims, expected) => {
    const policies = compilePolicies(documentOf());
    const identity = await identityOf(claims);
    const origin = { member: 1, incarnation: 1, request: 1 };
    const logged = decodeCommand(encodeCommand({ origin, kind: 'member_remove', member: 2, by: identity }));
    const principal = logged.kind === 'member_remove' ? logged.by?.principal : undefined;
    expect(principal).toEqual(identity.principal);
    for (const scope of [policies.scopeFor(identity.principal), scopeOf(policies, recordedAuthor(identity))])
      expect(nodes.filter((node) => scope.allows('resolve', `nodes/${node}/x`))).toEqual(expected);
  });

  test('is reduced to the groups that matter for the writes of a run', async () => {
    const author = recordedAuthor(await identityOf({ groups: [...manyGroups, 'ops'] }));
    expect(principalOf(compilePolicies(documentOf()), author).lists).toEqual({ groups: ['ops'] });
  });

  test('that was not stored allows nothing, but its denies apply', () => {
    const allowed = (claims: Record<string, string>): readonly string[] => {
      const scope = scopeOf(compilePolicies(documentOf()), {
        realm: 'sso',
        name: 'bob',
        attributes: { claims, extensions: {} },
      });
      return nodes.filter((node) => scope.allows('resolve', `nodes/${node}/x`));
    };
    expect(allowed({})).toEqual([]);
    expect(allowed({ team: 'web' })).toEqual(['web1']);
  });

  test('is read again when a realm gets the variable', async () => {
    const realms = realmsOf({ ...documentOf(), realms: { sso: tokenRealm([key.jwk]) } });
    const identity = await identityOf({ groups: ['contractors'] }, realms);
    await realms.replace(documentOf().realms, Date.now());
    expect(realms.judgeAgain(identity, Date.now())).toMatchObject({
      identity: { principal: { lists: { groups: ['contractors'] } } },
    });
  });

  test.each([{ _claim_names: { groups: 'src1' } }, { hasgroups: true }])(
    'that the issuer has omitted is not an empty list',
    async (claims) => {
      expect(await judged(claims)).toContain('the issuer omitted the claim groups');
      await identityOf(claims, realmsOf({ ...documentOf(), realms: { sso: tokenRealm([key.jwk]) } }));
    },
  );

  test('cannot be used in a pattern', () => {
    const policies = { ...documentOf().policies, own: [{ deny: ['*'], on: 'teams/${groups}/**' }] };
    expect(() => compilePolicies({ ...documentOf(), policies })).toThrow(
      "policies.own[0].on: the variable 'groups' is a list",
    );
  });

  test('can be given in expectations, whose results name the bound policies', () => {
    const policies = compilePolicies(documentOf());
    const asked = { as: 'sso:bob', verb: 'get', on: 'nodes/db1/x', expect: 'deny' } as const;
    expect(
      checkExpectations(policies, [
        { ...asked, variables: { groups: ['ops', 'contractors'] } },
        { ...asked, variables: { groups: 'ops' } },
      ]),
    ).toMatchObject([
      { met: true, policies: ['nodes', 'no-db'], decision: { rule: { policy: 'no-db' } } },
      { met: false, policies: ['nodes'] },
    ]);
    expect(() => checkExpectations(policies, [{ ...asked, variables: { team: ['a', 'b'] } }])).toThrow(
      'is not a list',
    );
  });

  test('with 200 long names fits into the hello, and a larger first frame is still refused', async () => {
    const rig = await startGateway(
      {},
      {},
      { ci: { ...tokenRealm([key.jwk]), vars: { groups: 'list:groups' } } },
    );
    try {
      const text = await token({ key: key.key, claims: { groups: manyGroups }, nowMs: rig.clock.wallMs() });
      expect(text.length).toBeGreaterThan(20_000);
      const agent = await rig.greeted({ credentials: 'none', token: text });
      expect(agent.frames[0]?.welcome?.principal).toBe('ci:build-7');
      const flooding = await rig.agent({ credentials: 'none' });
      flooding.sendRaw(Buffer.alloc(48 * 1024 + 1, 0x20));
      expect(await flooding.closed).toMatchObject({ code: 4513 });
    } finally {
      await rig.close();
    }
  });
});

describe('a deny that depends on a claim', () => {
  const fenced = (source: string, value = 'contractors'): PolicyDocument => ({
    ...documentOf(),
    realms: { sso: { ...tokenRealm([key.jwk]), vars: { role: source } } },
    bindings: [{ policies: ['nodes'] }, { where: { role: value }, policies: ['no-db'] }],
  });
  const allowedTo = (scope: Scope): readonly string[] =>
    nodes.filter((node) => scope.allows('resolve', `nodes/${node}/x`));
  /** Recorded while the realm had no variables. */
  const authorWith = async (claims: Claims): Promise<Author> =>
    recordedAuthor(
      await identityOf(claims, realmsOf({ ...documentOf(), realms: { sso: tokenRealm([key.jwk]) } })),
    );

  // Promise: groups-bind-policies
  test.each<[string, (role: string) => Claims, string?]>([
    ['list:realm_access.roles', (role) => ({ realm_access: { roles: ['staff', role] } })],
    [
      'list:resource_access.my.app.roles',
      (role) => ({ resource_access: { my: {}, 'my.app': { roles: [role] } } }),
    ],
    ['claim:kubernetes.io.namespace', (role) => ({ kubernetes: 1, 'kubernetes.io': { namespace: role } })],
    ['list:https://example.com/roles', (role) => ({ 'https://example.com/roles': [role] })],
    ['claim:a.b', (role) => ({ 'a.b': role, a: { b: 'contractors' } })],
    ['claim:teams.0.name', (role) => ({ teams: [{ name: role }] })],
    ['list:roles', (role) => ({ roles: { [role]: { 7: 'acme' } } })],
    ['claim:team', (role) => ({ team: role }), 'long'.repeat(50)],
  ])('applies with %s, to the client and to its runs', async (source, claimsWith, denied = 'contractors') => {
    const policies = compilePolicies(fenced(source, denied));
    for (const [role, expected] of [
      [denied, ['web1']],
      ['staff', nodes],
    ] as const) {
      const { principal } = await identityOf(claimsWith(role), realmsOf(policies.document));
      expect(allowedTo(policies.scopeFor(principal))).toEqual(expected);
      expect(allowedTo(scopeOf(policies, await authorWith(claimsWith(role))))).toEqual(expected);
    }
  });

  test.each<[string, Claims, string]>([
    ['claim:groups', { groups: ['staff', 'contractors'] }, 'read it with list:'],
    ['claim:groups', { groups: { contractors: true } }, 'not a single value'],
    ['claim:groups', { groups: 'a\ud800' }, 'not a single value'],
    ['claim:id', { id: 2 ** 60 }, 'not a single value'],
    ['claim:groups', { hasgroups: true }, 'the issuer omitted'],
    ['list:groups', { groups: ['staff', { name: 'contractors' }] }, 'not a list of values'],
    ['list:groups', { groups: [['contractors']] }, 'not a list of values'],
    ['list:realm_access', { realm_access: { roles: ['contractors'] } }, 'not a list of values'],
    ['list:groups.name', { groups: [{ name: 'contractors' }] }, 'not a list of values'],
    ['list:realm_access.roles', { realm_access: '{"roles":["contractors"]}' }, 'not a list of values'],
  ])('with %s refuses %j, and applies to runs that have such claims', async (source, claims, problem) => {
    expect(await judged(claims, realmsOf(fenced(source)))).toContain(problem);
    expect(allowedTo(scopeOf(compilePolicies(fenced(source)), await authorWith(claims)))).toEqual(['web1']);
  });

  test.each([{}, { realm_access: {} }, { realm_access: [] }, { realm_access: { roles: null } }])(
    'does not apply to %j, which lacks the claim',
    async (claims) => {
      const policies = compilePolicies(fenced('list:realm_access.roles'));
      const identity = await identityOf(claims, realmsOf(policies.document));
      expect(allowedTo(policies.scopeFor(identity.principal))).toEqual(nodes);
      expect(allowedTo(scopeOf(policies, recordedAuthor(identity)))).toEqual(nodes);
    },
  );

  test('applies to the runs of a token whose nested claims were not stored', () => {
    const allowed = (source: string, claims: Record<string, string>): readonly string[] =>
      allowedTo(
        scopeOf(compilePolicies(fenced(source)), {
          realm: 'sso',
          name: 'bob',
          attributes: { claims, lists: {}, extensions: {} },
        }),
      );
    expect(allowed('list:realm_access.roles', { iss: issuer })).toEqual(['web1']);
    expect(allowed('list:groups', { iss: issuer })).toEqual(nodes);
    expect(allowed('list:example.com/roles', { iss: issuer, 'example.com/roles': 'staff' })).toEqual(nodes);
    // The author had only a certificate.
    expect(allowed('list:realm_access.roles', {})).toEqual(nodes);
  });

  test('disconnects a client when the realm starts to read a claim that has an unexpected form', async () => {
    const realms = realmsOf(fenced('list:groups'));
    const identity = await identityOf({ groups: ['contractors'] }, realms);
    await realms.replace(fenced('claim:groups').realms, Date.now());
    expect(realms.judgeAgain(identity, Date.now())).toMatchObject({ ok: false });
  });

  test('cannot be nested without limit', async () => {
    const deep: unknown = JSON.parse(`${'['.repeat(40)}${']'.repeat(40)}`);
    expect(await judged({ deep })).toContain('nested more than 32 levels');
  });
});

describe('the name in a token', () => {
  const github = 'repo:acme/shop:ref:refs/heads/main';
  const names = { [github]: 'deploy-ci' };

  test.each<[string, Partial<JwtRealmDocument>, string]>([
    [github, { names }, 'deploy-ci'],
    [github, { other_names: 'encode' }, 'repo:acme=2Fshop:ref:refs=2Fheads=2Fmain'],
    [
      'project_path:acme/shop:ref_type:branch:ref:main',
      { other_names: 'encode' },
      'project_path:acme=2Fshop:ref_type:branch:ref:main',
    ],
    ['auth0|5f7c', { other_names: 'encode' }, 'auth0=7C5f7c'],
    ['auth0=7C5f7c', { other_names: 'encode' }, 'auth0=3D7C5f7c'],
    ['ann+ops@example.com', { other_names: 'encode' }, 'ann=2Bops@example.com'],
    ['constructor', { names }, 'constructor'],
  ])('%s is mapped', async (sub, jwt, name) => {
    expect(await nameOf({ sub }, jwt)).toBe(name);
  });

  test.each<[string, Partial<JwtRealmDocument>, string]>([
    [github, {}, 'add it to jwt.names of realm sso'],
    ['deploy-ci', { names }, 'is the name of another subject'],
    ['deploy-ci', { names, other_names: 'encode' }, 'is the name of another subject'],
    ['bob', { names, other_names: 'refuse' }, 'has no name'],
    ['/'.repeat(50), { other_names: 'encode' }, 'not a valid key segment'],
    ['..', { other_names: 'encode' }, 'not a valid key segment'],
  ])('%s is refused', async (sub, jwt, why) => {
    expect(await nameOf({ sub }, jwt)).toContain(why);
  });

  // Promise: two-subjects-never-share-a-name-by-accident
  test('is encoded so that the subject can be recovered', async () => {
    const named = tokenNamer({ other_names: 'encode' });
    const unit = fc.oneof(
      fc.constantFrom('=', '2', 'F', 'u', '/', '\ud800'),
      fc.nat(0xffff).map((code) => String.fromCharCode(code)),
    );
    await fc.assert(
      fc.property(fc.string({ unit, minLength: 1, maxLength: 8 }), (subject) => {
        const result = named(subject);
        const name = 'name' in result ? result.name : '';
        expect(decodedName(name)).toBe(subject);
        expect(isSegment(`x${name}`)).toBe(true);
      }),
    );
  });

  test('can be nested', async () => {
    const claims = { 'kubernetes.io': { serviceaccount: { name: 'shop' } } };
    expect(await nameOf(claims, { identity: 'kubernetes.io.serviceaccount.name' })).toBe('shop');
  });

  test('must be valid in the settings', () => {
    expect(() => compilePolicies(documentOf({ names: { a: 'b/c' } }))).toThrow("'b/c' is not a valid name");
    expect(() => compilePolicies(documentOf({ require_verified_email: true }))).toThrow('has no effect');
  });
});

describe('an email address', () => {
  const email = 'boss@example.com';

  test.each<[unknown, boolean, boolean]>([
    [true, false, true],
    ['true', true, true],
    [undefined, false, true],
    [undefined, true, false],
    [false, false, false],
    ['false', false, false],
    [null, false, false],
  ])('with email_verified %j, required: %j, is an identity: %j', async (flag, isRequired, isIdentity) => {
    const name = await nameOf(
      { email, email_verified: flag },
      { identity: 'email', require_verified_email: isRequired },
    );
    expect(name).toEqual(isIdentity ? email : expect.stringContaining('is not verified'));
  });

  test('that is not verified binds no policy, but its token still works under its subject', async () => {
    const bound = async (flag: boolean): Promise<readonly string[]> =>
      compilePolicies(documentOf()).policyNamesOf(
        (await identityOf({ email, email_verified: flag })).principal,
      );
    expect([await bound(true), await bound(false)]).toEqual([['nodes'], []]);
  });
});
