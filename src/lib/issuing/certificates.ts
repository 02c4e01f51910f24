/**
 * Makes certificate authorities, and issues and renews certificates. All new keys are P-256, since an RSA handshake
 * costs a server ten times as much.
 */
import 'reflect-metadata';
import { createHash, randomBytes, webcrypto } from 'node:crypto';
import { isIP } from 'node:net';
import * as x509 from '@peculiar/x509';
import { dayMs } from '../values/index.ts';
import { signerOf, validSignerOf } from './signer.ts';
import type { Credentials, Signer } from './signer.ts';

const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;

/** Authorities are valid for ten years. */
export const authorityDays = 3653;
/** Other certificates are valid for at most this long: strict TLS libraries accept no more from a private authority. */
export const leafDaysMax = 825;
/**
 * Certificates that are issued together expire two weeks apart, so that a forgotten renewal stops one server and not the
 * cluster.
 */
const expirySlots = 9;
const daysBetweenSlots = 14;
export const leafDaysMin = leafDaysMax - (expirySlots - 1) * daysBetweenSlots;
/** Server certificates are dated back by this, so that agents whose clock is behind accept a new one. */
const backdatedMs = 3600 * 1000;
/** X.520's upper bound of a common name. */
export const commonNameLengthMax = 64;

export interface LeafOptions {
  readonly commonName: string;
  /** Names and IP addresses of the server; empty for a client. */
  readonly hosts: readonly string[];
  readonly server: boolean;
  readonly client: boolean;
}

/** 16 random bytes. The first digit 4 keeps the number positive and its length constant, as RFC 5280 requires. */
const randomSerial = (): string => `4${randomBytes(16).toString('hex').slice(1)}`;

/** As an object, not as text, so that special characters in the name cannot add another attribute. */
const distinguishedName = (commonName: string): x509.Name => new x509.Name([{ CN: [commonName] }]);

const newKeys = () => webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify']);

const privateKeyPem = async (key: webcrypto.CryptoKey): Promise<string> =>
  x509.PemConverter.encode(await webcrypto.subtle.exportKey('pkcs8', key), 'PRIVATE KEY') + '\n';

/**
 * How many days a certificate with this name is valid. Servers 1 to 9 each have their own expiry slot. Other names get one by their hash.
 */
export const leafDays = (commonName: string): number => {
  const number = /^server-([0-9]{1,9})$/.exec(commonName)?.[1];
  const slot =
    number === undefined
      ? createHash('sha256').update(commonName).digest().readUInt32BE()
      : Number(number) - 1;
  return leafDaysMax - daysBetweenSlots * (Math.max(0, slot) % expirySlots);
};

/** A new authority, which cannot sign other authorities. `nowMs`: milliseconds since 1970. */
export const createAuthority = async (commonName: string, nowMs: number): Promise<Credentials> => {
  x509.cryptoProvider.set(webcrypto);
  const keys = await newKeys();
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    serialNumber: randomSerial(),
    name: distinguishedName(commonName),
    notBefore: new Date(nowMs - backdatedMs),
    notAfter: new Date(nowMs + authorityDays * dayMs),
    signingAlgorithm: algorithm,
    keys,
    extensions: [
      new x509.BasicConstraintsExtension(/* ca */ true, /* pathLength */ 0, /* critical */ true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return {
    certificate: `${certificate.toString('pem')}\n`,
    privateKey: await privateKeyPem(keys.privateKey),
  };
};

interface Subject {
  readonly name: x509.Name;
  readonly publicKey: x509.PublicKey;
  readonly days: number;
  /** Client certificates are not dated back. Servers allow for differing clocks, and revocations go by the time of issue. */
  readonly backdated: boolean;
  /** All but the identifier of the authority's key. */
  readonly extensions: readonly x509.Extension[];
}

/** No certificate outlives its authority: afterwards it would only seem to be valid. */
const sign = async (signer: Signer, subject: Subject, nowMs: number): Promise<string> => {
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: randomSerial(),
    subject: subject.name,
    issuer: signer.name,
    notBefore: new Date(nowMs - (subject.backdated ? backdatedMs : 0)),
    notAfter: new Date(Math.min(nowMs + subject.days * dayMs, signer.expiresAtMs)),
    signingAlgorithm: signer.algorithm,
    signingKey: signer.key,
    publicKey: subject.publicKey,
    extensions: [...subject.extensions, signer.keyIdentifier],
  });
  return `${certificate.toString('pem')}\n`;
};

const extendedUsages = (options: LeafOptions): x509.ExtendedKeyUsage[] => [
  ...(options.server ? [x509.ExtendedKeyUsage.serverAuth] : []),
  ...(options.client ? [x509.ExtendedKeyUsage.clientAuth] : []),
];

const alternativeName = (host: string): x509.JsonGeneralName => ({
  type: isIP(host) === 0 ? 'dns' : 'ip',
  value: host,
});

/** Makes a new key and its certificate. `nowMs`: milliseconds since 1970. Throws like `signerOf`. */
export const issueLeaf = async (
  authority: Credentials,
  options: LeafOptions,
  nowMs: number,
): Promise<Credentials> => {
  const signer = await validSignerOf(authority, nowMs);
  const keys = await newKeys();
  const alternativeNames = options.hosts.map((host) => alternativeName(host));
  const subject: Subject = {
    name: distinguishedName(options.commonName),
    publicKey: await x509.PublicKey.create(keys.publicKey),
    days: leafDays(options.commonName),
    backdated: options.server,
    extensions: [
      new x509.BasicConstraintsExtension(/* ca */ false, undefined, /* critical */ true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension(extendedUsages(options)),
      ...(alternativeNames.length > 0 ? [new x509.SubjectAlternativeNameExtension(alternativeNames)] : []),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  };
  return {
    certificate: await sign(signer, subject, nowMs),
    privateKey: await privateKeyPem(keys.privateKey),
  };
};

export interface Renewal {
  /** Further names and IP addresses. */
  readonly hosts: readonly string[];
  /** Makes a new key. Otherwise the certificate is for the same key, and only the certificate has to be copied. */
  readonly newKey: boolean;
}

export interface Renewed {
  readonly certificate: string;
  /** Undefined if the key stays. */
  readonly privateKey: string | undefined;
}

const subjectKeyIdentifier = '2.5.29.14';
const subjectAlternativeName = '2.5.29.17';
const authorityKeyIdentifier = '2.5.29.35';

const extensionsWithout = (certificate: x509.X509Certificate, types: readonly string[]): x509.Extension[] =>
  certificate.extensions.filter(({ type }) => !types.includes(type));

/** The subject's alternative names of every type. `certificate`: PEM. */
export const alternativeNamesOf = (certificate: string): string[] =>
  new x509.X509Certificate(certificate)
    .getExtension(x509.SubjectAlternativeNameExtension)
    ?.names.items.map(({ value }) => value) ?? [];

/** The old names, followed by the new ones. */
const withAlternativeNames = (old: x509.X509Certificate, hosts: readonly string[]): x509.Extension[] => {
  const extension = old.getExtension(x509.SubjectAlternativeNameExtension);
  const names = extension?.names.toJSON() ?? [];
  const added = hosts
    .map((host) => alternativeName(host))
    .filter(({ type, value }) => !names.some((name) => name.type === type && name.value === value));
  if (added.length === 0) return extension === null ? [] : [extension];
  return [new x509.SubjectAlternativeNameExtension([...names, ...added])];
};

/**
 * Reissues a certificate (PEM) with a new validity period, and the same subject, names and extensions. `nowMs`: milliseconds since
 * 1970. Throws like `validSignerOf`.
 */
export const renewLeaf = async (
  authority: Credentials,
  old: string,
  { hosts, newKey }: Renewal,
  nowMs: number,
): Promise<Renewed> => {
  const signer = await validSignerOf(authority, nowMs);
  const before = new x509.X509Certificate(old);
  const keys = newKey ? await newKeys() : undefined;
  const publicKey = keys === undefined ? before.publicKey : await x509.PublicKey.create(keys.publicKey);
  const usages = before.getExtension(x509.ExtendedKeyUsageExtension)?.usages ?? [];
  const subject: Subject = {
    name: before.subjectName,
    publicKey,
    days: leafDays(before.subjectName.getField('CN')[0] ?? ''),
    backdated: usages.includes(x509.ExtendedKeyUsage.serverAuth),
    extensions: [
      ...extensionsWithout(before, [subjectAlternativeName, subjectKeyIdentifier, authorityKeyIdentifier]),
      ...withAlternativeNames(before, hosts),
      await x509.SubjectKeyIdentifierExtension.create(publicKey),
    ],
  };
  return {
    certificate: await sign(signer, subject, nowMs),
    privateKey: keys && (await privateKeyPem(keys.privateKey)),
  };
};

/** Another certificate (PEM) for the same key and name: what the authority has signed stays valid. */
export const renewAuthority = async (authority: Credentials, nowMs: number): Promise<string> => {
  const signer = await signerOf(authority);
  const before = new x509.X509Certificate(authority.certificate);
  const subject: Subject = {
    name: before.subjectName,
    publicKey: before.publicKey,
    days: authorityDays,
    backdated: true,
    extensions: extensionsWithout(before, [authorityKeyIdentifier]),
  };
  // The authority signs itself, so its old expiry must not limit the new one.
  return sign({ ...signer, expiresAtMs: Infinity }, subject, nowMs);
};
