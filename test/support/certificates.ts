/** Certificate authorities and certificates for tests: P-256, valid for a day. */
import 'reflect-metadata';
import { webcrypto } from 'node:crypto';
import * as x509 from '@peculiar/x509';

const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;
const dayMs = 86_400_000;

export interface TestCa {
  readonly name: string;
  /** PEM. */
  readonly cert: string;
  readonly certificate: x509.X509Certificate;
  readonly keys: webcrypto.CryptoKeyPair;
}

export interface IssuedCertificate {
  /** PEM. */
  readonly cert: string;
  readonly key: string;
}

export interface IssueOptions {
  readonly cn: string;
  /** Host names and addresses that it may serve. */
  readonly server?: readonly string[];
  readonly client?: boolean;
  /** From how many days on it is valid, counted from now; for two days. */
  readonly fromDays?: number;
  /** Default: a P-256 key. */
  readonly rsaBits?: number;
  /** Puppet's extension. */
  readonly role?: string;
}

x509.cryptoProvider.set(webcrypto);

const makeKeys = (): Promise<webcrypto.CryptoKeyPair> =>
  webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify']);

const makeRsaKeys = (modulusLength: number): Promise<webcrypto.CryptoKeyPair> =>
  webcrypto.subtle.generateKey(
    { name: 'RSASSA-PKCS1-v1_5', modulusLength, publicExponent: new Uint8Array([1, 0, 1]), hash: 'SHA-256' },
    true,
    ['sign', 'verify'],
  );

const roleExtension = '1.3.6.1.4.1.34380.1.1.13';
/** UTF8String */
const derText = (text: string): Buffer => Buffer.from([0x0c, text.length, ...Buffer.from(text)]);

let serial = 0;
const nextSerial = (): string => {
  serial += 1;
  return serial.toString(16).padStart(8, '0');
};

const validity = (fromDays = -1): { notBefore: Date; notAfter: Date } => ({
  notBefore: new Date(Date.now() + fromDays * dayMs),
  notAfter: new Date(Date.now() + (fromDays + 2) * dayMs),
});

/** With `parent`, an intermediate CA. */
export const makeCa = async (name: string, parent?: TestCa): Promise<TestCa> => {
  const keys = await makeKeys();
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: nextSerial(),
    subject: `CN=${name}`,
    issuer: `CN=${parent?.name ?? name}`,
    ...validity(),
    signingAlgorithm: algorithm,
    publicKey: keys.publicKey,
    signingKey: (parent?.keys ?? keys).privateKey,
    extensions: [
      new x509.BasicConstraintsExtension(true, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
    ],
  });
  return { name, cert: certificate.toString('pem'), certificate, keys };
};

/** Default: neither server nor client is stated, so it may be used as both. */
export const issue = async (
  ca: TestCa,
  { cn, server, client, fromDays, rsaBits, role }: IssueOptions,
): Promise<IssuedCertificate> => {
  const keys = await (rsaBits === undefined ? makeKeys() : makeRsaKeys(rsaBits));
  const usages = [
    ...(server === undefined ? [] : [x509.ExtendedKeyUsage.serverAuth]),
    ...(client === true ? [x509.ExtendedKeyUsage.clientAuth] : []),
  ];
  const alternativeNames = (server ?? []).map((host) => ({
    type: /^[\d.]+$|:/.test(host) ? ('ip' as const) : ('dns' as const),
    value: host,
  }));
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: nextSerial(),
    subject: `CN=${cn}`,
    issuer: ca.certificate.subject,
    ...validity(fromDays),
    signingAlgorithm: algorithm,
    publicKey: keys.publicKey,
    signingKey: ca.keys.privateKey,
    extensions: [
      new x509.BasicConstraintsExtension(false),
      ...(usages.length === 0 ? [] : [new x509.ExtendedKeyUsageExtension(usages)]),
      ...(role === undefined ? [] : [new x509.Extension(roleExtension, false, derText(role))]),
      ...(alternativeNames.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(alternativeNames)]),
    ],
  });
  const pkcs8 = Buffer.from(await webcrypto.subtle.exportKey('pkcs8', keys.privateKey)).toString('base64');
  const lines = pkcs8.match(/.{1,64}/g) ?? [];
  return {
    cert: certificate.toString('pem'),
    key: `-----BEGIN PRIVATE KEY-----\n${lines.join('\n')}\n-----END PRIVATE KEY-----\n`,
  };
};
