/**
 * Converts requests and answers about members, status and snapshots to the messages of agent.proto, and back.
 *
 * A member is a server of the cluster. Ids of members and snapshots start at 1, so in a message 0 stands for "none".
 */
import { copyBytes } from './bytes.ts';
import type {
  ClusterStatus,
  Member,
  MemberList,
  MemberStatus,
  RequestBody,
  SnapshotReadPart,
} from './frames.ts';
import { receivedNumber, malformed, numberToSend } from './future-messages.ts';
import type { messages } from './messages.ts';
import { quotedForError } from './request-checks.ts';

type StatusMessage = messages.agent.StatusResult.$Properties;
type MemberStatusMessage = messages.agent.MemberStatus.$Properties;
type MemberListMessage = messages.agent.MemberListResult.$Properties;
type MemberMessage = messages.agent.Member.$Properties;
type SnapshotPartMessage = messages.agent.SnapshotPart.$Properties;
type MemberAddMessage = messages.agent.MemberAdd.$Properties;
type SnapshotReadMessage = messages.agent.SnapshotRead.$Properties;

type MemberAdd = Extract<RequestBody, { kind: 'member_add' }>;
type TransferLeader = Extract<RequestBody, { kind: 'transfer_leader' }>;
type SnapshotRead = Extract<RequestBody, { kind: 'snapshot_read' }>;

// ---- requests ----

export function memberAddToMessage({ name, peersAddress, agentsUrl, replaces }: MemberAdd): MemberAddMessage {
  return { name, peersAddress, agentsUrl, replaces: replaces ?? 0 };
}

export function memberAddFromMessage(message: MemberAddMessage): MemberAdd {
  const replaces = receivedNumber(message.replaces, 'member_add.replaces');
  return {
    kind: 'member_add',
    name: message.name ?? '',
    peersAddress: message.peersAddress ?? '',
    agentsUrl: message.agentsUrl ?? '',
    ...(replaces === 0 ? undefined : { replaces }),
  };
}

export function transferLeaderFromMessage(
  message: messages.agent.TransferLeader.$Properties,
): TransferLeader {
  const member = receivedNumber(message.member, 'transfer_leader.member');
  return member === 0 ? { kind: 'transfer_leader' } : { kind: 'transfer_leader', member };
}

export function snapshotReadToMessage({ snapshot, part, stale }: SnapshotRead): SnapshotReadMessage {
  return { snapshot: snapshot ?? 0, part, ...(stale === true && { stale }) };
}

export function snapshotReadFromMessage(message: SnapshotReadMessage): SnapshotRead {
  const snapshot = receivedNumber(message.snapshot, 'snapshot_read.snapshot');
  const part = receivedNumber(message.part, 'snapshot_read.part');
  return {
    kind: 'snapshot_read',
    ...(snapshot !== 0 && { snapshot }),
    part,
    ...(message.stale === true && { stale: true }),
  };
}

// ---- status ----

export function statusToMessage(status: ClusterStatus): StatusMessage {
  const { clusterId, epoch, revision, serverId, members } = status;
  return {
    clusterId,
    epoch: numberToSend(epoch),
    revision: numberToSend(revision),
    serverId: numberToSend(serverId),
    members: members.map((member) => ({
      id: numberToSend(member.id),
      name: member.name,
      role: member.role,
      term: numberToSend(member.term),
      commitIndex: numberToSend(member.commitIndex),
      appliedIndex: numberToSend(member.appliedIndex),
      keys: numberToSend(member.keys),
      connections: numberToSend(member.connections),
      agentsUrl: member.agentsUrl,
      version: member.version,
      ...(member.heardMsAgo === undefined ? undefined : { heardMsAgo: numberToSend(member.heardMsAgo) }),
      lag: numberToSend(member.lag),
      ...(member.draining && { draining: true }),
      ...(member.warnings && { warnings: [...member.warnings] }),
      ...(member.backupAtMs !== undefined && { backupAtMs: numberToSend(member.backupAtMs) }),
    })),
  };
}

export function statusFromMessage(message: StatusMessage): ClusterStatus {
  return {
    clusterId: message.clusterId ?? '',
    epoch: receivedNumber(message.epoch, 'answer.status.epoch'),
    revision: receivedNumber(message.revision, 'answer.status.revision'),
    serverId: receivedNumber(message.serverId, 'answer.status.server_id'),
    members: (message.members ?? []).map(memberStatusFromMessage),
  };
}

function memberStatusFromMessage(message: MemberStatusMessage): MemberStatus {
  const field = 'answer.status.members';
  const backupAtMs = receivedNumber(message.backupAtMs, `${field}.backup_at_ms`);
  return {
    id: receivedNumber(message.id, `${field}.id`),
    name: message.name ?? '',
    role: message.role ?? '',
    term: receivedNumber(message.term, `${field}.term`),
    commitIndex: receivedNumber(message.commitIndex, `${field}.commit_index`),
    appliedIndex: receivedNumber(message.appliedIndex, `${field}.applied_index`),
    keys: receivedNumber(message.keys, `${field}.keys`),
    connections: receivedNumber(message.connections, `${field}.connections`),
    agentsUrl: message.agentsUrl ?? '',
    version: message.version ?? '',
    heardMsAgo:
      message.heardMsAgo === undefined || message.heardMsAgo === null
        ? undefined
        : receivedNumber(message.heardMsAgo, `${field}.heard_ms_ago`),
    lag: receivedNumber(message.lag, `${field}.lag`),
    ...(message.draining === true && { draining: true }),
    ...((message.warnings?.length ?? 0) > 0 && { warnings: message.warnings ?? [] }),
    ...(backupAtMs > 0 && { backupAtMs }),
  };
}

// ---- members ----

export function memberListToMessage({ members, changePending, leader }: MemberList): MemberListMessage {
  return {
    members: members.map((member) => ({
      id: numberToSend(member.id),
      name: member.name,
      peersAddress: member.peersAddress,
      agentsUrl: member.agentsUrl,
      standing: member.standing,
      wanted: member.wanted,
      reachable: member.reachable,
      lag: numberToSend(member.lag),
      joined: member.joined,
      ...(member.draining && { draining: true }),
    })),
    changePending,
    leader: numberToSend(leader ?? 0),
  };
}

export function memberListFromMessage(message: MemberListMessage): MemberList {
  const members = (message.members ?? []).map(memberFromMessage);
  // The members must be sorted by id, without duplicates.
  for (const [index, { id }] of members.entries()) {
    const previousId = members[index - 1]?.id ?? 0;
    if (id <= previousId) throw malformed('answer.member_list.members', `has ${id} after ${previousId}`);
  }
  const leader = receivedNumber(message.leader, 'answer.member_list.leader');
  return {
    members,
    changePending: message.changePending ?? false,
    leader: leader === 0 ? undefined : leader,
  };
}

/** A member's `standing` is its current role in the cluster, and `wanted` is the role that was requested for it. */
const currentRoles = ['voter', 'learner', 'joining', 'leaving'] as const;
const wantedRoles = ['voter', 'learner', 'removed'] as const;

function memberFromMessage(message: MemberMessage): Member {
  const field = 'answer.member_list.members';
  return {
    id: receivedNumber(message.id, `${field}.id`),
    name: message.name ?? '',
    peersAddress: message.peersAddress ?? '',
    agentsUrl: message.agentsUrl ?? '',
    standing: oneOf(currentRoles, message.standing ?? '', `${field}.standing`),
    wanted: oneOf(wantedRoles, message.wanted ?? '', `${field}.wanted`),
    reachable: message.reachable ?? false,
    lag: receivedNumber(message.lag, `${field}.lag`),
    joined: message.joined ?? false,
    ...(message.draining === true && { draining: true }),
  };
}

function oneOf<T extends string>(known: readonly T[], word: string, field: string): T {
  const found = known.find((one) => one === word);
  if (found === undefined)
    throw malformed(field, `is ${quotedForError(word)}: valid values are ${known.join(', ')}`);
  return found;
}

/** The id of the member that an answer names. Throws PROTOCOL_ERROR if it is missing. */
export function memberIdFromMessage(member: number | null | undefined, field: string): number {
  const id = receivedNumber(member, field);
  if (id === 0) throw malformed(field, 'is missing');
  return id;
}

// ---- snapshots ----

export function snapshotPartToMessage(part: SnapshotReadPart): SnapshotPartMessage {
  const { timeAheadMs = 0 } = part;
  return {
    snapshot: numberToSend(part.snapshot),
    part: numberToSend(part.part),
    records: part.records,
    checksum: numberToSend(part.checksum),
    last: part.last,
    recordsTotal: numberToSend(part.recordsTotal),
    clusterId: part.clusterId,
    epoch: numberToSend(part.epoch),
    revision: numberToSend(part.revision),
    index: numberToSend(part.index),
    term: numberToSend(part.term),
    ...(timeAheadMs > 0 && { timeAheadMs: numberToSend(timeAheadMs) }),
    ...(timeAheadMs < 0 && { timeBehindMs: numberToSend(-timeAheadMs) }),
  };
}

export function snapshotPartFromMessage(message: SnapshotPartMessage): SnapshotReadPart {
  const field = 'answer.snapshot_part';
  const snapshot = receivedNumber(message.snapshot, `${field}.snapshot`);
  if (snapshot === 0) throw malformed(`${field}.snapshot`, 'is missing');
  const timeAheadMs =
    receivedNumber(message.timeAheadMs, `${field}.time_ahead_ms`) -
    receivedNumber(message.timeBehindMs, `${field}.time_behind_ms`);
  return {
    snapshot,
    part: receivedNumber(message.part, `${field}.part`),
    records: copyBytes(message.records ?? new Uint8Array()),
    checksum: receivedNumber(message.checksum, `${field}.checksum`),
    last: message.last ?? false,
    recordsTotal: receivedNumber(message.recordsTotal, `${field}.records_total`),
    clusterId: message.clusterId ?? '',
    epoch: receivedNumber(message.epoch, `${field}.epoch`),
    revision: receivedNumber(message.revision, `${field}.revision`),
    index: receivedNumber(message.index, `${field}.index`),
    term: receivedNumber(message.term, `${field}.term`),
    ...(timeAheadMs !== 0 && { timeAheadMs }),
  };
}
