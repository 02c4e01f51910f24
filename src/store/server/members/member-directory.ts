/**
 * The members' names and addresses. The configuration file takes precedence over the log. A server that neither of them
 * names is known by the name and address that it reports when it connects.
 */
import type { PeerAddress } from '../../peers/index.ts';
import { asMemberId, membersOf, type Configuration } from '../../raft/index.ts';
import type { MemberRecord } from '../../state/index.ts';

export interface MemberDescription {
  readonly id: number;
  /** The CN of its certificate. */
  readonly name: string;
  /** Where peers reach the member: 'host:port'. */
  readonly peersAddress: string;
  /** Where agents reach the member: a wss URL. */
  readonly agentsUrl: string;
}

/** All voters. In a joint configuration these are the voters of both halves. */
export const allVoters = ({ voters, votersOutgoing }: Configuration): readonly number[] => [
  ...new Set([...voters, ...votersOutgoing]),
];

/** The limit on provisional members: enough for a cluster of nine in which this server knows none of the others. */
const provisionalMax = 8;

const sortedIds = (ids: Iterable<number>): readonly number[] => [...ids].sort((a, b) => a - b);

export class MemberDirectory {
  #listed: readonly MemberDescription[] = [];
  #fromFile: ReadonlyMap<number, MemberDescription> = new Map();
  /** Includes removed members, since one of them may still lead for a while. */
  readonly #fromFileOrLog = new Map<number, MemberDescription>();
  /**
   * Servers that have introduced themselves, but that neither the file nor the applied log names. They may be members that
   * were added while this server was down, and one of them may now be the leader.
   */
  readonly #provisional = new Map<number, MemberDescription>();
  /** The members of Raft's configuration, and those that are about to join it. */
  #memberIds: readonly number[] = [];
  /** The greatest id that any member has had. Ids are assigned in ascending order. 0 until this server has joined the cluster. */
  #highestId = 0;
  #current: readonly MemberDescription[] = [];

  constructor(file: readonly MemberDescription[]) {
    this.replaceFile(file);
  }

  /** Call `update` afterwards. A member that the file no longer lists keeps its addresses. */
  replaceFile(file: readonly MemberDescription[]): void {
    for (const { id } of this.#listed) if (!this.has(id)) this.#fromFileOrLog.delete(id);
    this.#listed = file.toSorted((a, b) => a.id - b.id);
    this.#fromFile = new Map(file.map((member) => [member.id, member]));
    for (const member of file) this.#fromFileOrLog.set(member.id, member);
  }

  /** The members in the file, sorted by id. */
  get listed(): readonly MemberDescription[] {
    return this.#listed;
  }

  /** The servers in the file that have never been members, sorted by id. */
  get listedNewcomers(): readonly MemberDescription[] {
    return this.#listed.filter(({ id }) => id > this.#highestId);
  }

  /** `records` are the log's records of added and removed members. `lastAssignedId` is the greatest id that the log has given out. */
  update(configuration: Configuration, records: readonly MemberRecord[], lastAssignedId: number): void {
    this.#learnAddresses(records);
    const raftIds = membersOf(configuration);
    const recordedIds = records.filter(({ wanted }) => wanted !== 'removed').map(({ member }) => member);
    this.#memberIds = sortedIds(new Set<number>([...raftIds, ...recordedIds]));
    // Raft's configuration is empty until this server has joined the cluster.
    const hasJoined = raftIds.length > 0;
    this.#highestId = hasJoined ? Math.max(lastAssignedId, ...this.#memberIds) : 0;
    for (const id of this.#provisional.keys())
      if (this.#fromFileOrLog.has(id) || this.isGone(id)) this.#provisional.delete(id);
    const currentIds = hasJoined ? this.#memberIds : sortedIds(this.#fromFile.keys());
    this.#current = currentIds.map((id) => this.find(id));
  }

  #learnAddresses(records: readonly MemberRecord[]): void {
    for (const { member: id, name, peersAddress, agentsUrl } of records) {
      // A record has no name or addresses if its member is described only in configuration files.
      if (name === '') continue;
      if (!this.#fromFile.has(id)) this.#fromFileOrLog.set(id, { id, name, peersAddress, agentsUrl });
    }
  }

  /** The members, sorted by id. Until this server has joined the cluster, they are those in its file. */
  get current(): readonly MemberDescription[] {
    return this.#current;
  }

  /** Name and addresses are empty if they are unknown. */
  find(id: number): MemberDescription {
    return (
      this.#fromFileOrLog.get(id) ??
      this.#provisional.get(id) ?? { id, name: '', peersAddress: '', agentsUrl: '' }
    );
  }

  /** Treats an unknown server as a member until the log decides. Returns false if the id is known or removed, or if there are too many. */
  addProvisionally(id: number, name: string, peersAddress: string): boolean {
    if (this.#fromFileOrLog.has(id) || this.#provisional.has(id) || this.isGone(id)) return false;
    if (this.#provisional.size >= provisionalMax) return false;
    this.#provisional.set(id, { id, name, peersAddress, agentsUrl: '' });
    return true;
  }

  /** Whether neither the file nor the applied log says anything about this id. */
  isUnknown(id: number): boolean {
    return !this.#fromFileOrLog.has(id) && !this.has(id) && !this.isGone(id);
  }

  /** Undoes `addProvisionally`. */
  forget(id: number): void {
    this.#provisional.delete(id);
  }

  /** Whether the id belongs to a member, or to a server that is about to join. */
  has(id: number): boolean {
    return this.#memberIds.includes(id);
  }

  /** Whether the id belonged to a member that was removed. It will never be used again. */
  isGone(id: number): boolean {
    return !this.has(id) && id <= this.#highestId;
  }

  /**
   * The servers that this one should have links with: the known members, and possible members. Possible members are servers in
   * the configuration file that the applied log does not mention yet, and servers that have introduced themselves. One of these
   * may be the leader that will send this server the missing log. A removed leader is included until there is a new leader.
   */
  peers(self: number, leader: number | undefined): readonly PeerAddress[] {
    const ids = new Set([...this.#memberIds, ...this.#provisional.keys()]);
    // Add the file's servers that the log does not mention yet. Ids up to `#highestId` are either members or removed.
    for (const { id } of this.listedNewcomers) ids.add(id);
    if (leader !== undefined) ids.add(leader);
    ids.delete(self);
    return sortedIds(ids)
      .map((id) => this.find(id))
      .filter(({ name, peersAddress }) => name !== '' && peersAddress !== '')
      .map(({ id, name, peersAddress }) => ({ id: asMemberId(id), name, address: peersAddress }));
  }
}
