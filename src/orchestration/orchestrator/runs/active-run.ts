/**
 * One plan run in the leader's memory. The store has all its state.
 *
 * `changed` collects the run's futures in `records`, which parses them into facts. `work` is the run's loop: decide with the pure plan
 * engine, write, and wait for a change or a deadline. Before its first order, a run must fit the limits and pass a permission check.
 */
import assert from 'node:assert/strict';
import { errorMessage } from '../../../lib/values/index.ts';
import { FuturestoreError, type Future } from '../../../protocol/index.ts';
import { parsePlanKey, type ParsedPlanOrOrderKey } from '../../../protocol/keys/index.ts';
import { principalOf } from '../../../protocol/scopes/index.ts';
import {
  awaitsRecord,
  cancellationRecord,
  decide as engineDecide,
  failedResult,
  isRolling,
  isUnmodifiedSinceFinish,
  RunRecords,
  workLeftOf,
  withoutUnusedOutput,
  type Decision,
  type EligibilityContext,
  type RunFacts,
  type WorkLeft,
} from '../../plans/engine/index.ts';
import { resultSizeProblem } from '../../plans/records/index.ts';
import type { PlanResult } from '../../plans/model/index.ts';
import type { TurnQueues } from '../../waits/index.ts';
import { targetCountOf } from '../run-limits.ts';
import { Signal } from '../runtime/coroutines.ts';
import type { Coroutine } from '../runtime/driver.ts';
import type { JobContext } from '../runtime/job.ts';
import { actorOf, missingRight } from '../runtime/rights.ts';
import { packageDeletions } from './package-deletions.ts';
import { placeWrites, questionWrites, rerunWaitWrites } from './question-writes.ts';
import { isSettled } from './run-index.ts';
import type { RunQueue } from './run-queue.ts';
import { runsInAnyQueue } from './run-turns.ts';
import { RunWriter, type RunWriterContext } from './run-writer.ts';
import {
  cancelOpenOrders,
  decisionWrites,
  failDuplicateRun,
  recordWrite,
  resultWrite,
  type RunWrite,
} from './run-writes.ts';

export interface RunContext extends RunWriterContext, Pick<JobContext, 'driver' | 'policies'> {
  /** The queues of the turns: cluster-wide semaphores for which targets wait. */
  readonly turns: TurnQueues;
  readonly queue: RunQueue;
  /** Returns the reason if the limits refuse another run with this many targets. `producer` is the user who started it. */
  readonly limitRefusal: (producer: string, targets: number) => string | undefined;
  /** Waits for the job's next round of decisions. */
  readonly nextRound: (run: ActiveRun) => Coroutine<DecisionInput>;
  /** Time has passed without a change, so the next round must ask for the cluster's time. */
  readonly markClockStale: () => void;
}

export interface DecisionInput {
  readonly nowMs: number;
  /** Since when nodes could report to this leader. They get time to reconnect before their orders time out. */
  readonly reachableSinceMs: number;
  /** The disconnected nodes. Only rolling steps, which take nodes out of service a few at a time, need them. */
  readonly offline?: ReadonlySet<string> | undefined;
}

interface NextWrites {
  readonly writes: readonly RunWrite[];
  /** When to decide again if there is nothing to write, and nothing changes. Absent: never. */
  readonly waitMs?: number;
}

interface RunDecision extends NextWrites {
  /** After these writes, the run needs no further decision, and holds no turn. */
  readonly isLast: boolean;
}

const cannotRun = (problem: string): PlanResult => ({
  outcome: 'failed',
  cause: `the plan cannot run: ${problem}`,
  steps: [],
});

export class ActiveRun {
  readonly records = new RunRecords();
  readonly #context: RunContext;
  readonly #writer: RunWriter;
  /** An error from parsing one of the run's futures. The next `decide` fails the run with it. */
  #readError: unknown;
  /** The work that each node has left, cached until the next change. */
  #workLeft: ReadonlyMap<string, WorkLeft> | undefined;
  #observedRevision = 0;
  /** The run's number of targets. Undefined until the run has passed the check of the limits. */
  #admittedTargetCount: number | undefined;
  #isAuthorized = false;
  #hasDeletedPackages = false;
  readonly #changes = new Signal();
  #hasChangedSinceDecision = false;

  constructor(context: RunContext) {
    this.#context = context;
    this.#writer = new RunWriter(context, this.records);
  }

  get hasFinished(): boolean {
    return isSettled(this.records.result);
  }

  /** The number of targets that count towards the limits. Undefined unless the run is admitted, in progress, and allowed to write. */
  get countedTargets(): number | undefined {
    return this.hasFinished || this.#writer.wasBlocked ? undefined : this.#admittedTargetCount;
  }

  get isStuck(): boolean {
    return this.#writer.isStuck;
  }

  get mayStorePlace(): boolean {
    return this.#writer.mayStorePlace;
  }

  get planName(): string {
    return this.records.plan?.name ?? '';
  }

  /** Whether its decisions depend on which nodes are offline. */
  get isRolling(): boolean {
    return !this.hasFinished && this.records.plan?.steps.some(isRolling) === true;
  }

  usesTurn(turn: string): boolean {
    return this.records.plan?.steps.some((step) => step.turn?.name === turn) === true;
  }

  workLeftFor(node: string): WorkLeft {
    if (this.#workLeft === undefined) {
      const { facts } = this.records;
      this.#workLeft = facts === undefined || this.hasFinished ? new Map() : workLeftOf(facts);
    }
    return this.#workLeft.get(node) ?? 'nothing';
  }

  /**
   * Requests a decision, because something has changed at this revision. The revision shows when the run's last write has come back through
   * the subscription. Revisions arrive out of order while the run is being loaded.
   */
  observeRevision(revision: number): void {
    this.#observedRevision = Math.max(this.#observedRevision, revision);
    this.wake();
  }

  wake(): void {
    this.#hasChangedSinceDecision = true;
    this.#changes.notify();
  }

  /** Records a change to one of the run's keys. `future` is undefined if the key was deleted. */
  changed(parsedKey: ParsedPlanOrOrderKey, future: Future | undefined, revision: number): void {
    try {
      this.records.set(parsedKey, future && withoutUnusedOutput(parsedKey, future, this.records.plan));
    } catch (error) {
      this.#readError = error;
    }
    this.#workLeft = undefined;
    this.observeRevision(revision);
  }

  /** Runs until nothing is left to do. `unload` is called with the last decision, so that any later change loads the run afresh. */
  *work(unload: () => void): Coroutine {
    for (;;) {
      const waitMs = yield* this.#decideAndWrite(unload);
      if (waitMs === undefined) return;
      if (waitMs > 0 && !this.#hasChangedSinceDecision) {
        yield* this.#changes.wait(waitMs === Infinity ? undefined : waitMs);
        if (!this.#hasChangedSinceDecision) this.#context.markClockStale();
      }
      // A decision from records that lack the last write would repeat it.
      yield* this.#changes.until(() => this.#observedRevision >= this.#writer.writtenRevision);
    }
  }

  /** Returns how long the next decision may wait, or undefined after the last one. The decision is not kept during that wait. */
  *#decideAndWrite(unload: () => void): Coroutine<number | undefined> {
    const input = yield* this.#context.nextRound(this);
    this.#hasChangedSinceDecision = false;
    const { writes, waitMs = Infinity, isLast } = this.decide(input);
    if (isLast) unload();
    const waitAfterWritesMs = yield* this.#writer.send(writes);
    return isLast ? undefined : (waitAfterWritesMs ?? waitMs);
  }

  decide(input: DecisionInput): RunDecision {
    // The run's own future holds the compiled plan.
    const { run: runFuture, duplicateRuns } = this.records;
    if (runFuture === undefined) return { writes: [], isLast: true };
    const own = this.#nextWrites(runFuture, input);
    // Later runs of other plans with the same id would share this run's order keys, so they are failed.
    const duplicateFailures = duplicateRuns
      .filter((duplicate) => !isSettled(duplicate.result))
      .map((duplicate) => failDuplicateRun(duplicate.run));
    const writes = [...own.writes, ...duplicateFailures];
    return { ...own, writes, isLast: this.#hasNothingLeftToDo(runFuture, writes) };
  }

  #hasNothingLeftToDo(runFuture: Future, writes: readonly RunWrite[]): boolean {
    // Only a resolved future holds a plan.
    if (runFuture.state !== 'resolved') return true;
    return this.hasFinished && writes.length === 0 && !this.#isInTurnQueue(runFuture);
  }

  /** The run's next writes. Any client can write a malformed run, so errors are caught, and fail only this run. */
  #nextWrites(runFuture: Future, input: DecisionInput): NextWrites {
    try {
      if (this.#readError !== undefined)
        return { writes: this.#writesAfterError(runFuture, this.#readError) };
      const { facts, problem: parseProblem } = this.records;
      if (facts !== undefined) return this.#advance(runFuture, facts, input);
      if (parseProblem !== undefined && !this.hasFinished)
        return { writes: [resultWrite(runFuture, cannotRun(parseProblem), undefined)] };
      return { writes: [] };
    } catch (error) {
      return { writes: this.#writesAfterError(runFuture, error) };
    }
  }

  /** Returns the writes for the engine's next decision. The engine also decides for a finished run, which may have to clean up. */
  #advance(runFuture: Future, facts: RunFacts, input: DecisionInput): NextWrites {
    const failure = (cause: string): NextWrites => ({
      writes: [resultWrite(runFuture, failedResult(facts, cause), facts.run.plan)],
    });
    if (this.hasFinished) {
      this.#deletePackages(runFuture, facts);
    } else {
      const overLimit = this.#checkLimitsOnce(runFuture, facts);
      if (overLimit !== undefined) return failure(`the run was refused: ${overLimit}`);
    }

    const decided = this.#context.queue.decide(this, facts, input.nowMs, (known) =>
      this.#askEngine(known, input),
    );
    if (decided === undefined) return { writes: [] };
    const { decision, place } = decided;
    if (this.#continuesAfter(decision)) {
      const denial = this.#checkPermissionsOnce(runFuture, facts);
      if (denial !== undefined) return failure(denial);
    }
    return {
      writes: [
        ...placeWrites(this.records, facts, place),
        ...this.#questionWrites(facts, decision),
        ...rerunWaitWrites(this.records, facts, decision),
        ...decisionWrites(runFuture, facts, decision),
        ...this.#recordWrites(runFuture, facts, decision, input.nowMs),
      ],
      waitMs: Math.max(1, (decision.wakeAtMs ?? Infinity) - input.nowMs),
    };
  }

  /** Records where a cancelled run stood, once all its orders have ended. Until then the run stays loaded, and so keeps its orders. */
  #recordWrites(runFuture: Future, facts: RunFacts, decision: Decision, nowMs: number): readonly RunWrite[] {
    const { result } = this.records;
    if (decision.ordersToEnd.length > 0 || !this.#writer.mayWriteRecord || !awaitsRecord(result)) return [];
    // A record would make a run that was replaced after its cancellation look authentic.
    if (result === undefined || !isUnmodifiedSinceFinish(runFuture, result)) return [];
    const record = cancellationRecord(facts, nowMs);
    return record === undefined ? [] : [recordWrite(result, record, facts.run.plan)];
  }

  #askEngine(facts: RunFacts, { nowMs, reachableSinceMs, offline }: DecisionInput): Decision {
    const { turns } = this.#context;
    const decision = engineDecide({ ...facts, turns, offline }, nowMs, reachableSinceMs);
    const { wakeAtMs = Infinity, result, orders, asking: approvalSteps = [] } = decision;
    if (this.#continuesAfter(decision)) {
      assert(wakeAtMs !== Infinity, 'a run in progress would never time out');
    } else {
      assert(orders.length + approvalSteps.length === 0, 'a finished run would issue an order or a question');
    }
    if (this.hasFinished) assert(result === undefined, 'a run would get a second result');
    return decision;
  }

  #continuesAfter(decision: Decision): boolean {
    return !this.hasFinished && decision.result === undefined;
  }

  /** Each step that waits for approval has a record, its question, that tallies the answers. */
  #questionWrites(facts: RunFacts, { asking: approvalSteps = [] }: Decision): readonly RunWrite[] {
    const { policies } = this.#context;
    // An approver's roles are the policies that are bound to them.
    const rolesOf: EligibilityContext['rolesOf'] = (author) =>
      policies().policyNamesOf(principalOf(policies(), author));
    return questionWrites({ records: this.records, facts, rolesOf }, approvalSteps);
  }

  #writesAfterError(runFuture: Future, error: unknown): readonly RunWrite[] {
    if (this.hasFinished) return cancelOpenOrders(this.records.orders, errorMessage(error));
    if (!(error instanceof FuturestoreError)) {
      const { key, producer } = runFuture;
      this.#context.logger.error({ err: error, key, producer }, 'failing a run that causes an error');
    }
    return [resultWrite(runFuture, cannotRun(errorMessage(error)), undefined)];
  }

  /** Returns the limit that refuses the run, if any. A run that has orders was admitted by an earlier leader. */
  #checkLimitsOnce({ producer }: Future, facts: RunFacts): string | undefined {
    if (this.#admittedTargetCount !== undefined) return undefined;
    const targets = targetCountOf(facts.run);
    const problem =
      facts.orders.size === 0
        ? (resultSizeProblem(facts.run.plan) ?? this.#context.limitRefusal(producer, targets))
        : undefined;
    if (problem === undefined) this.#admittedTargetCount = targets;
    return problem;
  }

  /** Returns the missing permission, if any. It is checked before the first order; later, the writes themselves are refused. */
  #checkPermissionsOnce(runFuture: Future, facts: RunFacts): string | undefined {
    if (this.#isAuthorized) return undefined;
    const problem =
      facts.orders.size === 0 ? missingRight(this.#context.policies(), actorOf(runFuture), facts) : undefined;
    this.#isAuthorized = problem === undefined;
    return problem;
  }

  /** Tries once to delete the encrypted catalogs, scripts and task files that the finished run no longer needs. Any that remain expire. */
  #deletePackages(runFuture: Future, facts: RunFacts): void {
    if (this.#hasDeletedPackages) return;
    this.#hasDeletedPackages = true;
    const { driver, store } = this.#context;
    const deletions = packageDeletions(facts);
    if (deletions.length > 0) driver.spawn(store.write(actorOf(runFuture), deletions));
  }

  #isInTurnQueue({ key }: Future): boolean {
    return runsInAnyQueue(this.#context.turns).includes(parsePlanKey(key)?.run ?? '');
  }
}
