import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Issuer } from './support/ci-issuer.ts';
import { hasLemonLdap, startLemonLdap, type LemonLdap } from './support/lemonldap.ts';
import { Rig, rigRoles } from './support/rig.ts';
import type { Visitor } from './support/visitor.ts';
import { lastFailure, who, whoami } from './support/whoami.ts';

const recheckMs = 120_000;

let rig: Rig;
beforeAll(async () => {
  rig = await Rig.start({ parts: [whoami] });
  rig.stoppedAtMs = Date.now();
});
afterAll(() => rig.close());

describe.skipIf(!hasLemonLdap)('with LemonLDAP::NG', () => {
  let provider: LemonLdap;
  beforeAll(async () => {
    provider = await startLemonLdap(rig);
  });

  const logIn = async (user: string): Promise<Visitor> => {
    const visitor = rig.visitor();
    expect((await visitor.fetch(await provider.authorize(visitor, user))).status).toBe(303);
    return visitor;
  };

  // Promise: removed-people-lose-access
  test.each(['plain', 'rich'] as const)(
    'groups give roles, until the provider removes the person (%s)',
    async (client) => {
      await rig.restart({ oidc: provider.settings(client) });
      const [doctor, rose] = [await logIn('dwho'), await logIn('rtyler')];
      expect(await who(doctor)).toBe('console:dwho view approve');
      expect(await who(rose)).toBe('console:rtyler view start');
      const tab = rose.tab();
      await expect
        .poll(() => tab.messages[0])
        .toMatchObject({ kind: 'welcome', principal: 'console:rtyler' });
      provider.remove('rtyler');
      rig.aheadMs += recheckMs;
      await expect.poll(() => tab.isClosed).toBe(true);
      expect(await who(rose)).toBe(401);
      expect(await who(doctor)).toBe('console:dwho view approve');
    },
  );

  test('a login works once, only in the browser that started it, and leads to no other site', async () => {
    const visitor = rig.visitor();
    const back = await provider.authorize(visitor, 'dwho', '/login?next=//example.com');
    expect((await rig.visitor().fetch(back)).status).toBe(400);
    const cookie = visitor.cookie;
    const second = await rig.startConsole();
    expect((await visitor.fetch(back.replace(rig.url, second.url))).headers.get('location')).toBe('/');
    expect((await rig.visitor().fetch(back, { headers: { cookie } })).status).toBe(403);
    const other = rig.visitor();
    const answer = await other.fetch(await provider.authorize(other, 'dwho', '/login?next=/%23/plans'));
    expect(answer.headers.get('location')).toBe('/#/plans');
  });

  test("with max_age, the provider's own session soon stops logging a person in", async () => {
    await rig.restart({ oidc: { ...provider.settings('plain'), max_age: '1h' } });
    const [visitor, atProvider] = [rig.visitor(), rig.visitor()];
    await visitor.fetch(await provider.authorize(visitor, 'dwho', '/login', atProvider));
    expect(await who(visitor)).toBe('console:dwho view approve');
    const getsCode = async (): Promise<boolean> => {
      const address = (await visitor.fetch('/login/oidc')).headers.get('location') ?? '';
      const { headers } = await atProvider.fetch(address, { headers: { origin: '' } });
      return headers.get('location')?.includes('code=') === true;
    };
    expect(await getsCode()).toBe(true);
    await rig.restart({ oidc: { ...provider.settings('plain'), max_age: '1s' } });
    await expect.poll(getsCode, { interval: 500 }).toBe(false);
  });

  test('the log names a wrong secret', async () => {
    await rig.restart({ oidc: { ...provider.settings('plain'), client_secret: 'wrong' } });
    const visitor = rig.visitor();
    await visitor.fetch(await provider.authorize(visitor, 'dwho'));
    await rig.restart({ oidc: provider.settings('plain') });
    expect(lastFailure(rig.log)).toContain('oidc.client_secret');
  });

  test('a person without a role is shown their groups, and gets no session', async () => {
    await rig.restart({ roles: { 'release-managers': rigRoles['release-managers'] } });
    const visitor = rig.visitor();
    const answer = await visitor.fetch(await provider.authorize(visitor, 'msmith'));
    expect(await answer.text()).toMatch(/You have no role.*Your name is msmith. Your groups: .*earthlings/);
    expect(await who(visitor)).toBe(401);
  });
});

describe('with a provider that has groups only in its ID token, and rotates refresh tokens', () => {
  let issuer: Issuer;
  let oidc: object;
  beforeAll(async () => {
    issuer = await Issuer.start(rig);
    oidc = { issuer: issuer.url, client_id: 'console', client_secret: 'client-secret', ca: rig.ca };
    await rig.restart({ oidc, roles: rigRoles });
  });

  const logIn = async (sub: string, claims: object = {}): Promise<Visitor & { page: string }> => {
    issuer.accounts.set(sub, { preferred_username: sub, groups: ['earthlings'], ...claims });
    const visitor = rig.visitor();
    return Object.assign(visitor, { page: await (await issuer.logIn(visitor, sub)).text() });
  };

  test('groups of an unexpected form refuse the login, instead of being skipped', async () => {
    const visitor = await logIn('gil', { groups: ['earthlings', { name: 'contractors' }] });
    expect(visitor.page).toContain('is not a list of groups');
    expect(await who(visitor)).toBe(401);
  });

  test('two consoles refresh a session once, however many requests arrive, and see its new groups', async () => {
    const visitor = await logIn('ann', {
      groups: Array.from({ length: 200 }, (_, index) => `group-${index}`).with(0, 'earthlings'),
    });
    const second = await rig.startConsole();
    expect(await who(visitor)).toBe('console:ann start');
    issuer.accounts.set('ann', { groups: 'users' });
    issuer.requests.length = 0;
    rig.aheadMs += 2 * recheckMs;
    const answers = await Promise.all(
      [rig.url, second.url].flatMap((url) => [1, 2, 3].map(() => who(visitor, undefined, url))),
    );
    expect(new Set(answers)).toEqual(new Set(['console:ann view']));
    expect(issuer.requests.filter((path) => path === '/token')).toHaveLength(1);
    issuer.accounts.delete('ann');
    rig.aheadMs += recheckMs;
    await expect.poll(() => who(visitor)).toBe(401);
  });

  // Promise: removed-people-lose-access
  test('while the provider is down, a session works for one more interval, and again when it is back', async () => {
    const visitor = await logIn('bea');
    const stream = await visitor.fetch('/api/stream');
    issuer.isDown = true;
    rig.aheadMs += recheckMs;
    expect(await who(visitor)).toBe('console:bea start');
    rig.aheadMs += recheckMs;
    await expect(stream.text()).rejects.toThrow();
    expect(await who(visitor)).toBe(503);
    issuer.isDown = false;
    expect(await who(visitor)).toBe('console:bea start');
  });

  test('without a refresh token, groups cannot be confirmed, so the session ends', async () => {
    issuer.givesRefreshTokens = false;
    const visitor = await logIn('cal');
    issuer.givesRefreshTokens = true;
    expect(rig.log.join('')).toContain('add offline_access');
    rig.aheadMs += recheckMs;
    await expect.poll(() => who(visitor)).toBe(401);
  });

  test('an account keeps its first name, which no other account can take', async () => {
    expect(await who(await logIn('auth0|1', { preferred_username: 'Eve+x@example.com' }))).toBe(
      'console:eve=2Bx@example.com start',
    );
    expect(await who(await logIn('auth0|1', { preferred_username: 'boss' }))).toBe(
      'console:eve=2Bx@example.com start',
    );
    const other = await logIn('auth0|2', { preferred_username: 'EVE+x@example.com' });
    expect(other.page).toContain('belongs to another account');
    await rig.admin.delete('futurestore/console/names/eve=2Bx@example.com');
    expect(await who(await logIn('auth0|2', { preferred_username: 'EVE+x@example.com' }))).toBe(
      'console:eve=2Bx@example.com start',
    );
    expect((await logIn('console')).page).toContain('is reserved');
  });

  test('omitted groups, a wrong nonce or audience, and an unverified address are refused', async () => {
    expect((await logIn('dan', { groups: undefined, _claim_names: { groups: 'src1' } })).page).toContain(
      'omitted your groups',
    );
    expect(await who(await logIn('dan'))).toBe('console:dan start');
    for (const wrong of [{ nonce: 'other' }, { aud: 'other' }, { iss: 'https://example.com' }]) {
      const visitor = rig.visitor();
      await issuer.logIn(visitor, 'dan', wrong);
      expect(await who(visitor)).toBe(401);
    }
    await rig.restart({ oidc: { ...oidc, name_claim: 'email', groups_claim: 'realm_access.roles' } });
    const claims = { email: 'fay@example.com', realm_access: { roles: ['users'] } };
    expect((await logIn('fay', claims)).page).toContain('has not verified your email address');
    expect(await who(await logIn('fay', { ...claims, email_verified: true }))).toBe(
      'console:fay@example.com view',
    );
  });

  test("a provider's certificate must be trusted, and no secret is logged", async () => {
    await rig.restart({ oidc: { ...oidc, ca: undefined } });
    expect((await rig.visitor().fetch('/login')).status).toBe(503);
    expect(rig.log.join('')).toMatch(/unable to verify the first certificate/);
    expect(rig.log.join('')).not.toMatch(/client-secret|eyJ/);
  });
});
