/** Builds the status that a server reports to its gateways, and detects when it has changed. */
import type { Store } from '../../state/index.ts';
import type { Environment } from '../environment.ts';
import type { ServerIdentity, LocalStatus } from '../port.ts';

export interface GatewayStatusOptions {
  readonly environment: Environment;
  readonly store: () => Store;
  readonly identity: () => ServerIdentity;
  readonly leaderlessSinceMs: () => number | undefined;
  /** Returns undefined unless this server leads. Its `olderMember` describes a server that runs an older version, if there is one. */
  readonly leading: () => LocalStatus['leading'];
  readonly hasHeardMajoritySince: (sinceMs: number) => boolean;
  readonly electionTimeoutMs: number;
}

/** The last status that was sent to the gateways. */
interface ReportedStatus {
  readonly revision: number;
  readonly epoch: number;
  readonly foundingId: string | undefined;
  readonly endpoints: readonly string[];
  readonly leaderlessSinceMs: number | undefined;
  readonly leading: LocalStatus['leading'];
  readonly cutOff: boolean;
}

const isSameLeadership = (one: LocalStatus['leading'], other: LocalStatus['leading']): boolean => {
  if (one === undefined || other === undefined) return one === other;
  return one.olderMember === other.olderMember;
};

export class GatewayStatus {
  readonly #options: GatewayStatusOptions;
  #reported: ReportedStatus | undefined;
  /** A server that has never known a leader is not reported as cut off, because the cluster is probably just starting. */
  #hadLeader = false;

  constructor(options: GatewayStatusOptions) {
    this.#options = options;
  }

  now(): LocalStatus {
    const { environment, store, identity, leaderlessSinceMs } = this.#options;
    const sinceMs = leaderlessSinceMs();
    const leading = this.#options.leading();
    return {
      identity: identity(),
      revision: store().revision,
      leaderlessMs: sinceMs === undefined ? 0 : environment.monotonicMs() - sinceMs,
      ...(leading !== undefined && { leading }),
      cutOff: sinceMs !== undefined && this.#isCutOff(sinceMs),
    };
  }

  /**
   * Whether this server has lost contact with the majority. A server without a leader asks all others for their votes, and the ones that
   * it can reach answer at once. So half an election timeout without hearing a majority is enough to tell.
   */
  #isCutOff(sinceMs: number): boolean {
    const { environment, electionTimeoutMs, hasHeardMajoritySince } = this.#options;
    const waitedMs = environment.monotonicMs() - sinceMs;
    return this.#hadLeader && waitedMs >= electionTimeoutMs / 2 && !hasHeardMajoritySince(sinceMs);
  }

  /** Returns undefined if nothing has changed since the last call. */
  takeChanged(): LocalStatus | undefined {
    const hasLeader = this.#options.leaderlessSinceMs() === undefined;
    if (hasLeader) this.#hadLeader = true;
    const status = this.now();
    const { revision, identity, leading, cutOff } = status;
    const { epoch, foundingId, endpoints } = identity;
    const leaderlessSinceMs = this.#options.leaderlessSinceMs();
    const reported = this.#reported;
    const isUnchanged =
      reported?.revision === revision &&
      reported.epoch === epoch &&
      reported.foundingId === foundingId &&
      reported.leaderlessSinceMs === leaderlessSinceMs &&
      isSameLeadership(reported.leading, leading) &&
      reported.cutOff === cutOff &&
      reported.endpoints.length === endpoints.length &&
      reported.endpoints.every((url, index) => url === endpoints[index]);
    if (isUnchanged) return undefined;
    this.#reported = { revision, epoch, foundingId, endpoints, leaderlessSinceMs, leading, cutOff };
    return status;
  }
}
