/** Decides which checks apply, and runs them. A check whose prerequisite is missing is reported as unknown. */
import { loadProfile } from '../../client/index.ts';
import { readOrderSettings } from '../../relay/index.ts';
import { isTooOld, shellWord } from '../command/output.ts';
import type { FileToCheck, Findings } from '../configuration/check/findings.ts';
import { checkPolicy } from '../configuration/check/policy-check.ts';
import { checkProfile, checkServer } from '../configuration/check/settings-check.ts';
import type { ServerConfiguration } from '../configuration/server-configuration.ts';
import {
  readBytes,
  readPolicyDocument,
  readServerConfiguration,
  readServerFiles,
} from '../daemons/server-files.ts';
import { packageVersion } from '../package-version.ts';
import {
  checkClock,
  checkNodeCertificate,
  checkOrder,
  checkPermissions,
  checkStatus,
  checkVersions,
  nodeOf,
  fetchNodeRecord,
  statusIfAllowed,
} from './cluster.ts';
import {
  checkReadiness,
  checkServerPorts,
  portOf,
  type Connection,
  type ConnectionAttempt,
} from './connections.ts';
import { failed, ok, problemsOrOk, skipped, unknown, warning, type Check, type Finding } from './findings.ts';
import { isInstalledFile, mayExist, type Machine } from './machine.ts';
import { checkStoredPlans } from './plans.ts';
import { checkPuppet } from './puppet.ts';
import { checkRerunService, checkServiceUnit } from './puppetdb.ts';
import { checkSocket } from './relay.ts';
import { checkSecrets } from './secrets.ts';
import { checkSelinux } from './selinux.ts';
import { checkServiceUser, clockWait, type Service, type ShowUnit } from './units.ts';

export interface Examination {
  /** Runs a check, and reports its findings under this name. */
  readonly run: (name: string, check: Check) => Promise<void>;
  /** Connects with the relay's profile. */
  readonly dialAsRelay: (profile: string) => Promise<ConnectionAttempt>;
  /** Connects with the user's profile, which may have more permissions. Undefined if there is none but the relay's. */
  readonly dialAsUser: () => Promise<ConnectionAttempt> | undefined;
  readonly showUnit: ShowUnit;
  readonly now: () => number;
  readonly timeoutMs: number;
}

/** A node with a relay. Its name and version are undefined if they could not be determined. */
interface Node {
  readonly name: string | undefined;
  readonly version: string | undefined;
  readonly profile?: string;
}

const noConnection = [unknown('this needs a connection to a server: see the other findings')];
/** A server that was set up by hand has no client certificate, and needs none. */
const noProfile = [
  skipped('this machine has no profile: as an administrator, run futurestore status, or use --profile'),
];
const noRelay = [skipped('no relay is checked')];

/**
 * The finding for a check that needs an administrator's permissions. A node is not meant to have them, so on the node itself the check
 * does not apply. A user who passes another profile, or --node, has asked for it.
 */
const needsAdministrator = (
  { server: { principal } }: Connection,
  node: Node | undefined,
  action: string,
): readonly Finding[] =>
  node?.profile !== undefined && node.name === nodeOf(principal)
    ? [
        skipped(
          `a node may not ${action}: as an administrator, run futurestore doctor --node ${shellWord(node.name)}`,
        ),
      ]
    : [unknown(`${principal} may not ${action}: use --profile with an administrator's profile`)];

/**
 * Checks the servers' status, versions and policies, the stored plans and the PuppetDB service, and sends the node a test order. `node` is
 * undefined on a server without a relay. `unconnected`: the finding if there is no connection.
 */
const examineCluster = async (
  { run, now }: Examination,
  connection: Connection | undefined,
  node: Node | undefined,
  unconnected: readonly Finding[] = noConnection,
): Promise<void> => {
  const statusRequest = connection && statusIfAllowed(connection);
  const noStatus =
    connection === undefined ? unconnected : needsAdministrator(connection, node, "see the servers' status");
  await run('cluster', async () => {
    const status = await statusRequest;
    return status === undefined ? noStatus : checkStatus(status);
  });
  await run('versions', async () => {
    // The check above has reported those that are too old.
    const servers = (await statusRequest)?.members.filter((member) => !isTooOld(member)) ?? [];
    const findings = checkVersions({
      command: packageVersion(),
      // Undefined means that there is no relay, and '' that its version is unknown.
      relay: node && (node.version ?? ''),
      servers,
    });
    if (servers.length > 0) return findings;
    // Without the servers' versions, report any problems, but do not claim that the versions match.
    return [...findings.filter(({ status }) => status !== 'ok'), ...noStatus];
  });
  await run('secrets', () => (connection === undefined ? unconnected : checkSecrets(connection)));
  await run('plans', () => (connection === undefined ? unconnected : checkStoredPlans(connection, now)));
  await run('order', () => {
    if (node === undefined) return noRelay;
    return connection === undefined || node.name === undefined
      ? noConnection
      : checkOrder(connection, node.name, node.profile, needsAdministrator(connection, node, 'give orders'));
  });
  await run('puppetdb', () =>
    connection === undefined
      ? unconnected
      : checkRerunService(connection, needsAdministrator(connection, node, 'see the state of reruns')),
  );
};

/** For `doctor --node`: uses an administrator's profile for the checks that the node's own permissions do not allow. */
export const examineNode = async (examination: Examination, name: string): Promise<void> => {
  const { connection, findings = [] } = (await examination.dialAsUser()) ?? {};
  await examination.run('profile', () => findings);
  if (connection !== undefined)
    await examination.run('certificate', () => checkNodeCertificate(connection, name, examination.now()));
  // Ignore a missing node record here: `checkOrder` reports it.
  const record = connection && (await fetchNodeRecord(connection, name).catch(() => undefined));
  await examineCluster(examination, connection, { name, version: record?.version });
};

/** For `doctor --ready`. It needs only server.yaml and the admin port, so it also works in a relay's sandbox. */
export const examineReadiness = ({ run, timeoutMs }: Examination, { server }: Machine): Promise<void> =>
  run('server', () =>
    server === undefined
      ? [failed('this machine has no server: name its settings with --config')]
      : checkReadiness(readServerConfiguration(server), timeoutMs),
  );

const serviceOf = (unit: Service['unit'], file: string): Service => ({
  unit,
  file,
  isInstalled: isInstalledFile(file),
});

/** Checks the contents of a service's files, and then that its user can `read` them. */
const checkFiles = async (
  { showUnit, now }: Examination,
  service: Service,
  check: (target: FileToCheck) => Promise<Findings>,
  read: () => void,
): Promise<readonly Finding[]> => {
  const { file } = service;
  const warnings = (await check({ file, nowMs: now() })).warnings.map(warning);
  const access = await checkServiceUser(showUnit, service, read);
  if (access.some(({ status }) => status !== 'ok')) return [...access, ...warnings];
  return [...problemsOrOk(warnings, `${file} and its certificates are valid`), ...access];
};

const checkRelayFiles = (examination: Examination, profile: string): Promise<readonly Finding[]> =>
  checkFiles(examination, serviceOf('futurestore-relay', profile), checkProfile, () => {
    const { tokenFile } = loadProfile(profile);
    if (tokenFile !== undefined) readBytes(tokenFile, 'the token');
    readOrderSettings(profile);
  });

/** The user's profile may belong to another cluster, which must not get the test order. */
const refuseOtherCluster = (asUser: ConnectionAttempt, clusterId: string | undefined): ConnectionAttempt => {
  const other = asUser.connection?.server.clusterId;
  if (other === undefined || clusterId === undefined || other === clusterId) return asUser;
  return {
    findings: [
      failed(
        `your profile is for cluster ${other}, but this machine belongs to ${clusterId}: choose another with --profile`,
      ),
    ],
  };
};

const readAllServerFiles = (file: string, nowMs: number): void => {
  const configuration = readServerConfiguration(file);
  readServerFiles(configuration, nowMs);
  for (const { tls } of Object.values(readPolicyDocument(configuration.policyFile).realms))
    if (tls?.crl !== undefined && mayExist(tls.crl)) readBytes(tls.crl, 'the revocation list');
};

interface LocalServer {
  /** The path of server.yaml. */
  readonly file: string;
  /** Undefined if the file could not be read. */
  readonly configuration: ServerConfiguration | undefined;
}

/** Checks server.yaml and its certificates, and returns the configuration for later checks. */
const examineServerFile = async (examination: Examination, file: string): Promise<LocalServer> => {
  const { run, now } = examination;
  let configuration: ServerConfiguration | undefined;
  await run('certificate', () => {
    // Read inside the check, so that an error becomes a finding.
    configuration = readServerConfiguration(file);
    return checkFiles(examination, serviceOf('futurestore-server', file), checkServer, () =>
      readAllServerFiles(file, now()),
    );
  });
  return { file, configuration };
};

/** Makes a check that needs the server's configuration. */
const withConfiguration = (
  { file, configuration }: LocalServer,
  check: (settings: ServerConfiguration) => ReturnType<Check>,
): Check => {
  if (configuration === undefined) return () => [unknown(`this needs ${file}: see the other findings`)];
  return () => check(configuration);
};

interface Connections {
  /** `asRelay` and `socketCheck` are undefined on a machine without a relay. */
  readonly asRelay: ConnectionAttempt | undefined;
  readonly socketCheck: Awaited<ReturnType<typeof checkSocket>> | undefined;
  /** Undefined if the user has no profile. */
  readonly asUser: ConnectionAttempt | undefined;
  /** The connection for most checks: the user's, which may have more permissions, or else the relay's. */
  readonly preferred: Connection | undefined;
  /** The finding of a check that lacks that connection. */
  readonly unconnected: readonly Finding[];
}

/** Connects to the servers with the relay's profile and with the user's, and asks the running relay for its status. */
const connectAll = async (
  examination: Examination,
  relay: Machine['relay'],
  server: LocalServer | undefined,
): Promise<Connections> => {
  const [asRelay, userAttempt] = await Promise.all([
    relay && examination.dialAsRelay(relay.profile),
    examination.dialAsUser(),
  ]);
  const relayConnection = asRelay?.connection;
  const socketCheck = relay && (await checkSocket(relay.socket, relayConnection));
  const machineClusterId =
    relayConnection?.server.clusterId ?? socketCheck?.status?.cluster_id ?? server?.configuration?.clusterId;
  const asUser = userAttempt && refuseOtherCluster(userAttempt, machineClusterId);
  const unconnected = asRelay === undefined && asUser === undefined ? noProfile : noConnection;
  return { asRelay, socketCheck, asUser, preferred: asUser?.connection ?? relayConnection, unconnected };
};

/** Reports how the connection attempts went, and checks the local server's ports and readiness, and the clock. */
const examineConnections = async (
  { run, showUnit, now, timeoutMs }: Examination,
  { asRelay, socketCheck, asUser, preferred, unconnected }: Connections,
  server: LocalServer | undefined,
): Promise<void> => {
  if (asUser === undefined && asRelay === undefined) await run('profile', () => noProfile);
  if (asUser !== undefined) await run('profile', () => asUser.findings);
  if (asRelay !== undefined) await run('ports', () => asRelay.findings);
  if (server !== undefined) {
    await run(
      'ports',
      withConfiguration(server, (settings) => checkServerPorts(settings, preferred, timeoutMs)),
    );
    await run(
      'server',
      withConfiguration(server, async (settings) => {
        // If systemd does not answer, the certificate check has reported that.
        const wait = await clockWait(showUnit, serviceOf('futurestore-server', server.file)).catch(
          () => undefined,
        );
        return wait === undefined ? checkReadiness(settings, timeoutMs) : [wait];
      }),
    );
  }
  await run('socket', () => socketCheck?.findings ?? noRelay);
  await run('clock', () => (preferred === undefined ? unconnected : checkClock(preferred, now)));
};

/** Checks the relay's permissions, and the local server's policy file. */
const examinePolicies = async (
  { run, now }: Examination,
  { asRelay }: Connections,
  server: LocalServer | undefined,
): Promise<void> => {
  if (asRelay !== undefined)
    await run('policy', () =>
      asRelay.connection === undefined ? noConnection : checkPermissions(asRelay.connection),
    );
  if (server === undefined) return;
  const checkPolicyFile = withConfiguration(server, ({ policyFile: file }) => {
    // Throws if the file is invalid. Its warnings are ignored: unused policies are normal, and the certificate check covers revocation
    // lists.
    checkPolicy({ file, nowMs: now() });
    return [ok(`${file} is valid`)];
  });
  await run('policy', checkPolicyFile);
};

const localNode = (profile: string, { asRelay, socketCheck }: Connections): Node => {
  const relayStatus = socketCheck?.status;
  const principal = relayStatus?.principal ?? asRelay?.connection?.server.principal;
  const name = principal === undefined ? undefined : nodeOf(principal);
  return { name, version: relayStatus?.version, profile };
};

/** Every port that this machine's settings name. */
const configuredPorts = (
  { asRelay, asUser }: Connections,
  settings: ServerConfiguration | undefined,
): readonly number[] => {
  const profilePorts = [...(asRelay?.endpoints ?? []), ...(asUser?.endpoints ?? [])].map(portOf);
  if (settings === undefined) return profilePorts;
  const { agents, peers, adminListen, members } = settings;
  return [
    ...profilePorts,
    ...[agents.listen, peers.listen, adminListen].map(({ port }) => port),
    ...agents.advertise.map(portOf),
    ...members.flatMap((member) => [portOf(member.agents), member.peers.port]),
  ];
};

/** Checks this machine's relay and server, either of which may be absent. */
export const examineMachine = async (
  examination: Examination,
  { relay, server: serverFile, hasPuppetDbService }: Machine,
): Promise<void> => {
  const { run, now, timeoutMs } = examination;
  if (relay !== undefined) await run('certificate', () => checkRelayFiles(examination, relay.profile));
  const server = serverFile === undefined ? undefined : await examineServerFile(examination, serverFile);

  const connections = await connectAll(examination, relay, server);
  await examineConnections(examination, connections, server);
  await examinePolicies(examination, connections, server);

  const node = relay && localNode(relay.profile, connections);
  await examineCluster(examination, connections.preferred, node, connections.unconnected);
  if (hasPuppetDbService) await run('puppetdb', () => checkServiceUnit(timeoutMs));
  await run('puppet', () => (relay === undefined ? noRelay : checkPuppet(relay, node?.name, timeoutMs)));
  // Last, so that it finds the denials that the other checks have caused.
  await run('selinux', () =>
    checkSelinux(now(), {
      ports: configuredPorts(connections, server?.configuration),
      socket: relay?.socket,
    }),
  );
};
