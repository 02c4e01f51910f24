/** The manual's recipes, against imitations of the documented defaults of providers that cannot run here. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Issuer, type Habits } from './support/ci-issuer.ts';
import { recipeFor } from './support/recipes.ts';
import { Rig, rigRoles } from './support/rig.ts';
import type { Visitor } from './support/visitor.ts';
import { lastFailure, who, whoami } from './support/whoami.ts';

const recheckMs = 120_000;
const name = 'Ann+ops@example.com';
const shownName = 'ann=2Bops@example.com';
const admitted = `console:${shownName} start`;

const groups = ['earthlings'];
const usual = { preferred_username: name, groups };
const verified = { email: name, email_verified: true };
const isOffline = (asked: URLSearchParams): boolean =>
  asked.get('scope')?.includes('offline_access') === true;
const basicOnly = {
  metadata: { token_endpoint_auth_methods_supported: ['client_secret_basic', 'client_secret_post'] },
  secretIn: 'header',
  userinfo: 'account',
  refreshesIf: isOffline,
} as const;

const providers = {
  Keycloak: {
    path: '/realms/staff',
    accessClaims: { realm_access: { roles: ['users'] } },
    claims: { ...usual, groups: ['/earthlings', '/guests/timelords'] },
  },
  'Microsoft Entra': {
    refreshesIf: isOffline,
    claims: { ...usual, email: name, groups: ['0760b6cf-170e-4a14-91b3-4b78e0739963'], roles: groups },
  },
  'AD FS': { userinfo: 'refused', claims: { upn: name, groups: 'earthlings' } },
  Google: {
    // The test reads the redirect to this address, and never follows it.
    metadata: { authorization_endpoint: 'https://accounts.google.com/o/oauth2/v2/auth' },
    refreshesIf: (asked) => asked.get('access_type') === 'offline' && asked.get('prompt') === 'consent',
    claims: verified,
  },
  Okta: { ...basicOnly, claims: usual },
  Authelia: { ...basicOnly, claims: usual },
  Authentik: { refreshesIf: isOffline, claims: { ...usual, email: name, email_verified: false } },
  Zitadel: {
    ...basicOnly,
    claims: {
      preferred_username: name,
      'urn:zitadel:iam:org:project:roles': { earthlings: { 1: 'example.com' } },
    },
  },
  Dex: {
    userinfo: 'echo',
    accessClaims: {},
    refreshesIf: isOffline,
    hasOneRefreshToken: true,
    claims: { ...verified, groups },
  },
} satisfies Record<string, Habits & { readonly claims: object }>;
type Provider = keyof typeof providers;

let rig: Rig;
let issuer: Issuer;
beforeAll(async () => {
  rig = await Rig.start({ parts: [whoami] });
  rig.stoppedAtMs = Date.now();
});
afterAll(() => rig.close());

const use = async (provider: Provider, changes: object = {}, habits: Habits = {}): Promise<void> => {
  issuer = await Issuer.start(rig, { ...providers[provider], ...habits });
  issuer.accounts.set('ann', providers[provider].claims);
  const client = { issuer: issuer.url, ca: rig.ca, client_id: 'console', client_secret: 'client-secret' };
  const roles = provider === 'Google' ? { developers: { users: [name], start: ['deploy'] } } : rigRoles;
  await rig.restart({ oidc: { ...recipeFor(provider).oidc, ...client, ...changes }, roles });
  const key = `futurestore/console/names/${shownName}`;
  if (await rig.admin.get(key)) await rig.admin.delete(key);
  rig.log.length = 0;
};

const logIn = async (claims = {}): Promise<Visitor> => {
  const visitor = rig.visitor();
  await issuer.logIn(visitor, 'ann', claims);
  return visitor;
};

const afterRecheck = (...visitors: Visitor[]): Promise<unknown[]> => {
  rig.aheadMs += 2 * recheckMs;
  return Promise.all(visitors.map((visitor) => who(visitor)));
};

test.each(Object.keys(providers) as Provider[])(
  'with %s, two browsers stay logged in until the account is removed',
  async (provider) => {
    await use(provider);
    const browsers = [await logIn(), await logIn()];
    expect(await afterRecheck(...browsers)).toEqual([admitted, admitted]);
    expect(await afterRecheck(...browsers)).toEqual([admitted, admitted]);
    issuer.accounts.clear();
    expect(await afterRecheck(...browsers)).toEqual([401, 401]);
  },
);

test("Keycloak's roles are read from each new access token, unless it is about another account", async () => {
  await use('Keycloak', { groups_claim: 'realm_access.roles' });
  const visitor = await logIn();
  expect(await who(visitor)).toBe(`console:${shownName} view`);
  issuer.habits = { accessClaims: { realm_access: { roles: groups } } };
  expect(await afterRecheck(visitor)).toEqual([admitted]);
  issuer.habits = { accessClaims: { iss: 'other', realm_access: { roles: groups } } };
  expect(await afterRecheck(visitor)).toEqual([401]);
});

test("a map's false entry and another provider's path are not the group", async () => {
  await use('Authentik');
  for (const sent of [{ earthlings: false }, ['/earthlings']])
    expect(await who(await logIn({ groups: sent }))).toBe(401);
});

test('userinfo that repeats the token confirms nobody, and userinfo that starts refusing ends the session', async () => {
  await use('Dex', { scopes: ['email', 'groups'] });
  const unconfirmed = await logIn();
  expect(await who(unconfirmed)).toBe(admitted);
  expect(await afterRecheck(unconfirmed)).toEqual([401]);
  expect(lastFailure(rig.log)).toContain('offline_access');
  await use('Authentik');
  const refused = await logIn();
  issuer.habits = { userinfo: 'refused' };
  expect(await afterRecheck(refused)).toEqual([401]);
});

test('browsers that share a refresh token have their own logout and lifetime, and a login revives no ended session', async () => {
  await use('Dex');
  const [first, second] = [await logIn(), await logIn()];
  const { secret } = second;
  await second.submit('/logout', {});
  expect([await who(first), await who(second, secret)]).toEqual([admitted, 401]);
  rig.aheadMs += 12 * 3_600_000 - recheckMs;
  const third = await logIn();
  expect(await afterRecheck(first, third)).toEqual([401, admitted]);
  issuer.accounts.clear();
  expect(await afterRecheck(third)).toEqual([401]);
  issuer.accounts.set('ann', providers.Dex.claims);
  expect([await who(await logIn()), await who(third)]).toEqual([admitted, 401]);
});

test('a refresh that takes roles away is logged once', async () => {
  await use('Authentik');
  const ann = await logIn();
  const losses = (): string[] => rig.log.filter((line) => line.includes('lost roles'));
  const before = losses().length;
  await afterRecheck(ann);
  issuer.accounts.set('ann', { ...providers.Authentik.claims, groups: ['others'] });
  expect([await afterRecheck(ann), await afterRecheck(ann)]).toEqual([[401], [401]]);
  expect(losses().slice(before)).toEqual([expect.stringMatching(/"lost":\["developers"\].*earthlings/)]);
});

test.each<[Provider, string]>([
  ['Authentik', 'login'],
  ['Google', 'consent select_account'],
])('after a refusal, "Try again" makes %s ask for the account', async (provider, prompt) => {
  await use(provider);
  const visitor = rig.visitor();
  const refusal = await issuer.logIn(visitor, 'ann', { groups: [], email_verified: false });
  expect(refusal.status).toBe(403);
  const [, link = ''] = /href="([^"]+)">Try again/.exec(await refusal.text()) ?? [];
  const { searchParams } = new URL((await visitor.fetch(link)).headers.get('location') ?? '');
  expect(searchParams.get('prompt')).toBe(prompt);
});

test.each(['/logout', '/auth/logout'])(
  'after %s, no login starts by itself until the next one',
  async (path) => {
    await use('Authentik');
    const ann = await logIn();
    await ann.submit(path, {});
    const page = await ann.fetch('/login');
    expect([page.status, await page.text()]).toEqual([200, expect.stringContaining('provider remains')]);
    await issuer.logIn(ann, 'ann');
    rig.aheadMs += 12 * 3_600_000;
    expect((await ann.fetch('/login')).status).toBe(303);
  },
);

test('the way to send the secret is found once, also if discovery does not list it', async () => {
  await use('Authentik', {}, { secretIn: 'body' });
  expect(await afterRecheck(await logIn())).toEqual([admitted]);
  expect(issuer.requests.filter((path) => path === '/token')).toHaveLength(3);
});

test('a site can accept unverified addresses', async () => {
  await use('Authentik', { name_claim: 'email', require_verified_email: false });
  expect(await who(await logIn())).toBe(admitted);
});

test.each<[Provider, object, RegExp]>([
  ['Authelia', { client_secret: 'wrong' }, /OIDC client authentication.*invalid_client.*oidc.client_secret/],
  ['AD FS', { name_claim: undefined }, /OIDC name.*only .*upn.*oidc.name_claim/],
  ['Authentik', { name_claim: 'email' }, /OIDC email.*oidc.require_verified_email/],
  ['Microsoft Entra', { groups_claim: undefined }, /OIDC groups.*0760b6cf.*oidc.groups_claim/],
  ['Keycloak', { max_age: '5m' }, /OIDC token.*oidc.max_age/],
])('with %s and %o, the log names the step and the setting', async (provider, changes, line) => {
  await use(provider, changes);
  expect(await who(await logIn({ auth_time: 1 }))).toBe(401);
  expect(lastFailure(rig.log)).toMatch(line);
  expect(rig.log.join('')).not.toMatch(/client-secret|eyJ/);
});
