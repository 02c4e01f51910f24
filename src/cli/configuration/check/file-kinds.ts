/** Detects a file's kind from its content, even if the file has errors. */
import { closeSync, openSync, readSync } from 'node:fs';
import { isDer } from '../../../lib/certificates/index.ts';
import { decodeTextFile, encodingProblem } from '../../../lib/text/index.ts';
import { FuturestoreError } from '../../../protocol/index.ts';
import { UsageError } from '../../command/exit-codes.ts';
import type { FileKind } from './findings.ts';
import { fileKinds } from './findings.ts';

/** The names at the top of each kind of YAML file. */
const topLevelKeys: readonly (readonly [FileKind, RegExp])[] = [
  ['server', /^["']?(cluster|member|data|agents|peers|admin|policy|election_timeout|log)["']?\s*:/gm],
  ['console', /^["']?(url|listen|tls|servers|session|oidc|ldap|ci|roles)["']?\s*:/gm],
  ['profile', /^["']?(endpoints|ca|cert|key|token_file|relay)["']?\s*:/gm],
  ['policy', /^["']?(realms|policies|bindings)["']?\s*:/gm],
];

/** The kind of YAML file that has the most matching top-level keys. */
const likeliestYamlKind = (text: string): FileKind | undefined => {
  const [best] = topLevelKeys
    .map(([kind, names]) => ({ kind, matchCount: new Set(text.match(names)).size }))
    .sort((a, b) => b.matchCount - a.matchCount);
  return best !== undefined && best.matchCount > 0 ? best.kind : undefined;
};

const hasTopLevelKey = (text: string, name: string): boolean =>
  new RegExp(`^["']?${name}["']?\\s*:`, 'm').test(text);

/** A PEM file can have several kinds of blocks. One with a private key is treated as a key. */
const kindOfPem = (text: string): FileKind | undefined => {
  if (/-----BEGIN [A-Z ]*PRIVATE KEY/.test(text)) return 'private-key';
  if (/^\s*-----BEGIN X509 CRL/m.test(text)) return 'revocation-list';
  const startsWithAnyBlock = /^\s*-----BEGIN /.test(text);
  const hasCertificateBlock = /^-----BEGIN CERT/m.test(text);
  return startsWithAnyBlock || hasCertificateBlock ? 'certificate' : undefined;
};

/** A JSON Web Token such as `eyJhbGc.eyJzdWI.…`, also in quotes or after `Bearer`. */
const tokenStart = /^(["']|Bearer\s+)?ey[\w-]+\.[\w-]+\./i;
/** A JSON Web Key Set: `{ "keys": …`. */
const keySetStart = /^\{\s*"keys"/;
/** An item in a YAML list of test cases for policies, such as `- as: …` or `- { verb: …`. */
const expectationItem = /^-\s+\{?\s*(as|verb|on|expect|variables)\s*:/m;

const kindOfText = (text: string): FileKind | undefined => {
  // Test for a console's settings and a profile before PEM files, because both can contain PEM blocks.
  if (hasTopLevelKey(text, 'url') && hasTopLevelKey(text, 'roles')) return 'console';
  if (hasTopLevelKey(text, 'endpoints') && text.includes('-----BEGIN')) return 'profile';
  const pemKind = kindOfPem(text);
  if (pemKind !== undefined) return pemKind;
  const trimmed = text.trim();
  // Petri nets are the only XML files.
  if (trimmed.startsWith('<')) return 'net';
  if (tokenStart.test(trimmed)) return 'token';
  if (keySetStart.test(trimmed)) return 'key-set';
  if (expectationItem.test(text)) return 'expectations';
  return likeliestYamlKind(text);
};

const isGzip = (bytes: Uint8Array): boolean => bytes[0] === 0x1f && bytes[1] === 0x8b;

/** A plain snapshot, and an encrypted one. */
const snapshotBeginnings = ['futurestore snapshot', 'age-encryption.org/v1'];
/** All kinds are recognised by their first lines, and a snapshot can be larger than the memory. */
const beginningBytes = 256 * 1024;

const beginningOf = (file: string): Uint8Array => {
  try {
    const descriptor = openSync(file, 'r');
    try {
      const bytes = Buffer.alloc(beginningBytes);
      return bytes.subarray(0, readSync(descriptor, bytes, 0, beginningBytes, 0));
    } finally {
      closeSync(descriptor);
    }
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? String(error.code) : String(error);
    const why =
      { ENOENT: 'it does not exist', EISDIR: 'it is a directory', EACCES: 'permission denied' }[code] ?? code;
    throw new FuturestoreError('CONFIGURATION_INVALID', `cannot read ${file}: ${why}`, { cause: error });
  }
};

/** Throws CONFIGURATION_INVALID if the file cannot be read, and a UsageError if its kind is not recognised. */
export const recognise = (file: string): FileKind => {
  const bytes = beginningOf(file);
  if (isGzip(bytes))
    throw new FuturestoreError('CONFIGURATION_INVALID', `${file} is compressed: unpack it with gunzip`);
  if (bytes.length === 0) throw new FuturestoreError('CONFIGURATION_INVALID', `${file} is empty`);
  const firstCharacters = Buffer.from(bytes.subarray(0, 64)).toString('latin1');
  if (snapshotBeginnings.some((beginning) => firstCharacters.startsWith(beginning))) return 'snapshot';
  if (isDer(bytes)) return 'certificate';
  // Decoding fails if the encoding is wrong, or the last character was cut off. Latin-1 is good enough to detect the kind, and the check of
  // the whole file reports a wrong encoding later.
  const text = decodeTextFile(bytes) ?? Buffer.from(bytes).toString('latin1');
  const kind = kindOfText(text);
  if (kind !== undefined) return kind;
  if (/^steps\s*:/m.test(text))
    throw new UsageError(`${file} is a plan: check it with futurestore plan check`);
  if (bytes.includes(0) && decodeTextFile(bytes) === undefined)
    throw new FuturestoreError('CONFIGURATION_INVALID', `${file} ${encodingProblem(bytes)}`);
  throw new UsageError(`cannot detect the kind of ${file}: specify it with --kind (${fileKinds.join(', ')})`);
};
