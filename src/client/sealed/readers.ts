/** Finds the certificates of readers. Their relays put them into the store, and `certificates.ts` decides whether they count. */
import { X509Certificate } from 'node:crypto';
import { FuturestoreError } from '../../protocol/index.ts';
import type { Future } from '../../protocol/index.ts';
import { certificateKey, nodeOfKey } from '../../protocol/keys/index.ts';
import { isSegment, parseVariableSource } from '../../protocol/scopes/index.ts';
import { certificateProblem, extensionIn } from './certificates.ts';
import type { Trust } from './certificates.ts';
import { readersText } from './envelopes.ts';
import type { Reader } from './envelopes.ts';

export interface CertificateSource {
  get(key: string): Promise<Future | undefined>;
  /** With their values. */
  list(pattern: string): Promise<readonly Future[]>;
}

/** Either a name, or what a certificate has to say: `role=web`. */
type Chosen =
  { readonly name: string } | { readonly text: string; readonly oid: string; readonly value: string };

const invalid = (message: string): FuturestoreError => new FuturestoreError('INVALID_ARGUMENT', message);

const chosenBy = (text: string): Chosen => {
  const at = text.indexOf('=');
  if (at < 0) {
    if (isSegment(text)) return { name: text };
    throw invalid(
      `${JSON.stringify(text)} is not a valid reader: use a node name, or a certificate extension such as role=web`,
    );
  }
  const [name, value] = [text.slice(0, at), text.slice(at + 1)];
  const source = [`extension:${name}`, `extension:pp_${name}`, `oid:${name}`]
    .map(parseVariableSource)
    .find((one) => one?.kind === 'extension');
  if (source?.kind === 'extension' && value !== '') return { text, oid: source.oid, value };
  throw invalid(
    `${JSON.stringify(text)} is not a valid reader selector: use the name or OID of a Puppet certificate extension, such as role=web`,
  );
};

/** To read a certificate takes twenty times as long as this, and a large site has thousands that say something else. */
const mightSay = ({ value }: Future, text: string): boolean => {
  const pem = Buffer.from(value ?? []).toString('latin1');
  return Buffer.from(pem.replaceAll(/-----[^-]+-----/g, ''), 'base64').includes(text);
};

interface Found {
  readonly name: string;
  readonly certificate: X509Certificate;
}

/** A producer seals again and again for the same nodes. */
const known = new Map<string, X509Certificate>();
const knownMax = 1_000;

const parsed = (pem: string): X509Certificate => {
  const certificate = known.get(pem) ?? new X509Certificate(pem);
  if (known.size >= knownMax) known.clear();
  known.set(pem, certificate);
  return certificate;
};

/** Undefined: there is none, or nobody can read it. */
const certificateIn = ({ key, state, value }: Future): Found | undefined => {
  if (state !== 'resolved' || value === undefined) return undefined;
  try {
    return { name: nodeOfKey(key) ?? '', certificate: parsed(Buffer.from(value).toString()) };
  } catch {
    return undefined;
  }
};

const problemOf = ({ name, certificate }: Found, trust: Trust): string | undefined =>
  certificateProblem(certificate, name, trust, Date.now());

/** Some problems are different for each node, and a role can have thousands. */
const problemsMax = 5;

/** Nodes with the same problem are named together. */
const problemsText = (all: readonly Found[], trust: Trust): string => {
  const names = new Map<string, string[]>();
  for (const found of all) {
    const problem = problemOf(found, trust) ?? '';
    names.set(problem, [...(names.get(problem) ?? []), found.name]);
  }
  return [...names]
    .slice(0, problemsMax)
    .map(([problem, nodes]) => `the certificate of ${readersText(nodes)} ${problem}`)
    .join('; ');
};

const readerOf = ({ name, certificate }: Found): Reader => ({ name, key: certificate.publicKey });

/** All readers that these names and choices mean, each once. A named reader without a valid certificate is an error. */
export const findReaders = async (
  texts: readonly string[],
  trust: Trust,
  source: CertificateSource,
): Promise<readonly Reader[]> => {
  const chosen = texts.map(chosenBy);
  if (chosen.length === 0) throw invalid('a sealed value needs readers: name at least one');
  if (trust.authorities.length === 0)
    throw new FuturestoreError(
      'CONFIGURATION_INVALID',
      "this producer has no copy of the CA that signs its readers' certificates: set readers_ca in the profile",
    );
  const readers = new Map<string, Reader>();
  const problems: string[] = [];
  const missing: string[] = [];
  const named = chosen.flatMap((one) => ('name' in one ? one.name : []));
  const futures = await Promise.all(named.map((name) => source.get(certificateKey(name))));
  for (const [at, name] of named.entries()) {
    const future = futures[at];
    const found = future && certificateIn(future);
    const problem = found && problemOf(found, trust);
    if (found === undefined) missing.push(name);
    else if (problem === undefined) readers.set(name, readerOf(found));
    else problems.push(`the certificate of ${name} ${problem}`);
  }
  const rules = chosen.flatMap((one) => ('name' in one ? [] : one));
  const all = rules.length === 0 ? [] : await source.list(certificateKey('*'));
  for (const { text, oid, value } of rules) {
    const matching = all
      .filter((future) => mightSay(future, value))
      .flatMap((future) => certificateIn(future) ?? [])
      .filter(({ certificate }) => extensionIn(certificate, oid) === value);
    // One that has expired or was revoked belongs to a node that is gone. It must not stop the others.
    const valid = matching.filter((found) => problemOf(found, trust) === undefined);
    for (const found of valid) readers.set(found.name, readerOf(found));
    if (valid.length === 0)
      problems.push(
        matching.length === 0
          ? `no certificate in the store matches ${text}`
          : `no valid certificate matches ${text}: ${problemsText(matching, trust)}`,
      );
  }
  if (missing.length > 0)
    problems.push(
      `the certificate of ${readersText(missing)} is not in the store: the node's relay must be running, and at least as new as this program (older policies need futurestore acl upgrade)`,
    );
  if (problems.length > 0) throw new FuturestoreError('SEALED', `nothing was sealed: ${problems.join('; ')}`);
  return [...readers.values()].sort((one, other) => (one.name < other.name ? -1 : 1));
};
