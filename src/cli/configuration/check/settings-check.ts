/** Checks server.yaml and client profiles, and the files that they refer to. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { dirname, resolve } from 'node:path';
import { loadProfile, shownProxy, relayOfProfile } from '../../../client/index.ts';
import { parseYaml } from '../../../lib/text/index.ts';
import { FuturestoreError } from '../../../protocol/index.ts';
import { readFactNames, readOrderSettings } from '../../../relay/index.ts';
import { clientPemProblem } from '../../../lib/certificates/index.ts';
import { effectiveSettings } from '../effective-settings.ts';
import { agentsFlaws, authoritiesOf, flawError, peersFlaws } from '../../daemons/certificate-flaws.ts';
import {
  readPolicyDocument,
  readServerConfiguration,
  readServerFiles,
  readText,
} from '../../daemons/server-files.ts';
import { publicKeysProblem } from '../../cluster/snapshot-keys.ts';
import { credentialsIn, credentialTable, expiryWarnings, tokenClaims } from './credentials-check.ts';
import type { FileToCheck, Findings } from './findings.ts';
import { revocationListWarnings } from './policy-check.ts';

const dataOf = (file: string): unknown => parseYaml(readText(file, 'the file')).data;

export const checkServer = async ({ file, nowMs }: FileToCheck): Promise<Findings> => {
  const configuration = readServerConfiguration(file);
  const texts = readServerFiles(configuration, nowMs);
  const { agents, peers, self, backup } = configuration;
  const keyProblem = backup && (await publicKeysProblem(backup.publicKeys, 'backup.to_keys'));
  if (keyProblem !== undefined) throw new FuturestoreError('CONFIGURATION_INVALID', `${file}: ${keyProblem}`);
  const settings = effectiveSettings(dataOf(file));
  const certificates = await credentialsIn([agents.cert, peers.ca, peers.cert]);
  const expiring = expiryWarnings(certificates, nowMs);
  const flaws = [
    ...peersFlaws(configuration, texts.peers, nowMs),
    ...agentsFlaws(configuration, texts.agents, nowMs, authoritiesOf(texts)),
  ];
  // Two flaws are only warnings, because profiles may have another name for the server, or the missing CA.
  const refused = flaws.find(({ kind }) => kind !== 'host name' && kind !== 'issuer');
  if (refused !== undefined) throw flawError(refused);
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
      ...flaws.map(({ text }) => text),
      ...expiring,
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
  const certProblem = cert === undefined ? undefined : clientPemProblem(cert);
  if (certProblem !== undefined) throw invalid(`the servers would refuse this client: cert ${certProblem}`);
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
