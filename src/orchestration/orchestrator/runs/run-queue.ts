/**
 * Lets rival runs (`plans/engine/queue.ts`) go one at a time, by rank: the revision of a run's start, or of its return from an approval.
 *
 * | State     | The run                                     | Its stored place                     | Can become                          |
 * | --------- | ------------------------------------------- | ------------------------------------ | ----------------------------------- |
 * | `waiting` | is new, back from an approval, or behind a  | none, `rejoined`, `waiting` or       | `next`, `aside`, `ended`            |
 * |           | rival. It gives orders only for a repair    | `partly_waiting`                     |                                     |
 * | `next`    | has no rival ahead, and is checked for      | as before: only this leader knows    | `going`, `waiting`, `aside`,        |
 * |           | half-way nodes and for newer runs' work     | the state, and another checks again  | `ended`                             |
 * | `going`   | gives orders; with `stoppedFor`, only those | `going`; or none or `aside`, if it   | `waiting`, `aside`, `ended`         |
 * |           | of its cleanups                             | has given an order since             |                                     |
 * | `aside`   | only waits for an approval, and is not      | `aside`                              | `waiting`, `ended`                  |
 * |           | midway (`isMidway`)                         |                                      |                                     |
 *
 * The order holds even if two servers believe that they lead. A leader that knows a run's rank also knows all lower ones. It lets the run go once
 * each rival with a lower rank has ended or stands aside, and neither is undone:
 * - A run's result and its place are written on the same condition as its orders, so no outdated order can follow either.
 * - A run that stands aside gets a new rank before its next order.
 *
 * A run that is `next` takes half-way nodes first (`plans/engine/half-way-first.ts`), or stops for them. It also stops if it was resumed or
 * approved, and would undo a newer run's work (`plans/engine/newer-work.ts`).
 *
 * An older leader may have let two rivals go. One of them then returns to `waiting`, and only finishes the nodes that it has started.
 * Two such runs without a limit both continue, because one may hold something that the other awaits.
 */
import assert from 'node:assert/strict';
import { parsePlanKey } from '../../../protocol/keys/index.ts';
import {
  areRivals,
  cleanupsMissedByCancelling,
  isMidway,
  hasLimit,
  isAtWork,
  isEnding,
  isQueued,
  mayHaveRivals,
  placeRenewedEachMs,
  repairsFor,
  rolloutOfOrder,
  runStateAt,
  stoppedForHalfWayNodes,
  stoppedForNewerRun,
  stoppedResult,
  takingFirst,
} from '../../plans/index.ts';
import type { Decision, LeftHalfWay, QueuePlace, RunFacts, RunRecords } from '../../plans/index.ts';
import type { TurnQueues } from '../../waits/index.ts';
import type { Coroutine, Driver } from '../runtime/driver.ts';
import type { NewerWork, RunHistory } from './run-history.ts';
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
  readonly history: Pick<RunHistory, 'halfWayNodesFor' | 'newerWorkFor'>;
  readonly turns: TurnQueues;
  readonly loadedRuns: () => Iterable<Contender>;
  /** Whether `loadedRuns` has every run that could be ahead of one with this rank. */
  readonly isCompleteUpTo: (rank: number) => boolean;
}

/** The engine's decision, and the run's new place, which must be stored first. */
export interface Ruling {
  readonly decision: Decision;
  readonly place?: QueuePlace;
}

type Engine = (facts: RunFacts) => Decision;

type State = 'waiting' | 'next' | 'going' | 'aside';

/** The table above. A run can also remain in its state. */
const transitions: Readonly<Record<State, readonly (State | 'ended')[]>> = {
  waiting: ['next', 'aside', 'ended'],
  next: ['going', 'waiting', 'aside', 'ended'],
  going: ['waiting', 'aside', 'ended'],
  aside: ['waiting', 'ended'],
};

/** Without a ruling, nothing is written yet. */
interface Move {
  readonly to: State | 'ended';
  readonly ruling?: Ruling;
}

/** What one decision is about. */
interface Request {
  readonly run: Contender;
  readonly stored: RunFacts;
  readonly nowMs: number;
  readonly engine: Engine;
}

interface Situation extends Request {
  /** The rivals that the run must wait for, in the order in which they go. */
  readonly ahead: readonly Contender[];
  /** `waiting` if a rival is ahead, and otherwise `going`. */
  readonly place: QueuePlace;
  /** With that place, but without a hold. */
  readonly facts: RunFacts;
  /** What the run would do if nothing held it back. */
  readonly decision: Decision;
  /** It only waits for an approval, and no other run could take out a second node beside one of its own. */
  readonly mayStandAside: boolean;
}

/** What other runs have done on a run's nodes. */
interface Findings {
  readonly halfWay: readonly LeftHalfWay[];
  readonly newer: NewerWork | undefined;
}

interface Check {
  /** How many approvals the run had. */
  readonly approvalCount: number;
  /** Undefined while they are being read. */
  findings?: Findings;
}

/** The cause of a stop, and the half-way nodes or the newer run that it names. */
interface Obstacle extends Pick<QueuePlace, 'halfWay' | 'newerRun'> {
  readonly run: string;
  readonly stoppedFor: string;
}

const noWrites: Decision = { orders: [], ordersToEnd: [], turns: [] };

const idOf = ({ records }: Contender): string => records.identity?.id ?? '';
const rankOf = ({ records }: Contender): number => records.place?.rank ?? records.run?.revision ?? 0;

/** One write can start several runs, so the id breaks ties. */
const hasLowerRank = (one: Contender, other: Contender): boolean =>
  rankOf(one) === rankOf(other) ? idOf(one) < idOf(other) : rankOf(one) < rankOf(other);

const isInLine = (state: State): boolean => state === 'waiting' || state === 'next';

/** An order that cannot be ended counts until its own time is up. */
const hasOpenOrders = ({ orders }: RunFacts, nowMs: number): boolean =>
  [...orders.values()].some(
    ({ order, result }) =>
      result === undefined && order !== undefined && nowMs <= order.beginByMs + order.timeoutMs,
  );

const isLimitedRun = ({ records: { identity } }: Contender): boolean =>
  identity !== undefined && hasLimit(identity.run);

const hasBegunRollout = ({ records: { identity, orders } }: Contender): boolean =>
  identity !== undefined && [...orders.keys()].some((key) => rolloutOfOrder(identity.run, key) !== undefined);

const placeBehind = (rival: Contender | undefined, { run, stored, nowMs }: Request): QueuePlace => {
  const before = stored.place;
  // A new run has waited since its start, even if no server was leading then.
  const isNew = before === undefined && stored.orders.size === 0 && rival !== undefined && run.mayStorePlace;
  const sinceMs = before?.sinceMs ?? (isNew ? stored.startedAtMs : nowMs);
  const waitedMs = (before?.waitedMs ?? 0) + Math.max(0, nowMs - sinceMs);
  const { stoppedFor, halfWay, remainingSteps, newerRun } = before ?? {};
  const base = { rank: rankOf(run), waitedMs, stoppedFor };
  return rival === undefined
    ? { state: 'going', ...base, halfWay, remainingSteps, newerRun }
    : { state: 'waiting', ...base, sinceMs: nowMs, waitsForRun: idOf(rival) };
};

/** The approvals that have been answered, without those inside loops, for which a node has already entered. */
const approvedStepsOf = ({ run, approvals }: RunFacts): readonly string[] =>
  approvals.size === 0
    ? []
    : run.plan.steps.flatMap(({ name, iteration }) =>
        iteration === undefined && approvals.has(name) ? name : [],
      );

/** Whether it has given no order since one of those approvals. */
const isNewlyApproved = ({ records }: Contender, facts: RunFacts): boolean => {
  const steps = new Set(approvedStepsOf(facts));
  const revisions = records.approvals.flatMap(({ key, revision }) => {
    const part = parsePlanKey(key);
    return part !== undefined && 'step' in part && steps.has(part.step) ? revision : [];
  });
  const approvedAt = Math.max(0, ...revisions);
  return (
    approvedAt > 0 && [...records.orders.values()].every(({ order }) => (order?.revision ?? 0) < approvedAt)
  );
};

const halfWayObstacle = (halfWay: readonly LeftHalfWay[]): Obstacle => ({
  run: halfWay[0]?.run ?? '',
  stoppedFor: stoppedForHalfWayNodes(halfWay),
  halfWay,
});

const newerObstacle = ({ run, nodes }: NewerWork): Obstacle => ({
  run,
  stoppedFor: stoppedForNewerRun(run, nodes),
  newerRun: run,
  halfWay: undefined,
});

const mayStop = ({ place, facts, nowMs }: Situation): boolean =>
  place.stoppedFor === undefined && !isEnding(runStateAt(facts, nowMs));

const withState = (state: QueuePlace['state'], { rank, waitedMs, stoppedFor }: QueuePlace): QueuePlace => ({
  state,
  rank,
  waitedMs,
  stoppedFor,
});

export class RunQueue {
  readonly #context: QueueContext;
  /** By run: the rival that it waits for, or undefined while runs are being loaded. */
  readonly #waits = new Map<Contender, Contender | undefined>();
  /** Has an entry from the moment at which a run is `next`, until it waits again or stands aside. */
  readonly #checks = new WeakMap<Contender, Check>();
  readonly #moves: Readonly<Record<State, (situation: Situation) => Move>> = {
    waiting: (situation) => this.#whileWaiting(situation),
    next: (situation) => this.#whileNext(situation),
    going: (situation) => this.#whileGoing(situation),
    aside: (situation) => this.#whileAside(situation),
  };

  constructor(context: QueueContext) {
    this.#context = context;
  }

  /** Undefined if it is too early to decide. The run is woken later. */
  decide(run: Contender, stored: RunFacts, nowMs: number, engine: Engine): Ruling | undefined {
    this.#waits.delete(run);
    if (stored.result !== undefined || !isQueued(stored.run)) return { decision: engine(stored) };
    const state = this.#stateOf(run);
    if (isInLine(state) && mayHaveRivals(stored.run) && !this.#context.isCompleteUpTo(rankOf(run))) {
      this.#waits.set(run, undefined);
      return undefined;
    }
    const request = { run, stored, nowMs, engine };
    const ahead = state === 'aside' ? [] : this.#rivalsAhead(request);
    const place = placeBehind(ahead.at(-1), request);
    const facts = { ...stored, place, hold: undefined };
    const decision = engine(facts);
    const mayStandAside = decision.isAtApproval === true && !isMidway(facts);
    return this.#move(state, { ...request, ahead, place, facts, decision, mayStandAside });
  }

  /** Call it after each round of decisions, and when runs have been loaded. */
  wakeReleased(nowMs: number): void {
    if (this.#waits.size === 0) return;
    const loaded = new Set(this.#context.loadedRuns());
    for (const [run, rival] of this.#waits) {
      const isOver =
        rival === undefined
          ? this.#context.isCompleteUpTo(rankOf(run))
          : !loaded.has(rival) || !this.#isAhead(rival, run, nowMs);
      if (!isOver) continue;
      this.#waits.delete(run);
      run.wake();
    }
  }

  /** For a run in progress. */
  #stateOf(run: Contender): State {
    const { place, orders } = run.records;
    if (place === undefined ? orders.size > 0 : place.state === 'going') return 'going';
    if (place?.state === 'aside' && orders.size > (place.orderCount ?? 0)) return 'going';
    // A run that could not store its return would never rejoin.
    if (place?.state === 'aside' && run.mayStorePlace) return 'aside';
    return this.#checks.has(run) ? 'next' : 'waiting';
  }

  #move(from: State, situation: Situation): Ruling | undefined {
    const { run, decision } = situation;
    const { to, ruling }: Move =
      decision.result === undefined ? this.#moves[from](situation) : { to: 'ended', ruling: { decision } };
    assert(
      to === from || transitions[from].includes(to),
      `a run would go from ${from} to ${to} in the queue`,
    );
    assert(to !== 'going' || situation.ahead.length === 0, 'a run would pass one that is ahead in the queue');
    assert(to !== 'aside' || decision.orders.length === 0, 'a run that others may pass would give an order');
    if (to === 'waiting' || to === 'aside') this.#checks.delete(run);
    // Becoming `next` needs no write, so it continues at once.
    return to === 'next' && from !== 'next' ? this.#move(to, situation) : ruling;
  }

  #whileWaiting(situation: Situation): Move {
    return this.#giveWay(situation) ?? { to: 'next' };
  }

  #whileNext(situation: Situation): Move {
    const { run, stored, place, facts, decision, nowMs } = situation;
    const move = this.#giveWay(situation);
    if (move !== undefined) return move;
    // A run that has never waited needs no record: its first order shows that it is going.
    const going: Move = {
      to: 'going',
      ruling: stored.place === undefined ? { decision } : { decision, place },
    };
    const { findings } = this.#checkOf(situation, 'next');
    if (findings === undefined) return { to: 'next' };
    const { newer, halfWay } = findings;
    if ((newer === undefined && halfWay.length === 0) || !mayStop(situation)) return going;
    if (newer !== undefined) return this.#stopFor(newerObstacle(newer), 'next', situation);
    const first = run.mayStorePlace ? takingFirst(facts, halfWay, nowMs) : undefined;
    if (first === undefined) return this.#stopFor(halfWayObstacle(halfWay), 'next', situation);
    return { to: 'going', ruling: { decision: noWrites, place: { ...place, ...first } } };
  }

  #whileGoing(situation: Situation): Move {
    const { decision } = situation;
    const move = this.#giveWay(situation);
    if (move !== undefined) return move;
    // A run that keeps its place at an approval can still be passed by one that is no rival, or has `beside`.
    const { findings } = this.#checkOf(situation, 'going');
    if (findings === undefined) return { to: 'going' };
    if (findings.newer !== undefined && mayStop(situation))
      return this.#stopFor(newerObstacle(findings.newer), 'going', situation);
    return decision.blockedBy === undefined
      ? { to: 'going', ruling: { decision } }
      : this.#stopFor(halfWayObstacle(decision.blockedBy), 'going', situation);
  }

  #whileAside({ place, decision, mayStandAside }: Situation): Move {
    if (mayStandAside) return { to: 'aside', ruling: { decision } };
    return { to: 'waiting', ruling: { decision: noWrites, place: withState('rejoined', place) } };
  }

  /** Undefined unless the run must stand aside or wait. */
  #giveWay(situation: Situation): Move | undefined {
    const { run, stored, ahead, place, facts, decision, nowMs, engine } = situation;
    if (situation.mayStandAside) {
      const aside = { ...withState('aside', place), orderCount: run.records.orders.size };
      return { to: 'aside', ruling: { decision, place: aside } };
    }
    const rival = ahead.at(-1);
    if (rival === undefined) return undefined;
    this.#waits.set(run, rival);
    const hold = { run: idOf(rival), ...repairsFor(facts, this.#context.turns, new Set(ahead.map(idOf))) };
    const before = stored.place;
    const isStored =
      before?.state === 'waiting' &&
      before.waitsForRun === hold.run &&
      nowMs < (before.sinceMs ?? nowMs) + placeRenewedEachMs;
    return { to: 'waiting', ruling: { decision: engine({ ...facts, hold }), ...(!isStored && { place }) } };
  }

  #stopFor({ run: other, ...stop }: Obstacle, from: State, situation: Situation): Move {
    const { run, stored, facts, nowMs, engine } = situation;
    // A node that the run is working on must not be left half-way too.
    const held = { ...facts, hold: { run: other } };
    if (isAtWork(held, nowMs)) return { to: from, ruling: { decision: engine(held) } };
    const place = { ...situation.place, ...stop };
    // A repair, or the steps before an approval, may have prepared something.
    if (run.mayStorePlace && cleanupsMissedByCancelling(held).length > 0)
      return { to: 'going', ruling: { decision: noWrites, place } };
    const result = stoppedResult({ ...stored, place }, stop.stoppedFor);
    return { to: 'ended', ruling: { decision: { ...noWrites, result } } };
  }

  /** Whether `run` must wait for its rival. A run that is going waits for no other kind, so there is no cycle. */
  #isAhead(rival: Contender, run: Contender, nowMs: number): boolean {
    const isGoing = this.#stateOf(run) === 'going';
    if (isSettled(rival.records.result) || rival.isStuck) {
      const facts = isGoing ? undefined : rival.records.facts;
      return facts !== undefined && hasOpenOrders(facts, nowMs);
    }
    const state = this.#stateOf(rival);
    if (state !== 'going') return isInLine(state) && !isGoing && hasLowerRank(rival, run);
    if (!isGoing) return true;
    if (!isLimitedRun(run) || !isLimitedRun(rival)) return false;
    const isRolling = hasBegunRollout(rival);
    return isRolling === hasBegunRollout(run) ? hasLowerRank(rival, run) : isRolling;
  }

  /** In the order in which they go. */
  #rivalsAhead({ run, stored, nowMs }: Request): readonly Contender[] {
    const ahead = [...this.#context.loadedRuns()].filter((other) => {
      const identity = other === run ? undefined : other.records.identity;
      return identity !== undefined && areRivals(stored, identity) && this.#isAhead(other, run, nowMs);
    });
    const isQueuing = (one: Contender): number => Number(isInLine(this.#stateOf(one)));
    return ahead.toSorted(
      (one, other) => isQueuing(one) - isQueuing(other) || (hasLowerRank(one, other) ? -1 : 1),
    );
  }

  /** Starts a check, unless the run has had one since its last approval. */
  #checkOf({ run, facts, nowMs }: Situation, state: 'next' | 'going'): Check {
    const { driver, history } = this.#context;
    const approvalCount = approvedStepsOf(facts).length;
    const last = this.#checks.get(run);
    if (last?.approvalCount === approvalCount) return last;
    const check: Check = { approvalCount };
    this.#checks.set(run, check);
    const mayBeOld =
      state === 'next' ? approvalCount > 0 || facts.run.resumes !== undefined : isNewlyApproved(run, facts);
    const seeksHalfWayNodes = state === 'next' && hasLimit(facts.run);
    let isLate = false;
    driver.spawn(
      (function* (): Coroutine {
        const newer = mayBeOld ? yield* history.newerWorkFor(facts) : undefined;
        const halfWay = seeksHalfWayNodes ? yield* history.halfWayNodesFor(facts, nowMs) : [];
        check.findings = { newer, halfWay };
        if (isLate) run.wake();
      })(),
    );
    isLate = true;
    return check;
  }
}
