/**
 * Starts the runs of schedules when they are due. All its state is in the store, so any server can take over.
 *
 * Each schedule has two futures: its definition, and its state. The state has the last start time that was handled (`sinceMs`), and the
 * last run (`run`). For each due time, the job starts a run, waits for the previous one, or records that the start was skipped.
 */
import assert from 'node:assert/strict';
import { errorMessage } from '../../../lib/values/index.ts';
import {
  resolveTo,
  type Change,
  type Failure,
  type Future,
  type Operation,
} from '../../../protocol/index.ts';
import { parseScheduleKey, schedulesPattern, stateKeyOfSchedule } from '../../../protocol/keys/index.ts';
import { recordContentType, writeScheduleState } from '../../plans/records/index.ts';
import type { ScheduleState } from '../../plans/model/index.ts';
import { dueAt, readKnownSchedule, type KnownSchedule } from '../../schedules/index.ts';
import { Signal, sleep } from '../runtime/coroutines.ts';
import type { Coroutine } from '../runtime/driver.ts';
import { futureAfter, type Job, type JobContext } from '../runtime/job.ts';
import { actorOf, rightsOf } from '../runtime/rights.ts';
import type { WriteOutcome } from '../runtime/write-outcome.ts';
import { isInProgress, progressToResume, readPreviousRun, type PreviousRun } from './previous-run.ts';
import { hasOpenRequest, scheduledRequest } from './scheduled-request.ts';
import { scheduledRun, type ScheduleAction } from './scheduled-run.ts';

/** Timers do not notice a suspended machine or a jump of the cluster's clocks, so the time is checked at least this often. */
const checkEachMs = 30_000;
/** While the schedule's previous run is in progress, and after a failed write. */
const retryMs = 5000;
/** After a refusal, in case the policies or revocations have changed. */
const retryRefusedMs = 60_000;

/** One schedule, as the subscription has reported it. */
interface Entry {
  definition?: Future | undefined;
  state?: Future | undefined;
  /** A start is in progress, or waits for its retry. */
  isBusy: boolean;
  /** The revision at which this job last wrote the state. */
  writtenRevision: number;
  /** The revision of the state's last change or deletion that the subscription has reported. */
  observedRevision: number;
  /** The schedule's revision at the last warning, so that a problem is logged once. */
  warnedRevision?: number | undefined;
}

const isStateOutdated = (entry: Entry): boolean => entry.observedRevision < entry.writtenRevision;

/** A parsed schedule and its parsed state, with the next start time to handle. */
interface NextStart extends KnownSchedule {
  /** The future from which `schedule` was parsed. */
  readonly definition: Future;
  readonly status: 'later' | 'now' | 'missed';
  readonly dueMs: number;
}

export class SchedulesJob implements Job {
  readonly patterns = [schedulesPattern, stateKeyOfSchedule(schedulesPattern)];
  readonly #context: JobContext;
  /** By name. */
  readonly #entries = new Map<string, Entry>();
  readonly #entriesChanged = new Signal();
  #isCaughtUp = false;

  constructor(context: JobContext) {
    this.#context = context;
  }

  changed(changes: readonly Change[], caughtUp: boolean): void {
    for (const change of changes) {
      const parsedKey = parseScheduleKey(change.key);
      if (parsedKey === undefined) continue;
      const entry = this.#entries.get(parsedKey.name) ?? {
        isBusy: false,
        writtenRevision: 0,
        observedRevision: 0,
      };
      this.#entries.set(parsedKey.name, entry);
      if (parsedKey.kind === 'schedule') entry.definition = futureAfter(change);
      else {
        entry.state = futureAfter(change);
        entry.observedRevision = change.revision;
      }
      if (entry.definition === undefined && entry.state === undefined) this.#entries.delete(parsedKey.name);
    }
    this.#isCaughtUp ||= caughtUp;
    this.#entriesChanged.notify();
    if (this.#isCaughtUp) this.#context.driver.spawnUnlessRunning('watch', this.#watchStartTimes());
  }

  *#watchStartTimes(): Coroutine {
    const { store, driver } = this.#context;
    while (this.#entries.size > 0) {
      const nowMs = yield* store.clusterTimeMs();
      let waitMs = checkEachMs;
      for (const entry of this.#entries.values()) {
        if (entry.isBusy || isStateOutdated(entry)) continue;
        const next = this.#nextStart(entry, nowMs);
        if (next === undefined) continue;
        if (next.status === 'later') waitMs = Math.min(waitMs, next.dueMs - nowMs);
        else driver.spawn(this.#handleStart(entry, next, nowMs));
      }
      yield* this.#entriesChanged.wait(Math.max(1, waitMs));
    }
  }

  /** Undefined if the schedule never starts again. Clients write schedules, so an invalid one is logged and ignored. */
  #nextStart(entry: Entry, nowMs: number): NextStart | undefined {
    const { definition, state } = entry;
    if (definition?.state !== 'resolved') return undefined;
    try {
      const read = readKnownSchedule(definition, state);
      if (!read.ok) throw new Error(read.problem);
      const due = dueAt(read.value.schedule, read.value.state, nowMs);
      if (due.kind === 'never') return undefined;
      return { ...read.value, definition, status: due.kind, dueMs: due.atMs };
    } catch (error) {
      this.#warnOnce(entry, definition, errorMessage(error));
      return undefined;
    }
  }

  *#handleStart(entry: Entry, next: NextStart, nowMs: number): Coroutine {
    assert(!next.state.isPaused, `schedule ${next.name} would start although it is paused`);
    entry.isBusy = true;
    const action = yield* this.#decide(next, nowMs);
    if (action.kind === 'wait') yield* sleep(retryMs);
    else yield* this.#writeOrBackOff(entry, next, action);
    entry.isBusy = false;
    this.#entriesChanged.notify();
  }

  *#decide(next: NextStart, nowMs: number): Coroutine<ScheduleAction | { readonly kind: 'wait' }> {
    const { store } = this.#context;
    const { name, schedule, state, definition, status, dueMs } = next;
    // A published plan is started through a request, so its previous run may not exist yet.
    if (state.run !== undefined && (yield* hasOpenRequest(store, name, state.run))) return { kind: 'wait' };
    const previous = state.run && (yield* readPreviousRun(store, state.run));
    if (status === 'missed') return { kind: 'skip', reason: whyMissed(previous, dueMs) };
    // Two runs of one schedule would do the same work twice.
    if (previous !== undefined && isInProgress(previous)) return { kind: 'wait' };
    // If the previous run's window closed before its work was done, the new run may continue that work.
    const resumes = previous && (yield* progressToResume(store, previous, definition));
    const occurrence = { name, schedule, actor: actorOf(definition), dueMs, nowMs, resumes };
    if (schedule.published === true) return yield* scheduledRequest(this.#context, occurrence);
    return yield* scheduledRun(this.#context, occurrence);
  }

  /** Pauses after a failed write. `#watchStartTimes` then retries the start if it is still due. */
  *#writeOrBackOff(entry: Entry, next: NextStart, action: ScheduleAction): Coroutine {
    const outcome = yield* this.#write(next, action);
    if (outcome.kind === 'written') {
      entry.writtenRevision = outcome.result.revision;
      entry.warnedRevision = undefined;
    } else if (outcome.kind === 'refused') {
      this.#warnOnce(entry, next.definition, outcome.failure.message);
      yield* this.#recordRefusal(entry, next, outcome.failure);
      yield* sleep(retryRefusedMs);
    } else {
      yield* sleep(retryMs);
    }
  }

  /** The author cannot write the reason into the state, so the server does. The start stays due, and is retried until it is too late. */
  *#recordRefusal(entry: Entry, next: NextStart, failure: Failure): Coroutine {
    const { state, status, dueMs } = next;
    const sinceMs = status === 'missed' ? dueMs : state.sinceMs;
    const leftOut = { atMs: dueMs, reason: whyRefused(failure) };
    const outcome = yield* this.#context.store.writeAsServer([
      stateWriteOf(next, { ...state, sinceMs, leftOut }),
    ]);
    if (outcome.kind === 'written' && outcome.result.results[0]?.unchanged === false)
      entry.writtenRevision = outcome.result.revision;
  }

  /** Writes the run and the new state atomically, as the schedule's author, unless the state has changed since it was read. */
  *#write(next: NextStart, action: ScheduleAction): Coroutine<WriteOutcome> {
    const { store, policies } = this.#context;
    const { definition } = next;
    const stateWrite = stateWriteOf(next, stateAfter(next, action));
    const actor = actorOf(definition);
    // `actor` decides the write's permissions. `attribution` is who the written futures name as their writer.
    const attribution = {
      producer: rightsOf(policies(), actor)?.name ?? definition.producer,
      author: definition.author,
    };
    const operations = action.kind === 'start' ? action.operations : [];
    const outcome = yield* store.startWork(actor, [stateWrite, ...operations], attribution);
    // Operation 0 is the state, so a conflict at a later one means that the run exists, as it can after a user has reset the state. Then
    // only the state is written.
    const runExists = outcome.kind === 'conflict' && (outcome.failure.operation ?? 0) > 0;
    return runExists ? yield* store.write(actor, [stateWrite], attribution) : outcome;
  }

  #warnOnce(entry: Entry, { key, producer, revision }: Future, problem: string): void {
    if (entry.warnedRevision === revision) return;
    entry.warnedRevision = revision;
    this.#context.logger.warn({ key, producer }, `a schedule could not start its run: ${problem}`);
  }
}

/** Replaces the state, unless it has changed since it was read. */
const stateWriteOf = ({ definition, stateRevision }: NextStart, state: ScheduleState): Operation =>
  resolveTo(stateKeyOfSchedule(definition.key), writeScheduleState(state), {
    contentType: recordContentType,
    preconditions: stateRevision === undefined ? { ifAbsent: true } : { ifRevision: stateRevision },
    supersede: true,
  });

const whyRefused = ({ code, message }: Failure): string =>
  code === 'PERMISSION_DENIED'
    ? `its author may no longer start it (${message}): take it over with futurestore schedule add --replace`
    : message;

const wasInProgressAt = (run: PreviousRun, atMs: number): boolean => {
  if (isInProgress(run)) return true;
  const finishedAtMs = run.result?.changedAtMs ?? 0;
  return finishedAtMs > atMs;
};

const whyMissed = (previous: PreviousRun | undefined, dueMs: number): string =>
  previous !== undefined && wasInProgressAt(previous, dueMs)
    ? `the previous run ${previous.id} was still in progress`
    : 'no server could start the run in time';

/** A skipped start is recorded in the state's `leftOut`, and the next run clears that field. */
const stateAfter = ({ state, dueMs }: NextStart, action: ScheduleAction): ScheduleState => {
  const { leftOut: _, ...stateWithoutSkip } = state;
  return action.kind === 'start'
    ? { ...stateWithoutSkip, sinceMs: dueMs, run: action.run }
    : { ...stateWithoutSkip, sinceMs: dueMs, leftOut: { atMs: dueMs, reason: action.reason } };
};
