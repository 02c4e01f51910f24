/** Starts the parts of one server in their order, and stops them. A member is a server of the cluster, and agents are its clients. */
import type { Worker } from 'node:worker_threads';
import { formatHostAndPort, type HostAndPort } from '../protocol/index.ts';
import type { Policies, PolicyDocument } from '../protocol/scopes/index.ts';
import { createAdminServer, createMetrics } from './monitoring/index.ts';
import type { AddedGauge, AdminActions, AdminServer, Metrics, ObservedHost } from './monitoring/index.ts';
import { createGatewayThreads, fileReader, policyTrialProblem } from './gateway/index.ts';
import type { AgentGateway, CertificateAndKey, GatewayThreadData } from './gateway/index.ts';
import { connectionCapacity } from './open-files.ts';
import { createTlsTransport } from './peers/index.ts';
import type { PeerCertificates, TlsTransport } from './peers/index.ts';
import { nodeEnvironment, startServer } from './server/index.ts';
import type {
  FoundWith,
  Gateway,
  GatewayPort,
  Logger,
  MemberDescription,
  Server,
  ServerStatus,
  StartServerOptions,
} from './server/index.ts';
import { sharesCaWithClients } from './shared-ca.ts';
import { openStorage } from './disk/index.ts';
import type { Storage } from './disk/index.ts';

interface MemberAddresses {
  readonly id: number;
  /** The CN of its certificate. */
  readonly name: string;
  /** The address for other servers. */
  readonly peers: HostAndPort;
  /** The address for agents, as wss://host:port. */
  readonly agents: string;
}

/** What operators can set for one server. Durations are in milliseconds, sizes in bytes. Port 0 means any free port. */
export interface MemberSettings {
  readonly clusterId: string;
  /** Sorted by id. */
  readonly members: readonly MemberAddresses[];
  /** The one of `members` that this server is. */
  readonly self: MemberAddresses;
  readonly foundWith: FoundWith;
  readonly dataDirectory: string;
  readonly agents: {
    readonly listen: HostAndPort;
    /** What agents are told as the cluster's addresses. Empty: each server's own. */
    readonly advertise: readonly string[];
    /** Load balancers that send PROXY headers: IP addresses and networks. */
    readonly proxies: readonly string[];
    /** 0: no limit. */
    readonly connectionMaxAgeMs: number;
    /** Origins of web pages that may connect. */
    readonly origins: readonly string[];
  };
  readonly peers: { readonly listen: HostAndPort };
  readonly adminListen: HostAndPort;
  readonly electionTimeoutMs: number;
  readonly heartbeatIntervalMs: number;
  /** Whether clients' writes are logged. */
  readonly auditsWrites: boolean;
  readonly logRetainBytes: number;
  readonly storeBytesMax: number;
  readonly connectionsMax: number;
  readonly unauthenticatedConnectionsMax: number;
  readonly bytesPerPrincipalMax: number;
  /** 0: agents are served in the main thread. */
  readonly gatewayThreads: number;
}

export interface StartMemberOptions extends Pick<
  StartServerOptions,
  | 'version'
  | 'join'
  | 'catchUpTime'
  | 'onFatal'
  | 'onRemoved'
  | 'onData'
  | 'onOtherHistory'
  | 'warnings'
  | 'backupAtMs'
> {
  readonly settings: MemberSettings;
  /** The content of the files that the settings name. */
  readonly files: {
    readonly agents: CertificateAndKey;
    readonly peers: PeerCertificates;
    readonly policies: Policies;
  };
  readonly logger: Logger;
  /** The certificates and revocation lists in use, for the metrics. */
  readonly credentials: ObservedHost['credentials'];
  readonly adminActions?: AdminActions;
  /** Starts a thread that passes these data to `runGatewayThread`, a function of the gateway. */
  readonly startGatewayThread: (data: GatewayThreadData) => Worker;
  /** Called when the data are loaded, before the first agent can connect. It may throw to refuse the start. */
  readonly onLoaded?: (status: ServerStatus) => void;
}

/** After this many election timeouts of silence from the main thread, the gateway's threads send their agents to other servers. */
const serverSilenceTimeouts = 5;

const descriptionOf = ({ id, name, peers, agents }: MemberAddresses): MemberDescription => ({
  id,
  name,
  peersAddress: formatHostAndPort(peers),
  agentsUrl: agents,
});

/** A server of the cluster, with all its parts running. */
export interface RunningMember {
  status(): ServerStatus;
  /** Lets a part of this process talk to the server as the gateways of agents do. */
  attachGateway(gateway: Gateway): GatewayPort;
  /** Adds a counter to the metrics of the server. Returns the function that counts. */
  addCounter(name: string, help: string): (amount?: number) => void;
  addGauge(gauge: AddedGauge): void;
  /** The settings now list these members. This server's own entry must be unchanged. */
  replaceMembers(members: MemberSettings['members']): void;
  /** Uses these realms of the policy file from now on. Rejects with CONFIGURATION_INVALID, and keeps the old ones, if they are unusable. */
  replaceFileRealms(realms: PolicyDocument['realms']): Promise<void>;
  /** The listener for agents. Exposed so that its certificates and revocation lists can be replaced. */
  readonly gateway: AgentGateway;
  /** The connections to other servers. Exposed so that their certificates can be replaced. */
  readonly transport: TlsTransport;
  /** Lets agents leave within this time, hands leadership over, and then closes connections and disk. */
  stop(graceMs: number): Promise<void>;
}

/** Rejects with DATA_DAMAGED, DATA_FOREIGN, DATA_OUTDATED or DATA_IN_USE, or if an address can't be listened on. */
export const startMember = async (options: StartMemberOptions): Promise<RunningMember> => {
  const parts = new MemberParts(options);
  try {
    return await parts.start();
  } catch (error) {
    // The first error is the one to report. Further ones only follow from it.
    await parts.stop(0).catch(() => undefined);
    throw error;
  }
};

class MemberParts {
  readonly #options: StartMemberOptions;
  readonly #metrics: Metrics = createMetrics();
  /** Each part is undefined until it has been started. */
  #storage: Storage | undefined;
  #transport: TlsTransport | undefined;
  #server: Server | undefined;
  #gateway: AgentGateway | undefined;
  #admin: AdminServer | undefined;
  /** Agents are leaving, so a load balancer should send no new ones. */
  #stopping = false;
  #filePolicies: PolicyDocument;

  constructor(options: StartMemberOptions) {
    this.#options = options;
    this.#filePolicies = options.files.policies.document;
  }

  async start(): Promise<RunningMember> {
    const { clusterId, dataDirectory, self } = this.#options.settings;
    const identity = { clusterId, member: self.id };
    const storage = await openStorage({ directory: dataDirectory, identity });
    this.#storage = storage;
    const server = await this.#startServer(storage);
    this.#server = server;
    const gateway = await this.#makeGateway(server);
    this.#gateway = gateway;
    // Called after the gateway is created, so that its threads start up while the callback runs.
    this.#options.onLoaded?.(server.status());
    await gateway.listen();
    await this.#startAdmin(server);
    return {
      status: () => server.status(),
      attachGateway: (extraGateway) => server.attachGateway(extraGateway),
      addCounter: (name, help) => this.#metrics.addCounter(name, help),
      addGauge: (gauge) => this.#metrics.addGauge(gauge),
      replaceMembers: (members) => server.listChanged(members.map(descriptionOf)),
      replaceFileRealms: async (realms) => {
        await gateway.replaceFileRealms(realms);
        this.#filePolicies = { ...this.#filePolicies, realms };
      },
      gateway,
      transport: requireStarted(this.#transport),
      stop: (graceMs) => this.stop(graceMs),
    };
  }

  async stop(graceMs: number): Promise<void> {
    this.#stopping = true;
    const gateway = this.#gateway;
    // After a failed start, only some parts exist. The gateway is created after the server, and is drained through it.
    if (gateway !== undefined) await requireStarted(this.#server).drain(graceMs);
    await gateway?.close();
    // A started server closes the storage itself.
    if (this.#server === undefined) await this.#storage?.close();
    else await this.#server.stop();
    await this.#admin?.close();
  }

  #startServer(storage: Storage): Promise<Server> {
    const { settings, files, logger, onFatal, onRemoved, onData, warnings, backupAtMs, version, join } =
      this.#options;
    const { clusterId, self, members, electionTimeoutMs, heartbeatIntervalMs, logRetainBytes } = settings;
    const metrics = this.#metrics;
    return startServer({
      clusterId,
      self: descriptionOf(self),
      members: members.map(descriptionOf),
      ...(join !== undefined && { join }),
      catchUpTime: this.#options.catchUpTime,
      foundWith: settings.foundWith,
      sharesCaWithClients: () =>
        [files.policies.document, this.#server?.status().policies].some(
          (policies) => policies !== undefined && sharesCaWithClients(files.peers.ca.toString(), policies),
        ),
      version,
      electionTimeoutMs,
      heartbeatIntervalMs,
      logRetainBytes,
      storeBytesMax: settings.storeBytesMax,
      fileLimits: (principal) => files.policies.scopeFor(principal).limits,
      environment: nodeEnvironment,
      logger,
      metrics,
      onFatal,
      ...(onRemoved && { onRemoved }),
      ...(onData && { onData }),
      ...(warnings && { warnings }),
      ...(backupAtMs && { backupAtMs }),
      onOtherHistory: this.#options.onOtherHistory,
      filePolicies: () => this.#filePolicies,
      // Checks whether this server can use new policies. Until the cluster has its own, those of the policy file are in force.
      tryPolicies: (trial, inForce = files.policies.document, report) => {
        const context = { inForce, files: fileReader, wallMs: Date.now() };
        policyTrialProblem(trial, context).then(report, onFatal);
      },
      // The gateway is created after the server, so it is looked up at each call.
      agentAdmission: {
        drain: (graceMs) => requireStarted(this.#gateway).drain(graceMs),
        admit: () => requireStarted(this.#gateway).admit(),
        sendAway: (moves, graceMs) => requireStarted(this.#gateway).sendAway(moves, graceMs),
      },
      storage,
      // `incarnation` identifies this process and `lineage` the earlier ones on this disk. Peers use them to detect an old copy of a disk.
      transport: (acceptPeer, incarnation, status, lineage) => {
        this.#transport = createTlsTransport({
          memberId: self.id,
          memberName: self.name,
          address: formatHostAndPort(self.peers),
          clusterId,
          incarnation,
          status,
          lineage,
          diskId: storage.recovered.diskId,
          // The server sets the members before it starts the transport.
          members: [],
          listen: settings.peers.listen,
          ...files.peers,
          acceptPeer,
          logger,
          random: () => nodeEnvironment.random(),
          roundTrip: (peer, ms) => metrics.roundTrip(peer, ms),
        });
        return this.#transport;
      },
    });
  }

  async #makeGateway(server: Server): Promise<AgentGateway> {
    const { settings, files, logger, onFatal, startGatewayThread } = this.#options;
    const { connectionMaxAgeMs, listen, origins, proxies, advertise } = settings.agents;
    const limits = {
      ...connectionCapacity(settings.connectionsMax, logger),
      unauthenticatedMax: settings.unauthenticatedConnectionsMax,
      bytesPerPrincipalMax: settings.bytesPerPrincipalMax,
      connectionMaxAgeMs,
      serverSilenceMs: serverSilenceTimeouts * settings.electionTimeoutMs,
    };
    const { auditsWrites } = settings;
    const listener = { listen, origins, proxies, advertise, auditsWrites, ...files.agents };
    const common = { policies: files.policies, limits, logger, metrics: this.#metrics };
    if (settings.gatewayThreads === 0) {
      const { localGateway } = await import('./local-gateway.ts');
      return localGateway(server, { ...listener, ...common });
    }
    return createGatewayThreads({
      ...common,
      threads: settings.gatewayThreads,
      startThread: startGatewayThread,
      attach: (gateway) => server.attachGateway(gateway),
      gateway: listener,
      onFatal,
    });
  }

  async #startAdmin(server: Server): Promise<void> {
    const { settings, version, credentials, logger } = this.#options;
    const { registry } = this.#metrics;
    this.#metrics.observeHost({ version, dataDirectory: settings.dataDirectory, credentials });
    this.#metrics.observe(() => {
      const {
        leader,
        role,
        pendingCommands,
        draining = false,
        clockAheadMs,
        clusterTimeAheadMs,
        ...otherGauges
      } = server.status();
      return {
        ...otherGauges,
        ready: server.readiness().ready,
        hasLeader: leader !== undefined,
        isLeader: role === 'leader',
        proposalsPending: pendingCommands,
        connections: this.#gateway?.connections ?? 0,
        draining,
        clockAheadSeconds: clockAheadMs / 1000,
        clusterTimeAheadSeconds: clusterTimeAheadMs / 1000,
      };
    });
    this.#metrics.addGauge({
      name: 'store_holder_bytes',
      help: 'What the three largest holders have in the store, while it is nearly full',
      label: 'principal',
      read: () => new Map(server.status().largestHolders.map(({ principal, bytes }) => [principal, bytes])),
    });
    this.#admin = createAdminServer({
      listen: settings.adminListen,
      readiness: () =>
        this.#stopping ? { ready: false, reasons: ['the server is stopping'] } : server.readiness(),
      // A process that hangs does not answer, and one with a failed disk has ended. So any answer means that it is alive.
      liveness: () => ({ live: true, reasons: [] }),
      registry,
      actions: this.#options.adminActions,
      logger,
    });
    await this.#admin.listen();
  }
}

const requireStarted = <T>(part: T | undefined): T => {
  if (part === undefined) throw new Error('this part of the server has not been started yet');
  return part;
};
