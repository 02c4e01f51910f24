/** Creates the directory of a new cluster (`init`), and issues agent certificates in it (`cert`). */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { isIPv6 } from 'node:net';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { isMap } from 'yaml';
import { editableYaml } from '../command/editable-yaml.ts';
import { administratorName, keyProblem } from '../../protocol/scopes/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { formatHostAndPort } from '../configuration/scalars.ts';
import { commonNameLengthMax, createAuthority, issueLeaf } from '../../lib/issuing/index.ts';
import type { Credentials } from '../../lib/issuing/index.ts';
import {
  adminProfileOf,
  makeDirectory,
  readClusterFile,
  serverDirectoryOf,
  writeAtomically,
  writeCredentials,
  writePublic,
} from './cluster-files.ts';
import { issueServerCertificates, writeServerDirectory } from './server-directory.ts';
import type { PlannedServer } from './yaml-text.ts';
import { policyText, profileText } from './yaml-text.ts';
import type { PuppetCa } from './puppet-ca.ts';

export interface InitOptions {
  readonly directory: string;
  /** 1–9. */
  readonly servers: number;
  /**
   * Names or addresses of the servers: one for each, in order, or one for all. Empty: 127.0.0.1. All of them go into
   * every server's certificates.
   */
  readonly hosts: readonly string[];
  /** Further names and addresses for every server's certificates, such as a load balancer's. */
  readonly furtherNames?: readonly string[];
  /** Nodes with certificates from this CA are also admitted. */
  readonly puppetCa?: PuppetCa | undefined;
  /** The directory of another cluster whose CAs are reused. By default, new CAs are created. */
  readonly authoritiesOf?: string;
  /** With 7421, server 1 listens on 7421 for agents, 7431 for peers and 7441 for operators; server 2 on 7422, and so on. */
  readonly basePort: number;
  /** The time of issue of the certificates, in milliseconds since 1970. */
  readonly nowMs: number;
}

export interface InitializedCluster {
  readonly clusterId: string;
  readonly adminProfile: string;
  /** The path of each server's server.yaml. */
  readonly serverConfigurations: readonly string[];
}

/** The distance between the three ranges of ports. It also limits the number of servers. */
export const portStride = 10;
/** How many strides each range is above the base port. */
const portRanges = { agents: 0, peers: 1, admin: 2 } as const;
export const serversMax = portStride - 1;
export const basePortMax = 65_535 - 3 * portStride;

const invalid = (message: string): FuturestoreError => new FuturestoreError('CONFIGURATION_INVALID', message);

/** The files in the directory that `init` would overwrite. */
const existingClusterFiles = async (directory: string): Promise<string[]> => {
  if (!existsSync(directory)) return [];
  const names = await readdir(directory);
  return names.filter((name) => /^(ca|admin\.(yaml|pem|key)|policy\.yaml|agents|server-[0-9]+)$/.test(name));
};

/** Whether `init` has been completed in the directory. */
export const isInitialized = (directory: string): boolean => existsSync(adminProfileOf(directory));

/** The address to listen on so that a server can be reached under this host from elsewhere. */
export const anyAddressFor = (host: string): string => (isIPv6(host) ? '::' : '0.0.0.0');

const planServers = (options: InitOptions): PlannedServer[] => {
  const { hosts } = options;
  const hasHostPerServer = hosts.length === options.servers;
  // Without hosts, the cluster is for this machine only, and listens on a loopback address.
  return Array.from({ length: options.servers }, (_, index) => {
    const host = (hasHostPerServer ? hosts[index] : hosts[0]) ?? '127.0.0.1';
    const listenHost = hosts.length === 0 ? '127.0.0.1' : anyAddressFor(host);
    const portIn = (range: number): number => options.basePort + range * portStride + index;
    return {
      id: index + 1,
      name: `server-${index + 1}`,
      peers: formatHostAndPort({ host, port: portIn(portRanges.peers) }),
      agentsUrl: `wss://${formatHostAndPort({ host, port: portIn(portRanges.agents) })}`,
      agentsListen: formatHostAndPort({ host: listenHost, port: portIn(portRanges.agents) }),
      peersListen: formatHostAndPort({ host: listenHost, port: portIn(portRanges.peers) }),
      adminListen: formatHostAndPort({ host: '127.0.0.1', port: portIn(portRanges.admin) }),
    };
  });
};

const refuseIfPresent = async (directory: string): Promise<void> => {
  const present = await existingClusterFiles(directory);
  if (present.length === 0) return;
  if (isInitialized(directory)) {
    throw invalid(
      `${directory} already contains a cluster: choose another directory, or move this one away first`,
    );
  }
  throw invalid(
    `${directory} contains parts of a cluster (${present.join(', ')}) but no admin.yaml, probably from an interrupted init: ` +
      `remove them and run init again`,
  );
};

/**
 * Makes authorities, certificates, configurations and the administrator's profile. Private keys get mode 0600,
 * directories 0700. Throws CONFIGURATION_INVALID if the directory already contains a cluster or parts of one.
 */
export const initCluster = async (options: InitOptions): Promise<InitializedCluster> => {
  const { directory, nowMs } = options;
  await refuseIfPresent(directory);
  const clusterId = randomBytes(16).toString('hex');
  const clusterIdPrefix = clusterId.slice(0, 8);
  const authorityFor = (purpose: 'servers' | 'agents'): Promise<Credentials> =>
    options.authoritiesOf === undefined
      ? createAuthority(`Futurestore ${clusterIdPrefix} ${purpose} CA`, nowMs)
      : readAuthority(options.authoritiesOf, purpose);
  const authorities = { servers: await authorityFor('servers'), agents: await authorityFor('agents') };
  await makeDirectory(directory);
  const caDirectory = join(directory, 'ca');
  await makeDirectory(caDirectory);
  await writeCredentials(caDirectory, 'servers', authorities.servers);
  await writeCredentials(caDirectory, 'agents', authorities.agents);

  const { puppetCa } = options;
  if (puppetCa !== undefined) {
    const { authorities: certificates, list: revocationList } = puppetCa;
    await writePublic(join(caDirectory, 'puppet.pem'), certificates);
    if (revocationList !== undefined) await writePublic(join(caDirectory, 'puppet-crl.pem'), revocationList);
  }
  const puppetRealm = puppetCa && { hasList: puppetCa.list !== undefined, server: puppetCa.server };
  await writePublic(join(directory, 'policy.yaml'), policyText(puppetRealm));

  const servers = planServers(options);
  const names = [...options.hosts, ...(options.furtherNames ?? [])];
  const serverConfigurations: string[] = [];
  for (const self of servers) {
    const file = await writeServerDirectory({
      path: serverDirectoryOf(directory, self.id),
      clusterId,
      certificates: await issueServerCertificates(authorities.servers, self.name, names, nowMs),
      members: servers,
      self,
      join: false,
    });
    serverConfigurations.push(file);
  }

  await makeDirectory(join(directory, 'agents'));
  // The administrator's profile is written last, so its presence shows that init was completed.
  const endpoints = servers.map(({ agentsUrl }) => agentsUrl);
  await writeAdmin(directory, endpoints, authorities.agents, nowMs);
  return { clusterId, adminProfile: adminProfileOf(directory), serverConfigurations };
};

/** Throws CONFIGURATION_INVALID if the directory has no such authority. */
export const readAuthority = async (
  directory: string,
  purpose: 'servers' | 'agents',
): Promise<Credentials> => ({
  certificate: await readClusterFile(join(directory, 'ca', `${purpose}.pem`)),
  privateKey: await readClusterFile(join(directory, 'ca', `${purpose}.key`)),
});

/**
 * Returns the function that writes a profile. An existing one keeps its mode, comments and settings, except for the endpoints, `cert` and
 * `key`. Throws CONFIGURATION_INVALID if it is damaged, so call this before replacing its key.
 */
const prepareProfile = async (
  file: string,
  settings: Parameters<typeof profileText>[0],
): Promise<() => Promise<void>> => {
  const document = editableYaml(existsSync(file) ? await readClusterFile(file) : '');
  if (document.contents === null) return () => writePublic(file, profileText(settings));
  const [error] = document.errors;
  if (error !== undefined || !isMap(document.contents))
    throw invalid(
      `${file} is not a valid profile (line ${error?.linePos?.[0].line ?? 1}): correct it, or remove it to get a new one`,
    );
  const present = document.toJS() as Readonly<Record<string, unknown>>;
  for (const name of ['endpoints', 'cert', 'key'] as const)
    if (!isDeepStrictEqual(present[name], settings[name])) document.set(name, settings[name]);
  if (!document.has('ca')) document.set('ca', settings.ca);
  const { mode } = await stat(file);
  return () => writeAtomically(file, document.toString({ lineWidth: 0 }), mode & 0o777);
};

const writeAdmin = async (
  directory: string,
  endpoints: readonly string[],
  authority: Credentials,
  nowMs: number,
): Promise<void> => {
  const leaf = { commonName: administratorName, hosts: [], server: false, client: true };
  const writeProfile = await prepareProfile(adminProfileOf(directory), {
    endpoints,
    ca: 'ca/servers.pem',
    cert: 'admin.pem',
    key: 'admin.key',
    owner: 'the administrator',
  });
  await writeCredentials(directory, administratorName, await issueLeaf(authority, leaf, nowMs));
  await writeProfile();
};

export interface CertificateRequest {
  readonly directory: string;
  readonly name: string;
  /** Issue the certificate even if the name already has one, or is the administrator's. */
  readonly reissue: boolean;
  readonly nowMs: number;
}

export interface IssuedAgent {
  readonly name: string;
  readonly profile: string;
  readonly files: readonly string[];
}

/** Throws INVALID_ARGUMENT if this cannot be a principal's name in a certificate. */
export const checkName = (name: string): void => {
  const problem = name.includes('/') ? 'has more than one segment' : keyProblem(name);
  if (problem !== undefined) {
    throw new FuturestoreError(
      'INVALID_ARGUMENT',
      `the name ${JSON.stringify(name)} ${problem}: an agent's name is one segment of a key, such as web1 or web1.example.com`,
    );
  }
  if (name.length > commonNameLengthMax) {
    throw new FuturestoreError(
      'INVALID_ARGUMENT',
      `the name has ${name.length} characters, but a certificate's common name can have at most ${commonNameLengthMax}`,
    );
  }
};

/** The endpoints in the administrator's profile. Throws CONFIGURATION_INVALID if there are none. */
export const readEndpoints = async (directory: string): Promise<string[]> => {
  const profile = adminProfileOf(directory);
  const document = editableYaml(await readClusterFile(profile));
  const [error] = document.errors;
  if (error !== undefined)
    throw invalid(`${profile} is not a valid profile (line ${error.linePos?.[0].line ?? 1}): correct it`);
  const content: unknown = document.toJS();
  const endpoints: unknown =
    typeof content === 'object' && content !== null && 'endpoints' in content ? content.endpoints : undefined;
  const texts = Array.isArray(endpoints) ? endpoints.filter((endpoint) => typeof endpoint === 'string') : [];
  if (texts.length === 0)
    throw invalid(`${profile} has no endpoints: list the servers' wss:// addresses there`);
  return texts;
};

/**
 * Issues an agent's certificate as four files, `agents/NAME.{yaml,pem,key,ca}`, which are copied together to the agent.
 *
 * Throws INVALID_ARGUMENT if the name is not a segment of a key, or (unless `reissue`) is the administrator's or
 * already has a certificate. Throws CONFIGURATION_INVALID if the directory contains no cluster.
 */
export const issueAgentCertificate = async (request: CertificateRequest): Promise<IssuedAgent> => {
  const { directory, name, nowMs } = request;
  checkName(name);
  const ca = join(directory, 'ca');
  const authority = await readAuthority(directory, 'agents');
  const endpoints = await readEndpoints(directory);
  if (name === administratorName) return reissueAdmin(request, endpoints, authority);
  const agentsDirectory = join(directory, 'agents');
  const profile = join(agentsDirectory, `${name}.yaml`);
  if (!request.reissue && existsSync(profile)) {
    throw new FuturestoreError(
      'INVALID_ARGUMENT',
      `${name} already has a certificate (${profile}): use it, choose another name, or replace it with --force-reissue`,
    );
  }
  const writeProfile = await prepareProfile(profile, {
    endpoints,
    ca: `${name}.ca`,
    cert: `${name}.pem`,
    key: `${name}.key`,
    owner: `the agent ${name}`,
  });
  await makeDirectory(agentsDirectory);
  const leaf = { commonName: name, hosts: [], server: false, client: true };
  const issued = await issueLeaf(authority, leaf, nowMs);
  // Append the CA's certificate, which the agent needs to verify the readers of sealed values.
  const certificate = `${issued.certificate}${authority.certificate}`;
  await writeCredentials(agentsDirectory, name, { ...issued, certificate });
  await writePublic(join(agentsDirectory, `${name}.ca`), await readClusterFile(join(ca, 'servers.pem')));
  await writeProfile();
  return {
    name,
    profile,
    files: ['yaml', 'pem', 'key', 'ca'].map((extension) => join(agentsDirectory, `${name}.${extension}`)),
  };
};

const reissueAdmin = async (
  request: CertificateRequest,
  endpoints: readonly string[],
  authority: Credentials,
): Promise<IssuedAgent> => {
  if (!request.reissue) {
    throw new FuturestoreError(
      'INVALID_ARGUMENT',
      `the name ${administratorName} is reserved, because policy.yaml gives it all permissions. Choose another name, ` +
        "or reissue the administrator's certificate with --force-reissue",
    );
  }
  await writeAdmin(request.directory, endpoints, authority, request.nowMs);
  const files = ['yaml', 'pem', 'key'].map((extension) =>
    join(request.directory, `${administratorName}.${extension}`),
  );
  return { name: administratorName, profile: adminProfileOf(request.directory), files };
};
