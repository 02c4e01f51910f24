/**
 * Follows all plan runs, and lets each one decide its next step after a change or a timeout.
 *
 * `changed` passes each change to the `RunLoader`, which wakes the affected runs. Each run has its own loop, and they decide in
 * rounds: `#decideWhileDue` lets all due runs decide, and pauses. The `RunCleaner` deletes finished runs in the background.
 *
 * The loader has an index of all runs, and keeps those that need decisions in memory.
 *
 * The job also follows turns: permits that only a few nodes can hold at once. A step's targets wait in the turn's queue.
 */
import type { Change } from '../../../protocol/index.ts';
import {
  approvalsPattern,
  orderKey,
  orderResultKey,
  planRunsPattern,
  resultKeyOfRun,
  parsePlanOrOrderKey,
} from '../../../protocol/keys/index.ts';
import { parseTurnKey, turnPatterns } from '../../../protocol/waiting/index.ts';
import { connectionsPattern, offlineNodes, TurnQueues } from '../../waits/index.ts';
import { limitRefusal } from '../run-limits.ts';
import { nextTick, sleep, suspend } from '../runtime/coroutines.ts';
import type { Coroutine } from '../runtime/driver.ts';
import { futureAfter, type Job, type JobContext } from '../runtime/job.ts';
import { actorOf, type Actor } from '../runtime/rights.ts';
import { ActiveRun, type DecisionInput, type RunContext } from './active-run.ts';
import { writeAsNodes } from './node-writes.ts';
import { RunCleaner } from './run-cleaner.ts';
import { RunClock } from './run-clock.ts';
import { RunHistory } from './run-history.ts';
import { RunLoader } from './run-loader.ts';
import { RunQueue } from './run-queue.ts';
import { orphanedTurnCleanup, runsInAnyQueue, runsInQueue } from './run-turns.ts';

const anyOrder = orderKey('*', '*', '*');

/** Changes that arrive during the pause after a decision are decided together. So a run has at most 50 decisions a second. */
const pauseMsMin = 20;
/** With 30,000 targets, a decision takes up to 0.1 s. The pause is this multiple of the decision's time, to leave the CPU to others. */
const pauseFactor = 4;
const cleanUpTurnsEachMs = 60_000;

/** All changes to one turn that arrive together. */
interface TurnUpdate {
  /** The ids of the runs that were in the queue before. */
  readonly runsBefore: readonly string[];
  lastRevision: number;
}

export class RunsJob implements Job {
  readonly patterns = [
    planRunsPattern,
    resultKeyOfRun(planRunsPattern),
    approvalsPattern,
    anyOrder,
    orderResultKey(anyOrder),
    ...turnPatterns(),
  ];
  /** The subscription omits the existing keys, because `#takeOver` lists the few that are needed. */
  readonly onlyNew = true;
  readonly #context: JobContext;
  readonly #onRunsChanged: () => void;
  readonly #clock: RunClock;
  readonly #loader: RunLoader;
  readonly #cleaner: RunCleaner;
  readonly #turns = new TurnQueues();
  readonly #queue: RunQueue;
  /** The runs that wait for the next round, and how to resume each. */
  readonly #dueRuns = new Map<ActiveRun, (input: DecisionInput) => void>();
  #isPausing = false;

  constructor(context: JobContext, onRunsChanged: () => void) {
    this.#context = context;
    this.#onRunsChanged = onRunsChanged;
    this.#clock = new RunClock(context);
    const loadedRuns = (): Iterable<ActiveRun> => this.#loader.runs.values();
    const history = new RunHistory({ store: context.store, index: () => this.#loader.index, loadedRuns });
    this.#queue = new RunQueue({
      driver: context.driver,
      history,
      turns: this.#turns,
      loadedRuns,
      isCompleteUpTo: (revision) => this.#loader.hasAllRunsUpTo(revision),
    });
    const runContext: RunContext = {
      ...context,
      turns: this.#turns,
      queue: this.#queue,
      limitRefusal: (producer, targets) => this.#limitRefusal(producer, targets),
      nextRound: (run) => this.#nextRound(run),
      markClockStale: () => this.#clock.markStale(),
      isPausing: () => this.#isPausing,
      onStuck: () => this.#queue.wakeReleased(this.#clock.nowMs),
    };
    this.#loader = new RunLoader({
      ...context,
      createRun: () => new ActiveRun(runContext),
      mustDelayNewRuns: () => this.#cleaner.isBehind,
      onLoaded: (id, run) => {
        this.#clock.markStale();
        context.driver.spawn(run.work(() => this.#unload(id)));
        onRunsChanged();
      },
    });
    this.#cleaner = new RunCleaner(context, this.#loader, history);
  }

  /** Empty until all runs in progress are loaded, so that callers draw no conclusion from a partial list. */
  inProgress(): readonly ActiveRun[] {
    if (!this.#loader.hasAllRunsInProgress) return [];
    return [...this.#loader.runs.values()].filter(
      ({ records, hasFinished }) => records.run !== undefined && !hasFinished,
    );
  }

  /** Whose rights the run has. Undefined if there is no such run. */
  actorOfRun(id: string): Actor | undefined {
    const future = this.#loader.index.get(id)?.records.run;
    return future && actorOf(future);
  }

  changed(changes: readonly Change[], caughtUp: boolean, revision: number): void {
    const turnUpdates = new Map<string, TurnUpdate>();
    for (const change of changes) {
      this.#updateClock(change);
      const parsedKey = parsePlanOrOrderKey(change.key);
      // All other keys in `patterns` belong to turns.
      if (parsedKey === undefined) {
        this.#applyTurnChange(change, turnUpdates);
        continue;
      }
      const loadedRun = this.#loader.changed(parsedKey, change);
      // A run can finish without ever being loaded, for example if a schedule writes it together with its failure.
      if (loadedRun === undefined && parsedKey.kind === 'result' && futureAfter(change) !== undefined)
        this.#cleaner.runFinished();
    }
    for (const [turn, update] of turnUpdates) this.#wakeRunsOfTurn(turn, update);
    // The loader lists the store while changes keep arriving. It uses a listing only once the subscription has caught up with it.
    this.#loader.subscriptionReached(revision);
    // `caughtUp` is true only once, when the subscription has started.
    if (caughtUp) this.#context.driver.spawn(this.#takeOver());
    this.#onRunsChanged();
  }

  /**
   * The clock learns cluster time from the changes. A deletion has no timestamp, so the clock is marked stale, which makes it request the
   * time before the next decision. Otherwise a stream of deletions would hold the clock still, and postpone the runs' timeouts.
   */
  #updateClock(change: Change): void {
    const future = futureAfter(change);
    if (future === undefined) this.#clock.markStale();
    else this.#clock.advanceTo(future.changedAtMs);
  }

  /** Continues the previous leader's work: runs in progress first, then the cleanup of finished runs. */
  *#takeOver(): Coroutine {
    const { driver } = this.#context;
    yield* this.#loader.buildIndex(this.#turns);
    driver.spawn(this.#clock.start());
    driver.spawn(this.#cleanUpTurns());
    // A finished run may still have to release its turns.
    for (const id of runsInAnyQueue(this.#turns)) this.#loader.enqueue(id);
    yield* this.#loader.drainQueue();
    yield* this.#loader.surveyFinishedRuns();
    this.#queue.wakeReleased(this.#clock.nowMs);
    yield* this.#cleaner.cleanPeriodically();
  }

  #nextRound(run: ActiveRun): Coroutine<DecisionInput> {
    return suspend((resume, driver) => {
      this.#dueRuns.set(run, resume);
      driver.spawnUnlessRunning('decide', this.#decideWhileDue());
    });
  }

  *#decideWhileDue(): Coroutine {
    const { store, monotonicMs } = this.#context;
    while (this.#dueRuns.size > 0) {
      yield* nextTick();
      yield* this.#clock.refreshIfStale();
      // A rolling step works on a few nodes at a time, and stops if too many are offline. No subscription reports lost connections, so they
      // are listed each time.
      const needsOfflineNodes = [...this.#dueRuns.keys()].some((run) => run.isRolling);
      const offline = needsOfflineNodes ? offlineNodes(yield* store.list(connectionsPattern)) : undefined;
      const startMs = monotonicMs();
      this.#decideDueRuns(offline);
      this.#isPausing = true;
      yield* sleep(Math.max(pauseMsMin, pauseFactor * (monotonicMs() - startMs)));
      this.#isPausing = false;
    }
  }

  /** Each run decides, and sends its first write, before this returns. */
  #decideDueRuns(offline: ReadonlySet<string> | undefined): void {
    const due = [...this.#dueRuns.values()];
    this.#dueRuns.clear();
    const { nowMs } = this.#clock;
    // The time since which nodes have been able to reach this leader. They get time to reconnect before their orders time out.
    const reachableSinceMs = this.#clock.updateReachableSince(nowMs);
    for (const resume of due) resume({ nowMs, reachableSinceMs, offline });
    this.#queue.wakeReleased(nowMs);
  }

  #unload(id: string): void {
    this.#loader.unload(id);
    this.#cleaner.runFinished();
  }

  /** Why `producer` may not start a run with this many targets now, or undefined if the limits allow it. */
  #limitRefusal(producer: string, targets: number): string | undefined {
    const targetCountsOfOtherRuns = [...this.#loader.runs.values()]
      .map((run) => run.countedTargets)
      .filter((count) => count !== undefined);
    return (
      limitRefusal(this.#context.limits, targetCountsOfOtherRuns, targets) ??
      this.#cleaner.refusalFor(producer)
    );
  }

  /**
   * Applies a change to `#turns`, and notes it in `updates`. A turn's queue can have thousands of nodes, so the runs in it are computed
   * only before and after a batch of changes.
   */
  #applyTurnChange(change: Change, updates: Map<string, TurnUpdate>): void {
    const turn = parseTurnKey(change.key)?.turn;
    if (turn === undefined) return;
    // The loader's listing of the store may already contain a later state of this key.
    const isNewer = this.#loader.recordIfNewer(change);
    if (!isNewer) return;
    const update = updates.get(turn) ?? { runsBefore: runsInQueue(this.#turns, turn), lastRevision: 0 };
    update.lastRevision = Math.max(update.lastRevision, change.revision);
    updates.set(turn, update);
    this.#turns.set(change.key, futureAfter(change));
  }

  /** Wakes the runs in progress that use the turn, and all runs that are or were in its queue. */
  #wakeRunsOfTurn(turn: string, { runsBefore, lastRevision }: TurnUpdate): void {
    const runsNow = runsInQueue(this.#turns, turn);
    const queued = new Set([...runsBefore, ...runsNow]);
    // Load the runs in the turn's queue. If the index is not built yet, `#takeOver` does that afterwards.
    if (this.#loader.hasIndex) for (const id of runsNow) this.#loader.enqueue(id);
    for (const [id, run] of this.#loader.runs) {
      const isAffected = queued.has(id) || (!run.hasFinished && run.usesTurn(turn));
      if (!isAffected) continue;
      // After a write, a run does not decide until it has seen that write's revision. If the write changed only this turn's keys, the run
      // learns of the revision here.
      run.observeRevision(lastRevision);
    }
  }

  /** Periodically removes the entries in turns that no run will remove, such as a deleted run's. It writes with the nodes' rights. */
  *#cleanUpTurns(): Coroutine {
    for (;;) {
      yield* sleep(cleanUpTurnsEachMs);
      yield* writeAsNodes(this.#context.store, orphanedTurnCleanup(this.#turns, this.#loader.index));
    }
  }
}
