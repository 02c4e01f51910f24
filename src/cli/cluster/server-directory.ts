/** Creates the directory of one server, with its certificates and its server.yaml. */
import { X509Certificate } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { editableYaml } from '../command/editable-yaml.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { issueLeaf } from '../../lib/issuing/index.ts';
import type { Credentials } from '../../lib/issuing/index.ts';
import {
  adminProfileOf,
  makeDirectory,
  readClusterFile,
  writeCredentials,
  writePublic,
} from './cluster-files.ts';
import type { SettingsSource } from './copied-settings.ts';
import { withSettingsOf } from './copied-settings.ts';
import type { PlannedMember, PlannedServer } from './yaml-text.ts';
import { serverText } from './yaml-text.ts';

const localHosts = ['127.0.0.1', '::1', 'localhost'];

export interface ServerCertificates {
  readonly forAgents: Credentials;
  readonly forPeers: Credentials;
}

/** `hosts`: the server's names and addresses, in addition to those of the loopback interface. */
export const issueServerCertificates = async (
  authority: Credentials,
  name: string,
  hosts: readonly string[],
  nowMs: number,
): Promise<ServerCertificates> => {
  const base = { commonName: name, hosts: [...new Set([...localHosts, ...hosts])], server: true };
  return {
    // Without client usage, so that this key cannot open connections to other servers.
    forAgents: await issueLeaf(authority, { ...base, client: false }, nowMs),
    forPeers: await issueLeaf(authority, { ...base, client: true }, nowMs),
  };
};

export interface ServerDirectory {
  readonly path: string;
  readonly clusterId: string;
  readonly certificates: ServerCertificates;
  readonly members: readonly PlannedMember[];
  readonly self: PlannedServer;
  /** The server gets its data from a running cluster. */
  readonly join: boolean;
  /** The existing server whose settings are copied. `inPlaceOf`: the id of the server whose addresses the new one takes over. */
  readonly copiedSettings?:
    { readonly from: SettingsSource; readonly inPlaceOf: number | undefined } | undefined;
}

/** Returns the path of the server.yaml. */
export const writeServerDirectory = async (server: ServerDirectory): Promise<string> => {
  const { path, clusterId, certificates, members, self, copiedSettings: settingsToCopy } = server;
  await makeDirectory(path);
  await writeCredentials(path, 'server', certificates.forAgents);
  await writeCredentials(path, 'peer', certificates.forPeers);
  const file = join(path, 'server.yaml');
  let text = serverText(clusterId, members, self, server.join);
  if (settingsToCopy !== undefined) {
    const { from, inPlaceOf } = settingsToCopy;
    text = withSettingsOf(text, from, { memberId: self.id, inPlaceOf });
  }
  await writePublic(file, text);
  return file;
};

/** Whether a server.yaml in the directory names the cluster. */
const isDirectoryOf = async (directory: string, clusterId: string): Promise<boolean> => {
  const servers = readdirSync(directory).filter((name) => /^server-[0-9]+$/.test(name));
  const files = servers
    .map((name) => join(directory, name, 'server.yaml'))
    .filter((file) => existsSync(file));
  const texts = await Promise.all(files.map((file) => readClusterFile(file)));
  return texts.some((text) => text.includes(clusterId));
};

/** The start of the id of the cluster for which a CA was created. Undefined if the CA's name has another form. */
const clusterIdPrefixOf = (caCertificate: string): string | undefined => {
  const { subject } = new X509Certificate(caCertificate);
  return /CN=Futurestore ([0-9a-f]{8}) servers CA/.exec(subject)?.[1];
};

/** The authority for servers. Throws CONFIGURATION_INVALID if the directory has none, or belongs to another cluster. */
export const readServersAuthority = async (directory: string, clusterId: string): Promise<Credentials> => {
  const file = join(directory, 'ca', 'servers.pem');
  if (!existsSync(file))
    throw new FuturestoreError(
      'CONFIGURATION_INVALID',
      `cannot read ${file}: use --dir to specify the directory that futurestore init created, ` +
        "or use --peers and --agents if Puppet creates the server's files",
    );
  const certificate = await readClusterFile(file);
  const privateKey = await readClusterFile(join(directory, 'ca', 'servers.key'));
  const clusterIdPrefix = clusterIdPrefixOf(certificate);
  const namesOtherCluster = clusterIdPrefix !== undefined && !clusterId.startsWith(clusterIdPrefix);
  // A restored cluster can reuse the CA of the original one, so the servers' files are checked too.
  if (namesOtherCluster && !(await isDirectoryOf(directory, clusterId))) {
    throw new FuturestoreError(
      'CONFIGURATION_INVALID',
      `${file} belongs to cluster ${clusterIdPrefix}…, but this cluster is ${clusterId}: specify this cluster's directory with --dir`,
    );
  }
  return { certificate, privateKey };
};

/** Throws CONFIGURATION_INVALID if a server has already run in this directory. */
export const refuseIfUsed = (path: string): void => {
  if (!existsSync(path) || !readdirSync(path).some((name) => /^data(-\d+)?$/.test(name))) return;
  throw new FuturestoreError(
    'CONFIGURATION_INVALID',
    `${path} contains the data of another server: move it away first`,
  );
};

/** Replaces the endpoints in the administrator's profile, and keeps the rest of the file. */
export const updateAdminEndpoints = async (
  directory: string,
  endpoints: readonly string[],
): Promise<void> => {
  const profile = adminProfileOf(directory);
  if (!existsSync(profile)) return;
  const document = editableYaml(await readClusterFile(profile));
  if (document.errors.length > 0 || !document.has('endpoints')) return;
  document.set('endpoints', document.createNode([...endpoints]));
  await writePublic(profile, String(document));
};

/** Removes an endpoint from the profile, unless it is the only one. Does nothing if this is not the admin profile in a cluster's directory. */
export const removeAdminEndpoint = async (profile: string, endpoint: string): Promise<void> => {
  const directory = dirname(profile);
  if (profile !== adminProfileOf(directory) || !existsSync(join(directory, 'ca', 'servers.pem'))) return;
  const document = editableYaml(await readClusterFile(profile));
  if (document.errors.length > 0) return;
  const { endpoints } = (document.toJS() ?? {}) as { readonly endpoints?: unknown };
  if (!Array.isArray(endpoints)) return;
  const remaining = endpoints.filter((one): one is string => typeof one === 'string' && one !== endpoint);
  if (remaining.length > 0 && remaining.length < endpoints.length)
    await updateAdminEndpoints(directory, remaining);
};
