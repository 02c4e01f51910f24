/** Gives the same chains and CRLs to `openssl verify`, to a server and to a producer of sealed values, and compares their verdicts. */
import { spawnSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fc, test } from '@fast-check/vitest';
import { afterAll, describe, expect } from 'vitest';
import { certificateProblem } from '../../../src/client/sealed/certificates.ts';
import { renewRevocationList } from '../../../src/lib/issuing/index.ts';
import { Realms } from '../../../src/store/gateway/identity/identity.ts';
import { extensions, makePki, nowMs, scopeFields, serials } from './pki.ts';
import type { Hash, KeyType, ListShape, Pki, PkiShape } from './pki.ts';
import { hasPrograms } from '../../support/requirements.ts';

const hasOpenssl = hasPrograms('openssl');
if (!hasOpenssl) console.warn('openssl is not installed: the comparison with it is skipped');

const folder = mkdtempSync(join(tmpdir(), 'futurestore-openssl-'));
afterAll(() => rmSync(folder, { recursive: true }));

const ok = 'accepted';

/** As a strict TLS server would: for clients, with at least 112 bits of security, and with a CRL for each level. */
const byOpenssl = (pki: Pki, { trusted }: PkiShape): string => {
  for (const part of ['leaf', 'intermediate', 'trusted', 'lists'] as const)
    writeFileSync(join(folder, part), pki[part]);
  const scope = trusted === 'intermediate' ? '-partial_chain -crl_check' : '-crl_check_all';
  const options = `-purpose sslclient -auth_level 2 -attime ${nowMs / 1000} ${scope}`;
  const files = '-trusted trusted -untrusted intermediate -CRLfile lists leaf';
  const { status, stderr } = spawnSync('openssl', `verify ${options} ${files}`.split(' '), {
    cwd: folder,
    encoding: 'utf8',
  });
  if (status === 0) return ok;
  // Any other failure is a mistake of this test, and no verdict.
  expect(stderr).toMatch(/^error \d+ at \d+ depth/m);
  return stderr;
};

const byServer = async ({ leaf, trusted, lists }: Pki): Promise<string> => {
  const logged: string[] = [];
  let realms: Realms;
  try {
    realms = new Realms(
      { puppet: { tls: { issuer: trusted, identity: 'cn', crl: 'crl.pem' } } },
      { version: () => '1', read: () => lists },
      { info() {}, error: (fields) => logged.push(JSON.stringify(fields)) },
    );
  } catch (error) {
    return String(error);
  }
  await realms.reloadRevocationLists(nowMs);
  const proof = realms.prove(new X509Certificate(leaf));
  if (proof === undefined) return 'of no realm';
  const verdict = proof.ok ? realms.judge({ certificate: proof.proved }, nowMs, 'fresh') : proof;
  return verdict.ok ? ok : [verdict.problem, ...logged].join(' ');
};

const byProducer = ({ leaf, name, trusted, lists }: Pki): string =>
  certificateProblem(new X509Certificate(leaf), name, { authorities: [trusted], lists: [lists] }, nowMs) ??
  ok;

/** `ok`, or a part of the reason for the refusal. */
type Verdicts = readonly [openssl: string, server: string, producer: string];
type Case = readonly [name: string, shape: PkiShape, verdicts: Verdicts];

const verdictsOn = async (shape: PkiShape): Promise<Verdicts> => {
  const pki = makePki(shape);
  return [byOpenssl(pki, shape), await byServer(pki), byProducer(pki)];
};

const expectVerdicts = async (shape: PkiShape, expected: Verdicts): Promise<void> =>
  expect(await verdictsOn(shape)).toEqual(
    expected.map((one): unknown => (one === ok ? ok : expect.stringContaining(one))),
  );

const over = { from: -10, until: -1 };
const ahead = { from: 1 };
const unknownCa = 'not signed by a CA that this producer trusts';
const revoked: Verdicts = ['certificate revoked', 'was revoked by', 'is revoked'];

const { address, onlyLeaves, onlyAuthorities } = scopeFields;
const listFor = (...fields: readonly Buffer[]): ListShape => ({ extensions: [extensions.scope(fields)] });
const naming = (...points: readonly Buffer[][]) => ({ extensions: { points: extensions.points(...points) } });
const outOfScope: Verdicts = ['CRL', 'is for other certificates', ok];
const partial: Verdicts = ['CRL', 'is a partial list', ok];

const accepted: readonly (readonly [string, PkiShape])[] = [
  ['the shapes of a Puppet CA', { root: { key: 'rsa' }, intermediate: { key: 'rsa' }, leaf: { key: 'rsa' } }],
  [
    'a leaf without extensions about its use',
    { leaf: { extensions: { basic: undefined, usage: undefined, purposes: undefined } } },
  ],
  [
    'an unknown extension that is not critical',
    {
      leaf: { extensions: { other: extensions.unknown(false) } },
      list: { extensions: [extensions.unknown(false)] },
    },
  ],
  ['dates after 2049', { leaf: { until: 9000 }, list: { until: 9000 } }],
  ['a path as long as the root allows', { root: { extensions: { basic: extensions.authority(1) } } }],
  ['other revoked certificates', { list: { revoked: ['06', '70', '0107', '0700'] } }],
  [
    "serial numbers in the other CA's list",
    { list: { revoked: [serials.intermediate] }, rootList: { revoked: [serials.leaf] } },
  ],
  ['a list of version 1', { list: { version1: true } }],
  ['a list for leaves only', { list: listFor(onlyLeaves) }],
  ['a list of the root for CAs only', { rootList: listFor(onlyAuthorities) }],
  [
    "a list with the leaf's address",
    { leaf: naming([address('a')]), list: listFor(address('a'), onlyLeaves) },
  ],
  [
    "a list with one of the leaf's addresses",
    { leaf: naming([address('b')], [address('c', 'a')]), list: listFor(address('d', 'a')) },
  ],
  [
    "a list with the intermediate's address",
    { root: naming([address('a')]), intermediate: naming([address('a')]), rootList: listFor(address('a')) },
  ],
  ['an intermediate that is trusted without its root', { trusted: 'intermediate' }],
  ['an expired intermediate beside its renewal', { intermediate: over, renewed: {} }],
];

const refused: readonly Case[] = [
  ['an expired leaf', { leaf: over }, ['has expired', 'the certificate expired', 'has expired']],
  ['a leaf that is not valid yet', { leaf: ahead }, ['not yet valid', 'not valid before', 'not valid yet']],
  [
    'an expired intermediate',
    { intermediate: over },
    ['has expired', 'of the realm expired', 'CA whose certificate has expired'],
  ],
  ['a forged leaf', { leaf: { forged: true } }, ['signature failure', 'of no realm', unknownCa]],
  [
    'a leaf for servers only',
    { leaf: { extensions: { purposes: extensions.purposes('server') } } },
    ['purpose', 'not for clients', 'not for clients'],
  ],
  [
    'a leaf that may not sign',
    { leaf: { extensions: { usage: extensions.usage(0x20) } } },
    ['purpose', 'does not allow digital signatures', 'does not allow digital signatures'],
  ],
  [
    'an unknown critical extension in the leaf',
    { leaf: { extensions: { other: extensions.unknown(true) } } },
    ['unhandled critical', 'critical extension', 'critical extension'],
  ],
  ['a leaf signed with SHA-1', { leaf: { hash: 'sha1' } }, ['too weak', 'SHA-1', 'SHA-1']],
  ['a short RSA key', { leaf: { key: 'rsa1024' } }, ['too weak', '1024 bits', '1024 bits']],
  [
    'an issuer that is no CA',
    { intermediate: { extensions: { basic: extensions.noAuthority } } },
    ['invalid CA', 'is not a CA certificate', unknownCa],
  ],
  [
    'an issuer that may not sign certificates',
    { intermediate: { extensions: { usage: extensions.usage(0x02) } } },
    ['invalid CA', 'is not a CA certificate', unknownCa],
  ],
  [
    'a name outside the permitted domains',
    { intermediate: { extensions: { other: extensions.constraints(['ample.com', 'example.org']) } } },
    ['permitted subtree', 'has name constraints', 'outside the name constraints'],
  ],
  [
    'a name in an excluded domain',
    { intermediate: { extensions: { other: extensions.constraints(['com'], ['.Example.com']) } } },
    ['excluded subtree', 'has name constraints', 'outside the name constraints'],
  ],
  [
    'a name that the root excludes',
    { root: { extensions: { other: extensions.constraints([], ['web1.example.com']) } } },
    ['excluded subtree', 'has name constraints', 'outside the name constraints'],
  ],
  ['a revoked leaf', { list: { revoked: ['06', serials.leaf, '08'] } }, revoked],
  [
    'a leaf revoked in a list with its address',
    { leaf: naming([address('a')]), list: { ...listFor(address('a')), revoked: [serials.leaf] } },
    revoked,
  ],
  ['a leaf revoked in a list of version 1', { list: { version1: true, revoked: [serials.leaf] } }, revoked],
  [
    'a revoked intermediate',
    { rootList: { revoked: [serials.intermediate] } },
    ['certificate revoked', 'was revoked by', 'revoked CA'],
  ],
  ...['00', '0080', 'ff', '80f3', `7f${'e1'.repeat(19)}`].map((serial): Case => [
    `a revoked leaf with the serial number ${serial}`,
    { leaf: { serial }, list: { revoked: [serial] } },
    revoked,
  ]),
];

const algorithms: readonly (readonly [KeyType, Hash])[] = [
  ['rsa', 'sha256'],
  ['rsa', 'sha384'],
  ['rsa', 'sha512'],
  ['rsa', 'pss'],
  ['rsa', 'sha1'],
  ['p256', 'sha1'],
  ['p384', 'sha384'],
  ['p521', 'sha512'],
  ['ed25519', 'sha512'],
  ['ed448', 'sha512'],
];

/** By reason. */
const differences: Readonly<Record<string, readonly Case[]>> = {
  'each configured CA is a trust anchor, so the administrator vouches for its certificate': [
    [
      'a path longer than the root allows',
      { root: { extensions: { basic: extensions.authority(0) } } },
      ['path length', ok, ok],
    ],
    [
      'an unknown critical extension in a CA',
      { intermediate: { extensions: { other: extensions.unknown(true) } } },
      ['unhandled critical', ok, ok],
    ],
    [
      'a CA for servers only',
      { intermediate: { extensions: { purposes: extensions.purposes('server') } } },
      ['purpose', ok, ok],
    ],
    [
      'a CA that may not sign lists',
      { intermediate: { extensions: { usage: extensions.usage(0x04) } } },
      ['CRL signing', ok, ok],
    ],
    ['a CA signed with SHA-1', { intermediate: { hash: 'sha1' } }, ['too weak', ok, ok]],
    ['a CA with a short RSA key', { intermediate: { key: 'rsa1024' } }, ['too weak', ok, ok]],
    [
      'an intermediate that the root has not signed',
      { intermediate: { forged: true } },
      ['signature failure', ok, ok],
    ],
    ['a root that is not valid yet', { root: ahead }, ['not yet valid', ok, ok]],
  ],
  'only a configured CA may issue, since anyone under the root could otherwise choose names': [
    ['an intermediate that only the client has', { trusted: 'root' }, [ok, 'of no realm', unknownCa]],
  ],
  'clocks may differ by five minutes': [
    [
      'a leaf and a list from four minutes ahead',
      { leaf: { from: 4 / 1440 }, list: { from: 4 / 1440 } },
      ['not yet valid', ok, ok],
    ],
  ],
  "a server keeps only a CA's latest certificate, which may start in the future": [
    [
      'an intermediate that is not valid yet',
      { intermediate: ahead },
      ['not yet valid', ok, 'CA whose certificate'],
    ],
  ],
  'a server refuses what it does not check': [
    [
      'a name inside the permitted domains',
      {
        intermediate: {
          extensions: { other: extensions.constraints(['example.org', 'example.com'], ['db.example.com']) },
        },
      },
      [ok, 'has name constraints', ok],
    ],
    [
      'a name that is no DNS name, under name constraints',
      {
        leaf: { name: 'web1' },
        intermediate: { extensions: { other: extensions.constraints(['example.com']) } },
      },
      [ok, 'has name constraints', ok],
    ],
    [
      'a delta list that is not marked critical',
      { list: { extensions: [extensions.delta] } },
      [ok, 'is a partial list', ok],
    ],
    ['a list that never expires', { list: { until: null } }, [ok, 'no next update date', ok]],
    [
      'a list signed with SHA-224',
      { list: { hash: 'sha224' } },
      [ok, "was not signed by the realm's CA", ok],
    ],
  ],
  'a client needs a certificate of its own, with SHA-256 or better': [
    [
      'a CA as the leaf',
      { leaf: { extensions: { basic: extensions.authority(), usage: undefined } } },
      [ok, 'is a CA certificate', 'is a CA certificate'],
    ],
    [
      'a leaf signed with SHA-224',
      { leaf: { hash: 'sha224' } },
      [ok, 'unknown algorithm', 'unknown algorithm'],
    ],
  ],
  'RFC 5280 lets "any purpose" include clients': [
    [
      'a leaf for any purpose',
      { leaf: { extensions: { purposes: extensions.purposes('any') } } },
      ['purpose', ok, ok],
    ],
  ],
  'a CA that splits its lists writes an address into each certificate': [
    [
      'a list with an address that is not critical, for a leaf without',
      { list: { extensions: [extensions.scope([address('a')], false)] } },
      ['CRL', ok, ok],
    ],
  ],
  'a value is encrypted for the key of its reader': [
    ['a key that can only sign', { leaf: { key: 'ed25519' } }, [ok, ok, 'can only sign']],
  ],
  "nothing refreshes a producer's copies, so their age does not stop it, and lists are optional": [
    ['an expired root', { root: over }, ['has expired', 'of the realm expired', ok]],
    ['a stale list', { list: over }, ['CRL has expired', 'expired at', ok]],
    ['a stale list of the root', { rootList: over }, ['CRL has expired', 'expired at', ok]],
    ['a list from the future', { list: ahead }, ['CRL is not yet valid', 'check the clocks', ok]],
    [
      'a missing list',
      { list: { missing: true } },
      ['unable to get certificate CRL', 'there is no list', ok],
    ],
    [
      'a missing list of the root',
      { rootList: { missing: true } },
      ['unable to get certificate CRL', 'there is no list', ok],
    ],
    [
      'a list with another address',
      { leaf: naming([address('b')]), list: listFor(address('a')) },
      outOfScope,
    ],
    ['a list with an address, for a leaf without', { list: listFor(address('a')) }, outOfScope],
    [
      'a list with another address that is not critical',
      { leaf: naming([address('b')]), list: { extensions: [extensions.scope([address('a')], false)] } },
      outOfScope,
    ],
    [
      "a root's list with only the leaf's address",
      { leaf: naming([address('a')]), rootList: listFor(address('a')) },
      outOfScope,
    ],
    ['a list for CAs only', { list: listFor(onlyAuthorities) }, outOfScope],
    ['a list of the root for leaves only', { rootList: listFor(onlyLeaves) }, outOfScope],
    ...(['forKeyCompromise', 'otherIssuer'] as const).map((field): Case => [
      `an address of the leaf with the restriction ${field}`,
      { leaf: naming([address('a'), scopeFields[field]]), list: listFor(address('a')) },
      outOfScope,
    ]),
    ...(['onlyKeyCompromise', 'indirect', 'onlyAttributes'] as const).map((field): Case => [
      `a list with the restriction ${field}`,
      { leaf: naming([address('a')]), list: listFor(address('a'), scopeFields[field]) },
      partial,
    ]),
    [
      'an unknown critical extension in a list',
      { list: { extensions: [extensions.unknown(true)] } },
      ['unhandled critical CRL', 'is a partial list', ok],
    ],
  ],
  'to a producer, a list with the wrong signature is that of another CA with the same name': [
    [
      'a forged list',
      { list: { forged: true, revoked: [serials.leaf] } },
      ['CRL signature failure', "was not signed by the realm's CA", ok],
    ],
  ],
};

describe.skipIf(!hasOpenssl)('like openssl verify, servers and producers', () => {
  test.each(accepted)('accept %s', (_, shape) => expectVerdicts(shape, [ok, ok, ok]));

  test.each(refused)('refuse %s', (_, shape, verdicts) => expectVerdicts(shape, verdicts));

  test.each(algorithms)('verify lists that are signed with %s and %s', async (key, hash) => {
    const shape = { intermediate: { key }, leaf: { hash: hash === 'sha1' ? 'sha256' : hash } } as const;
    await expectVerdicts({ ...shape, list: { hash, revoked: ['06'] } }, [ok, ok, ok]);
    await expectVerdicts({ ...shape, list: { hash, revoked: [serials.leaf] } }, revoked);
    expect(await byServer(makePki({ ...shape, list: { hash, forged: true } }))).toContain('was not signed');
  });

  test.each([
    ['stale', over],
    ['partial', { extensions: [extensions.unknown(true)] }],
    ['signed with an unknown algorithm', { hash: 'sha224' }],
  ] as const)('refuse a leaf that is revoked in a list that is %s', async (_, list) => {
    expect(await verdictsOn({ list: { ...list, revoked: [serials.leaf] } })).not.toContain(ok);
  });

  test("a server refuses a file with two parts of a CA's list", async () => {
    const [one, other] = ['a', 'b'].map((path) =>
      makePki({ leaf: naming([address('a')]), list: listFor(address(path)) }),
    );
    expect(await byServer({ ...(one as Pki), lists: `${one?.lists}${other?.lists}` })).toContain(
      'is a partial list',
    );
  });

  const many = Array.from({ length: 20_000 }, (_, at) => (0x100000 + at).toString(16));

  test.each<[string, KeyType, ListShape]>([
    ['without entries', 'p384', {}],
    ['without a next update', 'rsa', { until: null, revoked: [serials.leaf] }],
    ['of version 1', 'ed25519', { version1: true, revoked: [serials.leaf] }],
    ['with 20,000 entries', 'p256', { revoked: [...many, serials.leaf] }],
  ])('find the same entries in a list %s after it is renewed', async (_, key, stale) => {
    const shape = {
      intermediate: { key },
      list: { ...over, ...stale },
      trusted: 'intermediate',
      rootList: { missing: true },
    } as const;
    const old = makePki(shape);
    const authority = { certificate: old.intermediate, privateKey: old.intermediateKey };
    const pki = { ...old, lists: await renewRevocationList(authority, old.lists, nowMs - 1000) };
    const expected = stale.revoked === undefined ? /^accepted$/ : /(certificate|was) revoked/;
    expect(byOpenssl(pki, shape)).toMatch(expected);
    expect(await byServer(pki)).toMatch(expected);
  });

  const rarely = <T>(usual: T, unusual: T): fc.Arbitrary<T> =>
    fc.oneof({ weight: 7, arbitrary: fc.constant(usual) }, fc.constant(unusual));
  const key = fc.constantFrom<KeyType>('rsa', 'p256', 'p384');
  const hash = fc.constantFrom<Hash>('sha256', 'sha384', 'sha512');
  const serial = fc.constantFrom('01', '10', '7f', '0090', '0100', 'c0');
  const list = fc.record({ hash, revoked: fc.array(serial, { maxLength: 2 }), version1: fc.boolean() });
  const leaf = { key, hash, serial, from: rarely(-9, 1), until: rarely(9, -1), forged: rarely(false, true) };
  const shapes = fc.record({
    root: fc.record({ key, hash, serial: fc.constant('55') }),
    intermediate: fc.record({ key, hash, serial, until: rarely(9, -1) }),
    leaf: fc.record(leaf),
    list,
    rootList: list,
  });

  test.prop([shapes], { numRuns: 50 })('judge random combinations', async (shape) => {
    const [openssl, ...ours] = (await verdictsOn(shape)).map((verdict) => verdict === ok);
    expect(ours).toEqual([openssl, openssl]);
  });
});

describe.skipIf(!hasOpenssl).each(Object.entries(differences))('unlike in openssl verify, %s', (_, cases) => {
  test.each(cases)('%s', (_name, shape, verdicts) => expectVerdicts(shape, verdicts));
});
