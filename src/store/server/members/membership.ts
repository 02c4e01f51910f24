/**
 * The members of the cluster as this server knows them. It decides which servers are linked and let in. On a leader, it also
 * changes raft's configuration until that agrees with what operators want (the member records in the store).
 *
 * A link is a connection to another server. A peer's presence is what it reports about its process and disk when it opens one.
 * A learner receives the log but does not vote. A change is settled when a majority has on disk that it is committed.
 */
import type { PeerBatch, PeerPresence, PeerRefusal, PeerTransport } from '../../peers/index.ts';
import { isMemberName } from '../../../protocol/index.ts';
import {
  asMemberId,
  membersOf,
  type Configuration,
  type Dropped,
  type Entry,
  type MemberId,
  type Raft,
  type RaftStatus,
  type SoftState,
} from '../../raft/index.ts';
import type { PeerWrite } from '../../disk/index.ts';
import { decodeLogEntry, type MemberRecord, type Store } from '../../state/index.ts';
import type { Environment, Logger } from '../environment.ts';
import type { Contacts } from '../health/contacts.ts';
import { MemberDirectory, type MemberDescription } from './member-directory.ts';
import type { RememberedPeer } from './peer-records.ts';
import { PeerMemory } from './incarnations.ts';

/** A learner may lack at most this many entries when it becomes a voter. Raft has the same limit. */
export const promotionLagMax = 1000;

/** A server that neither the log nor the configuration file names is unknown. It is forgotten after this much silence. */
const unknownSilenceMaxMs = 60_000;

/** The members that operators want, sorted by id. */
interface WantedMembers {
  readonly voters: readonly MemberId[];
  readonly learners: readonly MemberId[];
}

/**
 * Applies the roles that the records ask for to the present configuration. If that would leave no voter, nothing is changed.
 * `hasCaughtUp` is asked before a learner is promoted. One that is behind stays a learner, and does not delay other changes.
 */
export const wantedMembers = (
  { voters, learners }: Configuration,
  records: readonly MemberRecord[],
  hasCaughtUp: (learner: number) => boolean,
): WantedMembers => {
  const wantedRoles = new Map(records.map((record) => [record.member, record.wanted]));
  const votersNext = new Set<number>(voters);
  const learnersNext = new Set<number>(learners);
  for (const [id, role] of wantedRoles) {
    if (role === 'removed') {
      votersNext.delete(id);
      learnersNext.delete(id);
    } else if (role === 'voter') {
      // Only learners must catch up first. A server that replaces another one joins as a voter at once.
      const isLaggingLearner = learnersNext.has(id) && !hasCaughtUp(id);
      if (!isLaggingLearner) votersNext.add(id);
    } else if (role === 'learner') {
      learnersNext.add(id);
    }
    // A promoted server is no longer a learner, and a voter is never demoted.
    if (votersNext.has(id)) learnersNext.delete(id);
  }
  if (votersNext.size === 0) return { voters, learners };
  const sorted = (ids: ReadonlySet<number>): MemberId[] => [...ids].sort((a, b) => a - b).map(asMemberId);
  return { voters: sorted(votersNext), learners: sorted(learnersNext) };
};

const sameIds = (a: readonly number[], b: readonly number[]): boolean =>
  a.length === b.length && a.every((id, at) => id === b[at]);

/** Whether the configuration has exactly the wanted members, and no joint change is in progress. */
export const hasWantedMembers = (configuration: Configuration, wanted: WantedMembers): boolean =>
  configuration.votersOutgoing.length === 0 &&
  sameIds(configuration.voters, wanted.voters) &&
  sameIds(configuration.learners, wanted.learners);

export interface MembershipOptions {
  readonly self: number;
  /** The members in the configuration file. */
  readonly members: readonly MemberDescription[];
  readonly sharesCaWithClients: () => boolean;
  readonly raft: Raft;
  readonly store: () => Store;
  /** Raft's current role, term and leader. */
  readonly raftState: () => SoftState;
  readonly transport: PeerTransport;
  readonly contacts: Contacts;
  readonly environment: Environment;
  readonly logger: Logger;
  /** What the disk remembers about the peers, by member. */
  readonly rememberedPeers: ReadonlyMap<number, RememberedPeer>;
  /** The entries of the log that were not applied at the start. */
  readonly unapplied: readonly Entry[];
  /** Called once, when the cluster has removed this server for good. */
  readonly onRemoved: (reason: string) => void;
  /** The disk of this server certainly lacks something that the server has acknowledged. */
  readonly onOutdated: (reason: string) => void;
}

export class Membership {
  readonly #options: MembershipOptions;
  /** The servers' names and addresses, and which ids were removed for good (`isGone`). */
  readonly #directory: MemberDirectory;
  /** What each peer has acknowledged, to detect one that returns with an older disk. */
  readonly #memory: PeerMemory;
  /** The protocol version of each link, by peer. */
  readonly #linkVersions = new Map<number, number>();
  /** When each unknown server was last heard from. Kept when its link is lost, so that `tick` can forget the server. */
  readonly #unknownHeardMs = new Map<number, number>();
  /** The servers that this one should have links with. */
  #expectedPeers: ReadonlySet<number> = new Set();
  #configuration: Configuration;
  /** The records and the leader at the last `refresh`. Undefined forces the next one to update the links. */
  #lastRefresh:
    { readonly records: readonly MemberRecord[]; readonly leader: number | undefined } | undefined;
  /** Numbers the changes that are proposed to Raft. */
  #lastChangeToken = 0;
  #lastDropReason: Dropped['reason'] | undefined;
  #isSelfRemoved = false;

  constructor(options: MembershipOptions) {
    this.#options = options;
    this.#directory = new MemberDirectory(options.members);
    this.#memory = new PeerMemory(options.rememberedPeers);
    this.#configuration = options.raft.status().configuration;
    this.#rememberUnappliedStarts(options.unapplied);
    const nowMs = options.environment.monotonicMs();
    // Treat all remembered peers as unknown, so that silent ones are forgotten. `refresh` then exempts those that are known.
    for (const id of options.rememberedPeers.keys()) this.#unknownHeardMs.set(id, nowMs);
    this.refresh();
  }

  /** A `server_started` command in the log already identifies a peer's disk, even before it is applied. */
  #rememberUnappliedStarts(entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (entry.kind !== 'commands') continue;
      for (const command of decodeLogEntry(entry.payload).commands)
        if (command.kind === 'server_started') this.#memory.announced(command.member, command);
    }
  }

  /** The configuration that raft uses. */
  get configuration(): Configuration {
    return this.#configuration;
  }

  get directory(): MemberDirectory {
    return this.#directory;
  }

  get otherMemberIds(): readonly number[] {
    return this.#directory.current.map(({ id }) => id).filter((id) => id !== this.#options.self);
  }

  /** Where agents reach the members. */
  get endpoints(): readonly string[] {
    return this.#directory.current.map(({ agentsUrl }) => agentsUrl).filter((url) => url !== '');
  }

  get isAlone(): boolean {
    return sameIds(membersOf(this.#configuration), [this.#options.self]);
  }

  get isLearner(): boolean {
    const { voters, votersOutgoing } = this.#configuration;
    const isSelf = (id: number): boolean => id === this.#options.self;
    return !voters.some(isSelf) && !votersOutgoing.some(isSelf);
  }

  /** False while this server waits to be added to a cluster: until then, raft's configuration is empty. */
  get #hasJoined(): boolean {
    return this.#configuration.voters.length > 0;
  }

  // ---- admitting peers ----

  /** Returns undefined if the peer is admitted. */
  admitOrRefuse(member: number, presence: PeerPresence): PeerRefusal | undefined {
    if (!this.#directory.has(member)) {
      const refusal = this.#admitOrRefuseNonMember(member, presence);
      if (refusal !== undefined) return refusal;
    }
    if (!this.#expectedPeers.has(member)) {
      if (this.#options.sharesCaWithClients()) return this.#refusalOfUnlisted(member);
      if (!this.#tryAcceptProvisionally(member, presence))
        return { reason: `member ${member} is not a known member: add it first`, removed: false };
    }
    // A server that only waited to be added may return with a new data directory.
    if (!this.#directory.has(member)) this.#memory.forgetUnusedDisk(member, presence.diskId);
    // The peer's disk must still have everything that it has acknowledged.
    const lastStartInLog = this.#options.store().announcedIncarnationOf(member);
    const diskRefusal = this.#memory.admitOrRefuse(member, lastStartInLog, presence);
    if (diskRefusal === undefined) return undefined;
    const { reason, outdated } = diskRefusal;
    return { reason, removed: false, ...(outdated && { outdated }) };
  }

  #admitOrRefuseNonMember(member: number, presence: PeerPresence): PeerRefusal | undefined {
    // A removed leader is expected until there is a new one.
    if (this.#directory.isGone(member))
      return this.#expectedPeers.has(member) ? undefined : this.#refusalOfRemoved(member);
    // Once this server has joined, it knows its cluster's founders. Any other founder is of a different one, which may have no id yet.
    if (presence.status.founds === true && this.#hasJoined) {
      const reason =
        `member ${member} is not a known member, and has started its own cluster: ` +
        'add it, and start it with --join on an empty data directory';
      return { reason, removed: false };
    }
    return undefined;
  }

  /**
   * An unknown server may have been added while this one was down, and may even be the leader. So it is linked until the log shows
   * whether it is a member. It is trusted like a member meanwhile, so its certificate must prove that it is a server.
   */
  #tryAcceptProvisionally(member: number, { introduction }: PeerPresence): boolean {
    const { name, address } = introduction;
    if (!isMemberName(name)) return false;
    if (!this.#directory.addProvisionally(member, name, address)) return false;
    const { environment, logger } = this.#options;
    logger.info(
      { peer: member, name, address },
      'provisionally accepted a server that is not yet a known member',
    );
    this.#unknownHeardMs.set(member, environment.monotonicMs());
    this.#updateLinks();
    return true;
  }

  /** Both sides log the reason. The peer may be a leader that was added while this server was down. */
  #refusalOfUnlisted(member: number): PeerRefusal {
    const { self, raft } = this.#options;
    const reason =
      `member ${member} is unknown to ${this.#directory.find(self).name}, whose peers.ca also signs clients: ` +
      'if it is a server, add it to cluster.members there (with the module, run Puppet there)';
    return { reason, removed: false, ...(raft.status().commit > 0 && { hasHistory: true }) };
  }

  #refusalOfRemoved(member: number): PeerRefusal {
    const { store, raft } = this.#options;
    // A removed member keeps its record until the removal is complete.
    const isLeaving = store().members.some((record) => record.member === member);
    // `removed` makes the peer stop for good. Withhold it until the change is settled, since an election may still need the peer.
    const { changeSettled, lastIndex } = raft.status();
    // A server without a log knows only its file.
    const removed = !isLeaving && changeSettled && lastIndex > 0;
    return {
      reason: `member ${member} ${removed ? 'has been' : 'is being'} removed from the cluster`,
      removed,
    };
  }

  /** A peer has refused this server. Only two reasons are final and acted on: this disk is outdated, or this server was removed. */
  refused({ reason, removed, outdated }: PeerRefusal): void {
    if (outdated === true) return this.#options.onOutdated(reason);
    if (!removed || this.#isSelfRemoved) return;
    this.#isSelfRemoved = true;
    const { logger, onRemoved, self } = this.#options;
    logger.warn(
      { code: 'MEMBER_REMOVED', member: self, reason },
      'this server has been removed from the cluster; its data directory can no longer be used',
    );
    onRemoved(reason);
  }

  // ---- links ----

  connected(peer: number, version: number): void {
    this.#linkVersions.set(peer, version);
  }

  disconnected(peer: number): void {
    this.#linkVersions.delete(peer);
  }

  /** Records that the peer is alive, and what its messages acknowledge. `incarnation` identifies its process. */
  heard(peer: number, incarnation: number, { raft, status }: PeerBatch): void {
    const nowMs = this.#options.environment.monotonicMs();
    if (this.#unknownHeardMs.has(peer)) this.#unknownHeardMs.set(peer, nowMs);
    for (const message of raft) this.#memory.recordMessage(peer, incarnation, message);
    if (status !== undefined) this.#memory.recordApplied(peer, incarnation, status.appliedIndex);
  }

  /** Gives up the links with unknown servers that have been silent for long. */
  tick(nowMs: number): void {
    let isAnySilent = false;
    for (const [id, heardMs] of this.#unknownHeardMs) {
      if (nowMs - heardMs <= unknownSilenceMaxMs) continue;
      isAnySilent = true;
      this.#unknownHeardMs.delete(id);
      this.#directory.forget(id);
      this.#memory.forget(id);
    }
    if (isAnySilent) this.#updateLinks();
  }

  /** Whether `takePeerWrites` would return anything. */
  get hasPeerWrites(): boolean {
    return this.#memory.hasWrites;
  }

  /** What has changed since the last call in what is remembered about the peers. */
  takePeerWrites(): readonly PeerWrite[] {
    return this.#memory.takeWrites();
  }

  isReachable(member: number): boolean {
    const { self, contacts, environment } = this.#options;
    return member === self || contacts.isAlive(member, environment.monotonicMs());
  }

  /** Whether these members are a majority of the voters, in both halves of a joint configuration. */
  isMajority(includes: (member: number) => boolean): boolean {
    const { voters, votersOutgoing } = this.#configuration;
    return [voters, votersOutgoing].every(
      (half) => half.length === 0 || half.filter(includes).length * 2 > half.length,
    );
  }

  /** The protocol version of the link with the member. undefined if there is no link. */
  versionOf(member: number): number | undefined {
    return this.#linkVersions.get(member);
  }

  // ---- actual and desired membership ----

  /** Raft has applied a configuration entry or installed a snapshot. */
  configurationChanged(): void {
    this.#configuration = this.#options.raft.status().configuration;
    this.#lastRefresh = undefined;
  }

  /** A snapshot has become the state, or an empty server has other founders. */
  configurationReplaced(): void {
    this.configurationChanged();
    this.refresh();
  }

  /** The configuration file lists other members. */
  listChanged(members: readonly MemberDescription[]): void {
    this.#directory.replaceFile(members);
    this.#updateLinks();
  }

  /** Adapts the links to the records, the configuration and the leader. Returns false if none of them has changed. */
  refresh(): boolean {
    const { members: records } = this.#options.store();
    const { leader } = this.#options.raftState();
    if (this.#lastRefresh?.records === records && this.#lastRefresh.leader === leader) return false;
    this.#lastRefresh = { records, leader };
    this.#updateLinks();
    this.#warnOfMissingAddresses();
    return true;
  }

  /**
   * Call it when a member's `server_started` is applied. Updating the links makes the transport check each peer again, which closes the
   * link of one whose disk is not the one that the log names.
   */
  startApplied(member: number): void {
    if (this.#expectedPeers.has(member)) this.#updateLinks();
  }

  /** Tells the transport which servers to link. */
  #updateLinks(): void {
    const { store, raftState, self, transport } = this.#options;
    const { members, lastMember } = store();
    this.#directory.update(this.#configuration, members, lastMember);
    const peers = this.#directory.peers(self, raftState().leader);
    this.#expectedPeers = new Set(peers.map(({ id }) => id));
    this.#dropStalePeerState();
    transport.setMembers(peers);
  }

  #dropStalePeerState(): void {
    const isUnexpected = (id: number): boolean => !this.#expectedPeers.has(id);
    this.#memory.forgetDeparted((id) => isUnexpected(id) && this.#directory.isGone(id));
    for (const id of this.#linkVersions.keys()) if (isUnexpected(id)) this.#linkVersions.delete(id);
    // A server that has become known must no longer be forgotten for its silence.
    for (const id of this.#unknownHeardMs.keys())
      if (!this.#directory.isUnknown(id)) this.#unknownHeardMs.delete(id);
  }

  #warnOfMissingAddresses(): void {
    // The directory has an empty name and empty addresses for a member of which it knows only the id.
    const nameless = this.#directory.current.filter(
      ({ id, name }) => name === '' && id !== this.#options.self,
    );
    if (nameless.length === 0) return;
    this.#options.logger.warn(
      { members: nameless.map(({ id }) => id) },
      'the addresses of these members are unknown: add them to cluster.members in the configuration file',
    );
  }

  /** The members that operators want in the end, once all learners have caught up. */
  get desiredMembers(): WantedMembers {
    return wantedMembers(this.#configuration, this.#options.store().members, () => true);
  }

  /** Whether any change is wanted and not carried out. */
  get isChanging(): boolean {
    const members = membersOf(this.#configuration);
    const isLeavingMember = ({ member, wanted }: MemberRecord): boolean =>
      wanted === 'removed' && members.some((id) => id === member);
    return (
      !hasWantedMembers(this.#configuration, this.desiredMembers) ||
      // `desiredMembers` ignores removals that would leave no voter, but they are still wanted.
      this.#options.store().members.some(isLeavingMember) ||
      this.#options.raft.status().changePending
    );
  }

  /** Asks raft for the next change, if this server leads. What raft refuses is asked again at a later tick. */
  proposeNextChange(): void {
    const { raft, store } = this.#options;
    const { members: records } = store();
    if (records.length === 0) return;
    const { configuration, changePending, changeSettled, progress, lastIndex } = raft.status();
    if (changePending || !changeSettled) return;
    const hasCaughtUp = (learner: number): boolean => {
      const peer = progress.find(({ id }) => id === learner);
      return peer?.state === 'replicate' && lastIndex - peer.match <= promotionLagMax;
    };
    const wanted = wantedMembers(configuration, records, hasCaughtUp);
    if (hasWantedMembers(configuration, wanted)) return;
    if (!this.#hasReachableMajority(wanted.voters, progress)) return;
    this.#lastChangeToken += 1;
    raft.step({ kind: 'change_configuration', token: this.#lastChangeToken, ...wanted });
  }

  /**
   * Whether a majority of these voters is reachable. They were when the operator asked, but that may have changed. Without a
   * majority the cluster could not even undo the change.
   */
  #hasReachableMajority(voters: readonly MemberId[], progress: RaftStatus['progress']): boolean {
    // Raft has no progress for a server that is not in its configuration yet, so the link decides for that one.
    const isActive = (id: MemberId): boolean =>
      progress.find((peer) => peer.id === id)?.recentlyActive ?? this.isReachable(id);
    return voters.filter(isActive).length * 2 > voters.length;
  }

  /** Raft has refused to begin a change. */
  dropped({ reason }: Dropped): void {
    if (this.#lastDropReason === reason) return;
    this.#lastDropReason = reason;
    this.#options.logger.debug({ reason }, 'the membership change cannot start yet; retrying');
  }
}
