/** Renews certificate revocation lists, as an authority's owner does. */
import 'reflect-metadata';
import { createPrivateKey } from 'node:crypto';
import * as x509 from '@peculiar/x509';
import { dayMs } from '../values/index.ts';
import { RevocationList } from '../certificates/index.ts';
import { validSignerOf } from './signer.ts';
import type { Credentials } from './signer.ts';

const crlNumberOid = '2.5.29.20';
const defaultDays = 30;

/** Increments a CRL number, which is a DER INTEGER: the tag 0x02, a length byte, and the big-endian digits. */
const nextNumber = (value: Buffer): Buffer => {
  const digits = value.subarray(2).toString('hex');
  const next = (BigInt(`0x0${digits}`) + 1n).toString(16);
  const bytes = Buffer.from(next.length % 2 === 0 ? next : `0${next}`, 'hex');
  // The first bit is the sign, so 0x80 is written as 00 80. DER forbids a leading zero byte in any other case.
  const looksNegative = bytes.readUInt8(0) >= 0x80;
  const content = looksNegative ? [0, ...bytes] : [...bytes];
  return Buffer.from([0x02, content.length, ...content]);
};

/** Reissues a list with the same entries and the same length of validity. `nowMs`: milliseconds since 1970. Throws like `validSignerOf`. */
export const renewRevocationList = async (
  authority: Credentials,
  old: string,
  nowMs: number,
): Promise<string> => {
  const signer = await validSignerOf(authority, nowMs);
  const oldList = new RevocationList(old);
  const validityMs = oldList.untilMs === undefined ? defaultDays * dayMs : oldList.untilMs - oldList.fromMs;
  const extensions = oldList.extensions.map(
    ({ oid, critical, value }) =>
      new x509.Extension(oid, critical, oid === crlNumberOid ? nextNumber(value) : value),
  );
  const emptyList = await x509.X509CrlGenerator.create({
    issuer: signer.name,
    thisUpdate: new Date(nowMs),
    nextUpdate: new Date(nowMs + validityMs),
    signingAlgorithm: signer.algorithm,
    signingKey: signer.key,
    extensions,
  });
  // Copy the entries without the X.509 library. It is slow for a long list, and loses the entries if a list has no `nextUpdate`.
  return new RevocationList(emptyList.toString('base64')).withEntriesOf(
    oldList,
    createPrivateKey(authority.privateKey),
  );
};
