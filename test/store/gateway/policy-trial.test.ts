/** What a server says about new policies, by its own revocation lists. */
import 'reflect-metadata';
import { Extension } from '@peculiar/x509';
import { describe, expect, test } from 'vitest';
import type { PolicyDocument } from '../../../src/protocol/scopes/index.ts';
import { parseAuthorities } from '../../../src/store/gateway/identity/authorities.ts';
import { policyTrialProblem } from '../../../src/store/gateway/index.ts';
import { makeAuthority, makeRevocationList } from './certificates.ts';

const [authority, other] = await Promise.all([makeAuthority('CN=Puppet CA'), makeAuthority('CN=Other CA')]);
const none: PolicyDocument = { realms: {}, policies: {}, bindings: [] };
const withList = (issuer = authority.pem): PolicyDocument => ({
  ...none,
  realms: { puppet: { tls: { issuer, identity: 'cn', crl: '/crl.pem' } } },
});
const author = {
  realm: 'puppet',
  issuer: parseAuthorities('puppet', authority.pem)[0]?.fingerprint ?? '',
  serial: '2a',
  listAddresses: ['860161'],
};

const problemWith = (
  list: string | undefined,
  policies = withList(),
  inForce = none,
): Promise<string | undefined> =>
  policyTrialProblem(
    { document: Buffer.from(JSON.stringify(policies)), author },
    {
      inForce,
      files: { version: () => (list === undefined ? undefined : '1'), read: () => list ?? '' },
      wallMs: Date.now(),
    },
  );

describe('policies with a revocation list', () => {
  test('can be used if the list is valid and spares their author', async () => {
    expect(await problemWith(await makeRevocationList(authority, { revoked: ['2b'] }))).toBeUndefined();
  });

  test.each([
    ['is missing', async () => undefined, '/crl.pem does not exist'],
    ['is empty', async () => '', 'no certificate of the realm puppet would be accepted'],
    ['has expired', () => makeRevocationList(authority, { from: -3, until: -2 }), 'expired at'],
    ["is another authority's", () => makeRevocationList(other), "has no list from any of the realm's CAs"],
    [
      'names their author',
      () => makeRevocationList(authority, { revoked: ['2a'] }),
      'your own certificate would be refused',
    ],
  ])('cannot be used if the list %s', async (_, list, problem) => {
    expect(await problemWith(await list())).toContain(problem);
  });

  test('cannot be used if one of the authorities has no list', async () => {
    const problem = await problemWith(
      await makeRevocationList(authority),
      withList(authority.pem + '\n' + other.pem),
    );
    expect(problem).toContain('the certificates of "CN=Other CA" would be refused');
  });

  test.each([
    ['a', undefined],
    ['b', expect.stringContaining('is only for other certificates') as string],
  ])('are refused unless their author names the address %s of the list', async (address, problem) => {
    const point = Buffer.concat([Buffer.from('3007a005a0038601', 'hex'), Buffer.from(address)]);
    const extensions = [new Extension('2.5.29.28', true, point)];
    expect(await problemWith(await makeRevocationList(authority, { extensions }))).toEqual(problem);
  });

  test('need no valid list from an expired authority', async () => {
    const old = await makeAuthority('CN=Old CA', undefined, { notAfter: -1 });
    const lists = [makeRevocationList(authority), makeRevocationList(old, { from: -3, until: -2 })];
    const text = (await Promise.all(lists)).join('');
    expect(await problemWith(text, withList(authority.pem + old.pem))).toBeUndefined();
  });

  test('can still be changed while the list that is in force is broken', async () => {
    expect(await problemWith(undefined, withList(), withList())).toBeUndefined();
  });
});
