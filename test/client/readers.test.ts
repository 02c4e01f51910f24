import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { namesIn } from '../../src/client/sealed/index.ts';
import { findReaders } from '../../src/client/sealed/readers.ts';
import type { Future } from '../../src/protocol/index.ts';
import { certificateKey } from '../../src/protocol/keys/index.ts';
import { readCertificate } from '../../src/store/gateway/identity/certificates.ts';
import {
  element,
  extension,
  hex,
  keyInfoOf,
  nameOf,
  oids,
  RawAuthority,
  sequence,
} from '../support/raw-certificates.ts';
import type { RawCertificate } from '../support/raw-certificates.ts';

const authority = new RawAuthority();
const role = (text: string): Buffer => extension(oids.role, element(0x0c, text));
const dnsNames = (...names: string[]): Buffer =>
  extension(oids.alternativeNames, sequence(...names.map((name) => element(0x82, name))));
const ecKey = (point: string): Buffer =>
  sequence(sequence(oids.ecKey, oids.p256), element(0x03, hex(`00${point}`)));

const serial = hex('020105');
const web1 = ({ extensions = [], ...parts }: Partial<RawCertificate> = {}, by = authority): string =>
  by.issue({ subject: nameOf('web1'), serial, extensions: [role('web'), ...extensions], ...parts });
const web2 = authority.issue({ subject: nameOf('web2'), extensions: [role('web')] });

/** The store has this certificate for web1, and a good one for web2. */
const readers = async (
  choice: string,
  certificate: string,
  { lists = [], authorities = [authority.cert] }: { lists?: string[]; authorities?: string[] } = {},
): Promise<string[]> => {
  const futures = Object.entries({ web1: certificate, web2 }).map(
    ([node, pem]) =>
      ({ key: certificateKey(node), state: 'resolved', value: Buffer.from(pem) }) as unknown as Future,
  );
  const found = await findReaders(
    [choice],
    { authorities, lists },
    {
      get: (key) => Promise.resolve(futures.find((future) => future.key === key)),
      list: () => Promise.resolve(futures),
    },
  );
  return found.map(({ name }) => name);
};

const unreadableNames = extension(oids.alternativeNames, hex('0500'));

/** Servers refuse these, too. */
const unfit: [string, Partial<RawCertificate>, string][] = [
  ['two roles', { extensions: [role('db')] }, 'twice'],
  ['a signature with SHA-1', { hash: 'sha1' }, 'is signed with ECDSA and SHA-1'],
  ['an unknown critical extension', { extensions: [extension(oids.unknown, hex('0500'), true)] }, 'critical'],
  [
    'the purpose of a server',
    { extensions: [extension(oids.extendedUsages, sequence(oids.serverAuthentication))] },
    'is not for clients',
  ],
  [
    'a short RSA key',
    { keyInfo: keyInfoOf(generateKeyPairSync('rsa', { modulusLength: 1024 }).publicKey) },
    'has an RSA key of 1024 bits',
  ],
  ['the point at infinity as its key', { keyInfo: ecKey('00') }, 'far too short'],
  ['a key that is not on its curve', { keyInfo: ecKey(`04${'01'.repeat(64)}`) }, 'the certificate'],
  [
    'a key of an unknown kind',
    { keyInfo: sequence(sequence(oids.unknown), element(0x03, Buffer.alloc(40))) },
    'the certificate',
  ],
];

describe('a certificate', () => {
  test('that is good makes a reader', async () => {
    expect(await readers('role=web', web1())).toEqual(['web1', 'web2']);
    expect(readCertificate(new X509Certificate(web1()), 'cn').ok).toBe(true);
  });

  test.each<[string, Partial<RawCertificate>, string]>([
    ...unfit,
    [
      'dates that cannot be read',
      { validity: sequence(element(0x17, 'soon'), element(0x17, 'late')) },
      'of web1',
    ],
  ])('with %s makes no reader, and stops no value for the others', async (_, parts, problem) => {
    expect(await readers('role=web', web1(parts))).toEqual(['web2']);
    await expect(readers('web1', web1(parts))).rejects.toMatchObject({
      code: 'SEALED',
      message: expect.stringContaining(problem) as string,
    });
  });

  test.each(unfit)('with %s is refused by servers', (_, parts, problem) => {
    expect(readCertificate(new X509Certificate(web1(parts)), 'cn')).toEqual({
      ok: false,
      problem: expect.stringContaining(problem) as string,
    });
  });

  test('that a node has made up stops no value for the others', async () => {
    const madeUp = web1({ extensions: [unreadableNames] }, new RawAuthority());
    expect(await readers('role=web', madeUp)).toEqual(['web2']);
    await expect(readers('web1', madeUp)).rejects.toThrow('was not signed by a CA');
  });

  test('whose DNS name comes in pieces names nobody, although the pieces spell a name', () => {
    // The tag and the length of the piece are "_a" and ".".
    const pieces = element(0xa2, `_a.${'a'.repeat(34)}.example.com`);
    const certificate = web1({ extensions: [extension(oids.alternativeNames, sequence(pieces))] });
    expect(readCertificate(new X509Certificate(certificate), 'dns').ok).toBe(false);
  });
});

// Promise: sealed-values
describe('a DNS name', () => {
  test('is the name of a node if the certificate has no other', async () => {
    const named = web1({ subject: nameOf('a machine'), extensions: [dnsNames('web1')] });
    expect(await readers('web1', named)).toEqual(['web1']);
  });

  test('among several is an alias, with which a node neither reads values nor takes orders for another', async () => {
    const aliased = web1({ subject: nameOf('proxy1'), extensions: [dnsNames('proxy1', 'web1')] });
    await expect(readers('web1', aliased)).rejects.toThrow('the certificate of web1 is for proxy1:');
    expect(namesIn(new X509Certificate(aliased))).toEqual(['proxy1']);
  });
});

describe("a producer's revocation list", () => {
  test.each([
    ['the same bytes', nameOf('Test CA')],
    ['another type of string', nameOf('Test CA', 0x13)],
    ['16 bits for each character', nameOf(Buffer.from('Test CA', 'utf16le').swap16(), 0x1e)],
    ['other case and spaces', nameOf(' test  ca')],
  ])('counts if it names its authority with %s', async (_, issuer) => {
    expect(await readers('role=web', web1(), { lists: [authority.revoke(serial, issuer)] })).toEqual([
      'web2',
    ]);
  });

  test('counts however the length of a number is written', async () => {
    const lists = [authority.revoke(serial)];
    expect(await readers('role=web', web1({ serial: hex('02810105') }), { lists })).toEqual(['web2']);
  });

  test('does not count for the same number of another authority', async () => {
    const lists = [authority.revoke(serial, nameOf('Other CA'))];
    expect(await readers('role=web', web1(), { lists })).toEqual(['web1', 'web2']);
  });
});

test.each([
  ['a revocation list', 'lists', authority.revoke(serial)],
  ["its readers' CA", 'authorities', authority.cert],
])('nothing is sealed if the copy of %s lacks a line, and the error says so', async (what, part, pem) => {
  const cut = pem.split('\n').toSpliced(2, 1).join('\n');
  await expect(readers('role=web', web1(), { [part]: [cut] })).rejects.toMatchObject({
    code: 'CONFIGURATION_INVALID',
    message: expect.stringContaining(`copy of ${what} is damaged`) as string,
  });
});

test('too many named readers are refused before any certificate is read', async () => {
  const names = Array.from({ length: 2049 }, (_, index) => `web${index}`);
  const source = { get: () => expect.unreachable(), list: () => expect.unreachable() };
  await expect(findReaders(names, { authorities: [] } as never, source)).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringContaining('at most 2048 readers, not 2049'),
  });
});
