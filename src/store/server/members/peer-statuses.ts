/** The status that each peer has reported, for operators and their requests. Raft never relies on it. */
import type { PeerStatus } from '../../peers/index.ts';
import type { ClusterStatus, MemberStatus } from '../../../protocol/index.ts';
import type { RaftStatus, Role } from '../../raft/index.ts';
import type { MemberDescription } from './member-directory.ts';

/** After this much silence a server is shown as unreachable, instead of with its last role. */
const unreachableAfterMs = 5000;

interface Heard {
  readonly status: PeerStatus;
  readonly atMs: number;
  readonly lag: number;
  /** By how much its clock is ahead of this server's. Undefined: its version does not tell. */
  readonly clockAheadMs: number | undefined;
}

export class PeerStatuses {
  readonly #heard = new Map<number, Heard>();

  /** `commit` is this server's own commit index, and `wallMs` the time of its own clock. */
  heard(member: number, status: PeerStatus, nowMs: number, commit: number, wallMs: number): void {
    const lag = Math.max(0, commit - status.appliedIndex, status.commitIndex - status.appliedIndex);
    const clockAheadMs = status.wallTimeMs === undefined ? undefined : status.wallTimeMs - wallMs;
    this.#heard.set(member, { status, atMs: nowMs, lag, clockAheadMs });
  }

  /** By how much the clocks of the servers that were heard lately are ahead of this server's. */
  clocksAheadMs(nowMs: number): readonly number[] {
    return [...this.#heard.values()].flatMap(({ atMs, clockAheadMs }) =>
      clockAheadMs === undefined || nowMs - atMs > unreachableAfterMs ? [] : [clockAheadMs],
    );
  }

  /** How many entries the member had not applied when it last told its status. undefined if it never has. */
  lagOf(member: number): number | undefined {
    return this.#heard.get(member)?.lag;
  }

  /** Whether the member was draining when it last told its status. */
  isDraining(member: number): boolean {
    return this.#heard.get(member)?.status.draining === true;
  }

  /** How many agents the member has. undefined if it has not been heard lately. */
  agentsOf(member: number, nowMs: number): number | undefined {
    const heard = this.#heard.get(member);
    return heard === undefined || nowMs - heard.atMs > unreachableAfterMs
      ? undefined
      : heard.status.connections;
  }

  /** The greatest commit index that any member has told. */
  get commitMax(): number {
    let max = 0;
    for (const { status } of this.#heard.values()) max = Math.max(max, status.commitIndex);
    return max;
  }

  appliedOf(member: number): number {
    return this.#heard.get(member)?.status.appliedIndex ?? 0;
  }

  cluster(
    members: readonly MemberDescription[],
    self: { readonly id: number; readonly status: PeerStatus },
    leader: number | undefined,
    isReachable: (member: number) => boolean,
    identity: { readonly clusterId: string; readonly epoch: number; readonly revision: number },
    nowMs: number,
  ): ClusterStatus {
    const lines = members.map((member): Omit<MemberStatus, 'lag'> => {
      const heard = member.id === self.id ? { status: self.status, atMs: nowMs } : this.#heard.get(member.id);
      const heardMsAgo = heard && Math.round(nowMs - heard.atMs);
      const reachable = heardMsAgo !== undefined && heardMsAgo < unreachableAfterMs && isReachable(member.id);
      return {
        id: member.id,
        name: member.name,
        agentsUrl: member.agentsUrl,
        role: reachable && heard ? roleAmong(heard.status.role, member.id === leader) : 'unreachable',
        term: heard?.status.term ?? 0,
        commitIndex: heard?.status.commitIndex ?? 0,
        appliedIndex: heard?.status.appliedIndex ?? 0,
        keys: heard?.status.keys ?? 0,
        connections: reachable && heard ? heard.status.connections : 0,
        version: heard?.status.version ?? '',
        heardMsAgo,
        ...(reachable && heard?.status.draining && { draining: true }),
        ...(reachable && heard?.status.warnings && { warnings: heard.status.warnings }),
        ...(heard?.status.backupAtMs !== undefined && { backupAtMs: heard.status.backupAtMs }),
      };
    });
    const commitMax = Math.max(...lines.map((line) => line.commitIndex));
    return {
      ...identity,
      serverId: self.id,
      members: lines.map((line) => ({ ...line, lag: commitMax - line.appliedIndex })),
    };
  }
}

/** The peer's status may be older than this server's knowledge of who leads. */
const roleAmong = (said: string, leads: boolean): string => {
  if (leads) return 'leader';
  return said === 'leader' ? 'follower' : said;
};

/** Operators see no pre-votes, and see a follower that does not vote as a learner. */
const roleOf = (role: Role, isLearner: boolean): string => {
  if (role === 'pre_candidate') return 'candidate';
  return role === 'follower' && isLearner ? 'learner' : role;
};

export const ownStatus = (
  raft: Pick<RaftStatus, 'role' | 'term' | 'commit' | 'applied'>,
  isLearner: boolean,
  rest: {
    readonly name: string;
    readonly keys: number;
    readonly connections: number;
    readonly version: string;
    readonly draining: boolean;
    readonly wallTimeMs: number;
    readonly warnings: readonly string[];
    readonly backupAtMs?: number | undefined;
  },
): PeerStatus => ({
  name: rest.name,
  keys: rest.keys,
  connections: rest.connections,
  version: rest.version,
  ...(rest.draining && { draining: true }),
  wallTimeMs: Math.floor(rest.wallTimeMs),
  ...(rest.warnings.length > 0 && { warnings: rest.warnings }),
  ...(rest.backupAtMs !== undefined && { backupAtMs: rest.backupAtMs }),
  role: roleOf(raft.role, isLearner),
  term: raft.term,
  commitIndex: raft.commit,
  appliedIndex: raft.applied,
});
