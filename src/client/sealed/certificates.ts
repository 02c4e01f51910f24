/**
 * Validates a reader's certificate before a value is sealed (encrypted) for it. A reader is a node that may decrypt the value, and the
 * producer is this client. The certificate comes from a server, which is untrusted, so it is checked only against local files.
 *
 * A path is a chain of CAs (authorities), from a certificate's issuer upwards.
 */
import type { X509Certificate } from 'node:crypto';
import {
  authorityOf,
  certificateParts,
  certificatesIn,
  clientCertificateProblem,
  commonNamesOf,
  dnsNamesIn,
  extensionText,
  issuersOf,
  pathProblems,
  pathsFrom,
  permitsName,
  revocationListsIn,
  serialOf,
  validityOf,
} from '../../lib/certificates/index.ts';
import type {
  Authority,
  Path,
  PathProblem,
  RevocationList,
  RevokedSerials,
} from '../../lib/certificates/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { algorithmFor } from './envelopes.ts';

/** The producer's local copies of CA certificates and revocation lists. */
export interface Trust {
  /** The authorities of readers, as PEM. */
  readonly authorities: readonly string[];
  /** Their revocation lists, as PEM. */
  readonly lists: readonly string[];
}

/** Returns undefined if `read` throws. Any node can publish a malformed certificate, which must not prevent sealing for the others. */
const tryParse = <T>(read: () => T): T | undefined => {
  try {
    return read();
  } catch {
    return undefined;
  }
};

/**
 * The names by which a realm could identify the node: the common name and the DNS name, each only if there is exactly one. Several DNS
 * names are aliases, such as Puppet's `dns_alt_names`, and one of them may be the name of another node.
 */
export const namesIn = (certificate: X509Certificate): readonly string[] => {
  const dnsNames = tryParse(() => dnsNamesIn(certificateParts(certificate.raw).extensions)) ?? [];
  const unambiguous = [commonNamesOf(certificate), dnsNames].filter((names) => names.length === 1);
  return [...new Set(unambiguous.flat())];
};

/** The text of an extension; undefined if there is none, or if it is no text. */
export const extensionIn = (certificate: X509Certificate, oid: string): string | undefined => {
  const extension = tryParse(() => certificateParts(certificate.raw))?.extensions.find(
    (one) => one.oid === oid,
  );
  return extension && extensionText(extension);
};

const throwDamaged = (what: string): never => {
  throw new FuturestoreError(
    'CONFIGURATION_INVALID',
    `nothing was sealed: this producer's copy of ${what} is damaged: copy it again (the profile's readers_ca, or else the files of the CA that signed its certificate)`,
  );
};

/** Computes once for each object. */
const memoized = <K extends object, V>(compute: (key: K) => V): ((key: K) => V) => {
  const values = new WeakMap<K, V>();
  return (key) => {
    const value = values.get(key) ?? compute(key);
    values.set(key, value);
    return value;
  };
};

/** The parsed files. Both lookups verify signatures, and are memoized because a value can have thousands of readers. */
interface TrustStore {
  readonly pathsOf: (certificate: X509Certificate) => readonly Path[];
  /** The revocation lists that this CA has issued. */
  readonly listsOf: (authority: Authority) => readonly RevokedSerials[];
}

/** The issuer's name alone does not identify the CA, because a regenerated Puppet CA reuses its name and serial numbers. */
const isIssuedBy = (list: RevocationList, authority: X509Certificate): boolean => {
  if (!list.namesIssuer(authority)) return false;
  // If the signature cannot be checked, assume that it matches: skipping a reader is better than sealing for a revoked one.
  return list.isSignedBy(authority) ?? true;
};

const trustStoreOf = ({ authorities, lists }: Trust): TrustStore => {
  const trusted = tryParse(() => authorities.flatMap(certificatesIn)) ?? throwDamaged("its readers' CA");
  // The list's own expiry is ignored: an old local copy still shows which certificates are revoked.
  const withSerials = (list: RevocationList) => ({
    list,
    serials: new Set(list.serials()),
    untilMs: Infinity,
  });
  const parsedLists =
    tryParse(() => lists.flatMap(revocationListsIn).map(withSerials)) ?? throwDamaged('a revocation list');
  const pathsAbove = memoized((issuer: X509Certificate) => pathsFrom(authorityOf(issuer), trusted));
  return {
    pathsOf: memoized((certificate) => issuersOf(certificate, trusted).flatMap(pathsAbove)),
    listsOf: memoized(({ certificate }) => parsedLists.filter(({ list }) => isIssuedBy(list, certificate))),
  };
};

/** The last trust store. The files are read for each write, but rarely change. */
let cached: { readonly key: string; readonly store: TrustStore } | undefined;

const cachedTrustStore = (trust: Trust): TrustStore => {
  const key = [...trust.authorities, ...trust.lists].join('\n');
  if (cached?.key !== key) cached = { key, store: trustStoreOf(trust) };
  return cached.store;
};

/** Describes the problem. Undefined if it is tolerated, because it may only mean that the producer's local copies are old. */
const pathProblemText = (problem: PathProblem, path: Path): string | undefined => {
  const directIssuer = path[0];
  switch (problem.kind) {
    case 'expired':
    case 'not_valid_yet':
      return 'has expired, or is not valid yet';
    case 'authority_expired':
    case 'authority_not_valid_yet':
      return problem.authority === directIssuer
        ? "was signed by a CA whose certificate has expired: update this producer's copy of the CA certificate"
        : undefined;
    case 'revoked':
      // `authority` is the CA whose list has the revocation. A CA higher up has revoked the CA below it.
      return problem.authority === directIssuer ? 'is revoked' : 'was signed by a revoked CA';
    case 'list_missing':
    case 'out_of_scope':
    case 'list_expired':
      return undefined;
    default:
      return problem satisfies never;
  }
};

const problemOf = (
  certificate: X509Certificate,
  name: string,
  { pathsOf, listsOf }: TrustStore,
  nowMs: number,
): string | undefined => {
  // Verify the signature before parsing anything else of an untrusted certificate.
  const paths = pathsOf(certificate);
  if (paths.length === 0)
    return "was not signed by a CA that this producer trusts: if that CA signs your nodes' certificates, set readers_ca in the profile to its file";
  const names = namesIn(certificate);
  if (!names.includes(name))
    return `is for ${names.join(', ') || 'no name'}: a server or another client published it under the wrong name`;
  const leaf = { serial: serialOf(certificate), ...validityOf(certificate) };
  const problemsOn = (path: Path): readonly string[] => {
    const problems = pathProblems(leaf, path, nowMs, listsOf)
      .map((problem) => pathProblemText(problem, path))
      .filter((text) => text !== undefined);
    const isNamePermitted = path.every((authority) => permitsName(authority.certificate, name));
    if (!isNamePermitted)
      problems.push('is outside the name constraints of its CA: request one from a CA for that domain');
    return problems;
  };
  // One good path is enough: the files may hold an expired certificate of a CA beside the renewed one.
  const [bestPathProblems = []] = paths.map(problemsOn).sort((one, other) => one.length - other.length);
  if (bestPathProblems.length > 0) return bestPathProblems[0];
  const strengthOrUsageProblem = clientCertificateProblem(certificate, certificateParts(certificate.raw));
  if (strengthOrUsageProblem !== undefined) return strengthOrUsageProblem;
  if (algorithmFor(certificate.publicKey) === undefined)
    return 'has a key that can only sign: issue the node a certificate with an RSA, P-256, P-384 or P-521 key';
  return undefined;
};

/**
 * Why this is not the certificate of a reader with this name; undefined if it is. Completes "the certificate of NAME …". Throws only if
 * the producer's own files are damaged.
 */
export const certificateProblem = (
  certificate: X509Certificate,
  name: string,
  trust: Trust,
  nowMs: number,
): string | undefined => {
  const store = cachedTrustStore(trust);
  try {
    return problemOf(certificate, name, store, nowMs);
  } catch {
    return 'cannot be parsed: reissue it';
  }
};
