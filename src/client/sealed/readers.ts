/**
 * Finds the readers' certificates, which their relays publish in the store. `certificates.ts` validates them.
 *
 * A reader is a node for which a value is sealed (encrypted). `Trust` has the producer's own copies of the CAs and revocation lists.
 */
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
  /** Must include the values. */
  list(pattern: string): Promise<readonly Future[]>;
}

/** Selects the nodes whose certificate has an extension with this value. */
interface ExtensionSelector {
  readonly kind: 'extension';
  /** As the user wrote it, such as `role=web`. */
  readonly text: string;
  readonly oid: string;
  readonly value: string;
}

type ReaderSelector = { readonly kind: 'node'; readonly name: string } | ExtensionSelector;

const invalid = (message: string): FuturestoreError => new FuturestoreError('INVALID_ARGUMENT', message);

/** The OID of a certificate extension, given as `pp_role`, as its short form `role`, or as an OID. */
const oidOf = (name: string): string | undefined => {
  // Policy variables can refer to the same extensions, so try each form in their syntax.
  for (const candidate of [`extension:${name}`, `extension:pp_${name}`, `oid:${name}`]) {
    const source = parseVariableSource(candidate);
    if (source?.kind === 'extension') return source.oid;
  }
  return undefined;
};

const parseSelector = (text: string): ReaderSelector => {
  const at = text.indexOf('=');
  if (at < 0) {
    if (isSegment(text)) return { kind: 'node', name: text };
    throw invalid(
      `${JSON.stringify(text)} is not a valid reader: use a node name, or a certificate extension such as role=web`,
    );
  }
  const oid = oidOf(text.slice(0, at));
  const value = text.slice(at + 1);
  if (oid !== undefined && value !== '') return { kind: 'extension', text, oid, value };
  throw invalid(
    `${JSON.stringify(text)} is not a valid reader selector: use the name or OID of a Puppet certificate extension, such as role=web`,
  );
};

/** A prefilter on the raw bytes. Parsing is twenty times slower, and a large site has thousands of certificates that do not match. */
const mightContain = ({ value }: Future, text: string): boolean => {
  const pem = Buffer.from(value ?? []).toString('latin1');
  const beginAndEndLines = /-----[^-]+-----/g;
  return Buffer.from(pem.replaceAll(beginAndEndLines, ''), 'base64').includes(text);
};

interface NodeCertificate {
  readonly name: string;
  readonly certificate: X509Certificate;
}

/** Parsed certificates, because a producer usually seals for the same nodes again. */
const cache = new Map<string, X509Certificate>();
const cacheSizeMax = 1_000;

const parseCached = (pem: string): X509Certificate => {
  const certificate = cache.get(pem) ?? new X509Certificate(pem);
  if (cache.size >= cacheSizeMax) cache.clear();
  cache.set(pem, certificate);
  return certificate;
};

/** Undefined if the certificate is missing or cannot be parsed. */
const certificateIn = ({ key, state, value }: Future): NodeCertificate | undefined => {
  if (state !== 'resolved' || value === undefined) return undefined;
  try {
    return { name: nodeOfKey(key) ?? '', certificate: parseCached(Buffer.from(value).toString()) };
  } catch {
    return undefined;
  }
};

const problemOf = ({ name, certificate }: NodeCertificate, trust: Trust): string | undefined =>
  certificateProblem(certificate, name, trust, Date.now());

/** How many distinct problems an error message lists. A role can have thousands of nodes, each with a different one. */
const problemsMax = 5;

/** Nodes with the same problem are named together. */
const problemsText = (invalidNodes: readonly NodeCertificate[], trust: Trust): string => {
  const namesByProblem = new Map<string, string[]>();
  for (const node of invalidNodes) {
    const problem = problemOf(node, trust) ?? '';
    const names = namesByProblem.get(problem) ?? [];
    names.push(node.name);
    namesByProblem.set(problem, names);
  }
  return [...namesByProblem]
    .slice(0, problemsMax)
    .map(([problem, nodes]) => `the certificate of ${readersText(nodes)} ${problem}`)
    .join('; ');
};

const readerOf = ({ name, certificate }: NodeCertificate): Reader => ({ name, key: certificate.publicKey });

/** Collects distinct readers, and the problems of all selectors. */
class ReaderCollector {
  readonly #trust: Trust;
  readonly #readers = new Map<string, Reader>();
  readonly #problems: string[] = [];
  readonly #nodesWithoutCertificate: string[] = [];

  constructor(trust: Trust) {
    this.#trust = trust;
  }

  addNode(name: string, certificateFuture: Future | undefined): void {
    const node = certificateFuture && certificateIn(certificateFuture);
    if (node === undefined) {
      this.#nodesWithoutCertificate.push(name);
      return;
    }
    const problem = problemOf(node, this.#trust);
    if (problem === undefined) this.#readers.set(name, readerOf(node));
    else this.#problems.push(`the certificate of ${name} ${problem}`);
  }

  addMatchingNodes({ text, oid, value }: ExtensionSelector, allCertificates: readonly Future[]): void {
    const matching = allCertificates
      .filter((future) => mightContain(future, value))
      .flatMap((future) => certificateIn(future) ?? [])
      .filter(({ certificate }) => extensionIn(certificate, oid) === value);
    if (matching.length === 0) {
      this.#problems.push(`no certificate in the store matches ${text}`);
      return;
    }
    // An expired or revoked certificate belongs to a node that is gone. It must not prevent sealing for the others.
    const valid = matching.filter((node) => problemOf(node, this.#trust) === undefined);
    for (const node of valid) this.#readers.set(node.name, readerOf(node));
    if (valid.length === 0)
      this.#problems.push(`no valid certificate matches ${text}: ${problemsText(matching, this.#trust)}`);
  }

  /** Returns the readers, sorted by name. Throws SEALED if there was any problem. */
  finish(): readonly Reader[] {
    if (this.#nodesWithoutCertificate.length > 0)
      this.#problems.push(
        `the certificate of ${readersText(this.#nodesWithoutCertificate)} is not in the store: the node's relay must be running, and at least as new as this program (older policies need futurestore acl upgrade)`,
      );
    if (this.#problems.length > 0)
      throw new FuturestoreError('SEALED', `nothing was sealed: ${this.#problems.join('; ')}`);
    return [...this.#readers.values()].sort((one, other) => (one.name < other.name ? -1 : 1));
  }
}

/** No more readers fit into a sealed value. A package has no such limit. */
const valueSelectorsMax = 2048;

/** Resolves names and selectors to distinct readers. A named reader without a valid certificate is an error. */
export const findReaders = async (
  selectorTexts: readonly string[],
  trust: Trust,
  source: CertificateSource,
  selectorsMax = valueSelectorsMax,
): Promise<readonly Reader[]> => {
  const distinct = [...new Set(selectorTexts)];
  if (distinct.length > selectorsMax)
    throw invalid(
      `a value can be sealed for at most ${selectorsMax} readers, not ${distinct.length}: publish one for each group of them`,
    );
  const selectors = distinct.map(parseSelector);
  if (selectors.length === 0) throw invalid('a sealed value needs readers: name at least one');
  if (trust.authorities.length === 0)
    throw new FuturestoreError(
      'CONFIGURATION_INVALID',
      "this producer has no copy of the CA that signs its readers' certificates: set readers_ca in the profile",
    );
  const collector = new ReaderCollector(trust);

  const nodeSelectors = selectors.filter((selector) => selector.kind === 'node');
  const futures = await Promise.all(nodeSelectors.map(({ name }) => source.get(certificateKey(name))));
  for (const [index, { name }] of nodeSelectors.entries()) collector.addNode(name, futures[index]);

  const extensionSelectors = selectors.filter((selector) => selector.kind === 'extension');
  if (extensionSelectors.length > 0) {
    const allCertificates = await source.list(certificateKey('*'));
    for (const selector of extensionSelectors) collector.addMatchingNodes(selector, allCertificates);
  }
  return collector.finish();
};
