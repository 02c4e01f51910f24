/** Reads a file of revocation lists. Each list is verified with the key of a pinned authority. */
import 'reflect-metadata';
import { webcrypto } from 'node:crypto';
import * as x509 from '@peculiar/x509';
import { readPemText, skewMs } from '../../../protocol/index.ts';
import { serialOf } from './certificates.ts';
import type { RevocationList } from './revocation-lists.ts';

const listPattern = /-----BEGIN[^]*?-----END X509 CRL-----/g;
/** Some ten thousand certificates. */
const charactersMax = 4 * 1024 * 1024;

/** Enough for about 20,000 certificates, which take 0.1 to 0.8 ms each. By default the library stops at 2,500. */
const parseOptions = { berOptions: { maxNodes: 100_000 } };

const crlNumber = '2.5.29.20';
const authorityKeyIdentifier = '2.5.29.35';

/** As plain data, so that it can be sent to another thread. */
interface PinnedAuthority {
  readonly fingerprint: string;
  /** As DER. */
  readonly certificate: Uint8Array;
}

export interface ListReading {
  readonly text: string;
  /** The name of the file, for errors. */
  readonly source: string;
  readonly authorities: readonly PinnedAuthority[];
  readonly wallMs: number;
}

/**
 * Reads a file with one or several lists, and returns them by the fingerprint of their authority. Throws an Error if
 * any of them cannot be used. Lists of authorities that are not pinned are ignored.
 */
export const parseRevocationLists = async ({
  text,
  source,
  authorities,
  wallMs,
}: ListReading): Promise<ReadonlyMap<string, RevocationList>> => {
  if (text.length > charactersMax)
    throw new Error(`${source} has ${text.length} characters, at most ${charactersMax} are read`);
  const blocks = pemOf(text, source).match(listPattern) ?? [];
  const pinned = authorities.map(({ fingerprint, certificate }) => ({
    fingerprint,
    certificate: new x509.X509Certificate(certificate),
  }));
  const lists = new Map<string, RevocationList>();
  for (const block of blocks) {
    const list = parseBlock(block, source);
    const named = pinned.filter(({ certificate }) => certificate.subject === list.issuer);
    if (named.length === 0) continue;
    const fingerprint = await signerOf(list, named);
    if (fingerprint === undefined) {
      const of = JSON.stringify(list.issuer);
      throw new Error(`${source}: the list of ${of} was not signed by the pinned authority of that name`);
    }
    const made = checked(list, source, wallMs);
    const known = lists.get(fingerprint);
    if (known === undefined || known.fromMs < made.fromMs) lists.set(fingerprint, made);
  }
  if (lists.size === 0) throw new Error(`${source} has no list of an authority that the realm pins`);
  return lists;
};

const pemOf = (text: string, source: string): string => {
  try {
    return readPemText(text, 'revocation list');
  } catch (error) {
    throw new Error(`${source} ${error instanceof Error ? error.message : String(error)}`, { cause: error });
  }
};

const parseBlock = (block: string, source: string): x509.X509Crl => {
  try {
    return new x509.X509Crl(block, parseOptions);
  } catch (error) {
    throw new Error(`${source}: a list cannot be read`, { cause: error });
  }
};

const checked = (list: x509.X509Crl, source: string, wallMs: number): RevocationList => {
  const of = JSON.stringify(list.issuer);
  for (const { type, critical } of list.extensions) {
    if (critical && type !== crlNumber && type !== authorityKeyIdentifier)
      throw new Error(`${source}: the list of ${of} is a partial one (critical extension ${type})`);
  }
  const fromMs = list.thisUpdate.getTime();
  const untilMs = list.nextUpdate?.getTime();
  if (untilMs === undefined) throw new Error(`${source}: the list of ${of} has no date of its next update`);
  if (fromMs > wallMs + skewMs)
    throw new Error(
      `${source}: the list of ${of} is dated ${list.thisUpdate.toISOString()}, in the future: check the clocks`,
    );
  if (untilMs <= wallMs)
    throw new Error(`${source}: the list of ${of} expired at ${new Date(untilMs).toISOString()}`);
  return {
    serials: new Set(list.entries.map(({ serialNumber }) => serialOf(serialNumber))),
    fromMs,
    untilMs,
  };
};

/** The fingerprint of the authority that signed the list; undefined if none of them did. */
const signerOf = async (
  list: x509.X509Crl,
  authorities: readonly { readonly fingerprint: string; readonly certificate: x509.X509Certificate }[],
): Promise<string | undefined> => {
  for (const { fingerprint, certificate } of authorities) {
    try {
      if (await list.verify({ publicKey: certificate }, webcrypto)) return fingerprint;
    } catch {
      // The key is of another kind than the signature.
    }
  }
  return undefined;
};
