/**
 * Lets runs that queue together (`plans/engine/queue.ts`) go one at a time, by rank: the revision of a run's start, or of its return from an
 * approval.
 *
 * | State     | The run                                     | Its stored place                     | Can become                          |
 * | --------- | ------------------------------------------- | ------------------------------------ | ----------------------------------- |
 * | `waiting` | is new, back from an approval, or behind    | none, `rejoined`, `waiting` or       | `next`, `asking`, `ended`           |
 * |           | another. It gives orders only for a repair  | `partly_waiting`                     |                                     |
 * | `next`    | has no run ahead, and is checked for        | as before: only this leader knows    | `going`, `waiting`, `asking`,       |
 * |           | half-way nodes and for newer runs' work     | the state, and another checks again  | `ended`                             |
 * | `going`   | gives orders; with `stoppedFor`, only those | `going`; or none or `askingPlace`,   | `waiting`, `asking`, `ended`        |
 * |           | of its cleanups                             | if it has given an order since       |                                     |
 * | `asking`  | only waits for an approval, and is not      | `askingPlace`                        | `waiting`, `ended`                  |
 * |           | midway (`isMidway`), so others pass it      |                                      |                                     |
 *
 * The order holds even if two servers believe that they lead. A leader that knows a run's rank also knows all lower ones. It lets the run go once
 * each run ahead has ended or is asking, and neither is undone:
 * - A run's result and its place are written on the same condition as its orders, so no outdated order can follow either.
 * - An asking run gets a new rank before its next order.
 *
 * A run that is `next` takes half-way nodes first (`plans/engine/half-way-first.ts`), or stops for them. It also stops if it was resumed or
 * approved, and would undo a newer run's work (`plans/engine/newer-work.ts`).
 *
 * An older leader may have let two such runs go. One of them then returns to `waiting`, and only finishes the nodes that it has started.
 * Two without a limit both continue, because one may hold something that the other awaits.
 */
import assert from 'node:assert/strict';
import { parsePlanKey } from '../../../protocol/keys/index.ts';
import {
  askingPlace,
  queueTogether,
  cleanupsMissedByCancelling,
  isMidway,
  hasLimit,
  isAtWork,
  isEnding,
  isQueued,
  mayWaitForOthers,
  placeRenewedEachMs,
  repairsFor,
  rolloutOfOrder,
  runStateAt,
  stoppedForHalfWayNodes,
  stoppedForNewerRun,
  stoppedResult,
  takingFirst,
  type Decision,
  type QueuePlace,
  type RunFacts,
  type RunRecords,
} from '../../plans/engine/index.ts';
import type { LeftHalfWay } from '../../plans/model/index.ts';
import type { TurnQueues } from '../../waits/index.ts';
import type { Coroutine, Driver } from '../runtime/driver.ts';
import type { NewerWork, RunHistory } from './run-history.ts';
import { isSettled } from './run-index.ts';

export interface QueuedRun {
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
  readonly loadedRuns: () => Iterable<QueuedRun>;
  /** Whether `loadedRuns` has every run that could be ahead of one with this rank. */
  readonly isCompleteUpTo: (rank: number) => boolean;
}

/** The engine's decision, and the run's new place, which must be stored first. */
export interface QueueDecision {
  readonly decision: Decision;
  readonly place?: QueuePlace;
}

type Engine = (facts: RunFacts) => Decision;

type State = 'waiting' | 'next' | 'going' | 'asking';

/** The table above. A run can also remain in its state. */
const transitions: Readonly<Record<State, readonly (State | 'ended')[]>> = {
  waiting: ['next', 'asking', 'ended'],
  next: ['going', 'waiting', 'asking', 'ended'],
  going: ['waiting', 'asking', 'ended'],
  asking: ['waiting', 'ended'],
};

/** Without `writes`, it is too early to decide. */
interface Move {
  readonly to: State | 'ended';
  readonly writes?: QueueDecision;
}

/** What one decision is about. */
interface Request {
  readonly run: QueuedRun;
  readonly stored: RunFacts;
  readonly nowMs: number;
  readonly engine: Engine;
}

interface Situation extends Request {
  /** The runs that the run must wait for, in the order in which they go. */
  readonly ahead: readonly QueuedRun[];
  /** `waiting` if a run is ahead, and otherwise `going`. */
  readonly place: QueuePlace;
  /** With that place, but without a hold. */
  readonly facts: RunFacts;
  /** What the run would do if nothing held it back. */
  readonly decision: Decision;
  /** It only waits for an approval, and no other run could take out a second node beside one of its own. */
  readonly mayBePassed: boolean;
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

const idOf = ({ records }: QueuedRun): string => records.identity?.id ?? '';
const rankOf = ({ records }: QueuedRun): number => records.place?.rank ?? records.run?.revision ?? 0;

/** One write can start several runs, so the id breaks ties. */
const hasLowerRank = (one: QueuedRun, other: QueuedRun): boolean =>
  rankOf(one) === rankOf(other) ? idOf(one) < idOf(other) : rankOf(one) < rankOf(other);

const isInLine = (state: State): boolean => state === 'waiting' || state === 'next';

/** An order that cannot be ended counts until its own time is up. */
const hasOpenOrders = ({ orders }: RunFacts, nowMs: number): boolean =>
  [...orders.values()].some(
    ({ order, result }) =>
      result === undefined && order !== undefined && nowMs <= order.beginByMs + order.timeoutMs,
  );

const isLimitedRun = ({ records: { identity } }: QueuedRun): boolean =>
  identity !== undefined && hasLimit(identity.run);

const hasBegunRollout = ({ records: { identity, orders } }: QueuedRun): boolean =>
  identity !== undefined && [...orders.keys()].some((key) => rolloutOfOrder(identity.run, key) !== undefined);

const placeBehind = (runAhead: QueuedRun | undefined, { run, stored, nowMs }: Request): QueuePlace => {
  const before = stored.place;
  // A new run has waited since its start, even if no server was leading then.
  const isNew =
    before === undefined && stored.orders.size === 0 && runAhead !== undefined && run.mayStorePlace;
  const sinceMs = before?.sinceMs ?? (isNew ? stored.startedAtMs : nowMs);
  const waitedMs = (before?.waitedMs ?? 0) + Math.max(0, nowMs - sinceMs);
  const { stoppedFor, halfWay, remainingSteps, newerRun } = before ?? {};
  const base = { rank: rankOf(run), waitedMs, stoppedFor };
  return runAhead === undefined
    ? { state: 'going', ...base, halfWay, remainingSteps, newerRun }
    : { state: 'waiting', ...base, sinceMs: nowMs, waitsForRun: idOf(runAhead) };
};

/** The approvals that have been answered, without those inside loops, for which a node has already entered. */
const approvedStepsOf = ({ run, approvals }: RunFacts): readonly string[] =>
  approvals.size === 0
    ? []
    : run.plan.steps.flatMap(({ name, iteration }) =>
        iteration === undefined && approvals.has(name) ? name : [],
      );

/** Whether it has given no order since one of those approvals. */
const isNewlyApproved = ({ records }: QueuedRun, facts: RunFacts): boolean => {
  const steps = new Set(approvedStepsOf(facts));
  const revisions = records.approvals.flatMap(({ key, revision }) => {
    const part = parsePlanKey(key);
    return part !== undefined && 'step' in part && steps.has(part.step) ? revision : [];
  });
  const approvedAt = Math.max(0, ...revisions);
  return approvedAt > 0 && [...records.orders.values()].every(({ revision = 0 }) => revision < approvedAt);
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
  /** By run: the run that it waits for, or undefined while runs are being loaded. */
  readonly #waits = new Map<QueuedRun, QueuedRun | undefined>();
  /** Has an entry from the moment at which a run is `next`, until it waits or asks again. */
  readonly #checks = new WeakMap<QueuedRun, Check>();
  readonly #moves: Readonly<Record<State, (situation: Situation) => Move>> = {
    waiting: (situation) => this.#whileWaiting(situation),
    next: (situation) => this.#whileNext(situation),
    going: (situation) => this.#whileGoing(situation),
    asking: (situation) => this.#whileAsking(situation),
  };

  constructor(context: QueueContext) {
    this.#context = context;
  }

  /** Undefined if it is too early to decide. The run is woken later. */
  decide(run: QueuedRun, stored: RunFacts, nowMs: number, engine: Engine): QueueDecision | undefined {
    this.#waits.delete(run);
    if (stored.result !== undefined || !isQueued(stored.run)) return { decision: engine(stored) };
    const state = this.#stateOf(run);
    if (isInLine(state) && mayWaitForOthers(stored.run) && !this.#context.isCompleteUpTo(rankOf(run))) {
      this.#waits.set(run, undefined);
      return undefined;
    }
    const request = { run, stored, nowMs, engine };
    const ahead = state === 'asking' ? [] : this.#runsAhead(request);
    const place = placeBehind(ahead.at(-1), request);
    const facts = { ...stored, place, hold: undefined };
    const decision = engine(facts);
    const mayBePassed = decision.isAtApproval === true && !isMidway(facts);
    return this.#move(state, { ...request, ahead, place, facts, decision, mayBePassed });
  }

  /** Call it after each round of decisions, and when runs have been loaded. */
  wakeReleased(nowMs: number): void {
    if (this.#waits.size === 0) return;
    const loaded = new Set(this.#context.loadedRuns());
    for (const [run, other] of this.#waits) {
      const isOver =
        other === undefined
          ? this.#context.isCompleteUpTo(rankOf(run))
          : !loaded.has(other) || !this.#isAhead(other, run, nowMs);
      if (!isOver) continue;
      this.#waits.delete(run);
      run.wake();
    }
  }

  /** For a run in progress. */
  #stateOf(run: QueuedRun): State {
    const { place, orders } = run.records;
    if (place === undefined ? orders.size > 0 : place.state === 'going') return 'going';
    if (place?.state === askingPlace && orders.size > (place.orderCount ?? 0)) return 'going';
    // A run that could not store its return would never rejoin.
    if (place?.state === askingPlace && run.mayStorePlace) return 'asking';
    return this.#checks.has(run) ? 'next' : 'waiting';
  }

  #move(from: State, situation: Situation): QueueDecision | undefined {
    const { run, decision } = situation;
    const { to, writes }: Move =
      decision.result === undefined ? this.#moves[from](situation) : { to: 'ended', writes: { decision } };
    assert(
      to === from || transitions[from].includes(to),
      `a run would go from ${from} to ${to} in the queue`,
    );
    assert(to !== 'going' || situation.ahead.length === 0, 'a run would pass one that is ahead in the queue');
    assert(to !== 'asking' || decision.orders.length === 0, 'a run that others may pass would give an order');
    if (to === 'waiting' || to === 'asking') this.#checks.delete(run);
    // Becoming `next` needs no write, so it continues at once.
    return to === 'next' && from !== 'next' ? this.#move(to, situation) : writes;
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
      writes: stored.place === undefined ? { decision } : { decision, place },
    };
    const { findings } = this.#checkOf(situation, 'next');
    if (findings === undefined) return { to: 'next' };
    const { newer, halfWay } = findings;
    if ((newer === undefined && halfWay.length === 0) || !mayStop(situation)) return going;
    if (newer !== undefined) return this.#stopFor(newerObstacle(newer), 'next', situation);
    const first = run.mayStorePlace ? takingFirst(facts, halfWay, nowMs) : undefined;
    if (first === undefined) return this.#stopFor(halfWayObstacle(halfWay), 'next', situation);
    return { to: 'going', writes: { decision: noWrites, place: { ...place, ...first } } };
  }

  #whileGoing(situation: Situation): Move {
    const { decision } = situation;
    const move = this.#giveWay(situation);
    if (move !== undefined) return move;
    // A run that keeps its place at an approval can still be passed by one that does not queue with it, or has `beside`.
    const { findings } = this.#checkOf(situation, 'going');
    if (findings === undefined) return { to: 'going' };
    if (findings.newer !== undefined && mayStop(situation))
      return this.#stopFor(newerObstacle(findings.newer), 'going', situation);
    return decision.blockedBy === undefined
      ? { to: 'going', writes: { decision } }
      : this.#stopFor(halfWayObstacle(decision.blockedBy), 'going', situation);
  }

  #whileAsking({ place, decision, mayBePassed }: Situation): Move {
    if (mayBePassed) return { to: 'asking', writes: { decision } };
    return { to: 'waiting', writes: { decision: noWrites, place: withState('rejoined', place) } };
  }

  /** Undefined unless the run must wait, or let others pass. */
  #giveWay(situation: Situation): Move | undefined {
    const { run, stored, ahead, place, facts, decision, nowMs, engine } = situation;
    if (situation.mayBePassed) {
      const asking = { ...withState(askingPlace, place), orderCount: run.records.orders.size };
      return { to: 'asking', writes: { decision, place: asking } };
    }
    const runAhead = ahead.at(-1);
    if (runAhead === undefined) return undefined;
    this.#waits.set(run, runAhead);
    const hold = { run: idOf(runAhead), ...repairsFor(facts, this.#context.turns, new Set(ahead.map(idOf))) };
    const before = stored.place;
    const isStored =
      before?.state === 'waiting' &&
      before.waitsForRun === hold.run &&
      nowMs < (before.sinceMs ?? nowMs) + placeRenewedEachMs;
    return { to: 'waiting', writes: { decision: engine({ ...facts, hold }), ...(!isStored && { place }) } };
  }

  #stopFor({ run: other, ...stop }: Obstacle, from: State, situation: Situation): Move {
    const { run, stored, facts, nowMs, engine } = situation;
    // A node that the run is working on must not be left half-way too.
    const held = { ...facts, hold: { run: other } };
    if (isAtWork(held, nowMs)) return { to: from, writes: { decision: engine(held) } };
    const place = { ...situation.place, ...stop };
    // A repair, or the steps before an approval, may have prepared something.
    if (run.mayStorePlace && cleanupsMissedByCancelling(held).length > 0)
      return { to: 'going', writes: { decision: noWrites, place } };
    const result = stoppedResult({ ...stored, place }, stop.stoppedFor);
    return { to: 'ended', writes: { decision: { ...noWrites, result } } };
  }

  /** Whether `run` must wait for `other`, with which it queues. A run that is going waits for no other kind, so there is no cycle. */
  #isAhead(other: QueuedRun, run: QueuedRun, nowMs: number): boolean {
    const isGoing = this.#stateOf(run) === 'going';
    if (isSettled(other.records.result) || other.isStuck) {
      const facts = isGoing ? undefined : other.records.facts;
      return facts !== undefined && hasOpenOrders(facts, nowMs);
    }
    const state = this.#stateOf(other);
    if (state !== 'going') return isInLine(state) && !isGoing && hasLowerRank(other, run);
    if (!isGoing) return true;
    if (!isLimitedRun(run) || !isLimitedRun(other)) return false;
    const isRolling = hasBegunRollout(other);
    return isRolling === hasBegunRollout(run) ? hasLowerRank(other, run) : isRolling;
  }

  /** In the order in which they go. */
  #runsAhead({ run, stored, nowMs }: Request): readonly QueuedRun[] {
    const ahead = [...this.#context.loadedRuns()].filter((other) => {
      const identity = other === run ? undefined : other.records.identity;
      return identity !== undefined && queueTogether(stored, identity) && this.#isAhead(other, run, nowMs);
    });
    const isQueuing = (one: QueuedRun): number => Number(isInLine(this.#stateOf(one)));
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
