/**
 * The plan of a run: plain data, drawn from the seed before the run begins, so that it can be printed, shortened and run
 * again. Random decisions during the run come from named streams, one per purpose, so leaving out one fault or agent does not
 * change what the others do.
 */
import type { LivenessPlan } from './liveness/plan.ts';
import type { Outage } from './producers/plan.ts';
import type { LocksPlan } from './locks/plan.ts';
import type { ReadersPlan } from './readers/plan.ts';
import type { ClockTrouble } from './wrong-clocks.ts';

/**
 * A server, by its id or by its role when the fault begins. `newest` is the one that was added last, `damaged` one whose data
 * are damaged.
 */
export type Target = number | 'leader' | 'follower' | 'newest' | 'damaged';

export type PartitionShape =
  /** No message from the target reaches the others. */
  | 'deaf_to'
  /** No message from the others reaches the target. */
  | 'mute_to'
  /** One direction between two servers is cut. */
  | 'one_way'
  /** Each server reaches only its two neighbours. */
  | 'ring'
  /** The target is cut off from all others. */
  | 'alone'
  /** Two groups cannot reach each other. */
  | 'split'
  /** Two groups cannot reach each other, but one server reaches both. */
  | 'bridge'
  /** Links are cut one by one, and restored in another order. */
  | 'swizzle';

/** What a restricted agent may still do: the name of a policy in `agent-policies.ts`. */
export type Restriction =
  | 'nothing'
  | 'reads'
  | 'writes'
  | 'few_keys'
  | 'without_one'
  | 'few_pending'
  | 'three_keys'
  | 'little_stored';

/** Waits for a certain moment, and strikes once (ambushes.ts). */
type Ambush =
  /** A server has applied a joint configuration: it is cut off, together with a majority of only one half. */
  | {
      readonly kind: 'ambush';
      readonly moment: 'joint';
      readonly half: 'incoming' | 'outgoing';
      readonly by: 'leader' | 'follower';
      readonly forMs: number;
    }
  /** A leader has applied the removal of a member, and others may not know of it: the leader is cut off. */
  | { readonly kind: 'ambush'; readonly moment: 'unsealed'; readonly forMs: number }
  /**
   * A server has not applied the present configuration yet. It is cut off from a majority of that configuration, together
   * with a majority of the one that it still goes by.
   */
  | { readonly kind: 'ambush'; readonly moment: 'unapplied'; readonly forMs: number }
  /** A server is installing a snapshot: its disk hangs, and the leader dies, is cut off, or stays. */
  | {
      readonly kind: 'ambush';
      readonly moment: 'install';
      readonly leader: 'dies' | 'cut_off' | 'stays';
      readonly forMs: number;
    }
  /** A follower forwards the opening of a session: its link to the leader is reset while the request is in flight. */
  | { readonly kind: 'ambush'; readonly moment: 'opening'; readonly afterMs: number }
  /** A leader asks another server to campaign in its place: that message is lost. */
  | { readonly kind: 'ambush'; readonly moment: 'handover' }
  /** A restarted server asks the leader for a read index: the answers to its earlier process arrive once more. */
  | { readonly kind: 'ambush'; readonly moment: 'restarted' };

export type Fault = { readonly atMs: number } &
  /** `silent`: agents and peers are not notified. Unsynced writes are lost, except a random part if `keepSome`. */
  (
    | {
        readonly kind: 'crash';
        readonly target: Target;
        readonly downMs: number;
        readonly silent: boolean;
        readonly keepSome: boolean;
      }
    | { readonly kind: 'crash_all'; readonly downMs: number; readonly keepSome: boolean }
    | { readonly kind: 'crash_majority'; readonly downMs: number; readonly keepSome: boolean }
    /** The server is drained and stopped gracefully, then started again. */
    | { readonly kind: 'restart'; readonly target: Target; readonly graceMs: number; readonly downMs: number }
    /** The process is paused, and then continues in the state that it had. */
    | {
        readonly kind: 'pause';
        readonly target: Target;
        readonly forMs: number;
        readonly timersFirst: boolean;
      }
    | {
        readonly kind: 'partition';
        readonly shape: PartitionShape;
        readonly target: Target;
        readonly forMs: number;
        /** Seeds the further random choices of this fault. */
        readonly salt: number;
      }
    | { readonly kind: 'reset_links'; readonly target: Target }
    /** The server refuses new agents as too busy. */
    | { readonly kind: 'overloaded_gateway'; readonly target: Target; readonly forMs: number }
    /** Agents and the server cannot reach each other. */
    | { readonly kind: 'cut_from_agents'; readonly target: Target; readonly forMs: number }
    | {
        readonly kind: 'bad_network';
        readonly forMs: number;
        readonly loss: number;
        readonly duplication: number;
        readonly reordering: number;
        readonly reorderMs: number;
        readonly latencyMs: number;
        readonly jitterMs: number;
      }
    | { readonly kind: 'slow_disk'; readonly target: Target; readonly forMs: number; readonly factor: number }
    | { readonly kind: 'hung_disk'; readonly target: Target; readonly forMs: number }
    | { readonly kind: 'full_disk'; readonly target: Target; readonly forMs: number }
    | { readonly kind: 'failing_disk'; readonly target: Target; readonly downMs: number }
    | { readonly kind: 'clock_jump'; readonly target: Target; readonly byMs: number }
    | { readonly kind: 'clock_drift'; readonly target: Target; readonly rate: number }
    | {
        readonly kind: 'slow_processor';
        readonly target: Target;
        readonly forMs: number;
        readonly lookTakesMs: number;
        /** To apply an entry takes this long. By default it takes no time. */
        readonly entryTakesMs?: number;
      }
    /** A share of the agents lose their connections at once. */
    | { readonly kind: 'reconnect_storm'; readonly share: number }
    /** Connections die, and neither end is notified. */
    | { readonly kind: 'half_open'; readonly share: number }
    | {
        readonly kind: 'kill_agent';
        readonly agent: number;
        readonly downMs: number;
        readonly how: 'killed' | 'vanishes' | 'closes';
      }
    | { readonly kind: 'pause_agent'; readonly agent: number; readonly forMs: number }
    /** Damage to a disk. Only a minority is ever damaged, and the damage must be detected. The server has to be replaced. */
    | { readonly kind: 'flip_bit'; readonly target: Target; readonly salt: number }
    /** After this time, the running server's disk loses a record, or brings back the version that it had before. */
    | {
        readonly kind: 'wrong_record';
        readonly target: Target;
        readonly forMs: number;
        readonly salt: number;
      }
    | { readonly kind: 'wipe_disk'; readonly target: Target }
    | { readonly kind: 'older_disk'; readonly target: Target }
    /** The disk is copied while the server runs, and the copy is put back later. */
    | { readonly kind: 'earlier_disk'; readonly target: Target; readonly forMs: number }
    /** The server crashes after this time, and the disk loses everything that was synced meanwhile. */
    | { readonly kind: 'lying_disk'; readonly target: Target; readonly forMs: number }
    /** A new server joins as a learner. It becomes a voter later if `promote`. */
    | { readonly kind: 'add_member'; readonly promote: boolean; readonly startAfterMs: number }
    | { readonly kind: 'promote_member' }
    | { readonly kind: 'remove_member'; readonly target: Target }
    | {
        readonly kind: 'replace_member';
        readonly target: Target;
        /** The new server has another name, or the same name and a new address, or takes over the address of a lost one. */
        readonly how: 'new' | 'same_name' | 'in_place';
        readonly startAfterMs: number;
      }
    /** The machine at `place` gets a new list of servers, and is set up if it is new. An id is a position in the list. */
    | {
        readonly kind: 'change_list';
        readonly place: number;
        readonly places: readonly number[];
        readonly restarts: boolean;
      }
    | Ambush
    /** Leadership goes to the target, or to any other member if `anyone`. */
    | { readonly kind: 'transfer_leader'; readonly target: Target; readonly anyone: boolean }
    /** The server is drained: it accepts no agents and does not lead. With `end`, the drain ends. */
    | {
        readonly kind: 'drain_server';
        readonly target: Target;
        readonly graceMs: number;
        readonly end: boolean;
      }
    | { readonly kind: 'rebalance'; readonly graceMs: number }
    /** New policies restrict these agents, and allow everything to all others. */
    | {
        readonly kind: 'apply_policies';
        readonly restrictions: readonly (readonly [agent: number, restriction: Restriction])[];
      }
    | { readonly kind: 'revoke' | 'restore'; readonly agent: number }
    /** A second process with the agent's certificate opens a session, and stays until the cluster closes it. */
    | { readonly kind: 'copy_agent'; readonly agent: number }
  );

export type FaultKind = Fault['kind'];

export interface AgentPlan {
  readonly id: number;
  readonly startMs: number;
  /** The mean pause between two requests. */
  readonly thinkMs: number;
  /** How often the agent does each of these, relative to the others. */
  readonly writes: number;
  readonly reads: number;
  readonly lists: number;
  readonly awaits: number;
  /** A part of the awaits ask for a number of keys. */
  readonly manyAwaits?: true;
  readonly batches: number;
  readonly statuses: number;
  /** How many subscriptions the agent has. */
  readonly subscriptions: number;
  readonly concurrency: number;
  readonly sessionGraceMs: number;
  readonly timeoutMs: number | undefined;
  /** The agent speaks JSON instead of protobuf. */
  readonly json?: boolean;
}

export interface ServerPlan {
  readonly wallOffsetMs: number;
  readonly clockRate: number;
  readonly diskLatencyMs: number;
  /** Overrides the plan's value for this server. */
  readonly logRetainBytes?: number;
  readonly storeBytesMax?: number;
}

/** A node with a relay. */
export interface NodePlan {
  readonly wallOffsetMs: number;
  readonly sessionGraceMs: number;
  readonly queueEntriesMax: number;
  readonly meanRebootMs: number;
  /** From the start of the relay to the end of the boot, except for the first boot. It `hangs` until the faults end. Absent: no time. */
  readonly meanBootMs?: number | 'hangs';
}

export interface NodeFault {
  readonly atMs: number;
  /** From 0 on. */
  readonly node: number;
  readonly kind:
    | 'kill_relay'
    | 'stop_relay'
    | 'power_off'
    | 'kill_work'
    /** The node reaches no server, and neither end is notified. */
    | 'cut'
    | 'fill_disk'
    | 'lose_directory'
    /** The relay's state directory is copied, and the copy is put back after `forMs`. */
    | 'copy_directory'
    /** The leader of the cluster crashes. */
    | 'elect';
  readonly forMs: number;
  /** It waits until the servers hear the node's claim of an order or its request for a turn, or the relay writes a record of an order. */
  readonly moment?: {
    readonly of: 'claim' | 'request' | 'record';
    readonly skips: number;
    readonly delayMs: number;
  };
}

/** At the end, plans run again. A snapshot is saved meanwhile, and a little later the cluster is lost and restored from it. */
export interface Restore {
  readonly saveAfterMs: number;
  readonly loseAfterMs: number;
}

export type Workload =
  /** One step that takes the nodes down one at a time. */
  | 'rolling'
  /** Transfers and commands that run beside each other, with queued orders and reboots between them. */
  | 'parallel'
  /** Short commands on all nodes, so that some node is almost always working. */
  | 'busy'
  /** A command that runs until the operator cancels the run. */
  | 'endless'
  /** Short commands, which the operator cancels while the first orders are being written. */
  | 'regretted'
  /** Random plans with `lockstep`, `for_each` and `always`, which the operator often cancels and resumes. */
  | 'loops';

/** A plan that the operator starts once, at a set time, and lets run to its end. */
export interface ScriptedRun {
  readonly atMs: number;
  /** How long its maintenance window stays open. Absent: it has none. */
  readonly windowMs?: number;
  /** As in a plan file. Each step but a loop targets all nodes. */
  readonly steps: readonly Readonly<Record<string, unknown>>[];
  /** The steps of the plan `one`, for a step with `for_each`. */
  readonly loopSteps?: readonly Readonly<Record<string, unknown>>[];
}

/** Nodes with relays that carry out plans (fleet/). */
export interface FleetPlan {
  readonly nodes: readonly NodePlan[];
  readonly faults: readonly NodeFault[];
  /** Plans and the faults of nodes continue for this time after the cluster is healed and its agents are quiet. */
  readonly aloneMs: number;
  /** From then on the clocks of all servers are right, and windows are judged by the true time. */
  readonly clocksRightFromMs?: number;
  readonly restore?: Restore;
  /** All plans are of this kind. Absent: they are random. */
  readonly workload?: Workload | ScriptedRun;
  readonly isWatched: boolean;
  readonly hasSchedule: boolean;
  /** A plan is published and requested. */
  readonly hasRequests?: boolean;
  /** The nodes run Puppet, and are rerun when their inputs change. */
  readonly hasReruns?: boolean;
  /** The programs on the nodes reboot their machines in their turns. */
  readonly rebootsInTurns?: boolean;
  /** Several people start the same plan. */
  readonly hasSecondRuns?: boolean;
}

/** A sequence of faults on servers (themes.ts). */
export type StoreTheme =
  | 'absent-subscribers'
  | 'answers-after-restart'
  | 'changing-lists'
  | 'deposed-while-writing'
  | 'diverging-logs'
  | 'lost-acknowledgements'
  | 'lost-handover'
  | 'lost-session-opening'
  | 'lost-sessions'
  | 'member-changes'
  | 'moving-servers'
  | 'paused-leader'
  | 'old-disk-copies'
  | 'revoked-while-closing'
  | 'slow-apply'
  | 'snapshot-races'
  | 'stale-leader'
  | 'wrong-clock-elected';

/** The servers' settings until the healing, when all servers are restarted without them (limits.ts). */
export interface LimitsPlan {
  /** The size limit of each founding server. */
  readonly storeBytes?: readonly number[];
  /** The quotas of each agent in the policy file. */
  readonly fileQuotas?: { readonly pending?: number; readonly keys?: number; readonly storedBytes?: number };
  /** Some values are sensitive, so that writes of plain ones are refused. */
  readonly hasSecrets?: true;
  /** Most values expire at once, so that writes race with the deletion of expired keys. */
  readonly hasBriefValues?: true;
}

/** How all servers move to new addresses (server-moves.ts). */
export interface MovesPlan {
  /** The least time between two moves. */
  readonly pauseMs: number;
  /** How long a new server takes to start. */
  readonly startAfterMs: number;
  /** Whether an old server is stopped as its replacement is requested, so that it never hears of its removal. */
  readonly stopsFirst: boolean;
}

export interface Plan {
  readonly seed: number;
  readonly theme?: StoreTheme;
  /** The length of the first phase, until the healing. */
  readonly durationMs: number;
  readonly servers: readonly ServerPlan[];
  readonly electionTimeoutMs: number;
  readonly heartbeatIntervalMs: number;
  readonly logRetainBytes: number;
  /** Limits of Raft, small so that they are reached. */
  readonly raft: {
    readonly inflightMessagesMax?: number;
    readonly inflightBytesMax?: number;
    readonly appendBytesMax?: number;
    readonly uncommittedBytesMax?: number;
    /** With 1, a server with a slow processor applies one entry in each turn. */
    readonly applyBytesMax?: number;
  };
  readonly store: {
    readonly tombstonesMax?: number;
    readonly tombstoneAgeMs?: number;
  };
  readonly network: {
    readonly latencyMs: number;
    readonly jitterMs: number;
    readonly loss: number;
    readonly duplication: number;
    readonly reordering: number;
    readonly reorderMs: number;
  };
  /** Whether batches between servers are encoded and decoded as on real links. */
  readonly encodesPeers?: boolean;
  /** Whether the configuration files of the servers are kept up to date. Otherwise each keeps the file of its first start. */
  readonly filesFollow?: boolean;
  /** The servers' setting. Default: 'majority'. */
  readonly foundWith?: 'all';
  /** As on a Puppet site: a server admits only the peers that its file or its log names. */
  readonly sharesCaWithClients?: boolean;
  /** Whether servers whose disks are lost are replaced after the healing. Otherwise they stay away. */
  readonly replacesLost?: boolean;
  /** How often servers check their disks. Default: never within a run. */
  readonly diskCheckEveryMs?: number;
  /** Whether the state after every entry is known, so that each installed snapshot and each start can be compared with it. */
  readonly comparesEachState?: boolean;
  readonly agentsLatencyMs: number;
  /** A limit of the gateways, small so that answers and pushes wait for slow readers. At least 16 KiB. */
  readonly answerBufferedBytesMax?: number;
  /** After about this time a gateway asks an agent to reconnect. */
  readonly connectionMaxAgeMs?: number;
  /** Whether each agent's profile names only one server that exists, and one that does not. */
  readonly oneServerEach?: boolean;
  /** Whether the policies allow each agent only one connection. */
  readonly soleConnections?: boolean;
  /** Whether two agents move bytes over streams (transfers.ts). */
  readonly hasTransfers?: boolean;
  /** How many programs need each other's values (dependents.ts). */
  readonly dependents?: number;
  readonly moves?: MovesPlan;
  readonly fleet?: FleetPlan;
  /** With it, only a majority is healed (liveness/). */
  readonly liveness?: LivenessPlan;
  /** With it, the programs of `test/workloads` are the only clients (readers/). */
  readonly readers?: ReadersPlan;
  /** With it, programs that lock and register are the only clients (locks/). */
  readonly locks?: LocksPlan;
  /** Whether the run is followed by the run for the readers of the same seed. */
  readonly hasReadersSequel?: true;
  readonly limits?: LimitsPlan;
  /** With it, producers and their watcher are the only clients (producers/). */
  readonly outages?: readonly Outage[];
  /** Whether the run is followed by the run for producers of the same seed. */
  readonly hasProducersSequel?: true;
  /** With it, the run is that of wrong-clocks.ts. */
  readonly clockTroubles?: readonly ClockTrouble[];
  readonly hasClocksSequel?: true;
  /** When a producer dies, which must be reported after the healing. */
  readonly producerDiesAtMs?: number;
  /** Nodes that take turns: see turn-takers.ts. */
  readonly turnNodes?: number;
  readonly keys: number;
  readonly valueBytesMax: number;
  readonly agents: readonly AgentPlan[];
  readonly faults: readonly Fault[];
}
