import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { Attribute, Change } from 'ldapts';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { networkOf } from '../../src/console/logins/attempts.ts';
import { Rig } from './support/rig.ts';
import { groupDn, hasSlapd, personDn, startSlapd, type Slapd } from './support/slapd.ts';
import type { Visitor } from './support/visitor.ts';
import { lastFailure, who, whoami } from './support/whoami.ts';

describe.skipIf(!hasSlapd)('with OpenLDAP', () => {
  let rig: Rig;
  let slapd: Slapd;

  beforeAll(async () => {
    const groups = {
      users: ['ann', 'bob', 'cy', 'di'],
      earthlings: ['ann', 'bob', 'o(brien)'],
      others: ['zed'],
      team: ['jsmith', 'nell'],
    };
    const settings = async (rig: Rig): Promise<object> => ({
      ldap: (slapd = await startSlapd(rig, groups)).settings,
    });
    rig = await Rig.start({ parts: [whoami], settings });
    rig.stoppedAtMs = Date.now();
  });
  afterAll(() => rig.close());
  beforeEach(() => void (rig.aheadMs += 600_000));

  const status = async (name: string, password: string, headers = {}): Promise<number> =>
    (await rig.visitor().submit('/login/ldap', { name, password }, headers)).status;

  const logIn = async (name: string, password = `${name}-password`): Promise<Visitor> => {
    const visitor = rig.visitor();
    await visitor.submit('/login/ldap', { name, password });
    return visitor;
  };

  const change = (dn: string, operation: Change['operation'], type: string, value: string): Promise<void> =>
    slapd.manager.modify(
      dn,
      new Change({ operation, modification: new Attribute({ type, values: [value] }) }),
    );

  test("groups give roles, and the name is the directory's", async () => {
    expect(await who(await logIn(' ANN ', 'ann-password'))).toBe('console:ann view start');
    expect(await who(await logIn('o(brien)'))).toBe('console:o=28brien=29 start');
    expect(await who(await logIn('zed'))).toBe(401);
  });

  test('a wrong or empty password, and a filter in the name, get the same refusal as an unknown name', async () => {
    const pages = new Set<string>();
    const tries = [
      ['ann', 'wrong'],
      ['ann', ''],
      ['nobody', 'x'],
      ['an*', 'ann-password'],
      ['ann)(uid=*', 'ann-password'],
      ['ann\0', 'ann-password'],
      ['', ''],
    ];
    for (const [name = '', password = ''] of tries) {
      const answer = await rig.visitor().submit('/login/ldap', { name, password });
      expect([name, answer.status, answer.headers.get('set-cookie')]).toEqual([name, 403, null]);
      pages.add(await answer.text());
    }
    expect(pages.size).toBe(1);
    expect(rig.log.join('')).not.toContain('-password');
  });

  // Promise: removed-people-lose-access
  test('leaving a group, being locked and being deleted take effect at the next recheck', async () => {
    const people = [await logIn('bob'), await logIn('cy'), await logIn('di')];
    const all = (): Promise<unknown[]> => Promise.all(people.map((visitor) => who(visitor)));
    const tab = people[0]?.tab();
    await expect.poll(() => tab?.messages[0]?.kind).toBe('welcome');
    await change(groupDn('earthlings'), 'delete', 'member', personDn('bob'));
    await change(personDn('cy'), 'add', 'pwdAccountLockedTime', '000001010000Z');
    await slapd.manager.del(personDn('di'));
    expect(await all()).toEqual(['console:bob view start', 'console:cy view', 'console:di view']);
    rig.aheadMs += 120_000;
    await expect.poll(() => tab?.isClosed).toBe(true);
    await expect.poll(all).toEqual(['console:bob view', 401, 401]);
  });

  test('a name may fail ten times in five minutes, however it is typed', async () => {
    const tries = await Promise.all(
      Array.from({ length: 12 }, (_, index) => status(index % 2 === 0 ? 'ann' : 'ANN', 'wrong')),
    );
    expect(tries.filter((one) => one === 403)).toHaveLength(10);
    expect(await status('ann', 'ann-password')).toBe(429);
    expect(await status('bob', 'bob-password')).toBe(303);
    rig.aheadMs += 300_000;
    expect(await status('ann', 'ann-password')).toBe(303);
  });

  test('an address may try 60 times a minute, and only a trusted proxy can name another one', async () => {
    const from = (address: string): Promise<number> => status('', '', { 'x-forwarded-for': address });
    for (let count = 0; count < 60; count += 1) expect(await from(`192.0.2.${count}`)).toBe(403);
    expect(await from('192.0.2.200')).toBe(429);
    await rig.restart({ trusted_proxies: ['127.0.0.1'] });
    for (let count = 0; count < 60; count += 1) await from(`192.0.2.${count}, 198.51.100.1`);
    expect([await from('198.51.100.1'), await from('198.51.100.2')]).toEqual([429, 403]);
  });

  test("a POSIX group can list any of a person's names, and an expired account loses its session", async () => {
    await change(personDn('jsmith'), 'add', 'uid', 'john.smith');
    await slapd.manager.add(groupDn('timelords'), {
      objectClass: 'posixGroup',
      cn: 'timelords',
      gidNumber: '1',
      memberUid: 'jsmith',
    });
    await change(personDn('jsmith'), 'add', 'pwdEndTime', '29990101000000Z');
    const john = await logIn('jsmith');
    expect(await who(john)).toBe('console:john.smith approve');
    await change(personDn('jsmith'), 'replace', 'pwdEndTime', '20200101000000Z');
    // Two intervals: the watcher of the previous request may have claimed the recheck, and the session stays valid meanwhile.
    rig.aheadMs += 240_000;
    expect(await who(john)).toBe(401);
  });

  test('nested groups give roles only with nested_groups, also if they form a cycle', async () => {
    for (const [outer, inner] of [
      ['others', 'team'],
      ['earthlings', 'others'],
      ['team', 'earthlings'],
    ] as const)
      await change(groupDn(outer), 'add', 'member', groupDn(inner));
    expect(await who(await logIn('nell'))).toBe(401);
    expect(lastFailure(rig.log)).toContain('ldap.nested_groups');
    await rig.restart({ ldap: { ...slapd.settings, nested_groups: true } });
    expect(await who(await logIn('nell'))).toBe('console:nell start');
  });

  test.each([
    ['ca', undefined, 'LDAP connection'],
    ['bind_password', 'wrong', 'LDAP bind'],
    ['user_base', 'ou=none,dc=example,dc=com', 'LDAP user'],
    ['user_filter', '(mail={name})', 'LDAP user'],
    ['name_attribute', 'mail', 'LDAP name'],
    ['group_base', 'ou=none,dc=example,dc=com', 'LDAP groups'],
  ])('the log names a wrong %s', async (setting, value, step) => {
    await rig.restart({ ldap: { ...slapd.settings, url: slapd.ldapsUrl, [setting]: value } });
    rig.log.length = 0;
    await logIn('ann');
    expect(lastFailure(rig.log)).toMatch(new RegExp(`"step":"${step}".*"check":.*ldap.${setting}`));
  });

  test('a directory that stalls after agreeing to StartTLS fails the login, and is disconnected', async () => {
    const server = createServer((socket) =>
      socket
        .on('error', () => undefined)
        .once('data', (request: Buffer) => {
          // A successful extended response, with the request's id.
          socket.write(Buffer.from(`300c0201${request.toString('hex', 4, 5)}78070a010004000400`, 'hex'));
        }),
    );
    await once(server.listen(0, '127.0.0.1'), 'listening');
    rig.atEnd(() => server.close());
    await rig.restart({
      ldap: { ...slapd.settings, url: `ldap://127.0.0.1:${(server.address() as AddressInfo).port}` },
    });
    expect(await status('ann', 'ann-password')).toBe(503);
    expect(lastFailure(rig.log)).toContain('StartTLS took more than 5 s');
    await once(server.close(), 'close');
  });

  test.each(['StartTLS', 'ldaps'])('%s verifies the certificate', async (kind) => {
    const ldap = { ...slapd.settings, ...(kind === 'ldaps' && { url: slapd.ldapsUrl }) };
    await rig.restart({ ldap: { ...ldap, ca: undefined } });
    expect(await status('ann', 'ann-password')).toBe(503);
    await rig.restart({ ldap });
    expect(await status('ann', 'ann-password')).toBe(303);
  });

  test('a directory that is down confirms nobody', async () => {
    const ann = await logIn('ann');
    await slapd.stop();
    expect(await status('ann', 'ann-password')).toBe(503);
    rig.aheadMs += 240_000;
    expect(await who(ann)).toBe(503);
  });
});

test('IPv6 addresses are counted by their /64', () => {
  const addresses = ['2001:db8::1', '2001:db8:0:0:a:b:c:d', '2001:db8:0:1::1', '::ffff:192.0.2.1'];
  expect(addresses.map(networkOf)).toEqual(['2001:db8:0:0', '2001:db8:0:0', '2001:db8:0:1', '192.0.2.1']);
});
