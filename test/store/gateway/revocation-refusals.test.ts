/** A revocation that would miss the credential that its author means is refused. */
import { X509Certificate } from 'node:crypto';
import { expect, test } from 'vitest';
import { serialOf } from '../../../src/lib/certificates/index.ts';
import type { JwtRealmDocument, PolicyDocument, Revocation } from '../../../src/protocol/scopes/index.ts';
import { revocationRefusal } from '../../../src/store/gateway/access/revocation-refusals.ts';
import { makePki, serials } from '../../lib/certificates/pki.ts';

const pki = makePki({ root: { serial: '4f0102030405060708' } });
const jwt = (more: Partial<JwtRealmDocument> = {}): JwtRealmDocument => ({
  issuer: 'https://sso.example.com',
  audience: 'futurestore',
  algorithms: ['ES256'],
  keys: '{}',
  identity: 'sub',
  ...more,
});
const document: PolicyDocument = {
  realms: {
    agents: { tls: { issuer: pki.trusted, identity: 'cn' } },
    hosts: { tls: { issuer: pki.trusted, identity: 'dns' } },
    ci: { jwt: jwt({ names: { 'project:7': 'deploy' }, other_names: 'refuse' }) },
    sso: { jwt: jwt({ other_names: 'encode' }) },
    console: { jwt: jwt() },
  },
  policies: {},
  bindings: ['alice', 'bob', 'Bob'].map((principal) => ({ realm: 'agents', principal, policies: [] })),
};
const named = (realm: string, name: string): Revocation => ({ kind: 'principal', realm, name });
const messageFor = (revocation: Revocation): string | undefined =>
  revocationRefusal(revocation, document, { realm: 'agents', name: 'admin' })?.message;

test.each<[Revocation, string]>([
  [named('agent', 'alice'), 'there is no realm agent: use one of agents, hosts'],
  [named('constructor', 'alice'), 'there is no realm constructor'],
  [{ kind: 'issued_before', realm: 'Agents', atMs: 1e12 }, 'there is no realm Agents'],
  [named('agents', 'Alice'), 'the policies name agents:alice'],
  [named('agents', 'agents:carol'), 'use the realm agents and the name carol'],
  [named('hosts', 'Web1.example.com.'), 'revoke hosts:web1.example.com'],
  [named('ci', 'project:7'), 'revoke ci:deploy'],
  [named('sso', 'a=b'), 'revoke sso:a=3Db'],
  [named('console', 'Ann'), 'revoke console:ann'],
  [named('console', 'ann=2bops'), 'revoke console:ann=2Bops'],
  [{ kind: 'issued_before', realm: 'console', name: 'Ann', atMs: 1e12 }, 'revoke console:ann'],
  [{ kind: 'issued_before', realm: 'agents', atMs: 1_800_000_000 }, 'in milliseconds'],
  [{ kind: 'certificate', realm: 'ci', serial: 'ab' }, 'accepts no certificates'],
  [{ kind: 'certificate', realm: 'agents', serial: '4f0102030405060708' }, 'of the CA "CN=Puppet Root CA'],
  [{ kind: 'token', realm: 'agents', tokenId: 'ab' }, 'accepts no tokens'],
  [{ kind: 'token', realm: 'ci', tokenId: 'eyJhbGciOiJFUzI1NiJ9.e30.c2ln' }, 'this is a whole token'],
  [{ kind: 'token', realm: 'ci', tokenId: '"7c1d"' }, 'a quote or a space'],
])('%j is refused', (revocation, problem) => expect(messageFor(revocation)).toContain(problem));

test.each<Revocation>([
  named('agents', 'alice'),
  named('agents', 'Bob'),
  named('agents', 'Carol'),
  named('hosts', 'web1.example.com'),
  named('ci', 'deploy'),
  // Its schedules outlast its entry in jwt.names.
  named('ci', 'former'),
  named('sso', 'Ann=2Bops@example.com'),
  named('sso', 'system:serviceaccount:shop'),
  named('console', 'ann=2Bops'),
  { kind: 'certificate', realm: 'agents', serial: serialOf(new X509Certificate(pki.leaf)) },
  // Puppet's intermediate CA and one of its nodes have the same small number.
  { kind: 'certificate', realm: 'agents', serial: String(Number(serials.intermediate)) },
  { kind: 'token', realm: 'ci', tokenId: '7c1d' },
])('%j is accepted', (revocation) => expect(messageFor(revocation)).toBeUndefined());
