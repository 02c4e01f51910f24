/**
 * Lets rival runs (`plans/engine/queue.ts`) go one at a time, by rank: the revision of a run's start, or of its return from an approval.
 *
 * That holds even if two servers believe that they lead. A leader that knows a run's rank also knows all lower ones. It lets the run go once
 * each rival with a lower rank has ended or stands aside, and neither is undone:
 * - A run's result and its place are written on the same condition as its orders, so no outdated order can follow either.
 * - A run that stands aside gets a new rank before its next order.
 *
 * A leader without the queue may have let two rivals go. One of them then waits, and only finishes the nodes that it has started.
 */
import {
  areRivals,
  cleanupsMissedByCancelling,
  failedResult,
  isAtWork,
  isEnding,
  isQueued,
  placeRenewedEachMs,
  repairsFor,
  rolloutOfOrder,
  stoppedForHalfWayNodes,
} from '../../plans/index.ts';
import type { Decision, LeftHalfWay, QueuePlace, RunFacts, RunRecords } from '../../plans/index.ts';
import type { TurnQueues } from '../../waits/index.ts';
import type { Coroutine, Driver } from '../runtime/driver.ts';
import type { StoreClient } from '../runtime/store-client.ts';
import { readLastRuns } from './last-runs-reader.ts';
import { isSettled } from './run-index.ts';

export interface Contender {
  readonly records: RunRecords;
  /** Its writes are refused, so it can neither continue nor end. */
  readonly isStuck: boolean;
  /** False after a refusal. The run then queues without a record. */
  readonly mayStorePlace: boolean;
  /** Requests a decision. */
  readonly wake: () => void;
}

export interface QueueContext {
  readonly driver: Driver;
  readonly store: Pick<StoreClient, 'collect'>;
  readonly turns: TurnQueues;
  readonly loadedRuns: () => Iterable<Contender>;
  /** Whether `loadedRuns` has every run of the plan that is in progress or has open orders. */
  readonly isCompleteFor: (plan: string) => boolean;
  readonly hasRunEndedSince: (plan: string, revision: number) => boolean;
}

/** The engine's decision, and the run's new place, which must be stored first. */
export interface Ruling {
  readonly decision: Decision;
  readonly place?: QueuePlace;
}

type Engine = (facts: RunFacts) => Decision;

/** `rival` is undefined while runs are being loaded. */
interface Wait {
  readonly plan: string;
  readonly rival: Contender | undefined;
}

const noWrites: Decision = { orders: [], ordersToEnd: [], turns: [] };

const idOf = ({ records }: Contender): string => records.identity?.id ?? '';
const rankOf = ({ records }: Contender): number => records.place?.rank ?? records.run?.revision ?? 0;

/** One write can start several runs, so the id breaks ties. */
const hasLowerRank = (one: Contender, other: Contender): boolean =>
  rankOf(one) === rankOf(other) ? idOf(one) < idOf(other) : rankOf(one) < rankOf(other);

/** For a run in progress. */
const stageOf = ({ records: { place, orders }, mayStorePlace }: Contender): 'queued' | 'going' | 'aside' => {
  if (place === undefined) return orders.size > 0 ? 'going' : 'queued';
  if (place.state !== 'aside') return place.state === 'going' ? 'going' : 'queued';
  if (orders.size > (place.orderCount ?? 0)) return 'going';
  return mayStorePlace ? 'aside' : 'queued';
};

/** An order that cannot be ended counts until its own time is up. */
const hasOpenOrders = ({ orders }: RunFacts, nowMs: number): boolean =>
  [...orders.values()].some(
    ({ order, result }) =>
      result === undefined && order !== undefined && nowMs <= order.beginByMs + order.timeoutMs,
  );

const hasBegunRollout = ({ records: { identity, orders } }: Contender): boolean =>
  identity !== undefined && [...orders.keys()].some((key) => rolloutOfOrder(identity.run, key) !== undefined);

/** Whether `run` must wait for its rival. A run that is going waits for no other kind, so there is no cycle. */
const isAhead = (rival: Contender, run: Contender, nowMs: number): boolean => {
  const isGoing = stageOf(run) === 'going';
  if (isSettled(rival.records.result) || rival.isStuck) {
    const facts = isGoing ? undefined : rival.records.facts;
    return facts !== undefined && hasOpenOrders(facts, nowMs);
  }
  const stage = stageOf(rival);
  if (stage !== 'going') return stage === 'queued' && !isGoing && hasLowerRank(rival, run);
  if (!isGoing) return true;
  const isRolling = hasBegunRollout(rival);
  return isRolling === hasBegunRollout(run) ? hasLowerRank(rival, run) : isRolling;
};

export class RunQueue {
  readonly #context: QueueContext;
  readonly #waits = new Map<Contender, Wait>();
  /** For a run that is next: what the runs before it have left. `left` is undefined while that is being read. */
  readonly #reads = new WeakMap<Contender, { left?: readonly LeftHalfWay[] }>();

  constructor(context: QueueContext) {
    this.#context = context;
  }

  /** Undefined if it is too early to decide. The run is woken later. */
  decide(run: Contender, stored: RunFacts, nowMs: number, engine: Engine): Ruling | undefined {
    this.#waits.delete(run);
    if (stored.result !== undefined || !isQueued(stored.run)) return { decision: engine(stored) };
    const stage = stageOf(run);
    if (stage === 'queued' && !this.#context.isCompleteFor(stored.plan)) {
      this.#waits.set(run, { plan: stored.plan, rival: undefined });
      return undefined;
    }
    const ahead = stage === 'aside' ? [] : this.#rivalsAhead(run, stored, nowMs);
    const rival = ahead.at(-1);
    const before = stored.place;
    // A new run has waited since its start, even if no server was leading then.
    const isNew = before === undefined && stage === 'queued' && rival !== undefined && run.mayStorePlace;
    const sinceMs = before?.sinceMs ?? (isNew ? stored.startedAtMs : nowMs);
    const waitedMs = (before?.waitedMs ?? 0) + Math.max(0, nowMs - sinceMs);
    const base = { rank: rankOf(run), waitedMs, stoppedFor: before?.stoppedFor };
    const place: QueuePlace =
      rival === undefined
        ? { state: 'going', ...base }
        : { state: 'waiting', ...base, sinceMs: nowMs, waitsForRun: idOf(rival) };
    const facts = { ...stored, place, hold: undefined };
    const decision = engine(facts);
    if (decision.result !== undefined) return { decision };
    if (decision.isAtApproval === true || rival !== undefined) this.#reads.delete(run);

    if (decision.isAtApproval === true) {
      const orderCount = run.records.orders.size;
      return stage === 'aside' ? { decision } : { decision, place: { state: 'aside', ...base, orderCount } };
    }
    if (stage === 'aside') return { decision: noWrites, place: { state: 'rejoined', ...base } };
    if (rival !== undefined) {
      this.#waits.set(run, { plan: facts.plan, rival });
      const hold = { run: idOf(rival), ...repairsFor(facts, this.#context.turns, new Set(ahead.map(idOf))) };
      const isStored =
        before?.state === 'waiting' &&
        before.waitsForRun === hold.run &&
        nowMs < sinceMs + placeRenewedEachMs;
      return { decision: engine({ ...facts, hold }), ...(!isStored && { place }) };
    }
    if (stage === 'going') return { decision };
    const mayStop = base.stoppedFor === undefined && !isEnding(facts, nowMs);
    const obstacles = mayStop ? this.#halfWayObstacles(run, stored, nowMs) : [];
    if (obstacles === undefined) return undefined;
    const [obstacle] = obstacles;
    if (obstacle === undefined) return before === undefined ? { decision } : { decision, place };
    // A node that the run is repairing must not be left half-way too.
    const held = { ...facts, hold: { run: obstacle.run } };
    if (isAtWork(held, nowMs)) return { decision: engine(held) };
    const stoppedFor = stoppedForHalfWayNodes(obstacles);
    // A repair, or the steps before an approval, may have prepared something.
    if (run.mayStorePlace && cleanupsMissedByCancelling(held).length > 0)
      return { decision: noWrites, place: { ...place, stoppedFor } };
    return { decision: { ...noWrites, result: failedResult(stored, stoppedFor) } };
  }

  /** Call it after each round of decisions, and when runs have been loaded. */
  wakeReleased(nowMs: number): void {
    if (this.#waits.size === 0) return;
    const loaded = new Set(this.#context.loadedRuns());
    for (const [run, { plan, rival }] of this.#waits) {
      const isOver =
        rival === undefined
          ? this.#context.isCompleteFor(plan)
          : !loaded.has(rival) || !isAhead(rival, run, nowMs);
      if (!isOver) continue;
      this.#waits.delete(run);
      run.wake();
    }
  }

  /** In the order in which they go. */
  #rivalsAhead(run: Contender, facts: RunFacts, nowMs: number): readonly Contender[] {
    const ahead = [...this.#context.loadedRuns()].filter((other) => {
      const identity = other === run ? undefined : other.records.identity;
      return identity !== undefined && areRivals(facts, identity) && isAhead(other, run, nowMs);
    });
    const isQueuing = (one: Contender): number => Number(stageOf(one) === 'queued');
    return ahead.toSorted(
      (one, other) => isQueuing(one) - isQueuing(other) || (hasLowerRank(one, other) ? -1 : 1),
    );
  }

  /**
   * The failed runs for whose half-way nodes the run must stop. Undefined while they are being read. A run that has waited for no other was
   * warned at its start, so it stops only for what has happened since, as while it waited for an approval.
   */
  #halfWayObstacles(run: Contender, facts: RunFacts, nowMs: number): readonly LeftHalfWay[] | undefined {
    const awaited = facts.place?.waitsForRun;
    const known = this.#reads.get(run);
    if (known !== undefined) {
      const isNews = ({ endedAtMs }: LeftHalfWay): boolean => endedAtMs >= facts.startedAtMs;
      // A start right after a cancellation only waits until the leader has ended that run's orders, which does not count.
      const hasWaited =
        awaited !== undefined && !known.left?.some((one) => one.run === awaited && !isNews(one));
      return known.left?.filter((one) => one.outcome !== 'ok' && (hasWaited || isNews(one)));
    }
    const { driver, store, loadedRuns, hasRunEndedSince } = this.#context;
    const mustRead = awaited !== undefined || hasRunEndedSince(facts.plan, run.records.run?.revision ?? 0);
    const read: { left?: readonly LeftHalfWay[] } = mustRead ? {} : { left: [] };
    this.#reads.set(run, read);
    if (!mustRead) return [];
    const stuckRuns = new Set([...loadedRuns()].filter(({ isStuck }) => isStuck).map(idOf));
    driver.spawn(
      (function* (): Coroutine {
        read.left = yield* readLastRuns(store, facts, stuckRuns, nowMs);
        run.wake();
      })(),
    );
    return undefined;
  }
}
