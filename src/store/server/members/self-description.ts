/** The status that a server reports to its gateways, its peers and operators. */
import type { Feed } from '../../feed/index.ts';
import { tooOldReason, type PeerStatus } from '../../peers/index.ts';
import { notReadyPrefix, type ClusterStatus } from '../../../protocol/index.ts';
import type { Raft } from '../../raft/index.ts';
import type { Store } from '../../state/index.ts';
import type { GraceClock } from '../agents/grace-clock.ts';
import type { Overload } from '../agents/overload.ts';
import type { Commands } from '../requests/commands.ts';
import type { Gateways } from '../requests/gateways.ts';
import type { Health } from '../health/health.ts';
import type { Founding } from './founding.ts';
import type { Growth } from './growth.ts';
import type { Membership } from './membership.ts';
import type { OldPeers } from './old-peers.ts';
import type { PolicyAgreement } from './policy-agreement.ts';
import type { ServerOptions, ServerStatus } from '../options.ts';
import type { ServerIdentity } from '../port.ts';
import type { DiskWatch } from '../state/disk-watch.ts';
import type { SizeLimit } from '../state/size-limit.ts';
import type { StreamRouter } from '../stream-router.ts';
import { ownStatus, type PeerStatuses } from './peer-statuses.ts';

export interface SelfDescriptionParts {
  readonly options: ServerOptions;
  readonly raft: Raft;
  readonly store: () => Store;
  readonly membership: Membership;
  readonly founding: Founding;
  readonly oldPeers: OldPeers;
  readonly growth: Growth;
  readonly policyAgreement: PolicyAgreement;
  readonly health: Health;
  readonly diskWatch: DiskWatch;
  readonly sizeLimit: SizeLimit;
  readonly statuses: PeerStatuses;
  readonly gateways: () => Gateways;
  readonly commands: Commands;
  readonly feed: Feed;
  readonly streams: StreamRouter;
  readonly overload: Overload;
  readonly graceClock: GraceClock;
  readonly isDraining: () => boolean;
  readonly clusterMs: () => number;
}

export class SelfDescription {
  readonly #parts: SelfDescriptionParts;

  constructor(parts: SelfDescriptionParts) {
    this.#parts = parts;
  }

  identity(): ServerIdentity {
    const { options, store, membership } = this.#parts;
    return {
      clusterId: options.clusterId,
      epoch: store().epoch,
      foundingId: store().foundingId,
      serverId: options.self.id,
      serverName: options.self.name,
      endpoints: membership.endpoints,
    };
  }

  /** The status that is sent to peers. */
  statusForPeers(): PeerStatus {
    const graceClock = this.#parts.graceClock.reading;
    return { ...this.#ownStatus(), ...(graceClock && { graceClock }) };
  }

  #ownStatus(): PeerStatus {
    const { options, raft, store, membership, founding, growth, policyAgreement, gateways, isDraining } =
      this.#parts;
    const { stall, report } = this.#parts.health;
    const raftStatus = raft.status();
    // The status of a peer that is too old says what to do.
    const hasOtherAdvice = raftStatus.leader === undefined && this.#parts.oldPeers.problems.length > 0;
    const stallWarnings =
      stall === undefined
        ? []
        : [`${notReadyPrefix}it ${stall.problem}${hasOtherAdvice ? '' : `: ${stall.advice}`}`];
    const growthWarnings = raftStatus.role === 'leader' ? growth.warnings : [];
    return ownStatus(raftStatus, membership.isLearner, {
      name: options.self.name,
      keys: store().keys,
      connections: gateways().connections,
      version: options.version,
      draining: isDraining(),
      holdsSessions: this.#parts.overload.isActive,
      health: report,
      wallTimeMs: options.environment.wallMs(),
      warnings: [
        ...stallWarnings,
        ...this.#parts.diskWatch.warnings,
        ...founding.warnings,
        ...growthWarnings,
        ...this.#parts.sizeLimit.warnings,
        ...policyAgreement.warnings,
        ...(options.warnings?.() ?? []),
      ],
      listed: founding.listed,
      policyDigest: policyAgreement.digest,
      storeBytesMax: options.storeBytesMax,
      backupAtMs: options.backupAtMs?.(),
    });
  }

  clusterStatus(): ClusterStatus {
    const { options, raft, store, membership, statuses, oldPeers } = this.#parts;
    const { self, clusterId, environment } = options;
    const status = statuses.clusterStatus(
      membership.directory.current,
      { id: self.id, status: this.#ownStatus() },
      raft.status().leader,
      { clusterId, epoch: store().epoch, revision: store().revision },
      environment.monotonicMs(),
    );
    const members = status.members.map((member) =>
      oldPeers.has(member.id) ? { ...member, warnings: [tooOldReason('it')] } : member,
    );
    return { ...status, members };
  }

  /** The status for operators and tests. */
  status(): ServerStatus {
    const { options, raft, store, commands, feed, streams, statuses, clusterMs } = this.#parts;
    const clockAheadMs = clockDifference(statuses.clocksAheadMs(options.environment.monotonicMs()));
    const isLeader = raft.status().role === 'leader';
    const majorityWallMs = (): number => options.environment.wallMs() - clockAheadMs;
    return {
      ...this.#ownStatus(),
      leader: raft.status().leader,
      revision: store().revision,
      pendingCommands: commands.pendingCount,
      storeBytes: store().usage.sizeBytes,
      storeLimitBytes: this.#parts.sizeLimit.limitBytes,
      largestHolders: this.#parts.sizeLimit.largestHolders,
      sessions: store().sessions,
      waits: feed.counts.waits,
      subscriptions: feed.counts.subscriptions,
      streams: streams.streams,
      streamedBytes: streams.passedBytes,
      clockAheadMs,
      clusterTimeAheadMs: isLeader ? clusterMs() - majorityWallMs() : 0,
      isDataDamaged: this.#parts.diskWatch.isDamaged,
      serversWithOtherPolicies: this.#parts.policyAgreement.differing.length,
      unreachedFounders: this.#parts.founding.unreached.length,
      memberCount: this.#parts.membership.directory.current.length,
      policies: store().access?.policies?.document,
    };
  }
}

/**
 * How far this server's clock is ahead of the median of all servers' clocks; negative if it is behind. `peersAheadMs` has the opposite
 * sign: how far each peer's clock is ahead of this server's.
 *
 * - `[0, 900]` gives 0: one peer's clock is wrong, and only that peer reports a difference.
 * - `[900, 900]` gives -900: this server's clock is behind.
 * - `[900]` gives -900: either of the two clocks may be wrong, so both servers report a difference.
 */
export const clockDifference = (peersAheadMs: readonly number[]): number => {
  // The 0 is this server's own clock.
  const sorted = [0, ...peersAheadMs].sort((a, b) => a - b);
  const lowerMedian = sorted[Math.floor((sorted.length - 1) / 2)] ?? 0;
  const upperMedian = sorted[Math.floor(sorted.length / 2)] ?? 0;
  // An even number of clocks has two medians. Take the one that is further from this server's clock.
  const medianAheadMs = Math.abs(upperMedian) > Math.abs(lowerMedian) ? upperMedian : lowerMedian;
  // Avoid -0.
  return medianAheadMs === 0 ? 0 : -medianAheadMs;
};
