/** Checks certificates, private keys, revocation lists, tokens and key sets. The results contain no secrets. */
import { createPrivateKey } from 'node:crypto';
import { statSync } from 'node:fs';
import { decodeJwt } from 'jose';
import { isoTime } from '../../../lib/values/index.ts';
import { checkRealms } from '../../../store/index.ts';
import { readTokenText } from '../../../lib/text/index.ts';
import { FuturestoreError } from '../../../protocol/index.ts';
import type { FoundCredential } from '../../access/certificate-inventory.ts';
import { findCredentials } from '../../access/certificate-inventory.ts';
import { validityState } from '../../../lib/certificates/index.ts';
import { shellWord } from '../../command/output.ts';
import { staleListProblem } from '../../daemons/stale-lists.ts';
import { readBytes, readPemFile, readText } from '../../daemons/server-files.ts';
import type { FileToCheck, Findings, FoundTable } from './findings.ts';
import { isSpareAuthority } from './spare-authorities.ts';

const invalid = (message: string, cause?: unknown): FuturestoreError =>
  new FuturestoreError('CONFIGURATION_INVALID', message, { cause });

/** The certificates and revocation lists in these files, earliest expiry first. */
export const credentialsIn = async (files: readonly string[]): Promise<readonly FoundCredential[]> => {
  const { found, problems } = await findCredentials(files);
  const [problem] = problems;
  if (problem !== undefined) throw invalid(problem);
  return found;
};

export const credentialTable = (found: readonly FoundCredential[]): FoundTable => ({
  headings: ['CERTIFICATE OF', 'ROLE', 'NAMES', 'ISSUER', 'VALID UNTIL', 'FILE'],
  rows: found.map(({ name, role, names, issuer, untilMs, files }) => [
    name,
    role,
    names.join(', ') || '-',
    issuer,
    isoTime(untilMs),
    files.join(', '),
  ]),
});

/** Returns warnings for credentials that expire soon. Throws CONFIGURATION_INVALID for one that is needed and not valid now. */
export const expiryWarnings = (found: readonly FoundCredential[], nowMs: number): string[] =>
  found.flatMap((credential) => {
    const { name, role, fromMs, untilMs, files } = credential;
    const what = role === 'revocation list' ? 'the revocation list' : 'the certificate';
    const state = validityState(credential, nowMs);
    if (isSpareAuthority(credential, found, nowMs))
      return state === 'expired'
        ? [`${files[0]}: the CA ${name} expired at ${isoTime(untilMs)}: remove it from the file`]
        : [`${files[0]}: the CA ${name} is not valid before ${isoTime(fromMs)}`];
    if (state === 'expired')
      throw invalid(`${files[0]}: ${what} of ${name} expired at ${isoTime(untilMs)}: renew it`);
    if (state === 'not valid yet')
      throw invalid(
        `${files[0]}: ${what} of ${name} is not valid before ${isoTime(fromMs)}: check the clock`,
      );
    if (state === 'ends soon') return [`${what} of ${name} expires soon, at ${isoTime(untilMs)}: renew it`];
    const stale = staleListProblem(files[0] ?? '', credential, nowMs);
    return stale === undefined ? [] : [`${what} of ${name} ${stale}`];
  });

const credentialFindings = async (what: string, { file, nowMs }: FileToCheck): Promise<Findings> => {
  const found = await credentialsIn([file]);
  return {
    what,
    tables: [credentialTable(found)],
    warnings: expiryWarnings(found, nowMs),
    data: { certificates: found },
  };
};

export const checkCertificate = (target: FileToCheck): Promise<Findings> => {
  readPemFile(target.file, 'the certificate', 'certificate');
  return credentialFindings('a certificate', target);
};

export const checkRevocationList = (target: FileToCheck): Promise<Findings> => {
  readPemFile(target.file, 'the revocation list', 'revocation list');
  return credentialFindings('a revocation list', target);
};

const worldReadableWarnings = (file: string): string[] =>
  (statSync(file).mode & 0o004) === 0
    ? []
    : [`every user on this machine can read ${file}: run chmod o-r ${shellWord(file)}`];

export const checkPrivateKey = ({ file }: FileToCheck): Findings => {
  const pem = readPemFile(file, 'the private key', 'private key');
  let type: string;
  try {
    const { asymmetricKeyType = 'unknown', asymmetricKeyDetails } = createPrivateKey(pem);
    type = [asymmetricKeyType, asymmetricKeyDetails?.namedCurve, asymmetricKeyDetails?.modulusLength]
      .filter((part) => part !== undefined)
      .join(' ');
  } catch (error) {
    throw invalid(`the private key ${file} is damaged: copy it again`, error);
  }
  return {
    what: 'a private key',
    tables: [{ headings: ['KIND'], rows: [[type]] }],
    warnings: worldReadableWarnings(file),
    data: { type },
  };
};

/** Decodes a token's claims without verifying its signature. Throws CONFIGURATION_INVALID. */
export const tokenClaims = (file: string, nowMs: number): Readonly<Record<string, string>> => {
  const bytes = readBytes(file, 'the token');
  let claims: ReturnType<typeof decodeJwt>;
  try {
    claims = decodeJwt(readTokenText(bytes));
  } catch (error) {
    // `readTokenText` throws plain Errors that are written for users. The JWT library throws subclasses.
    const hasUserMessage = error instanceof Error && error.constructor === Error;
    throw invalid(
      `the token ${file} ${hasUserMessage ? error.message : 'cannot be read: get a new one'}`,
      error,
    );
  }
  const { iss = 'none', aud = 'none', sub = 'none', exp } = claims;
  if (exp === undefined) throw invalid(`the token ${file} has no expiry time (exp), so no server accepts it`);
  if (exp * 1000 <= nowMs)
    throw invalid(`the token ${file} expired at ${isoTime(exp * 1000)}: get a new one`);
  return { issuer: iss, audience: [aud].flat().join(', '), subject: sub, 'valid until': isoTime(exp * 1000) };
};

export const checkToken = ({ file, nowMs }: FileToCheck): Findings => {
  const claims = tokenClaims(file, nowMs);
  return {
    what: 'a token',
    tables: [{ headings: ['CLAIM', 'VALUE'], rows: Object.entries(claims) }],
    warnings: worldReadableWarnings(file),
    data: { claims },
  };
};

export const checkKeySet = ({ file }: FileToCheck): Findings => {
  const keys = readText(file, 'the key set');
  try {
    // Only the keys matter here. The other settings are those of a realm that would use them.
    const jwt = { issuer: 'any', audience: 'any', algorithms: ['ES256'], keys, identity: 'sub' };
    checkRealms({ any: { jwt } });
  } catch (error) {
    if (!(error instanceof FuturestoreError)) throw error;
    throw invalid(`${file}: ${error.message.replace(/^realm any: /, '')}`, error);
  }
  const { keys: list } = JSON.parse(keys) as {
    readonly keys: readonly Readonly<Record<string, string | undefined>>[];
  };
  const shown = list.map(({ kid, kty, crv, alg, use }) => ({ kid, kty, crv, alg, use }));
  return {
    what: 'a set of public keys',
    tables: [
      {
        headings: ['ID', 'TYPE', 'ALGORITHM'],
        rows: shown.map(({ kid, kty, crv, alg }) => [
          kid ?? '-',
          [kty, crv].filter((part) => part !== undefined).join(' '),
          alg ?? '-',
        ]),
      },
    ],
    warnings: [],
    data: { keys: shown },
  };
};
