/**
 * Decides whether a server with an empty log may found a cluster, and keeps two clusters with the same id apart.
 *
 * An empty server starts without voters, so it cannot campaign. It links with the peers that its settings list, and each one answers with
 * its status. The list becomes the voters only while all of them are empty and have the same list. If a leader sends the log instead, its
 * first entry comes with the cluster's real founders.
 */
import type { PeerLogStatus, PeerPresence, PeerRefusal, PeerStatus } from '../../peers/index.ts';
import {
  asLogIndex,
  asMemberId,
  asTerm,
  type Message,
  type Raft,
  type SnapshotPoint,
} from '../../raft/index.ts';
import type { PeerWrite } from '../../disk/index.ts';
import type { Store } from '../../state/index.ts';
import type { Environment, Logger } from '../environment.ts';
import type { MemberDescription } from './member-directory.ts';
import type { OldPeers } from './old-peers.ts';

/** How many of the listed servers must have answered before they found a cluster. */
export type FoundWith = 'all' | 'majority';

/** A peer that has not been reached for this long cannot be asked. It equals the timeout of one attempt to connect. */
const askMs = 5000;

/** A longer gap between two ticks means that this process was suspended, and could not ask. */
const tickGapMsMax = 500;

/** A second cluster is reported for this long after the last contact. Its servers redial every few seconds. */
const secondClusterMs = 15_000;

/** The peer record with the name of a peer that has a history. It is on disk, because that peer may be down at the next start. */
const historyKey = 'history';

/** The peer record of a disk whose founders were taken from the file: the leader's commit index at that time. It is only read. */
const committedKey = 'committed';

/** What a listed peer has answered. A peer without an answer has not been reached. */
type Answer =
  /** It has accepted this server's link, but has sent no status yet. */
  | { readonly kind: 'linked' }
  | { readonly kind: 'refused'; readonly reason: string }
  /** `listed` is empty if the peer only waits to be added. */
  | { readonly kind: 'empty'; readonly listed: readonly number[] };

interface FoundingOptions {
  readonly self: MemberDescription;
  /** The members in the configuration file, sorted by id. */
  readonly listed: () => readonly MemberDescription[];
  readonly join: boolean;
  readonly foundWith: FoundWith;
  readonly unreachableMembers: () => readonly MemberDescription[];
  readonly oldPeers: OldPeers;
  readonly raft: Raft;
  readonly store: () => Store;
  readonly environment: Environment;
  readonly logger: Logger;
  readonly peerRecords: ReadonlyMap<string, Uint8Array>;
  readonly savePeerRecord: (write: PeerWrite) => void;
  /** Raft has been given other voters. */
  readonly onFoundersChanged: () => void;
}

export class Founding {
  readonly #options: FoundingOptions;
  readonly #answers = new Map<number, Answer>();
  /** The name of a listed peer that has reported committed entries. */
  #peerWithHistory: string | undefined;
  /** A candidate with a shorter log lacks committed entries, perhaps the one that shows that the file's founders are wrong. */
  readonly #candidateIndexMin: number;
  /** The voters that this process has given to Raft. */
  #founders: readonly number[] = [];
  /** A log never becomes empty again, so this saves asking Raft for each message. */
  #hasLog = false;
  #askedForMs = 0;
  #tickedMs: number;
  #loggedObstacle: string | undefined;
  readonly #loggedUnreached = new Set<number>();
  /** When each server of a second cluster was last in contact, by name. */
  readonly #secondClusterSeenMs = new Map<string, number>();

  constructor(options: FoundingOptions) {
    this.#options = options;
    this.#tickedMs = options.environment.monotonicMs();
    const record = options.peerRecords.get(historyKey);
    this.#peerWithHistory = record && Buffer.from(record).toString();
    this.#candidateIndexMin = Number(Buffer.from(options.peerRecords.get(committedKey) ?? []).toString());
  }

  get #isEmpty(): boolean {
    this.#hasLog ||= this.#options.raft.status().lastIndex > 0;
    return !this.#hasLog;
  }

  /** The list with which this server would found a cluster. */
  get #ownList(): readonly number[] {
    return this.#options.join ? [] : this.#options.listed().map(({ id }) => id);
  }

  // ---- what this server reports to its peers ----

  /** Whether this process has set out to found a cluster, or has turned out to be one of its founders. */
  get #founds(): boolean {
    return this.#founders.length > 0;
  }

  get origin(): Pick<PeerLogStatus, 'founds' | 'foundingId'> {
    const { foundingId } = this.#options.store();
    return { ...(this.#founds && { founds: true }), ...(foundingId !== undefined && { foundingId }) };
  }

  get listed(): readonly number[] {
    const { commit, configuration } = this.#options.raft.status();
    // Once the log has an entry, the founders are fixed, whatever the file says now.
    const isBeingFounded = commit === 0 && !this.#isEmpty && configuration.voters.length > 0;
    return isBeingFounded ? configuration.voters : this.#ownList;
  }

  // ---- answers ----

  connected(peer: number): void {
    if (!this.#isEmpty || this.#answers.get(peer)?.kind === 'empty') return;
    this.#answers.set(peer, { kind: 'linked' });
    this.decide();
  }

  /** The peer may return with another list, so its answer no longer counts. */
  disconnected(peer: number): void {
    if (this.#answers.delete(peer)) this.decide();
  }

  /** A peer that refuses this server is running, and may have a history. */
  refused(peer: number, { reason, secondCluster, hasHistory }: PeerRefusal): void {
    if (secondCluster === true) this.#sawSecondCluster(this.#nameOf(peer) ?? `member ${peer}`);
    if (!this.#isEmpty) return;
    this.#answers.set(peer, { kind: 'refused', reason });
    if (hasHistory === true) this.#rememberHistoryOf(peer);
    this.decide();
  }

  heard(peer: number, { commitIndex, listed = [] }: PeerStatus): void {
    if (!this.#isEmpty || this.#nameOf(peer) === undefined) return;
    if (commitIndex === 0) this.#answers.set(peer, { kind: 'empty', listed });
    else this.#rememberHistoryOf(peer);
    this.decide();
  }

  #rememberHistoryOf(peer: number): void {
    const name = this.#nameOf(peer);
    if (name === undefined || this.#peerWithHistory !== undefined) return;
    this.#peerWithHistory = name;
    this.#options.savePeerRecord({ key: historyKey, value: Buffer.from(name) });
  }

  #nameOf(peer: number): string | undefined {
    return this.#options.listed().find(({ id }) => id === peer)?.name;
  }

  // ---- the decision ----

  tick(nowMs: number): void {
    if (!this.#isEmpty) return;
    this.#askedForMs += Math.min(nowMs - this.#tickedMs, tickGapMsMax);
    this.#tickedMs = nowMs;
    this.decide();
    const { waitingFor } = this;
    if (waitingFor !== undefined && waitingFor !== this.#loggedObstacle)
      this.#options.logger.warn({}, waitingFor);
    this.#loggedObstacle = waitingFor;
  }

  /** The file lists other members, which have to be asked anew. */
  listChanged(): void {
    this.#askedForMs = 0;
    this.decide();
  }

  /** Gives Raft the listed members as its voters if they may found a cluster, and none otherwise. */
  decide(): void {
    if (this.#isEmpty) this.#setFounders(this.#obstacle() === undefined ? this.#ownList : []);
  }

  #setFounders(founders: readonly number[]): void {
    if (founders.join() === this.#founders.join()) return;
    this.#founders = founders;
    this.#options.raft.step({ kind: 'found', founders: founders.map(asMemberId) });
    this.#options.onFoundersChanged();
  }

  /** Why this server must not found a cluster now, and what to do about it. */
  #obstacle(): string | undefined {
    const { self, listed, oldPeers } = this.#options;
    const [oldPeerProblem] = oldPeers.problems;
    if (oldPeerProblem !== undefined) return oldPeerProblem;
    if (this.#peerWithHistory !== undefined)
      return (
        `${this.#peerWithHistory} already belongs to a cluster, so this server waits to be added to it: list all servers in its ` +
        `cluster.members too (with the module, run Puppet on every server), or run futurestore member add ${self.name}`
      );
    const peers = listed().filter(({ id }) => id !== self.id);
    // A peer that has answered comes first, because found_with does not help against its problem.
    for (const peer of peers) {
      const answer = this.#answers.get(peer.id);
      const problem = answer && this.#problemWith(answer);
      if (problem !== undefined) return `waiting for ${peer.name} before founding a cluster: ${problem}`;
    }
    if (this.#options.foundWith === 'majority' && this.#askedForMs >= askMs) return undefined;
    const silent = peers.filter(({ id }) => !this.#answers.has(id));
    return silent.length === 0 ? undefined : silenceAdvice(silent);
  }

  #problemWith(answer: Answer): string | undefined {
    switch (answer.kind) {
      case 'linked':
        return `it is running, but has not connected to this server: check that it can reach ${this.#options.self.peersAddress}`;
      case 'refused':
        return `it refuses this server (${answer.reason}). Give all servers the same cluster.id and cluster.members`;
      case 'empty':
        // Two groups with different lists could each have a majority of their own.
        if (
          answer.listed.length === 0 ||
          answer.listed.join() ===
            this.#options
              .listed()
              .map((one) => one.id)
              .join()
        )
          return undefined;
        return `it lists other members (${answer.listed.join(', ')}). Give all servers the same cluster.members`;
      default:
        return answer satisfies never;
    }
  }

  /** What an empty server is waiting for, once that has taken longer than asking does. One with `join` is expected to wait. */
  get waitingFor(): string | undefined {
    const { join, oldPeers } = this.#options;
    // A peer that is too old is reported whether or not this server is empty.
    if (!this.#isEmpty || join || oldPeers.problems.length > 0) return undefined;
    return this.#askedForMs >= askMs ? this.#obstacle() : undefined;
  }

  /** Call it before Raft gets a message. Returns false if Raft must not get it. */
  prepareFor(message: Message): boolean {
    if (message.kind === 'vote_request' || message.kind === 'pre_vote_request') {
      if (message.lastIndex < this.#candidateIndexMin) return false;
      // To vote for a candidate without a log is to found a cluster.
      return message.lastIndex > 0 || this.#founds || !this.#isEmpty;
    }
    if (!this.#isEmpty) return true;
    const startsLog =
      message.kind === 'append_request' &&
      message.entries[0]?.index === 1 &&
      message.term >= this.#options.raft.status().term;
    if (startsLog) {
      const founders: readonly number[] = message.founders ?? [];
      this.#setFounders(founders.includes(this.#options.self.id) ? founders : []);
    }
    return true;
  }

  /** The point before the first entry, with the founders. Only until the log is compacted. */
  get logBase(): SnapshotPoint {
    const index = asLogIndex(0);
    return { index, term: asTerm(0), configuration: this.#options.raft.configurationAt(index) };
  }

  // ---- a second cluster ----

  /** Refuses a peer from another founding. Its log is unrelated to this one, although terms and indexes may match. */
  refusalOf({ status, introduction }: PeerPresence): PeerRefusal | undefined {
    const own = this.#options.store().foundingId;
    if (own === undefined || status.foundingId === undefined || own === status.foundingId) return undefined;
    this.#sawSecondCluster(introduction.name);
    const reason = `the two servers belong to different clusters with the same id (foundings ${own} and ${status.foundingId})`;
    return { reason, removed: false, secondCluster: true };
  }

  #sawSecondCluster(name: string): void {
    this.#secondClusterSeenMs.set(name, this.#options.environment.monotonicMs());
  }

  /**
   * The founders that have never taken part in this cluster, and so may run another one. The replicated state shows this, so that a restart
   * does not forget it.
   */
  get unreached(): readonly MemberDescription[] {
    const { self, store, unreachableMembers, oldPeers } = this.#options;
    const hasTakenPart = (id: number): boolean => store().announcedIncarnationOf(id) !== undefined;
    // A new server has not yet applied the starts of the others.
    if (!hasTakenPart(self.id)) return [];
    const wasAdded = (id: number): boolean => store().members.some(({ member }) => member === id);
    return unreachableMembers().filter(({ id }) => !hasTakenPart(id) && !wasAdded(id) && !oldPeers.has(id));
  }

  /** Call it periodically. It logs each founder once. */
  logUnreached(): void {
    for (const founder of this.unreached) {
      if (!this.#loggedUnreached.has(founder.id)) this.#options.logger.warn({}, unreachedWarning(founder));
      this.#loggedUnreached.add(founder.id);
    }
  }

  /** For operators. */
  get warnings(): readonly string[] {
    const { waitingFor } = this;
    if (waitingFor !== undefined) return [waitingFor];
    const nowMs = this.#options.environment.monotonicMs();
    for (const [name, seenMs] of this.#secondClusterSeenMs)
      if (nowMs - seenMs > secondClusterMs) this.#secondClusterSeenMs.delete(name);
    if (this.#secondClusterSeenMs.size === 0) return this.unreached.map(unreachedWarning);
    const names = [...this.#secondClusterSeenMs.keys()].sort().join(', ');
    return [
      `a second cluster was founded with the same id, on ${names}, and has other data: ` +
        'stop the servers of one of the two (docs/guides/disk-failures.md#two-clusters-with-one-id)',
    ];
  }
}

const silenceAdvice = (peers: readonly MemberDescription[]): string =>
  `waiting for ${peers.map(({ name }) => name).join(', ')} before founding a cluster: ` +
  `there is no answer at ${peers.map(({ peersAddress }) => peersAddress).join(', ')}, and a listed server may have the data. ` +
  'Start every listed server, and open the peer ports. To found a new cluster without them, restart the running servers with ' +
  'found_with: majority (in server.yaml, or in Hiera under futurestore::server::settings)';

const unreachedWarning = ({ name, peersAddress }: MemberDescription): string =>
  `${name} has never been reached at ${peersAddress}, so this cluster was founded without it: start it, or open that port. ` +
  'If it already has data, there are now two clusters (docs/guides/disk-failures.md#two-clusters-with-one-id)';
