/** The status that each peer has reported, for operators and their requests. Raft never relies on it. */
import type { PeerHealth, PeerStatus } from '../../peers/index.ts';
import { notReadyPrefix, type ClusterStatus, type MemberStatus } from '../../../protocol/index.ts';
import type { RaftStatus, Role } from '../../raft/index.ts';
import type { Contacts } from '../health/contacts.ts';
import type { MemberDescription } from './member-directory.ts';

interface Report {
  readonly status: PeerStatus;
  readonly atMs: number;
  readonly lag: number;
  /** How far its clock is ahead of this server's. */
  readonly clockAheadMs: number | undefined;
}

export class PeerStatuses {
  readonly #reports = new Map<number, Report>();
  readonly #contacts: Contacts;

  constructor(contacts: Contacts) {
    this.#contacts = contacts;
  }

  /** Records a peer's report. `commit` is this server's own commit index, and `wallMs` the time of its own wall clock. */
  recordReport(member: number, status: PeerStatus, nowMs: number, commit: number, wallMs: number): void {
    const highestCommit = Math.max(commit, status.commitIndex);
    const lag = Math.max(0, highestCommit - status.appliedIndex);
    const clockAheadMs = status.wallTimeMs === undefined ? undefined : status.wallTimeMs - wallMs;
    this.#reports.set(member, { status, atMs: nowMs, lag, clockAheadMs });
  }

  /** For each peer that is alive: how far its clock is ahead of this server's. */
  clocksAheadMs(nowMs: number): readonly number[] {
    return [...this.#reports].flatMap(([member, { clockAheadMs }]) =>
      clockAheadMs !== undefined && this.#contacts.isAlive(member, nowMs) ? [clockAheadMs] : [],
    );
  }

  /** The member's last report, unless that arrived before `sinceMs`. */
  statusOf(member: number, sinceMs = -Infinity): PeerStatus | undefined {
    const report = this.#reports.get(member);
    return report !== undefined && report.atMs >= sinceMs ? report.status : undefined;
  }

  /** Whether the member reached a leader, and kept up with the log, at its last report. */
  serves(member: number): boolean {
    return this.statusOf(member)?.health?.serves === true;
  }

  /** The member's unapplied entries at its last report. Undefined if it has never reported. */
  lagOf(member: number): number | undefined {
    return this.#reports.get(member)?.lag;
  }

  /** The members that it would found a cluster with. Undefined if it has never reported. */
  listOf(member: number): readonly number[] | undefined {
    const status = this.#reports.get(member)?.status;
    return status && (status.listed ?? []);
  }

  /** Undefined if the member uses the applied policies, or has never reported. */
  policyDigestOf(member: number): string | undefined {
    return this.#reports.get(member)?.status.policyDigest;
  }

  /** Its limit on the store's size. Infinity if it has reported none. */
  storeBytesMaxOf(member: number): number {
    return this.#reports.get(member)?.status.storeBytesMax ?? Infinity;
  }

  /** Whether the member was draining at its last report. */
  isDraining(member: number): boolean {
    return this.#reports.get(member)?.status.draining === true;
  }

  /** Whether a peer has recently asked that no session expires. */
  holdSessions(nowMs: number): boolean {
    for (const [member, { status }] of this.#reports)
      if (status.holdsSessions && this.#contacts.isAlive(member, nowMs)) return true;
    return false;
  }

  /** How many agents the member has. Undefined if it is no place for agents, because it is not alive or has a stall. */
  agentsOf(member: number, nowMs: number): number | undefined {
    const status = this.statusOf(member);
    const hasStall = status?.warnings?.some((warning) => warning.startsWith(notReadyPrefix)) === true;
    return this.#contacts.isAlive(member, nowMs) && !hasStall ? status?.connections : undefined;
  }

  /** The highest commit index that any member has reported. */
  get commitMax(): number {
    let max = 0;
    for (const { status } of this.#reports.values()) max = Math.max(max, status.commitIndex);
    return max;
  }

  appliedIndexOf(member: number): number {
    return this.#reports.get(member)?.status.appliedIndex ?? 0;
  }

  /** The status of all members, from their last reports. A member's `lag` is how many committed entries it has not applied. */
  clusterStatus(
    members: readonly MemberDescription[],
    self: { readonly id: number; readonly status: PeerStatus },
    leader: number | undefined,
    identity: { readonly clusterId: string; readonly epoch: number; readonly revision: number },
    nowMs: number,
  ): ClusterStatus {
    const memberStatuses = members.map((member): Omit<MemberStatus, 'lag'> => {
      const report =
        member.id === self.id ? { status: self.status, atMs: nowMs } : this.#reports.get(member.id);
      const heardMsAgo = report && Math.round(nowMs - report.atMs);
      const reachable = member.id === self.id || this.#contacts.isAlive(member.id, nowMs);
      // An unreachable member keeps its last figures, but not those that describe only a running server.
      const lastStatus = report?.status;
      const liveStatus = reachable ? lastStatus : undefined;
      return {
        id: member.id,
        name: member.name,
        agentsUrl: member.agentsUrl,
        role: liveStatus === undefined ? 'unreachable' : currentRole(liveStatus.role, member.id === leader),
        term: lastStatus?.term ?? 0,
        commitIndex: lastStatus?.commitIndex ?? 0,
        appliedIndex: lastStatus?.appliedIndex ?? 0,
        keys: lastStatus?.keys ?? 0,
        connections: liveStatus?.connections ?? 0,
        version: lastStatus?.version ?? '',
        heardMsAgo,
        ...(liveStatus?.draining && { draining: true }),
        ...(liveStatus?.warnings && { warnings: liveStatus.warnings }),
        ...(lastStatus?.backupAtMs !== undefined && { backupAtMs: lastStatus.backupAtMs }),
      };
    });
    const commitMax = Math.max(...memberStatuses.map((memberStatus) => memberStatus.commitIndex));
    return {
      ...identity,
      serverId: self.id,
      members: memberStatuses.map((memberStatus) => ({
        ...memberStatus,
        lag: commitMax - memberStatus.appliedIndex,
      })),
    };
  }
}

/** Corrects a reported role by this server's knowledge of who leads, which may be newer than the report. */
const currentRole = (reportedRole: string, leads: boolean): string => {
  if (leads) return 'leader';
  return reportedRole === 'leader' ? 'follower' : reportedRole;
};

/** Operators see no pre-votes, and see a follower that does not vote as a learner. */
const roleOf = (role: Role, isLearner: boolean): string => {
  if (role === 'pre_candidate') return 'candidate';
  return role === 'follower' && isLearner ? 'learner' : role;
};

export const ownStatus = (
  raft: Pick<RaftStatus, 'role' | 'term' | 'commit' | 'applied'>,
  isLearner: boolean,
  details: {
    readonly name: string;
    readonly keys: number;
    readonly connections: number;
    readonly version: string;
    readonly draining: boolean;
    readonly holdsSessions: boolean;
    readonly health: PeerHealth;
    readonly wallTimeMs: number;
    readonly warnings: readonly string[];
    readonly storeBytesMax?: number | undefined;
    readonly backupAtMs?: number | undefined;
    readonly policyDigest?: string | undefined;
    readonly listed: readonly number[];
  },
): PeerStatus => ({
  name: details.name,
  keys: details.keys,
  connections: details.connections,
  version: details.version,
  health: details.health,
  ...(details.draining && { draining: true }),
  ...(details.holdsSessions && { holdsSessions: true }),
  wallTimeMs: Math.floor(details.wallTimeMs),
  ...(details.warnings.length > 0 && { warnings: details.warnings }),
  ...(details.storeBytesMax !== undefined && { storeBytesMax: details.storeBytesMax }),
  ...(details.backupAtMs !== undefined && { backupAtMs: details.backupAtMs }),
  ...(details.policyDigest !== undefined && { policyDigest: details.policyDigest }),
  listed: details.listed,
  role: roleOf(raft.role, isLearner),
  term: raft.term,
  commitIndex: raft.commit,
  appliedIndex: raft.applied,
});
