/**
 * What the store holds about one plan run. The run's status and next orders are derived from these facts, which are unrelated to Puppet's.
 */
import type { TurnQueues } from '../../waits/index.ts';
import type { Question } from '../records/index.ts';
import type { Order, LeftHalfWay, PlanResult, PlanRun } from '../model/index.ts';
import type { OrderState } from './order-state.ts';
import type { RerunWait } from './rerun-wait-record.ts';

export interface RunFacts {
  readonly run: PlanRun;
  /** The name of the plan, as in the run's key. */
  readonly plan: string;
  /** The run's own name, the last segment of its key. */
  readonly id: string;
  /** Cluster time, in milliseconds since 1970, like all times here. */
  readonly startedAtMs: number;
  /** The public key of the client that started the run. The run's orders carry it. */
  readonly callerKey?: string;
  /** Set if a schedule has started the run. It only tells schedules apart. */
  readonly scheduleId?: string;
  /** `result` and `endedAtMs` are set once the run has finished. */
  readonly result?: PlanResult;
  readonly endedAtMs?: number;
  /** By key. */
  readonly orders: ReadonlyMap<string, OrderFacts>;
  /** By step. */
  readonly approvals: ReadonlyMap<string, Approval>;
  /** By step: the answers so far to an approval that has a rule. Absent if there is no such request. */
  readonly questions?: ReadonlyMap<string, Question>;
  /** By step: the waits for reruns that have started. Absent if there are none. */
  readonly rerunWaits?: ReadonlyMap<string, RerunWait>;
  /** The holders and waiters of the turns that the steps use. Absent if the caller has not read them. */
  readonly turns?: Pick<TurnQueues, 'get'>;
  /** The nodes whose relays are disconnected. Only the orchestrator sets it, for steps that limit how many nodes may be down at once. */
  readonly offline?: ReadonlySet<string> | undefined;
  /** Absent unless the run is in progress, and has waited in the queue, been passed at an approval, or found half-way nodes. */
  readonly place?: QueuePlace | undefined;
  /** Set while the run waits for another. Viewers derive it from `place`, and the orchestrator from the other runs. */
  readonly hold?: Hold | undefined;
}

/** Stored by `queue-place.ts`. */
export interface QueuePlace {
  /**
   * - `waiting`: for the run `waitsForRun`.
   * - `going`: its wait is over.
   * - `aside`: it only waits for an approval, and has left the queue.
   * - `rejoined`: it is back, at the end of the queue.
   * - `partly_waiting`: a leader without the queue has written the record.
   */
  readonly state: 'waiting' | 'going' | 'aside' | 'rejoined' | 'partly_waiting';
  /** The revision at which the run started or last rejoined. Lower ranks go first. */
  readonly rank: number;
  /** How long its timeout has stood still, up to `sinceMs` if it is still waiting. */
  readonly waitedMs: number;
  readonly sinceMs?: number | undefined;
  readonly waitsForRun?: string | undefined;
  /** With `aside`: how many orders the run had. More show that a leader without the queue has let it continue. */
  readonly orderCount?: number | undefined;
  /** The cause with which the run will fail after its cleanups. It is stored, because the rollout must not continue once they have begun. */
  readonly stoppedFor?: string | undefined;
  /** With `stoppedFor`: the run whose work it would undo (`newer-work.ts`). */
  readonly newerRun?: string | undefined;
  /** With `going`: the nodes that the run takes first (`half-way-first.ts`), or for which it stops. */
  readonly halfWay?: readonly LeftHalfWay[] | undefined;
  /** With `halfWay`: its loops and limited steps that were unfinished. The others were on those nodes too early to count. */
  readonly remainingSteps?: readonly string[] | undefined;
}

/** A waiting run starts no target, except those that are listed as free. */
export interface Hold {
  /** The id of the run that it waits for. */
  readonly run: string;
  /** Set if it only waits until it has itself taken these nodes, which `run` has left half-way. */
  readonly halfWayNodes?: ReadonlySet<string>;
  readonly freeSteps?: ReadonlySet<string>;
  /** By step. */
  readonly freeNodes?: ReadonlyMap<string, ReadonlySet<string>>;
}

/** The subset of the facts from which a run's state is derived. `plan check` synthesises these. */
export interface StateFacts extends Pick<
  RunFacts,
  'run' | 'id' | 'turns' | 'offline' | 'questions' | 'hold' | 'place'
> {
  /** Set once the run's maintenance window, in which it may start work, has passed. */
  readonly window?: ClosedWindow | undefined;
  /** Set if the run continues only for its cleanups. */
  readonly stop?: Stop | undefined;
  readonly orders: Pick<RunFacts['orders'], 'get'>;
  readonly approvals: Pick<RunFacts['approvals'], 'get'>;
  readonly rerunWaits?: Pick<ReadonlyMap<string, RerunWait>, 'get'>;
}

/** How the unfinished steps end: `timed_out` at the plan's timeout, and `cancelled` if the queue stops the run. */
export interface Stop {
  readonly outcome: 'timed_out' | 'cancelled';
  readonly reason: string;
}

/** `closing`: the window has passed, and targets that had started are finishing. `closed`: they are done, and the rest are skipped. */
export type ClosedWindow = 'closing' | 'closed';

export type Approval = 'approved' | { readonly refused: string; readonly by?: string };

export type OrderFacts = OrderState & {
  /** Absent if the order was deleted or is unreadable. `result` then gives that as its cause. */
  readonly order?: Order;
  readonly orderedAtMs: number;
};
