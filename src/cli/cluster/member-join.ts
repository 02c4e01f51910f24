/** Adds a server to a running cluster: gets its id from the cluster, and creates its directory next to the others. */
import { join } from 'node:path';
import { errorMessage } from '../../lib/values/index.ts';
import type { Member, MemberList } from '../../protocol/index.ts';
import { isAgentsUrl, isMemberName, isPeersAddress } from '../../protocol/index.ts';
import { anyAddressFor, readEndpoints, serversMax } from './cluster-directory.ts';
import { serverDirectoryOf } from './cluster-files.ts';
import type { ServerCertificates } from './server-directory.ts';
import {
  issueServerCertificates,
  readServersAuthority,
  refuseIfUsed,
  updateAdminEndpoints,
  writeServerDirectory,
} from './server-directory.ts';
import { advertisedHosts, findSettings } from './copied-settings.ts';
import type { SettingsSource } from './copied-settings.ts';
import type { PlannedMember, PlannedServer } from './yaml-text.ts';
import { memberLine } from './yaml-text.ts';
import type { CommandClient, CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { shellWord } from '../command/output.ts';
import { addressesFor, isLoopback } from './member-addresses.ts';
import type { ServerAddresses } from './member-addresses.ts';
import { serverLabel } from './member-changes.ts';
import { puppetSteps } from './puppet-site.ts';

/** How the new server's files are created. */
export type Provisioning =
  | {
      readonly kind: 'directory';
      /** The cluster's directory that `init` made, with the authorities. */
      readonly directory: string;
      readonly host?: string;
      readonly port?: number;
    }
  /** The user makes the files, or the Puppet module does. */
  | { readonly kind: 'elsewhere' | 'puppet'; readonly peersAddress: string; readonly agentsUrl: string };

export interface JoinRequest {
  readonly name: string;
  readonly provisioning: Provisioning;
  readonly replaced: Member | undefined;
  /** The cluster's members before this change. */
  readonly membersBefore: MemberList;
  readonly timeoutMs: number;
}

export interface AddedServer {
  /** The id that the cluster has assigned. */
  readonly member: number;
  readonly name: string;
  readonly peersAddress: string;
  readonly agentsUrl: string;
  /** Where its files are; undefined if the user makes them. */
  readonly directory: string | undefined;
  /** What the user has to do next, line by line. */
  readonly instructions: readonly string[];
}

const checkName = (name: string): void => {
  if (isMemberName(name)) return;
  throw new UsageError(
    `${JSON.stringify(name)} is not a valid server name: use 1 to 64 letters, digits, '.', '_' or '-', starting with a letter or digit`,
  );
};

/** The servers that will stay. `wanted` is the role that a membership change is moving a server to. */
const remainingMembers = ({ members }: MemberList, replaced: Member | undefined): Member[] =>
  members.filter(({ id, wanted }) => wanted !== 'removed' && id !== replaced?.id);

const toPlannedMember = ({ id, name, peersAddress, agentsUrl }: Member): PlannedMember => ({
  id,
  name,
  peers: peersAddress,
  agentsUrl,
});

const refuseIfFull = (others: readonly Member[]): void => {
  if (others.length < serversMax) return;
  throw new UsageError(
    `the cluster has ${others.length} servers, which is the limit: remove or replace one instead`,
  );
};

/**
 * Adds the server to the cluster, and makes the files with which it can be started.
 *
 * If an interrupted command has added the server already, adding it again returns the same id. The server is then among the existing
 * members, and is filtered out wherever it would count twice.
 */
export const joinServer = async (
  environment: CommandEnvironment,
  client: CommandClient,
  request: JoinRequest,
): Promise<AddedServer> => {
  checkName(request.name);
  refuseIfFull(
    remainingMembers(request.membersBefore, request.replaced).filter(({ name }) => name !== request.name),
  );
  return request.provisioning.kind === 'directory'
    ? joinAndCreateFiles(environment, client, request, request.provisioning)
    : joinWithoutCreatingFiles(client, request, request.provisioning);
};

const addMember = (
  client: CommandClient,
  { name, replaced, timeoutMs }: JoinRequest,
  { peersAddress, agentsUrl }: { readonly peersAddress: string; readonly agentsUrl: string },
): Promise<number> =>
  client.addMember(
    { name, peersAddress, agentsUrl, ...(replaced === undefined ? {} : { replaces: replaced.id }) },
    { timeoutMs },
  );

const joinWithoutCreatingFiles = async (
  client: CommandClient,
  request: JoinRequest,
  place: Exclude<Provisioning, { readonly kind: 'directory' }>,
): Promise<AddedServer> => {
  const { peersAddress, agentsUrl } = place;
  if (!isPeersAddress(peersAddress))
    throw new UsageError(`--peers ${JSON.stringify(peersAddress)} is not an address: use host:port`);
  if (!isAgentsUrl(agentsUrl))
    throw new UsageError(`--agents ${JSON.stringify(agentsUrl)} is not an address: use wss://host:port`);
  const { name } = request;
  const memberId = await addMember(client, request, place);
  const others = remainingMembers(request.membersBefore, request.replaced).filter(
    ({ id }) => id !== memberId,
  );
  const self = { id: memberId, name, peers: peersAddress, agentsUrl };
  const members = [...others.map(toPlannedMember), self];
  const instructions =
    place.kind === 'puppet' ? puppetSteps(members, name, request.replaced) : manualSteps(members, self);
  return { member: memberId, name, peersAddress, agentsUrl, directory: undefined, instructions };
};

const manualSteps = (members: readonly PlannedMember[], self: PlannedMember): readonly string[] => [
  `create its certificates (the peer certificate needs the CN ${self.name}) and a server.yaml like those of the other servers, with`,
  'cluster:',
  '  members:',
  ...members.map((member) => memberLine(member).trimEnd()),
  `member: ${self.id}`,
  'join: true',
  'then start it on an empty data directory:',
  '  futurestore server --config server.yaml --join',
];

type DirectoryProvisioning = Extract<Provisioning, { readonly kind: 'directory' }>;

/** A server that the cluster has added, with all that is needed to create its files. */
interface NewServer {
  readonly id: number;
  readonly name: string;
  readonly addresses: ServerAddresses;
  readonly certificates: ServerCertificates;
  readonly clusterId: string;
  readonly clusterDirectory: string;
  readonly otherMembers: readonly Member[];
  readonly replaced: Member | undefined;
  /** The server.yaml of an existing server, whose settings the new one copies. Undefined if none was found. */
  readonly template: SettingsSource | undefined;
}

const joinAndCreateFiles = async (
  environment: CommandEnvironment,
  client: CommandClient,
  request: JoinRequest,
  place: DirectoryProvisioning,
): Promise<AddedServer> => {
  const { name, replaced, timeoutMs } = request;
  const clusterDirectory = place.directory;
  const members = remainingMembers(request.membersBefore, replaced);

  // Prepare as much as possible before adding the member, so that a failure does not leave a member without files.
  const addresses = chooseAddresses(request, place);
  const { clusterId } = await client.status({ timeoutMs });
  const authority = await readServersAuthority(clusterDirectory, clusterId);
  // The new server copies the settings and certificate names of an existing one, preferably the one that it replaces.
  const templateIds = members.map(({ id }) => id);
  if (replaced !== undefined) templateIds.unshift(replaced.id);
  const template = await findSettings(clusterDirectory, templateIds);
  const hostNames = [addresses.host];
  if (template !== undefined) hostNames.push(...template.names, ...advertisedHosts(template));
  const certificates = await issueServerCertificates(authority, name, hostNames, environment.now());

  const memberId = await addMember(client, request, addresses);
  const otherMembers = members.filter(({ id }) => id !== memberId);
  const server: NewServer = {
    id: memberId,
    name,
    addresses,
    certificates,
    clusterId,
    clusterDirectory,
    otherMembers,
    replaced,
    template,
  };
  try {
    const path = await writeFiles(server);
    const instructions = startInstructions(server, path);
    if (template !== undefined) instructions.unshift(`its other settings are copied from ${template.file}`);
    const { peersAddress, agentsUrl } = addresses;
    return { member: memberId, name, peersAddress, agentsUrl, directory: path, instructions };
  } catch (error) {
    const why = errorMessage(error);
    const retryAdvice =
      replaced === undefined
        ? 'run the command again'
        : `replace it: futurestore member replace id:${memberId}`;
    throw new Error(
      `${serverLabel(server)} was added, but its directory could not be created (${why}): fix the problem, then ${retryAdvice}`,
      { cause: error },
    );
  }
};

/** By default, the server takes over the addresses that an interrupted command gave it, or else those of the server that it replaces. */
const chooseAddresses = (
  { name, membersBefore, replaced }: JoinRequest,
  { host, port }: DirectoryProvisioning,
): ServerAddresses => {
  const alreadyAdded = remainingMembers(membersBefore, replaced).find((member) => member.name === name);
  const takenOver = alreadyAdded ?? replaced;
  return addressesFor(membersBefore.members, {
    ...(host !== undefined && { host }),
    ...(port !== undefined && { port }),
    ...(takenOver !== undefined && { takenOver }),
  });
};

const hasAddresses = (member: Member, { agentsUrl, peersAddress }: ServerAddresses): boolean =>
  member.agentsUrl === agentsUrl && member.peersAddress === peersAddress;

const listenAddress = (host: string, port: number): string =>
  host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;

const toPlannedServer = ({ id, name, addresses }: NewServer): PlannedServer => {
  // A server on a loopback address listens only there, any other on all addresses.
  const listenHost = isLoopback(addresses.host) ? addresses.host : anyAddressFor(addresses.host);
  return {
    id,
    name,
    peers: addresses.peersAddress,
    agentsUrl: addresses.agentsUrl,
    agentsListen: listenAddress(listenHost, addresses.agentsPort),
    peersListen: listenAddress(listenHost, addresses.peersPort),
    adminListen: listenAddress('127.0.0.1', addresses.adminPort),
  };
};

/** Creates the server's directory, and adds the server to the administrator's profile. Returns the directory's path. */
const writeFiles = async (server: NewServer): Promise<string> => {
  const { clusterDirectory, clusterId, certificates, addresses, replaced, template } = server;
  const path = serverDirectoryOf(clusterDirectory, server.id);
  refuseIfUsed(path);
  const self = toPlannedServer(server);
  const members = [...server.otherMembers.map(toPlannedMember), self];
  const inPlaceOf = replaced !== undefined && hasAddresses(replaced, addresses) ? replaced.id : undefined;
  const copiedSettings = template === undefined ? undefined : { from: template, inPlaceOf };
  await writeServerDirectory({
    path,
    clusterId,
    certificates,
    members,
    self,
    join: true,
    copiedSettings,
  });

  const serverUrls = members.map(({ agentsUrl }) => agentsUrl);
  const profileUrls = await readEndpoints(clusterDirectory).catch(() => []);
  const profileListsServers = profileUrls.some(
    (url) => serverUrls.includes(url) || url === replaced?.agentsUrl,
  );
  // A profile that names a load balancer instead must keep it, because `futurestore cert` copies its endpoints into agents' profiles.
  if (profileListsServers) await updateAdminEndpoints(clusterDirectory, serverUrls);
  return path;
};

const startInstructions = (
  { name, addresses: { host }, clusterDirectory }: NewServer,
  path: string,
): string[] =>
  isLoopback(host)
    ? ['start it:', `  futurestore server --config ${shellWord(join(path, 'server.yaml'))} --join`]
    : [
        `its files are in ${path}. Install the program on ${host} (docs/guides/deployment.md), and start it:`,
        `  futurestore host-files ${name} --dir ${shellWord(clusterDirectory)} | ssh ${shellWord(`root@${host}`)} ` +
          "'tar -x -C / && systemctl enable futurestore-server && systemctl restart futurestore-server'",
      ];
