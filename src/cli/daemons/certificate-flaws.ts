/**
 * Finds out why agents or other servers would refuse a server's certificates, although the server can load them.
 *
 * `check-config`, a start and a reload all use this validation. They differ only in what they can fall back on:
 * - `check-config` refuses every flaw, but only warns of a host name and an unknown issuer.
 * - A start refuses only what is certain to fail, because the alternative is no server.
 * - A reload refuses every kind of flaw that the certificate in use does not have.
 */
import type { X509Certificate } from 'node:crypto';
import {
  certificateFacts,
  certificatesIn,
  issuersOf,
  leadsToRoot,
  tlsRoleProblem,
  validityOf,
} from '../../lib/certificates/index.ts';
import { isoTime } from '../../lib/values/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { PolicyDocument } from '../../protocol/scopes/index.ts';
import { hostOf, isCertificateFor } from '../configuration/check/host-names.ts';
import type { ServerConfiguration } from '../configuration/server-configuration.ts';
import type { ServerFiles } from './server-files.ts';

export interface CertificateFlaw {
  /** Only `usage` is certain to fail. The other end may trust other CAs, have a better clock, or use another host name. */
  readonly kind: 'usage' | 'chain' | 'dates' | 'host name' | 'issuer';
  /** What is wrong with which file, and what to do. */
  readonly text: string;
}

export const flawError = ({ text }: CertificateFlaw): FuturestoreError =>
  new FuturestoreError('CONFIGURATION_INVALID', text);

/** `problems`: for each kind, the end of a sentence about the certificate, if it has that flaw. */
const flawsOf = (
  subject: string,
  problems: readonly (readonly [CertificateFlaw['kind'], string | undefined])[],
): CertificateFlaw[] =>
  problems.flatMap(([kind, problem]) =>
    problem === undefined ? [] : [{ kind, text: `${subject} ${problem}` }],
  );

const withAdvice = (problem: string | undefined, advice: string): string | undefined =>
  problem === undefined ? undefined : `${problem}: ${advice}`;

const leafOf = (pem: string): X509Certificate => {
  const [leaf] = certificatesIn(pem);
  if (leaf === undefined) throw new Error('a file without a certificate was loaded');
  return leaf;
};

const datesProblem = (certificate: X509Certificate, nowMs: number): string | undefined => {
  const { fromMs, untilMs } = validityOf(certificate);
  if (nowMs < fromMs) return `is not valid before ${isoTime(fromMs)}: wait until then, or check the clock`;
  return nowMs < untilMs ? undefined : `expired at ${isoTime(untilMs)}: renew it`;
};

/** Each server needs only one of the advertised names. */
const hostNameFlaws = ({ agents, self }: ServerConfiguration, cert: string): CertificateFlaw[] => {
  const urls = agents.advertise.length > 0 ? agents.advertise : [self.agents];
  if (urls.some((url) => isCertificateFor(cert, url))) return [];
  const hosts = [...new Set(urls.map(hostOf))];
  const text =
    `${agents.cert} is not for ${hosts.join(' or ')}, so agents that connect there refuse this server: ` +
    `run futurestore cert renew servers --san ${hosts.join(' ')} --dir DIR with the directory from init, or get a certificate with that name from your CA`;
  return [{ kind: 'host name', text }];
};

/** A damaged issuer is reported when its realm is loaded. */
const readableCertificatesIn = (pem = ''): readonly X509Certificate[] => {
  try {
    return certificatesIn(pem);
  } catch {
    return [];
  }
};

/**
 * The CAs that agents probably have: the servers' root, and those that issue the agents' own certificates. A Puppet agent, for example, has
 * its CA's intermediate.
 */
export const authoritiesOf = (files: {
  readonly peers: Pick<ServerFiles['peers'], 'ca'>;
  readonly policies: { readonly document: Pick<PolicyDocument, 'realms'> };
}): readonly X509Certificate[] => [
  ...certificatesIn(files.peers.ca).filter(({ subject, issuer }) => subject === issuer),
  ...Object.values(files.policies.document.realms).flatMap(({ tls }) => readableCertificatesIn(tls?.issuer)),
];

/** Only the first link of the chain is checked, because the server does not know which roots its agents trust. */
const issuerFlaws = (
  file: string,
  cert: string,
  authorities: readonly X509Certificate[],
): CertificateFlaw[] => {
  const leaf = leafOf(cert);
  if (leaf.subject === leaf.issuer || issuersOf(leaf, [...certificatesIn(cert), ...authorities]).length > 0)
    return [];
  const text =
    `${file} lacks the certificate of its issuer, ${JSON.stringify(certificateFacts(cert).issuer)}, so agents refuse this server ` +
    'unless their ca has it: append it to the file';
  return [{ kind: 'issuer', text }];
};

export const agentsFlaws = (
  configuration: ServerConfiguration,
  { cert }: ServerFiles['agents'],
  nowMs: number,
  authorities: readonly X509Certificate[],
): readonly CertificateFlaw[] => {
  const leaf = leafOf(cert);
  const flaws = flawsOf(`agents would refuse this server: ${configuration.agents.cert}`, [
    ['usage', withAdvice(tlsRoleProblem(leaf, 'server'), 'use a certificate for server authentication')],
    ['dates', datesProblem(leaf, nowMs)],
  ]);
  return [
    ...flaws,
    ...hostNameFlaws(configuration, cert),
    ...issuerFlaws(configuration.agents.cert, cert, authorities),
  ];
};

/** Each server dials the others, and accepts their links. */
const peerRoleProblem = (certificate: X509Certificate, isIssuer = false): string | undefined =>
  withAdvice(
    tlsRoleProblem(certificate, 'server', isIssuer) ?? tlsRoleProblem(certificate, 'client', isIssuer),
    'use a certificate that allows both server and client authentication',
  );

export const peersFlaws = (
  { peers }: ServerConfiguration,
  { cert, ca }: ServerFiles['peers'],
  nowMs: number,
): readonly CertificateFlaw[] => {
  const presented = certificatesIn(cert);
  const trusted = certificatesIn(ca);
  const leaf = leafOf(cert);
  /** The problem of a CA without which the certificate leads to no root. */
  const authorityProblem = (problemOf: (one: X509Certificate) => string | undefined): string | undefined => {
    const isFine = (one: X509Certificate): boolean => one === presented[0] || problemOf(one) === undefined;
    if (leadsToRoot(presented, trusted, isFine)) return undefined;
    const isNeeded = (one: X509Certificate): boolean =>
      !leadsToRoot(presented, trusted, (other) => other !== one);
    const unusable = [...presented, ...trusted].filter((one) => !isFine(one));
    const culprit = unusable.find(isNeeded) ?? unusable[0];
    return (
      culprit &&
      `depends on the CA ${JSON.stringify(certificateFacts(culprit.toString()).name)}, which ${problemOf(culprit)}`
    );
  };
  const hasRoot = leadsToRoot(presented, trusted);
  const foreignIssuer =
    `was not issued by a CA in ${peers.ca}, but by ${JSON.stringify(certificateFacts(cert).issuer)}: use a certificate from this cluster. ` +
    'With your own CA, the two files must contain the whole chain up to the root';
  const datesOf = (one: X509Certificate): string | undefined => datesProblem(one, nowMs);
  return flawsOf(`the other servers would refuse this one: ${peers.cert}`, [
    ['chain', hasRoot ? authorityProblem((one) => peerRoleProblem(one, /* isIssuer */ true)) : foreignIssuer],
    ['usage', peerRoleProblem(leaf)],
    ['dates', datesOf(leaf) ?? (hasRoot ? authorityProblem(datesOf) : undefined)],
  ]);
};

/**
 * Throws CONFIGURATION_INVALID if a starting server could not work with these files, and returns their other flaws. A cluster's only
 * server does not use its peer certificate.
 */
export const checkAtStart = (
  configuration: ServerConfiguration,
  files: ServerFiles,
  { nowMs, hasPeers }: { readonly nowMs: number; readonly hasPeers: boolean },
): readonly CertificateFlaw[] => {
  const ofAgents = agentsFlaws(configuration, files.agents, nowMs, authoritiesOf(files));
  const ofPeers = peersFlaws(configuration, files.peers, nowMs);
  const fatal = [...(hasPeers ? ofPeers : []), ...ofAgents].find(({ kind }) => kind === 'usage');
  if (fatal !== undefined) throw flawError(fatal);
  return [...ofPeers, ...ofAgents];
};
