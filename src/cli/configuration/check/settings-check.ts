/** Checks server.yaml and client profiles, and the files that they refer to. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { dirname, resolve } from 'node:path';
import { loadProfile, shownProxy, relayOfProfile } from '../../../client/index.ts';
import { parseYaml } from '../../../lib/text/index.ts';
import { FuturestoreError } from '../../../protocol/index.ts';
import { readFactNames, readOrderSettings } from '../../../relay/index.ts';
import { certificateFacts, certificatesIn, issuersOf } from '../../../lib/certificates/index.ts';
import { effectiveSettings } from '../effective-settings.ts';
import type { ServerConfiguration } from '../server-configuration.ts';
import {
  readPolicyDocument,
  readServerConfiguration,
  readServerFiles,
  readText,
} from '../../daemons/server-files.ts';
import { publicKeysProblem } from '../../cluster/snapshot-keys.ts';
import { credentialsIn, credentialTable, expiryWarnings, tokenClaims } from './credentials-check.ts';
import type { FileToCheck, Findings } from './findings.ts';
import { hostOf, isCertificateFor } from './host-names.ts';
import { revocationListWarnings } from './policy-check.ts';

interface PeerCertificates {
  readonly cert: string;
  readonly ca: string;
}

const dataOf = (file: string): unknown => parseYaml(readText(file, 'the file')).data;

/** Whether the first certificate in `certPem` leads to a root in `caPem`. As in TLS, intermediates may come from either file. */
const chainsToTrustedRoot = (certPem: string, caPem: string): boolean => {
  const own = certificatesIn(certPem);
  const trusted = certificatesIn(caPem);
  const chain = new Set(own.slice(0, 1));
  // Iterating over a Set also visits the entries added meanwhile, so this follows the issuers all the way up.
  for (const certificate of chain) {
    for (const issuer of issuersOf(certificate, [...own, ...trusted])) chain.add(issuer);
  }
  const chainFingerprints = new Set([...chain].map(({ fingerprint256 }) => fingerprint256));
  const roots = trusted.filter(({ subject, issuer }) => subject === issuer);
  return roots.some((root) => chainFingerprints.has(root.fingerprint256));
};

/** Rejects a certificate that the other servers would refuse, although this server would start with it. */
const checkPeerCertificate = (paths: PeerCertificates, texts: PeerCertificates): void => {
  const refused = (problem: string): FuturestoreError =>
    new FuturestoreError(
      'CONFIGURATION_INVALID',
      `the other servers would refuse this one: ${paths.cert} ${problem}`,
    );
  const { role, issuer } = certificateFacts(texts.cert);
  if (!chainsToTrustedRoot(texts.cert, texts.ca))
    throw refused(
      `was not issued by a CA in ${paths.ca}, but by ${JSON.stringify(issuer)}: use a certificate from this cluster. ` +
        'With your own CA, the two files must contain the whole chain up to the root',
    );
  if (role === 'server' || role === 'client')
    throw refused(`is only for ${role} use: use a certificate that allows both server and client use`);
};

/** Only a warning, because profiles may reach the server under another name. Each server needs only one of the advertised names. */
const hostNameWarnings = ({ agents, self }: ServerConfiguration, certPem: string): readonly string[] => {
  const urls = agents.advertise.length > 0 ? agents.advertise : [self.agents];
  if (urls.some((url) => isCertificateFor(certPem, url))) return [];
  const hosts = [...new Set(urls.map(hostOf))];
  return [
    `${agents.cert} is not for ${hosts.join(' or ')}, so agents that connect there refuse this server: ` +
      `run futurestore cert renew servers --san ${hosts.join(' ')} --dir DIR with the directory from init, or get a certificate with that name from your CA`,
  ];
};

export const checkServer = async ({ file, nowMs }: FileToCheck): Promise<Findings> => {
  const configuration = readServerConfiguration(file);
  const texts = readServerFiles(configuration, nowMs);
  const { agents, peers, self, backup } = configuration;
  const keyProblem = backup && (await publicKeysProblem(backup.publicKeys, 'backup.to_keys'));
  if (keyProblem !== undefined) throw new FuturestoreError('CONFIGURATION_INVALID', `${file}: ${keyProblem}`);
  const settings = effectiveSettings(dataOf(file));
  const certificates = await credentialsIn([agents.cert, peers.ca, peers.cert]);
  checkPeerCertificate(peers, texts.peers);
  return {
    what: `the settings of server ${self.id} (${self.name})`,
    tables: [
      {
        headings: ['SETTING', 'VALUE', ''],
        rows: settings.map(({ setting, value, isDefault }) => [setting, value, isDefault ? 'default' : '']),
      },
      credentialTable(certificates),
    ],
    warnings: [
      ...hostNameWarnings(configuration, texts.agents.cert),
      ...expiryWarnings(certificates, nowMs),
      ...revocationListWarnings(readPolicyDocument(configuration.policyFile).realms, nowMs),
    ],
    data: { settings, certificates },
  };
};

export const checkProfile = async ({ file, nowMs }: FileToCheck): Promise<Findings> => {
  const relay = relayOfProfile(file);
  const relayRows = relay === undefined ? [] : [['relay', relay]];
  const profileData = dataOf(file);
  const lacksEndpoints =
    typeof profileData === 'object' && profileData !== null && !('endpoints' in profileData);
  // A profile that names only a relay's socket has no credentials to check.
  if (relay !== undefined && lacksEndpoints) {
    return {
      what: "a client's profile",
      tables: [{ headings: ['SETTING', 'VALUE'], rows: relayRows }],
      warnings: [],
      data: { relay },
    };
  }
  const { endpoints, cert, key, tokenFile, proxy } = loadProfile(file);
  // Called only to validate these sections, since a relay does not start if they are wrong.
  readOrderSettings(file);
  readFactNames(file);
  const invalid = (problem: string): FuturestoreError =>
    new FuturestoreError('CONFIGURATION_INVALID', `${file}: ${problem}`);
  if (cert !== undefined && key !== undefined && !isKeyOf(cert, key))
    throw invalid('key is not the private key of cert: use a matching pair');
  const certificates = await credentialsIn(certificateFilesOf(file, profileData));
  const claims = tokenFile === undefined ? {} : tokenClaims(tokenFile, nowMs);
  const rows = endpoints.map((endpoint) => ['endpoint', endpoint]);
  if (proxy !== undefined) rows.push(['proxy', shownProxy(proxy)]);
  if (tokenFile !== undefined) rows.push(['token', tokenFile]);
  const claimRows = Object.entries(claims).map(([name, value]) => [`token: ${name}`, value]);
  return {
    what: "a client's profile",
    tables: [
      { headings: ['SETTING', 'VALUE'], rows: [...rows, ...claimRows, ...relayRows] },
      credentialTable(certificates),
    ],
    warnings: expiryWarnings(certificates, nowMs),
    data: { endpoints, tokenFile, claims, relay, certificates },
  };
};

/** The files that contain the profile's certificates. `ca` and `cert` are each a path, or PEM text in the profile itself. */
const certificateFilesOf = (profileFile: string, profileData: unknown): string[] => {
  const { ca, cert } = profileData as Readonly<Record<string, unknown>>;
  return [ca, cert]
    .filter((value) => typeof value === 'string')
    .map((value) => (value.includes('-----BEGIN') ? profileFile : resolve(dirname(profileFile), value)));
};

const isKeyOf = (cert: string, key: string): boolean => {
  try {
    return new X509Certificate(cert).checkPrivateKey(createPrivateKey(key));
  } catch {
    return false;
  }
};
