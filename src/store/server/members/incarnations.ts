/**
 * Recognises a server whose disk is an older copy, or another disk. It has forgotten votes and entries, so Raft must not count on it.
 *
 * An **incarnation** is one life of a server's process. Its number grows with each start from the same disk. It also has a random
 * part, so that two processes which were started from copies of one disk have different incarnations. Each disk keeps its **lineage**,
 * the list of its earlier incarnations. A disk whose lineage lacks the incarnation that the cluster knows is an older copy, however often
 * it has been started since.
 */
import { lineageMax, type PeerPresence } from '../../peers/index.ts';
import { TransientMap } from '../../../lib/collections/index.ts';
import type { Message } from '../../raft/index.ts';
import type { PeerWrite } from '../../disk/index.ts';
import type { Environment } from '../environment.ts';
import {
  acknowledgedBy,
  acknowledgedByAllIncarnations,
  missingFrom,
  nothingAcknowledged,
} from './acknowledgements.ts';
import { diskRecordWrite, recordDeletions, acknowledgedWrite, type RememberedPeer } from './peer-records.ts';

/** The size of an incarnation's random part. Two copies of a disk get the same incarnation in one of a million cases. */
const randomRange = 2 ** 20;

/** `starts` is how often the disk has been opened, including this time. */
export const makeIncarnation = (starts: number, environment: Environment): number =>
  starts * randomRange + Math.floor(environment.random() * randomRange);

/** The start count that an incarnation's number contains. */
const startsOf = (incarnation: number): number => Math.floor(incarnation / randomRange);

/**
 * The part of its lineage that a server sends to its peers: the latest incarnations, at most `lineageMax`. `confirmed`, the incarnation that
 * the cluster knows, is always included. Otherwise peers would not recognise a server that was restarted very often while it
 * was cut off from them. Leaving out incarnations is safe: at worst a good disk is refused.
 */
export const lineageOf = (
  incarnations: readonly number[],
  confirmed: number | undefined,
): readonly number[] => {
  if (incarnations.length <= lineageMax) return incarnations;
  const kept = incarnations.slice(-lineageMax);
  const wouldOmitConfirmed =
    confirmed !== undefined && incarnations.includes(confirmed) && !kept.includes(confirmed);
  return wouldOmitConfirmed ? [confirmed, ...kept.slice(1)] : kept;
};

/** An incarnation that is known to have run, and the id of its disk. */
export interface KnownIncarnation {
  readonly incarnation: number;
  readonly diskId: Uint8Array;
}

/** A running server's disk. */
export interface DiskOfIncarnation extends KnownIncarnation {
  readonly lineage: readonly number[];
}

/** A server's disk as the server describes it when it opens a link. */
type DiskPresence = Pick<PeerPresence, 'incarnation' | 'diskId' | 'lineage' | 'status'>;

/** Whether a disk has had the `known` incarnation. 'unknown': the disk's lineage is too short to tell. */
const lineageMatch = (
  known: number,
  { incarnation, lineage }: DiskOfIncarnation,
): 'had' | 'not had' | 'unknown' => {
  const starts = startsOf(known);
  if (known === incarnation) return 'had';
  // All other incarnations of this disk have lower start counts than its current one.
  if (starts >= startsOf(incarnation)) return 'not had';
  if (lineage.includes(known)) return 'had';
  // Another incarnation with the same start count proves that the histories have diverged.
  return lineage.some((each) => startsOf(each) === starts) ? 'not had' : 'unknown';
};

const advice = 'it must not vote until it has been replaced';

interface DiskMismatch {
  readonly reason: string;
  /** False if the disk's lineage is only too short to tell. */
  readonly isCertain: boolean;
}

const describeStarts = (starts: number, knownStarts: number): string => {
  if (starts > knownStarts)
    return `start ${starts}, which does not follow from start ${knownStarts} that the cluster has seen`;
  if (starts === knownStarts)
    return `start ${starts}, but the cluster has seen a start ${starts} from another copy`;
  return `start ${starts}, but the cluster has seen start ${knownStarts}`;
};

/** Why the disk may not be the one on which the `known` incarnation ran. Undefined if it is that disk, or if none is known. */
const diskMismatch = (
  member: number,
  known: KnownIncarnation | undefined,
  disk: DiskOfIncarnation,
): DiskMismatch | undefined => {
  if (known === undefined) return undefined;
  if (!Buffer.from(known.diskId).equals(disk.diskId)) {
    const reason = `member ${member} has come back with a different data directory: ${advice}`;
    return { reason, isCertain: true };
  }
  const match = lineageMatch(known.incarnation, disk);
  if (match === 'had') return undefined;
  const knownStarts = startsOf(known.incarnation);
  if (match === 'unknown') {
    const reason =
      `member ${member} has come back with data that may be an older copy: its start history is too short to include ` +
      `start ${knownStarts}, the last one known to this server. It will be admitted once this server learns of a later start; otherwise replace it`;
    return { reason, isCertain: false };
  }
  const detail = describeStarts(startsOf(disk.incarnation), knownStarts);
  const reason = `member ${member} has come back with an older copy of its data (${detail}): ${advice}`;
  return { reason, isCertain: true };
};

/**
 * Why a server's data are certainly outdated, according to the log. The result is final, even if other servers would let
 * the server in. undefined if the data are good, or if the log cannot tell.
 */
export const outdatedByLog = (
  member: number,
  known: KnownIncarnation | undefined,
  disk: DiskOfIncarnation,
): string | undefined => {
  const mismatch = diskMismatch(member, known, disk);
  return mismatch?.isCertain === true ? mismatch.reason : undefined;
};

const startedLater = (one: KnownIncarnation | undefined, other: KnownIncarnation | undefined): boolean =>
  one !== undefined && other !== undefined && startsOf(one.incarnation) > startsOf(other.incarnation);

/**
 * Whether `suspect` provably ran on another disk than `trusted`, or on a copy that has diverged. `connecting` is the disk with which
 * their member is connecting now.
 */
const ranOnOtherDisk = (
  suspect: DiskOfIncarnation | undefined,
  trusted: KnownIncarnation | undefined,
  connecting: DiskOfIncarnation,
): boolean => {
  if (suspect === undefined || trusted === undefined) return false;
  if (!Buffer.from(trusted.diskId).equals(suspect.diskId)) return true;
  if (startedLater(trusted, suspect)) {
    // `trusted` has no lineage in which to look for the suspect. Use that of the connecting disk, provided that `trusted` ran on it.
    const isTrustedDisk = lineageMatch(trusted.incarnation, connecting) === 'had';
    return isTrustedDisk && lineageMatch(suspect.incarnation, connecting) === 'not had';
  }
  return lineageMatch(trusted.incarnation, suspect) === 'not had';
};

/** Why a peer is refused. */
export interface DiskRefusal {
  readonly reason: string;
  /** Whether the disk certainly lacks something that the peer has acknowledged. */
  readonly outdated: boolean;
}

/** Which of a peer's two stored records must be written. One has its current incarnation's acknowledgements, and the other all the rest. */
type Unwritten = 'both' | 'acknowledgements';

const nothingToWrite: readonly PeerWrite[] = [];

/**
 * Remembers what each peer has acknowledged: terms, log entries and applied entries.
 *
 * Lineages alone do not recognise a copy of a disk that was made while its server ran. Such a copy has the incarnation that the
 * cluster knows, but lacks the votes and entries that the server acknowledged later. A server sends a message only when its
 * content is durable, so a new incarnation must begin with everything that earlier incarnations have acknowledged.
 *
 * `takeWrites` returns the changes of this memory, which are written to disk so that it survives a restart.
 */
export class PeerMemory {
  readonly #peers: Map<number, RememberedPeer>;
  /** The starts that are in the log but not yet applied. */
  readonly #unappliedStarts = new Map<number, DiskOfIncarnation>();
  readonly #unwritten = new TransientMap<number, Unwritten>();

  /** Takes ownership of the records that were read from disk. */
  constructor(acknowledged: ReadonlyMap<number, RememberedPeer> = new Map()) {
    this.#peers = new Map(acknowledged);
  }

  /**
   * Call this for each `server_started` entry that is appended to the log. The entry need not be committed, because only the member's
   * true disk can have caused it.
   */
  announced(member: number, { incarnation, diskId }: KnownIncarnation): void {
    this.#unappliedStarts.set(member, { incarnation, diskId, lineage: [] });
  }

  /**
   * Returns why a member with this disk must be refused. If the member may take part, returns undefined and remembers its incarnation.
   *
   * The disk is compared with three sources for the member's latest incarnation, from the most to the least authoritative: its last
   * `server_started` entry that this server has applied, such an entry that is not applied yet, and its earlier links with this server.
   *
   * Of these, only the applied entry can prove that the disk is `outdated`. Otherwise the refused disk may be the good one: if two
   * copies of a disk are started, the first one to connect keeps the other one out.
   */
  admitOrRefuse(
    member: number,
    appliedStart: KnownIncarnation | undefined,
    presence: DiskPresence,
  ): DiskRefusal | undefined {
    const appliedMismatch = diskMismatch(member, appliedStart, presence);
    if (appliedMismatch !== undefined)
      return { reason: appliedMismatch.reason, outdated: appliedMismatch.isCertain };
    this.#forgetOtherDisks(member, appliedStart, presence);

    const unappliedStart = this.#unappliedStarts.get(member);
    const unappliedMismatch = diskMismatch(member, unappliedStart, presence);
    if (unappliedMismatch !== undefined) return { reason: unappliedMismatch.reason, outdated: false };

    const remembered = this.#peers.get(member);
    const memoryMismatch = diskMismatch(member, remembered, presence);
    if (memoryMismatch !== undefined) {
      // A lineage may be too short to include the remembered start. That is harmless if the disk has just matched a later start.
      const isHarmless =
        !memoryMismatch.isCertain && startedLater(appliedStart ?? unappliedStart, remembered);
      if (!isHarmless) return { reason: memoryMismatch.reason, outdated: false };
    }
    // The same process is only reconnecting.
    if (remembered?.incarnation === presence.incarnation) return undefined;
    return this.#admitNewIncarnation(member, remembered, presence);
  }

  /** Remembers a peer that is new or has restarted, or refuses it if its disk lacks something that earlier incarnations acknowledged. */
  #admitNewIncarnation(
    member: number,
    remembered: RememberedPeer | undefined,
    presence: DiskPresence,
  ): DiskRefusal | undefined {
    const before =
      remembered === undefined ? nothingAcknowledged() : acknowledgedByAllIncarnations(remembered);
    // Missing data proves the disk outdated only if all remembered incarnations ran on this disk, and none on a copy of it.
    // `isOneLine` stores that fact from one restart to the next.
    const hasSingleHistory =
      remembered === undefined ||
      (remembered.isOneLine && lineageMatch(remembered.incarnation, presence) === 'had');
    const missing = missingFrom(presence.status, before);
    if (missing !== undefined) {
      const reason = `member ${member} has come back with an older copy of its data (${missing}): ${advice}`;
      return { reason, outdated: hasSingleHistory };
    }
    const { incarnation, diskId, lineage } = presence;
    this.#peers.set(member, {
      incarnation,
      diskId,
      lineage,
      before,
      now: nothingAcknowledged(),
      isOneLine: hasSingleHistory,
    });
    this.#unappliedStarts.delete(member);
    this.#unwritten.set(member, 'both');
    return undefined;
  }

  /** Discards what a less authoritative source says about the member, if a more authoritative one shows that it concerns another disk. */
  #forgetOtherDisks(
    member: number,
    appliedStart: KnownIncarnation | undefined,
    presence: DiskPresence,
  ): void {
    if (ranOnOtherDisk(this.#unappliedStarts.get(member), appliedStart, presence))
      this.#unappliedStarts.delete(member);
    const unappliedStart = this.#unappliedStarts.get(member);
    const remembered = this.#peers.get(member);
    if (
      ranOnOtherDisk(remembered, appliedStart, presence) ||
      ranOnOtherDisk(remembered, unappliedStart, presence)
    )
      this.forget(member);
  }

  /**
   * Remembers the message's term and what it acknowledges: both were on the sender's disk before the message left. This also holds for a
   * late message from an earlier incarnation.
   */
  recordMessage(member: number, incarnation: number, message: Message): void {
    const remembered = this.#peers.get(member);
    if (remembered === undefined) return;
    const acknowledged = acknowledgedBy(incarnation, remembered);
    const { term } = message;
    if (term < acknowledged.term) return;
    const acceptedIndex =
      message.kind === 'append_response' && message.outcome.accepted ? message.outcome.matchIndex : 0;
    if (term === acknowledged.term && acceptedIndex <= acknowledged.indexInTerm) return;
    acknowledged.term = term;
    acknowledged.indexInTerm = acceptedIndex;
    this.#markUnwritten(member, incarnation, remembered);
  }

  recordApplied(member: number, incarnation: number, index: number): void {
    const remembered = this.#peers.get(member);
    if (remembered === undefined) return;
    const acknowledged = acknowledgedBy(incarnation, remembered);
    if (index <= acknowledged.applied) return;
    acknowledged.applied = index;
    this.#markUnwritten(member, incarnation, remembered);
  }

  #markUnwritten(member: number, incarnation: number, remembered: RememberedPeer): void {
    if (incarnation !== remembered.incarnation) this.#unwritten.set(member, 'both');
    else if (!this.#unwritten.has(member)) this.#unwritten.set(member, 'acknowledgements');
  }

  /** Forgets the members that have left for good. Their ids are never used again. */
  forgetDeparted(isGone: (member: number) => boolean): void {
    for (const member of this.#peers.keys()) if (isGone(member)) this.forget(member);
    for (const member of this.#unappliedStarts.keys())
      if (isGone(member)) this.#unappliedStarts.delete(member);
  }

  /** Forgets the member if it has acknowledged nothing, and now has another disk than the remembered one. */
  forgetUnusedDisk(member: number, diskId: Uint8Array): void {
    const remembered = this.#peers.get(member);
    if (remembered === undefined || Buffer.from(remembered.diskId).equals(diskId)) return;
    const { term, applied } = acknowledgedByAllIncarnations(remembered);
    if (term === 0 && applied === 0) this.forget(member);
  }

  forget(member: number): void {
    if (this.#peers.delete(member)) this.#unwritten.set(member, 'both');
  }

  /** Whether `takeWrites` would return anything. */
  get hasWrites(): boolean {
    return this.#unwritten.size > 0;
  }

  /**
   * What has changed since the last call. It includes peers that this server does not know as members: while a server is
   * being added, it votes and acknowledges entries before its log tells it who the other members are.
   */
  takeWrites(): readonly PeerWrite[] {
    if (this.#unwritten.size === 0) return nothingToWrite;
    const writes: PeerWrite[] = [];
    for (const [member, unwritten] of this.#unwritten) {
      const remembered = this.#peers.get(member);
      if (remembered === undefined) writes.push(...recordDeletions(member));
      else {
        if (unwritten === 'both') writes.push(diskRecordWrite(member, remembered));
        writes.push(acknowledgedWrite(member, remembered));
      }
    }
    this.#unwritten.clear();
    return writes;
  }
}
