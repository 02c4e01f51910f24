/** What a run of the liveness mode adds to its plan: faults that are never healed. */

/** It strikes one server, which belongs to the faulty minority from then on. */
export type ServerFault =
  | {
      readonly kind:
        | 'killed'
        /** The process stands still, but its kernel accepts connections. */
        | 'frozen'
        | 'machine_lost'
        | 'disk_hangs'
        | 'cannot_send'
        | 'cannot_receive'
        | 'isolated'
        /** One direction to one peer is cut. */
        | 'one_link_cut'
        /** As after a clone of its machine has run. */
        | 'refused_by_peers'
        /** Packets from its agents, or to them, are dropped. */
        | 'deaf_to_agents'
        | 'mute_to_agents'
        /** It trusts the wrong CA for agents, and still reports that it is ready. */
        | 'refuses_agents';
    }
  | { readonly kind: 'disk_slow'; readonly syncMs: number }
  | { readonly kind: 'narrow_links'; readonly bytesPerSecond: number }
  /** It is down until it needs a snapshot, during whose transfer more is written than the log retains. */
  | { readonly kind: 'returns_over_narrow_link' };

/** It leaves all servers equally healthy, so it is no reason for an election or for agents to move. */
export type Burden =
  | { readonly kind: 'all_disks_slow'; readonly syncMs: number }
  /** Some syncs of every disk are slow. Each server's first one may look like a hang, and cause a handover. */
  | { readonly kind: 'all_disks_stutter'; readonly syncMs: number }
  /** One principal overwrites values as fast as it can, and all links between servers are narrow. */
  | { readonly kind: 'flood'; readonly valueBytes: number; readonly bytesPerSecond: number }
  /** A follower forwards one value, which takes many seconds. Only the links from that follower are narrow, so nothing large reaches it meanwhile. */
  | { readonly kind: 'large_upload'; readonly valueBytes: number; readonly bytesPerSecond: number }
  /** One principal keeps adding keys. The servers have different size limits. */
  | { readonly kind: 'hoarding' }
  /** One more user writes and reads values that take many seconds to cross its link. */
  | { readonly kind: 'narrow_agent_link'; readonly bytesPerSecond: number }
  /** Many clients connect at once, and later lose their connections at once. */
  | { readonly kind: 'crowd_reconnects'; readonly clients: number }
  | { readonly kind: 'distant_agents'; readonly latencyMs: number }
  | { readonly kind: 'clients_pause'; readonly forMs: number };

export type LastingFault = {
  /** The time since the fault before it, or since everybody was served after the healing. */
  readonly afterMs: number;
} & (
  | Burden
  /** If the minority is complete, the fault strikes one of its servers instead of the target. */
  | (ServerFault & { readonly target: 'leader' | 'follower' })
);

export interface LivenessPlan {
  /** Up to this many servers keep the faults that they have at the end of the random phase. */
  readonly unhealed: number;
  readonly faults: readonly LastingFault[];
  /** The witnesses know only a load balancer, which chooses servers in this way. */
  readonly balancer?: 'leastconn' | 'roundrobin';
}

export const minorityOf = (servers: number): number => Math.floor((servers - 1) / 2);
