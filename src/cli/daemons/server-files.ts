/** Reads and checks the files that a server's configuration refers to: certificates, keys and policies. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { createSecureContext } from 'node:tls';
import { errorMessage } from '../../lib/values/index.ts';
import { parsePolicyFile } from '../../store/index.ts';
import type { PemKind } from '../../lib/certificates/index.ts';
import { credentialsIn, readPem } from '../../lib/certificates/index.ts';
import { parseYaml, readTextFile, UnusableFileError } from '../../lib/text/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { Policies, PolicyDocument, RealmDocument } from '../../protocol/scopes/index.ts';
import { compilePolicies, PolicyError, problemsText } from '../../protocol/scopes/index.ts';
import { validityProblem } from '../access/certificate-advice.ts';
import type { ServerConfiguration } from '../configuration/server-configuration.ts';
import { parseServerConfiguration } from '../configuration/server-configuration.ts';

const invalid = (message: string, cause?: unknown): FuturestoreError =>
  new FuturestoreError('CONFIGURATION_INVALID', message, { cause });

const systemText = (error: unknown): string => {
  const code = error instanceof Error && 'code' in error ? error.code : undefined;
  if (code === 'ENOENT') return 'it does not exist';
  if (code === 'EACCES') return 'permission denied';
  if (code === 'EISDIR') return 'it is a directory';
  return errorMessage(error);
};

export const readBytes = (file: string, what: string): Uint8Array => {
  try {
    return readFileSync(file);
  } catch (error) {
    throw invalid(`cannot read ${what} ${file}: ${systemText(error)}`, error);
  }
};

export const readText = (file: string, what: string): string => {
  try {
    return readTextFile(file);
  } catch (error) {
    if (error instanceof UnusableFileError) throw invalid(`${what} ${file} ${error.message}`);
    throw invalid(`cannot read ${what} ${file}: ${systemText(error)}`, error);
  }
};

/** The PEM blocks of this kind. `what`: such as 'the private key'. Throws CONFIGURATION_INVALID. */
export const readPemFile = (file: string, what: string, kind: PemKind): string => {
  const bytes = readBytes(file, what);
  try {
    return readPem(bytes, kind);
  } catch (error) {
    throw invalid(`${what} ${file} ${errorMessage(error)}`, error);
  }
};

/** `dataIn`: the base of relative data and backup directories. By default, it is the file's directory. */
export const readServerConfiguration = (file: string, dataIn?: string): ServerConfiguration =>
  parseServerConfiguration(readText(file, 'the configuration'), file, dataIn);

interface KeyPair {
  readonly cert: string;
  readonly key: string;
}

const parseCertificate = (pem: string, file: string): X509Certificate => {
  try {
    return new X509Certificate(pem);
  } catch (error) {
    throw invalid(`${file} is not a certificate in PEM format: use the file that init created`, error);
  }
};

const expiredText = (cert: string, nowMs: number): string => {
  const facts = credentialsIn(cert)[0]?.facts;
  return (facts && validityProblem(facts, nowMs)) ?? 'has expired: have it renewed';
};

const keyMatchesCertificate = (key: string, leaf: X509Certificate, files: KeyPair): boolean => {
  try {
    return leaf.checkPrivateKey(createPrivateKey(key));
  } catch (error) {
    throw invalid(
      `${files.key} is not a usable private key in PEM format: use the key that belongs to ${files.cert}`,
      error,
    );
  }
};

/** Reads a certificate and its key from the paths in `files`. Errors are found here and not at the first handshake. */
const readKeyPair = (
  section: 'agents' | 'peers',
  files: KeyPair,
  nowMs: number,
): KeyPair & { readonly leaf: X509Certificate } => {
  const cert = readPemFile(files.cert, `the certificate of ${section}`, 'certificate');
  const key = readPemFile(files.key, `the private key of ${section}`, 'private key');
  const leaf = parseCertificate(cert, files.cert);
  if (Date.parse(leaf.validTo) <= nowMs) throw invalid(`${files.cert} ${expiredText(cert, nowMs)}`);
  if (!keyMatchesCertificate(key, leaf, files))
    throw invalid(`${files.key} is not the private key of ${files.cert}: use a matching pair`);
  try {
    createSecureContext({ cert, key });
  } catch (error) {
    throw invalid(`TLS cannot use ${files.cert} (${errorMessage(error)}): have it issued again`, error);
  }
  return { cert, key, leaf };
};

export interface ServerFiles {
  readonly agents: KeyPair;
  readonly peers: KeyPair & { readonly ca: string };
  readonly policies: Policies;
}

// A realm in the policy file says how clients authenticate. Its `tls.issuer` and `jwt.keys` hold either a path or the content itself.
export const isInlinePem = (text: string): boolean => text.includes('-----BEGIN ');
export const isInlineJson = (text: string): boolean => text.trimStart().startsWith('{');

/** The paths of the files with certificates and keys of realms, which are watched for changes. */
export const realmFiles = ({ policyFile }: ServerConfiguration): readonly string[] => {
  const paths: string[] = [];
  for (const { tls, jwt } of Object.values(readRawPolicyDocument(policyFile).realms)) {
    if (tls !== undefined && !isInlinePem(tls.issuer)) paths.push(tls.issuer);
    if (jwt !== undefined && !isInlineJson(jwt.keys)) paths.push(jwt.keys);
  }
  return paths.map((path) => resolve(dirname(policyFile), path));
};

/** The document of a policy file, with the content of the files that it names. Throws CONFIGURATION_INVALID. */
export const readPolicyDocument = (file: string): PolicyDocument => {
  const document = readRawPolicyDocument(file);
  const realms = Object.entries(document.realms).map(([name, realm]): [string, RealmDocument] => [
    name,
    withFileContents(name, realm, dirname(file)),
  ]);
  return { ...document, realms: Object.fromEntries(realms) };
};

/** Caches the parsed policy file, which a server reads several times at its start, and then every minute. */
let lastParsed: { readonly text: string; readonly document: PolicyDocument } | undefined;

/** The document as it is in the file, with the paths of other files. */
export const readRawPolicyDocument = (file: string): PolicyDocument => {
  const text = readText(file, 'the policy');
  if (lastParsed?.text !== text) lastParsed = { text, document: parsePolicyFile(text, file) };
  return lastParsed.document;
};

const withFileContents = (name: string, realm: RealmDocument, directory: string): RealmDocument => {
  const result = { ...realm };
  if (realm.tls) {
    const tls = { ...realm.tls };
    if (!isInlinePem(tls.issuer))
      tls.issuer = readPemFile(resolve(directory, tls.issuer), `the issuer of realm ${name}`, 'certificate');
    // The revocation list stays a path, because that file is reloaded while the server runs.
    if (tls.crl !== undefined) tls.crl = resolve(directory, tls.crl);
    result.tls = tls;
  }
  if (realm.jwt) {
    const jwt = { ...realm.jwt };
    if (!isInlineJson(jwt.keys))
      jwt.keys = readText(resolve(directory, jwt.keys), `the keys of realm ${name}`);
    result.jwt = jwt;
  }
  return result;
};

/** Throws CONFIGURATION_INVALID. */
export const readCompiledPolicies = (file: string): Policies => {
  try {
    return compilePolicies(readPolicyDocument(file));
  } catch (error) {
    if (error instanceof PolicyError) throw policyFileError(error, file);
    throw error;
  }
};

/** The error for a policy file that parses, but has invalid policies. It lists each problem with its line. */
export const policyFileError = (error: PolicyError, file: string): FuturestoreError => {
  const { located } = parseYaml(readText(file, 'the policy'));
  const problems = error.problems.map(({ place, problem }) => `${located(place)}: ${problem}`);
  return invalid(`${file}: ${problemsText(problems)}`, error);
};

const commonNameOf = (leaf: X509Certificate): unknown => leaf.toLegacyObject().subject?.CN;

/** The certificate for connections of agents. Throws CONFIGURATION_INVALID. `nowMs`: milliseconds since 1970. */
export const readAgentsFiles = ({ agents }: ServerConfiguration, nowMs: number): ServerFiles['agents'] => {
  const { cert, key } = readKeyPair('agents', agents, nowMs);
  return { cert, key };
};

/** The certificate for connections between servers, and the CA that checks them. Throws CONFIGURATION_INVALID. */
export const readPeersFiles = ({ peers, self }: ServerConfiguration, nowMs: number): ServerFiles['peers'] => {
  const { leaf, ...pair } = readKeyPair('peers', peers, nowMs);
  const commonName = commonNameOf(leaf);
  if (commonName !== self.name) {
    throw invalid(
      `${peers.cert} has the CN ${JSON.stringify(commonName)}, but this server is ${self.name}: ` +
        `the other servers would refuse it; use the certificate whose CN is the server's name`,
    );
  }
  const ca = readPemFile(peers.ca, 'the CA of peers', 'certificate');
  parseCertificate(ca, peers.ca);
  return { ...pair, ca };
};

/** Throws CONFIGURATION_INVALID with the file and its problem. `nowMs`: milliseconds since 1970. */
export const readServerFiles = (configuration: ServerConfiguration, nowMs: number): ServerFiles => ({
  peers: readPeersFiles(configuration, nowMs),
  agents: readAgentsFiles(configuration, nowMs),
  policies: readCompiledPolicies(configuration.policyFile),
});
