/**
 * Creates the components of a server, and wires them together.
 *
 * `ServerParts` are the basics that exist already: storage, transport, raft and the loaded store. `Loop` holds the callbacks into the
 * server's loop. The components are built on these two. Their order in the constructor follows their dependencies.
 *
 * Components get `store` as a function, because installing a snapshot replaces the store.
 */
import { Feed } from '../feed/index.ts';
import { asMemberId } from '../raft/index.ts';
import { AccessRequests } from './requests/access-requests.ts';
import type { AgentsRequests } from './agents/agents-requests.ts';
import { AppliedState } from './state/applied-state.ts';
import { ClockOffset } from './state/clock-offset.ts';
import { ClusterClock } from './state/cluster-clock.ts';
import { ClusterVersion } from './members/cluster-version.ts';
import { Commands } from './requests/commands.ts';
import { CompactionPolicy } from './state/compaction.ts';
import { Drain } from './agents/drain.ts';
import { DiskWatch } from './state/disk-watch.ts';
import { DiskWriter } from './state/disk-writer.ts';
import { Eviction } from './state/eviction.ts';
import { Founding } from './members/founding.ts';
import { Growth } from './members/growth.ts';
import { Gateways } from './requests/gateways.ts';
import { GraceClock } from './agents/grace-clock.ts';
import { Overload } from './agents/overload.ts';
import { Contacts } from './health/contacts.ts';
import { Health } from './health/health.ts';
import { healthLimitsOf, type HealthLimits } from './health/limits.ts';
import { Housekeeping } from './state/housekeeping.ts';
import { OldPeers } from './members/old-peers.ts';
import { Leadership } from './members/leadership.ts';
import type { Loop } from './loop.ts';
import { MemberRequests } from './requests/member-requests.ts';
import { Membership } from './members/membership.ts';
import type { ServerOptions, ServerParts } from './options.ts';
import { OutdatedDisk } from './members/outdated-disk.ts';
import { Outgoing } from './outgoing.ts';
import type { OwnAwaits } from './requests/own-awaits.ts';
import { decodePeerRecords } from './members/peer-records.ts';
import { PolicyAgreement } from './members/policy-agreement.ts';
import type { PolicyChecks } from './requests/policy-checks.ts';
import { Reads } from './requests/reads.ts';
import { createRequestHandlers } from './request-handlers.ts';
import { RivalSessions } from './agents/rival-sessions.ts';
import { SelfDescription } from './members/self-description.ts';
import { SizeLimit } from './state/size-limit.ts';
import { SnapshotSource } from './state/snapshot-source.ts';
import type { SnapshotViews } from './state/snapshot-views.ts';
import { Snapshots } from './state/snapshots.ts';
import { PeerStatuses } from './members/peer-statuses.ts';
import { StreamRouter } from './stream-router.ts';
import type { WaitsRequests } from './requests/waits-requests.ts';

/** All components of a server. One that depends on a later component gets a function that returns it. */
export class Components {
  readonly #options: ServerOptions;
  readonly #parts: ServerParts;
  readonly #loop: Loop;
  readonly state: AppliedState;
  readonly feed: Feed;
  readonly clock: ClusterClock;
  readonly clockOffset: ClockOffset;
  readonly writer: DiskWriter;
  /** Finds damage in the data directory. */
  readonly diskWatch: DiskWatch;
  readonly snapshotSource: SnapshotSource;
  /** Sends messages to the other servers. */
  readonly outgoing: Outgoing;
  readonly sizeLimit: SizeLimit;
  /** Gets this server's commands into the log, directly or through the leader. */
  readonly commands: Commands;
  /** The reads that wait for a read index. */
  readonly reads = new Reads();
  /** Decides which peers are alive. */
  readonly contacts: Contacts;
  readonly peerStatuses: PeerStatuses;
  readonly membership: Membership;
  /** Knows whether all members can read the newer commands. */
  readonly clusterVersion: ClusterVersion;
  /** On the leader, deletes expired keys to make room. */
  readonly eviction: Eviction;
  /** Decides whether this server makes progress. */
  readonly health: Health;
  readonly oldPeers: OldPeers;
  /** Decides whether an empty server founds a cluster. */
  readonly founding: Founding;
  /** On the leader, adds the servers that the configuration file lists. */
  readonly growth: Growth;
  readonly policyAgreement: PolicyAgreement;
  /** The leader's periodic tasks, such as proposing expiries. */
  readonly housekeeping: Housekeeping;
  /** Times the sessions' grace periods. */
  readonly graceClock: GraceClock;
  readonly overload: Overload;
  readonly compaction: CompactionPolicy;
  /** Transfers leadership to another server. */
  readonly leadership: Leadership;
  /** Moves this server's agents to other servers, for maintenance or a stop. */
  readonly drain: Drain;
  /** Handles operators' requests to drain servers and to rebalance agents. */
  readonly agentsRequests: AgentsRequests;
  /** Lists the open awaits of this server. */
  readonly ownAwaits: OwnAwaits;
  /** Lists the open awaits of the whole cluster. */
  readonly waitsRequests: WaitsRequests;
  /** Asks the servers whether they can use new policies, before these are applied. */
  readonly policyChecks: PolicyChecks;
  /** Serves snapshots to clients, for backups. */
  readonly snapshotViews: SnapshotViews;
  /** Stops the server if its disk turns out to be an old copy. */
  readonly outdatedDisk: OutdatedDisk;
  /** Builds this server's status reports. */
  readonly description: SelfDescription;
  readonly gateways: Gateways;
  /** Finds client connections that newer ones have superseded. */
  readonly supersededConnections: RivalSessions;
  /** Exchanges snapshots with other servers. */
  readonly snapshots: Snapshots;
  readonly streams: StreamRouter;

  constructor(options: ServerOptions, parts: ServerParts, loop: Loop) {
    this.#options = options;
    this.#parts = parts;
    this.#loop = loop;
    // The state gets `this` to notify the other components. It uses them only after this constructor has returned.
    this.state = new AppliedState(options, parts, loop.raftState, this);
    this.feed = new Feed({ source: parts.store });
    this.clockOffset = new ClockOffset(parts.storage.recovered.peerRecords, options.catchUpTime);
    this.clock = new ClusterClock(options.environment, this.clockOffset.savedLag);
    const limits = healthLimitsOf(options.electionTimeoutMs);
    this.contacts = new Contacts({
      self: options.self.id,
      peers: () => this.membership.otherMemberIds,
      isLinked: (peer) => this.membership.versionOf(peer) !== undefined,
      statusOf: (peer) => this.peerStatuses.statusOf(peer),
      limits,
    });
    this.peerStatuses = new PeerStatuses(this.contacts);
    this.writer = this.#createDiskWriter();
    this.diskWatch = new DiskWatch(options, parts.storage, loop.isRunning);
    this.snapshotSource = new SnapshotSource({
      storage: parts.storage,
      watch: this.diskWatch,
      state: this.state,
      configurationAt: parts.raft.configurationAt,
      revisionAt: (index) => this.writer.revisionAt(index),
    });
    this.outgoing = this.#createOutgoing();
    this.sizeLimit = this.#createSizeLimit();
    this.commands = this.#createCommands();
    this.membership = this.#createMembership();
    const { commands, membership, sizeLimit } = this;
    this.clusterVersion = new ClusterVersion({
      self: options.self.id,
      incarnation: parts.incarnation,
      membership,
      store: () => this.state.store,
      commands,
    });
    this.eviction = new Eviction({
      sizeLimit,
      commands,
      schedule: loop.schedule,
    });
    this.health = new Health({
      ...options,
      self: options.self.id,
      raft: parts.raft,
      membership: this.membership,
      statuses: this.peerStatuses,
      contacts: this.contacts,
      limits,
    });
    this.oldPeers = this.#createOldPeers();
    this.founding = this.#createFounding();
    this.growth = new Growth({
      membership: this.membership,
      statuses: this.peerStatuses,
      oldPeers: this.oldPeers,
      commands: this.commands,
      store: () => this.state.store,
    });
    this.policyAgreement = new PolicyAgreement({
      ...options,
      membership: this.membership,
      statuses: this.peerStatuses,
      store: () => this.state.store,
    });
    this.graceClock = new GraceClock(options.electionTimeoutMs);
    this.overload = new Overload(options);
    this.housekeeping = this.#createHousekeeping();
    this.compaction = new CompactionPolicy(options.logRetainBytes);
    this.#countRecoveredEntries();
    this.leadership = this.#createLeadership(limits);
    this.drain = this.#createDrain();
    const handlers = createRequestHandlers({ options, parts, loop, components: this });
    this.agentsRequests = handlers.agentsRequests;
    this.ownAwaits = handlers.ownAwaits;
    this.waitsRequests = handlers.waitsRequests;
    this.policyChecks = handlers.policyChecks;
    this.snapshotViews = handlers.snapshotViews;
    this.outdatedDisk = this.#createOutdatedDisk();
    this.streams = this.#createStreamRouter();
    this.description = this.#createSelfDescription();
    this.gateways = this.#createGateways();
    this.supersededConnections = this.#createRivalSessions();
    this.snapshots = this.#createSnapshots();
  }

  /** This server's estimate of cluster time. */
  clusterMs(): number {
    return this.clock.nowMs(this.state.store.timeMs);
  }

  /** On the leader: whether an agent could resume its session now. It may know only one server, so none may be overloaded. */
  canTakeAgentsBack(): boolean {
    const commits = this.state.applied.term === this.#loop.raftState().term && !this.health.isCommitOverdue;
    const isPeerOverloaded = this.peerStatuses.holdSessions(this.#options.environment.monotonicMs());
    return commits && this.health.stall === undefined && !this.overload.isActive && !isPeerOverloaded;
  }

  #createDiskWriter(): DiskWriter {
    const { environment, metrics } = this.#options;
    const { storage, store } = this.#parts;
    const { guard, onWritten, fatal } = this.#loop;
    const writer = new DiskWriter({
      storage,
      environment,
      metrics,
      takeState: () => this.state.takeChanges(),
      onWritten: (result) => guard(() => onWritten(result)),
      onFailed: fatal,
    });
    writer.recordStateOnDisk(storage.recovered.applied.index, store.revision);
    return writer;
  }

  #createOutgoing(): Outgoing {
    return new Outgoing({
      transport: this.#parts.transport,
      raftState: this.#loop.raftState,
      time: () => this.clock.timeForPeers(this.state.store.timeMs),
      onUnreachable: (peer) => this.#loop.stepRaft({ kind: 'unreachable', peer }),
    });
  }

  #createSizeLimit(): SizeLimit {
    return new SizeLimit({
      ownLimitBytes: this.#options.storeBytesMax ?? Infinity,
      peerLimitsBytes: () =>
        this.membership.otherMemberIds.map((id) => this.peerStatuses.storeBytesMaxOf(id)),
      store: () => this.state.store,
      logger: this.#options.logger,
    });
  }

  #createCommands(): Commands {
    const { self, environment, logger } = this.#options;
    return new Commands({
      member: self.id,
      incarnation: this.#parts.incarnation,
      entryTimeMs: () => this.clock.entryTimeMs(this.state.store.timeMs),
      isRenumberingDue: () => this.state.store.isRenumberingDue,
      nowMs: () => environment.monotonicMs(),
      lastSyncMs: () => this.writer.lastSyncMs,
      forward: (commands) => this.outgoing.forward(commands),
      logger,
    });
  }

  #createMembership(): Membership {
    const {
      self,
      members,
      environment,
      logger,
      onRemoved,
      sharesCaWithClients = () => false,
    } = this.#options;
    const { recovered } = this.#parts.storage;
    return new Membership({
      self: self.id,
      members,
      sharesCaWithClients,
      raft: this.#parts.raft,
      store: () => this.state.store,
      raftState: this.#loop.raftState,
      transport: this.#parts.transport,
      environment,
      logger,
      contacts: this.contacts,
      rememberedPeers: decodePeerRecords(recovered.peerRecords),
      unapplied: recovered.entries.filter(({ index }) => index > recovered.applied.index),
      onRemoved: (reason) => onRemoved?.(reason),
      onOutdated: (reason) => this.outdatedDisk.markAndStop(reason),
    });
  }

  #createFounding(): Founding {
    const { self, join = false, foundWith = 'all', environment, logger } = this.#options;
    return new Founding({
      self,
      listed: () => this.membership.directory.listed,
      join,
      foundWith,
      oldPeers: this.oldPeers,
      unreachableMembers: () =>
        this.membership.directory.current.filter(({ id }) => !this.membership.isReachable(id)),
      raft: this.#parts.raft,
      store: () => this.state.store,
      environment,
      logger,
      peerRecords: this.#parts.storage.recovered.peerRecords,
      savePeerRecord: (write) => this.writer.addPeerWrites([write]),
      onFoundersChanged: () => this.membership.configurationReplaced(),
    });
  }

  #createOldPeers(): OldPeers {
    return new OldPeers({
      members: () => this.membership.directory.current,
      hasLog: () => this.#parts.raft.status().lastIndex > 0,
      peerRecords: this.#parts.storage.recovered.peerRecords,
      savePeerRecord: (write) => this.writer.addPeerWrites([write]),
    });
  }

  #createHousekeeping(): Housekeeping {
    const { electionTimeoutMs, environment } = this.#options;
    return new Housekeeping({
      commands: this.commands,
      graceClock: this.graceClock,
      unreached: () => this.membership.otherMemberIds.filter((id) => !this.contacts.reaches.includes(id)),
      // Enough to open a broken link again. Losing a server detaches all its clients' sessions.
      lostAfterMs: Math.max(5000, 5 * electionTimeoutMs),
      randomBytes: (count) => environment.randomBytes(count),
    });
  }

  /** Counts the entries applied before this start. Otherwise the log of a server that restarts often would never be compacted. */
  #countRecoveredEntries(): void {
    const { entries, applied } = this.#parts.storage.recovered;
    for (const entry of entries) {
      if (entry.index > applied.index) break;
      this.compaction.applied(entry);
    }
  }

  #createLeadership(limits: HealthLimits): Leadership {
    return new Leadership({
      ...this.#options,
      self: this.#options.self.id,
      raft: this.#parts.raft,
      raftState: this.#loop.raftState,
      membership: this.membership,
      statuses: this.peerStatuses,
      isInStorm: () => this.overload.isStorm,
      ownHealth: () => this.health.report,
      outgoing: this.outgoing,
      isDraining: this.#isDraining,
      contacts: this.contacts,
      limits,
      answer: (inFlight, body) => this.gateways.answerLater(inFlight, body),
      schedule: this.#loop.schedule,
    });
  }

  readonly #isDraining = (member: number): boolean => {
    if (member === this.#options.self.id) return this.drain.isDraining;
    // A server also drains before it stops, so the last status of an unreachable server is ignored.
    return this.membership.isReachable(member) && this.peerStatuses.isDraining(member);
  };

  #createDrain(): Drain {
    return new Drain({
      ...this.#options,
      raft: this.#parts.raft,
      raftState: this.#loop.raftState,
      leadership: this.leadership,
      membership: this.membership,
      statuses: this.peerStatuses,
      agentCount: () => this.gateways.connections,
      announce: () =>
        this.outgoing.sendStatus(this.membership.otherMemberIds, this.description.statusForPeers()),
      guard: (work) => this.#loop.guard(work),
    });
  }

  #createOutdatedDisk(): OutdatedDisk {
    const { self, logger, onFatal } = this.#options;
    const { storage, transport, incarnation, lineage } = this.#parts;
    return new OutdatedDisk({
      self: self.id,
      disk: { incarnation, diskId: storage.recovered.diskId, lineage },
      storage,
      transport,
      writer: this.writer,
      views: this.snapshotViews,
      logger,
      isRunning: this.#loop.isRunning,
      onFound: this.#loop.halt,
      onEnded: onFatal,
    });
  }

  #createStreamRouter(): StreamRouter {
    return new StreamRouter({
      transport: this.#parts.transport,
      peers: () => this.membership.otherMemberIds,
      isLinked: (peer) => this.membership.versionOf(peer) !== undefined,
      tell: (gateway, event) => {
        this.gateways.queueEvent(gateway, event);
        this.#loop.schedule();
      },
      // The time in microseconds, so that stream numbers exceed those used before a restart.
      firstNumber: Math.max(0, this.#options.environment.wallMs()) * 1000,
    });
  }

  #createSelfDescription(): SelfDescription {
    return new SelfDescription({
      overload: this.overload,
      graceClock: this.graceClock,
      streams: this.streams,
      options: this.#options,
      raft: this.#parts.raft,
      store: () => this.state.store,
      membership: this.membership,
      founding: this.founding,
      oldPeers: this.oldPeers,
      growth: this.growth,
      policyAgreement: this.policyAgreement,
      health: this.health,
      diskWatch: this.diskWatch,
      sizeLimit: this.sizeLimit,
      statuses: this.peerStatuses,
      gateways: () => this.gateways,
      commands: this.commands,
      feed: this.feed,
      isDraining: () => this.drain.isDraining,
      clusterMs: () => this.clusterMs(),
    });
  }

  #createGateways(): Gateways {
    const { self, environment, metrics } = this.#options;
    const { membership, leadership } = this;
    const store = () => this.state.store;
    return new Gateways({
      overload: this.overload,
      self: self.id,
      environment,
      metrics,
      commands: this.commands,
      reads: this.reads,
      sizeLimit: this.sizeLimit,
      fileLimits: this.#options.fileLimits,
      feed: this.feed,
      store,
      clusterMs: () => this.clusterMs(),
      knowsClusterTime: () => this.clock.isKnown && !this.state.store.isRenumberingDue,
      identity: () => this.description.identity(),
      clusterStatus: () => this.description.clusterStatus(),
      members: new MemberRequests({
        self: self.id,
        membership,
        store,
        statuses: this.peerStatuses,
        isDraining: this.#isDraining,
        leader: () => this.#loop.raftState().leader,
        raft: this.#parts.raft,
      }),
      access: new AccessRequests({
        statuses: this.peerStatuses,
        self: self.id,
        membership,
        store,
        wallMs: () => this.#options.environment.wallMs(),
        filePolicies: this.#options.filePolicies,
      }),
      onOtherHistory: this.#options.onOtherHistory,
      policyChecks: this.policyChecks,
      leadership,
      agentsRequests: this.agentsRequests,
      ownAwaits: this.ownAwaits,
      waits: this.waitsRequests,
      views: this.snapshotViews,
      streams: this.streams,
      redirectReason: () => (this.health.stall?.redirects ? this.health.stall.problem : undefined),
      leading: () => (this.#loop.raftState().role === 'leader' ? true : undefined),
      schedule: this.#loop.schedule,
      guard: this.#loop.guard,
    });
  }

  #createRivalSessions(): RivalSessions {
    const { self } = this.#options;
    return new RivalSessions({
      member: self.id,
      incarnation: this.#parts.incarnation,
      store: () => this.state.store,
      gateways: () => this.gateways,
    });
  }

  #createSnapshots(): Snapshots {
    const { self, environment, logger, metrics } = this.#options;
    const { storage, transport, storeOptions } = this.#parts;
    return new Snapshots({
      environment,
      storage,
      transport,
      storeOptions,
      logger,
      metrics,
      source: this.snapshotSource,
      compaction: this.compaction,
      onSent: (peer, ok) => this.#loop.stepRaft({ kind: 'snapshot_sent', peer, ok }),
      onStaged: (from, term, snapshot) =>
        this.#loop.snapshotStaged({
          kind: 'install_snapshot',
          from,
          to: asMemberId(self.id),
          term,
          snapshot,
        }),
    });
  }
}
