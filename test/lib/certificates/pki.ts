/** Builds a root, an intermediate, a node's certificate and both CRLs, by default in the shapes of `puppetserver ca setup`. */
import { constants, createHash, generateKeyPairSync, sign } from 'node:crypto';
import type { KeyObject } from 'node:crypto';
import {
  element,
  extension,
  hex,
  keyInfoOf,
  nameOf,
  oids,
  sequence,
} from '../../support/raw-certificates.ts';

const keyMakers = {
  p256: () => generateKeyPairSync('ec', { namedCurve: 'P-256' }),
  p384: () => generateKeyPairSync('ec', { namedCurve: 'P-384' }),
  p521: () => generateKeyPairSync('ec', { namedCurve: 'P-521' }),
  rsa: () => generateKeyPairSync('rsa', { modulusLength: 2048 }),
  rsa1024: () => generateKeyPairSync('rsa', { modulusLength: 1024 }),
  ed25519: () => generateKeyPairSync('ed25519'),
  ed448: () => generateKeyPairSync('ed448'),
};
export type KeyType = keyof typeof keyMakers;

interface Keys {
  readonly publicKey: KeyObject;
  readonly privateKey: KeyObject;
}

/** RSA keys take long to make. */
const keyCache = new Map<string, Keys>();
const keysOf = (owner: string, type: KeyType): Keys => {
  const keys = keyCache.get(owner + type) ?? keyMakers[type]();
  keyCache.set(owner + type, keys);
  return keys;
};

export type Hash = 'sha1' | 'sha224' | 'sha256' | 'sha384' | 'sha512' | 'pss';

const rsaOids = { sha1: '05', sha224: '0e', sha256: '0b', sha384: '0c', sha512: '0d', pss: '0a' };
const ecdsaOids = { sha1: '01', sha224: '0301', sha256: '0302', sha384: '0303', sha512: '0304', pss: '' };
const oid = (content: string): Buffer => element(0x06, hex(content));
const sha256 = sequence(oid('608648016503040201'), hex('0500'));
const pssParameters = sequence(
  element(0xa0, sha256),
  element(0xa1, sequence(oid('2a864886f70d010108'), sha256)),
  element(0xa2, hex('020120')),
);

const algorithmOf = ({ publicKey: { asymmetricKeyType: type } }: Keys, hash: Hash): Buffer => {
  if (type === 'ec') return sequence(oid(`2a8648ce3d04${ecdsaOids[hash]}`));
  if (type !== 'rsa') return sequence(oid(type === 'ed448' ? '2b6571' : '2b6570'));
  return sequence(oid(`2a864886f70d0101${rsaOids[hash]}`), hash === 'pss' ? pssParameters : hex('0500'));
};

const signed = (label: string, content: Buffer, keys: Keys, hash: Hash): string => {
  const key = keys.privateKey;
  const signature =
    hash === 'pss'
      ? sign('sha256', content, { key, padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: 32 })
      : sign(key.asymmetricKeyType?.startsWith('ed') === true ? null : hash, content, key);
  const base64 = sequence(content, algorithmOf(keys, hash), element(0x03, hex('00'), signature)).toString(
    'base64',
  );
  return `-----BEGIN ${label}-----\n${base64.replaceAll(/.{1,64}/g, '$&\n')}-----END ${label}-----\n`;
};

/** All dates are in days from this moment. */
export const nowMs = Date.UTC(2030, 0, 15);

const time = (days: number): Buffer => {
  const text = new Date(nowMs + days * 86_400_000).toISOString().replaceAll(/[-:T]|\.\d+/g, '');
  return text < '2050' ? element(0x17, text.slice(2)) : element(0x18, text);
};

const purposeOids = { server: '2b06010505070301', client: '2b06010505070302', any: '551d2500' };
const subtrees = (tag: number, domains: readonly string[]): Buffer[] =>
  domains.length === 0 ? [] : [element(tag, ...domains.map((domain) => sequence(element(0x82, domain))))];

export const extensions = {
  authority: (pathLength?: number) =>
    extension(
      oids.basicConstraints,
      sequence(hex('0101ff'), ...(pathLength === undefined ? [] : [Buffer.from([2, 1, pathLength])])),
      true,
    ),
  noAuthority: extension(oids.basicConstraints, sequence(), true),
  /** 0x80: signatures. 0x20: key encipherment. 0x04: certificates. 0x02: CRLs. */
  usage: (bits: number) => extension(oid('551d0f'), Buffer.from([3, 2, Math.log2(bits & -bits), bits]), true),
  purposes: (...names: (keyof typeof purposeOids)[]) =>
    extension(oids.extendedUsages, sequence(...names.map((name) => oid(purposeOids[name]))), true),
  constraints: (permitted: readonly string[], excluded: readonly string[] = []) =>
    extension(oid('551d1e'), sequence(...subtrees(0xa0, permitted), ...subtrees(0xa1, excluded)), true),
  unknown: (critical: boolean) => extension(oids.unknown, hex('0500'), critical),
  /** A list's issuing distribution point, with these of `scopeFields`. */
  scope: (fields: readonly Buffer[], critical = true) =>
    extension(oid('551d1c'), sequence(...fields), critical),
  onlyLeaves: extension(oid('551d1c'), sequence(hex('8101ff')), true),
  delta: extension(oid('551d1b'), hex('020100'), false),
  /** A certificate's distribution points, each as its fields. */
  points: (...points: readonly Buffer[][]) =>
    extension(oid('551d1f'), sequence(...points.map((fields) => sequence(...fields))), false),
};

export const scopeFields = {
  address: (...paths: readonly string[]) =>
    element(0xa0, element(0xa0, ...paths.map((path) => element(0x86, `https://ca.example.com/${path}`)))),
  onlyLeaves: hex('8101ff'),
  onlyAuthorities: hex('8201ff'),
  onlyKeyCompromise: hex('83020640'),
  indirect: hex('8401ff'),
  onlyAttributes: hex('8501ff'),
  /** In a certificate's distribution point. */
  forKeyCompromise: hex('81020640'),
  otherIssuer: element(0xa2, element(0xa4, nameOf('Other CA'))),
};

interface CertificateShape {
  readonly name?: string;
  readonly key?: KeyType;
  readonly hash?: Hash;
  /** The content of the INTEGER, in hex. */
  readonly serial?: string;
  readonly from?: number;
  readonly until?: number;
  /** By the same keys as the defaults: `basic`, `usage`, `purposes`. Undefined removes one. */
  readonly extensions?: Readonly<Record<string, Buffer | undefined>>;
  /** Signed with another key under the same name. */
  readonly forged?: boolean;
}

export interface ListShape extends Pick<CertificateShape, 'hash' | 'from' | 'forged'> {
  /** Null: no date of the next update. */
  readonly until?: number | null;
  readonly revoked?: readonly string[];
  readonly extensions?: readonly Buffer[];
  /** No version and no extensions. */
  readonly version1?: boolean;
  readonly missing?: boolean;
}

export interface PkiShape {
  readonly root?: CertificateShape;
  readonly intermediate?: CertificateShape;
  readonly leaf?: CertificateShape;
  readonly rootList?: ListShape;
  readonly list?: ListShape;
  /** Default: both. */
  readonly trusted?: 'root' | 'intermediate';
  /** A second trusted certificate for the intermediate's name and key. */
  readonly renewed?: CertificateShape;
}

export interface Pki {
  readonly name: string;
  /** PEM. */
  readonly leaf: string;
  readonly intermediate: string;
  readonly intermediateKey: string;
  readonly trusted: string;
  readonly lists: string;
}

interface Party {
  readonly name: string;
  readonly type: KeyType;
  readonly keys: Keys;
}

const keyIdOf = ({ keys }: Party): Buffer => createHash('sha1').update(keyInfoOf(keys.publicKey)).digest();
const authorityKeyId = (issuer: Party): Buffer =>
  extension(oid('551d23'), sequence(element(0x80, keyIdOf(issuer))));
const signingKeys = (issuer: Party, forged = false): Keys =>
  forged ? keysOf('forger', issuer.type) : issuer.keys;

const certificate = (
  subject: Party,
  issuer: Party,
  defaults: CertificateShape,
  shape: CertificateShape = {},
): string => {
  const { serial = '01', from = -10, until = 10, hash = 'sha256', forged } = { ...defaults, ...shape };
  const content = sequence(
    hex('a003020102'),
    element(0x02, hex(serial)),
    algorithmOf(issuer.keys, hash),
    nameOf(issuer.name),
    sequence(time(from), time(until)),
    nameOf(subject.name),
    keyInfoOf(subject.keys.publicKey),
    element(
      0xa3,
      sequence(
        ...Object.values({ ...defaults.extensions, ...shape.extensions }).filter((one) => one !== undefined),
        extension(oid('551d0e'), element(0x04, keyIdOf(subject))),
        extension(oid('6086480186f842010d'), element(0x16, 'Puppet Server Internal Certificate')),
        authorityKeyId(issuer),
      ),
    ),
  );
  return signed('CERTIFICATE', content, signingKeys(issuer, forged), hash);
};

const keyCompromise = sequence(extension(oid('551d15'), hex('0a0101')));

const list = (issuer: Party, shape: ListShape = {}): string => {
  if (shape.missing === true) return '';
  const { from = -1, until = 10, hash = 'sha256', revoked = [], extensions: own = [], forged } = shape;
  const inVersion2 = (...parts: Buffer[]): Buffer[] => (shape.version1 === true ? [] : parts);
  const rest = Buffer.concat([time(from), ...inVersion2(keyCompromise)]);
  const entries = revoked.map((serial) => sequence(element(0x02, hex(serial)), rest));
  const content = sequence(
    ...inVersion2(hex('020101')),
    algorithmOf(issuer.keys, hash),
    nameOf(issuer.name),
    time(from),
    ...(until === null ? [] : [time(until)]),
    ...(entries.length === 0 ? [] : [sequence(Buffer.concat(entries))]),
    ...inVersion2(
      element(0xa0, sequence(authorityKeyId(issuer), extension(oid('551d14'), hex('020100')), ...own)),
    ),
  );
  return signed('X509 CRL', content, signingKeys(issuer, forged), hash);
};

export const serials = { intermediate: '02', leaf: '07' } as const;

export const makePki = (shape: PkiShape): Pki => {
  const party = (part: 'root' | 'intermediate' | 'leaf', usualName: string): Party => {
    const { name = usualName, key: type = 'p256' } = shape[part] ?? {};
    return { name, type, keys: keysOf(part, type) };
  };
  const root = party('root', 'Puppet Root CA: 0b8edb1028de72');
  const signer = party('intermediate', 'Puppet CA: puppet.example.com');
  const node = party('leaf', 'web1.example.com');
  const ofAuthority = { extensions: { basic: extensions.authority(), usage: extensions.usage(0x06) } };
  const ofNode = {
    basic: extensions.noAuthority,
    usage: extensions.usage(0xa0),
    purposes: extensions.purposes('server', 'client'),
    role: extension(oids.role, element(0x0c, 'web')),
  };
  const intermediate = certificate(
    signer,
    root,
    { ...ofAuthority, serial: serials.intermediate },
    shape.intermediate,
  );
  return {
    name: node.name,
    leaf: certificate(node, signer, { serial: serials.leaf, extensions: ofNode }, shape.leaf),
    intermediate,
    intermediateKey: signer.keys.privateKey.export({ type: 'pkcs8', format: 'pem' }),
    trusted: [
      shape.trusted === 'root' ? '' : intermediate,
      shape.renewed === undefined
        ? ''
        : certificate(signer, root, { ...ofAuthority, serial: '03' }, shape.renewed),
      shape.trusted === 'intermediate' ? '' : certificate(root, root, ofAuthority, shape.root),
    ].join(''),
    lists: list(signer, shape.list) + list(root, shape.rootList),
  };
};
