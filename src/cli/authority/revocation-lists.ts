/** Reads and renews certificate revocation lists, as an authority's owner does. Servers read lists in the room gateway. */
import 'reflect-metadata';
import { webcrypto } from 'node:crypto';
import * as x509 from '@peculiar/x509';
import { validSignerOf } from './signer.ts';
import type { Credentials } from './signer.ts';

/** Enough for about 20,000 certificates, as at a server. */
const parseOptions = { berOptions: { maxNodes: 100_000 } };
const crlNumber = '2.5.29.20';
const defaultDays = 30;
const dayMs = 24 * 3600 * 1000;

/** Throws if the text is no list. */
export const parseRevocationList = (pem: string): x509.X509Crl => new x509.X509Crl(pem, parseOptions);

/** The number of a list grows with each one. Its value is an INTEGER in DER. */
const nextNumber = (extension: x509.Extension): x509.Extension => {
  const digits = Buffer.from(extension.value).subarray(2).toString('hex');
  const next = (BigInt(`0x0${digits}`) + 1n).toString(16);
  // The first bit is the sign.
  const bytes = Buffer.from(next.length % 2 === 0 ? `00${next}` : `0${next}`, 'hex');
  const least = bytes[0] === 0 && (bytes[1] ?? 0x80) < 0x80 ? bytes.subarray(1) : bytes;
  return new x509.Extension(crlNumber, extension.critical, Buffer.from([0x02, least.length, ...least]));
};

/** The same list from now on, for as long as the old one. `nowMs`: milliseconds since 1970. Throws like `validSignerOf`. */
export const renewRevocationList = async (
  authority: Credentials,
  old: string,
  nowMs: number,
): Promise<string> => {
  const signer = await validSignerOf(authority, nowMs);
  const before = parseRevocationList(old);
  const fromMs = before.thisUpdate.getTime();
  const lengthMs = (before.nextUpdate?.getTime() ?? fromMs + defaultDays * dayMs) - fromMs;
  const list = await x509.X509CrlGenerator.create({
    issuer: signer.name,
    thisUpdate: new Date(nowMs),
    nextUpdate: new Date(nowMs + lengthMs),
    signingAlgorithm: signer.algorithm,
    signingKey: signer.key,
    // The library copies the extensions of its own entries, reasons among them.
    entries: [...before.entries] as x509.X509CrlEntryParams[],
    extensions: before.extensions.map((one) => (one.type === crlNumber ? nextNumber(one) : one)),
  });
  return `${x509.PemConverter.encode(list.rawData, 'X509 CRL')}\n`;
};

/** Whether the authority (PEM) has signed the list. */
export const hasSigned = async (certificate: string, list: x509.X509Crl): Promise<boolean> => {
  try {
    return await list.verify({ publicKey: new x509.X509Certificate(certificate) }, webcrypto);
  } catch {
    // The key is of another kind than the signature.
    return false;
  }
};
