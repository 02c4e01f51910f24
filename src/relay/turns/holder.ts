/**
 * One local program's use of a turn, a named semaphore that the orchestrator grants to a few nodes at a time. The program queues for the
 * turn, holds it while it works, and then releases it. If the work fails, the node keeps the turn, which blocks other nodes.
 *
 * `Holder.run` loops until the program is done with the turn. Each iteration, called an attempt, reads the node's futures for the turn
 * (`NodeTurn`), compares them with what the program needs now (`TurnIntent`), and writes the difference to the store.
 */
import { strict as assert } from 'node:assert';
import { isDeepStrictEqual } from 'node:util';
import { anySignal } from '../../lib/signals/index.ts';
import {
  advanceTurn,
  FutureRejectedError,
  isTransient,
  turnBusyMs,
  turnQueuedMs,
  turnRetryMs,
  whyQueued,
} from '../../client/index.ts';
import type { TurnStore } from '../../client/index.ts';
import { leftoverOrders, trackDescendants } from '../../orchestration/processes/index.ts';
import type {
  Descendant,
  LocalProcesses,
  ProcessTable,
  RunningOrder,
} from '../../orchestration/processes/index.ts';
import { turnGrantedKey } from '../../protocol/keys/index.ts';
import {
  grantOf,
  holderExitedRejection,
  holderOf,
  inheritTurn,
  mayTakeOver,
  turnExplainedWithinMs,
  turnFailure,
  turnStep,
} from '../../protocol/waiting/index.ts';
import type {
  IsRunning,
  NodeTurn,
  TurnEnding,
  TurnGrant,
  TurnIntent,
  TurnOutcome,
  TurnProcesses,
  TurnProgram,
  TurnRequest,
  TurnStep,
} from '../../protocol/waiting/index.ts';
import { Notifier, until } from '../notifier.ts';
import type { Timers } from '../timers.ts';
import type { RelayLogger, Uplink } from '../uplink.ts';
import type { BootWatch } from './boot-watch.ts';

/** What is on disk, so that the next relay process continues. */
export interface HolderRecord {
  readonly turn: string;
  readonly id: string;
  readonly request: TurnRequest;
  readonly processes: TurnProcesses;
  /** The id of the program's lease at the relay. While that is open, the program counts as alive. */
  readonly lifeline?: string | undefined;
  /** The program has been told that it holds the turn, so its work may have started. */
  readonly grant?: TurnGrant;
  /** The descendants of `processes`, as last seen. */
  readonly descendants?: readonly Descendant[];
  /** How the program has asked to finish: release the turn, keep it after a failure, or leave without having worked. */
  readonly ending?: TurnEnding;
  /** The program has announced a reboot, which may kill it before it can ask for an `ending`. This one then applies after the boot. */
  readonly endingAfterBoot?: TurnEnding;
  /** The shutdown that was already scheduled when the work started, and so is not part of it. See `Shutdowns.scheduled`. */
  readonly scheduledBefore?: string | undefined;
  /** The turn lasts until the boot has finished, and the program has inherited it. Its own success cannot release the turn earlier. */
  readonly isHeir?: boolean;
}

export interface HolderDependencies {
  readonly store: TurnStore;
  /** The relay's connection to the servers. */
  readonly uplink: Pick<Uplink, 'changed' | 'session' | 'rewinds' | 'client'>;
  /** Resolves to this node's name, once the relay is connected. */
  readonly node: () => Promise<string>;
  /** Converts between this machine's process ids and their stored form, `TurnProcesses`. */
  readonly processes: LocalProcesses;
  readonly host: ProcessTable;
  readonly runningOrders: () => Promise<readonly RunningOrder[]>;
  /** Writes the record to disk, without waiting. */
  readonly persist: (record: HolderRecord) => void;
  /** Resolves once the records are on disk. */
  readonly synced: () => Promise<void>;
  readonly boot: BootWatch;
  /** Whether the holder that the store names has succeeded, and has the turn only until the boot has finished. */
  readonly isInheritable: (view: NodeTurn) => boolean;
  /** Whether the holder that the store names is still running. */
  readonly isRunning: IsRunning;
  readonly isOpen: (lease: string) => boolean;
  readonly timers: Timers;
  readonly logger: RelayLogger;
  readonly stopping: AbortSignal;
}

/** The result of one iteration of the loop. `why` explains why the node is still queued. */
export type Attempt = { readonly number: number } & (
  { readonly outcome: TurnOutcome; readonly why?: string } | { readonly error: unknown }
);

/** The local state at the start of an attempt. If it changes, the next attempt starts early. */
interface AttemptInputs {
  readonly session: Uplink['session'];
  readonly intentKind: TurnIntent['kind'];
  /** A backup can have the session without the holder's futures. */
  readonly rewinds: number;
  readonly processIds: readonly string[];
}

/** How soon the exit of a program is noticed. */
const pollMs = 1000;
/** How often a held turn is checked, because a restore or a forced release sends no event. */
const heldPollMs = 30_000;
/** The retry delay after a refusal by the policies, which an administrator may correct. */
const refusedRetryMs = 60_000;
/** Limits the process ids in the store, because readers refuse a turn request with over 100 JSON values. The record on disk has all. */
const storedProcessesMax = 40;

export class Holder {
  record: HolderRecord;
  /** The number of the program's requests that are waiting for the grant. Work starts only while there is one. */
  waitingRequests = 0;
  lastAttempt: Attempt | undefined;
  isDone = false;
  /**
   * The program has exited after announcing a reboot, and the store shows that the node keeps the turn. Nobody knows whether the reboot
   * will come, so this holder waits for the boot, but lets the node's next program take over.
   */
  isAwaitingBoot = false;
  /** When the program first asked for the turn, or this relay process found its record, by the monotonic clock. */
  readonly startedAtMs: number;
  /** Notifies after each attempt. */
  readonly changed = new Notifier();
  readonly #dependencies: HolderDependencies;
  readonly #woken = new Notifier();
  #attemptsStarted = 0;
  /** The number of the attempt that `wake` last asked for. The loop does not finish before it. */
  #requestedAttempt = 0;
  /** Whether a write for this holder may have reached the store, and would need cleaning up. */
  #mayBeStored: boolean;
  /** The record is from disk, and has not been compared with the store yet. */
  #needsRestoreFromStore: boolean;
  #queuedSinceMs: number | undefined;

  constructor(
    record: HolderRecord,
    dependencies: HolderDependencies,
    { isLoaded }: { readonly isLoaded: boolean },
  ) {
    this.record = record;
    this.#dependencies = dependencies;
    this.startedAtMs = dependencies.timers.monotonicMs();
    this.#mayBeStored = isLoaded;
    this.#needsRestoreFromStore = isLoaded;
  }

  /** Asks for an attempt that reads the store after this call. Returns its number. */
  wake(): number {
    this.#requestedAttempt = this.#attemptsStarted + 1;
    this.#woken.notify();
    return this.#requestedAttempt;
  }

  /** The program is done with the turn, which passes to the next node once the boot has finished. */
  get isAwaitingEndOfBoot(): boolean {
    return !this.#dependencies.boot.hasFinished && this.#isEndedByBoot();
  }

  #isEndedByBoot(): boolean {
    const { kind } = this.#programIntent();
    if (this.record.isHeir === true) return kind === 'release' || kind === 'leave';
    return kind === 'release' && !this.#dependencies.processes.areOfThisScope(this.record.processes);
  }

  // ---- the loop ----

  /** Resolves when the program is done with the turn, or the relay stops. `onDone` is called before `changed` reports the last attempt. */
  async run(onDone: () => void): Promise<void> {
    // A separate timer, so that tracking continues while an attempt waits for the servers.
    const stopTracking = this.#dependencies.timers.every(pollMs, () => {
      if (this.isDone) return;
      this.#trackDescendants();
      if (this.isAwaitingEndOfBoot) this.#dependencies.boot.poll();
    });
    await this.#attemptUntilDone(onDone).finally(stopTracking);
  }

  async #attemptUntilDone(onDone: () => void): Promise<void> {
    const { stopping, uplink } = this.#dependencies;
    while (!stopping.aborted) {
      this.#attemptsStarted += 1;
      const inputs: AttemptInputs = {
        session: uplink.session,
        intentKind: this.#currentIntent().kind,
        rewinds: this.#dependencies.uplink.rewinds,
        processIds: this.#processesWithOrphans().ids,
      };
      const attempt = await this.#attempt(this.#attemptsStarted);
      if (stopping.aborted) return;
      this.lastAttempt = attempt;
      this.isDone = this.#isFinalAttempt(attempt);
      if (this.isDone) onDone();
      this.changed.notify();
      if (this.isDone) return;
      await this.#waitForNextAttempt(attempt, inputs);
    }
  }

  #wasWokenSince(attempt: Attempt): boolean {
    return this.#requestedAttempt > attempt.number;
  }

  #isFinalAttempt(attempt: Attempt): boolean {
    if (this.#wasWokenSince(attempt)) return false;
    if ('outcome' in attempt) return attempt.outcome.kind === 'ended' && !this.isAwaitingBoot;
    const needsRetry = this.#mayBeStored || isTransient(attempt.error);
    return !needsRetry;
  }

  /** Waits for the first of these: the delay passes, the grant is settled, `wake` is called, the inputs change, or the relay stops. */
  async #waitForNextAttempt(attempt: Attempt, inputs: AttemptInputs): Promise<void> {
    const { timers, uplink, stopping } = this.#dependencies;
    const waitOver = new AbortController();
    const cancelDelay = timers.after(delayMsAfter(attempt), () => waitOver.abort());
    // The exit of a process causes no event, so the inputs are polled.
    const cancelPolling = timers.every(pollMs, () => this.#woken.notify());
    const signal = anySignal([waitOver.signal, stopping]);
    if ('outcome' in attempt && attempt.outcome.kind === 'queued') {
      const endWaitIfSettled = (isSettled: boolean): void => {
        if (isSettled) waitOver.abort();
      };
      void this.#waitForGrant(attempt.outcome.generation, signal).then(endWaitIfSettled);
    }
    // `until` calls this after each notification, until it returns a value. It rejects when the signal is aborted.
    const poll = (): 'due' | undefined =>
      this.#wasWokenSince(attempt) || this.#haveInputsChanged(inputs) ? 'due' : undefined;
    await until([this.#woken, uplink.changed], poll, signal).catch(() => undefined);
    waitOver.abort();
    cancelDelay();
    cancelPolling();
  }

  #haveInputsChanged({ intentKind, session, rewinds, processIds }: AttemptInputs): boolean {
    return (
      this.#currentIntent().kind !== intentKind ||
      this.#dependencies.uplink.session !== session ||
      this.#dependencies.uplink.rewinds !== rewinds ||
      !isDeepStrictEqual(this.#processesWithOrphans().ids, processIds)
    );
  }

  /** Waits until the grant is settled. False if the wait has ended for another reason. */
  async #waitForGrant(leastGeneration: number, signal: AbortSignal): Promise<boolean> {
    try {
      const key = turnGrantedKey(await this.#dependencies.node(), this.record.turn);
      await this.#dependencies.uplink.client.await(key, { leastGeneration, signal });
      return true;
    } catch (error) {
      return error instanceof FutureRejectedError;
    }
  }

  // ---- one attempt ----

  async #attempt(number: number): Promise<Attempt> {
    const { store, timers, logger, stopping } = this.#dependencies;
    const { turn } = this.record;
    try {
      const name = { node: await this.#dependencies.node(), turn };
      const outcome = await advanceTurn(this.#storeWithWriteTracking(), name, (view) => this.#nextStep(view));
      if (outcome.kind !== 'queued') {
        this.#queuedSinceMs = undefined;
        return { number, outcome };
      }
      this.#queuedSinceMs ??= timers.monotonicMs();
      const isNewInQueue = timers.monotonicMs() - this.#queuedSinceMs < turnExplainedWithinMs;
      return { number, outcome, why: await whyQueued(store, name, isNewInQueue) };
    } catch (error) {
      if (!isTransient(error) && !stopping.aborted)
        logger.warn({ turn, err: error }, 'failed to update a turn');
      return { number, error };
    }
  }

  /** Wraps the store to keep `#mayBeStored` up to date. Any write may have been applied, unless it was refused permanently. */
  #storeWithWriteTracking(): TurnStore {
    const { store } = this.#dependencies;
    const batch: TurnStore['batch'] = async (operations) => {
      const valueBeforeWrite = this.#mayBeStored;
      this.#mayBeStored = true;
      await store.batch(operations).catch((error: unknown) => {
        if (!isTransient(error)) this.#mayBeStored = valueBeforeWrite;
        throw error;
      });
    };
    return { ...store, batch };
  }

  /** Decides what to do next. `advanceTurn` calls it with the futures that it has read, and performs the resulting writes. */
  async #nextStep(view: NodeTurn): Promise<TurnStep> {
    const { store, host, processes: localProcesses, isRunning, runningOrders } = this.#dependencies;
    if (this.#needsRestoreFromStore) this.#restoreFromStore(view);
    if (this.isAwaitingEndOfBoot) await this.#dependencies.boot.check();
    if (await this.#inherits(view)) return inheritTurn(view, this.#program());
    const pids = localProcesses.idsOf(this.record.processes).map(({ pid }) => pid);
    // The program can take over a turn that the node kept after a failure. It must first wait for leftover orders: those whose
    // processes are still running, although the store already has their result.
    const leftovers = mayTakeOver(view, this.record, this.#currentIntent())
      ? await leftoverOrders(await runningOrders(), pids, store, host)
      : [];
    // Determine the intent again, because the program may have exited during the awaits above.
    const intent = this.#currentIntent();
    const step = turnStep(view, this.#program(), intent, isRunning, leftovers);
    const lingers = intent.kind === 'keep' && intent.lingers === true;
    const isStillHolder = isGranted(view) && holderOf(view)?.id === this.record.id;
    this.isAwaitingBoot =
      this.record.endingAfterBoot !== undefined && lingers && isStillHolder && step.kind === 'ended';
    if (step.kind === 'held')
      assert(isStillHolder, `${this.record.id} would work in turn ${view.turn} without holding it`);
    return step;
  }

  /**
   * Decides and records whether the program inherits the turn. It cannot wait for a turn that lasts until the boot has finished, because
   * the boot may be waiting for the program.
   */
  async #inherits(view: NodeTurn): Promise<boolean> {
    if (holderOf(view)?.id === this.record.id) return false;
    const { boot, isInheritable, synced } = this.#dependencies;
    const mayInherit = (): boolean => this.#currentIntent().kind === 'start' && isInheritable(view);
    // If the boot has just finished, the other nodes go first.
    if (mayInherit()) await boot.check();
    const isHeir = mayInherit();
    if (isHeir || this.record.isHeir === true) this.#updateRecord({ isHeir });
    if (isHeir) await synced();
    return isHeir;
  }

  #program(): TurnProgram {
    const { untilBooted: _, ...processes } = this.#processesWithOrphans();
    if (!this.isAwaitingEndOfBoot) return { ...this.record, processes };
    const { untilReboot: __, ...afterReboot } = processes;
    return { ...this.record, processes: { ...afterReboot, untilBooted: true } };
  }

  /**
   * If the store shows that this holder has started its work, copies the grant and the processes into the record. A record from a restored
   * state directory can predate that start, and acting on it would release a turn that is in use.
   */
  #restoreFromStore(view: NodeTurn): void {
    this.#needsRestoreFromStore = false;
    const storedHolder = holderOf(view);
    const { id, ending, processes } = this.record;
    if (ending !== undefined || storedHolder?.id !== id) return;
    const isWorking = storedHolder.phase === 'started' && isGranted(view);
    if (!isWorking) return;
    this.#updateRecord({
      grant: this.record.grant ?? grantOf(view, storedHolder),
      processes: mergeProcesses(processes, storedHolder.processes),
    });
  }

  // ---- the program and its processes ----

  #currentIntent(): TurnIntent {
    if (this.isAwaitingEndOfBoot) return { kind: 'hold' };
    const { failure } = this.#dependencies.boot;
    if (failure !== undefined && this.#isEndedByBoot())
      return { kind: 'keep', rejection: turnFailure(failure) };
    return this.#programIntent();
  }

  #programIntent(): TurnIntent {
    const { ending, endingAfterBoot, grant, processes } = this.record;
    const hasBooted = !this.#dependencies.processes.areOfThisScope(processes);
    if (ending !== undefined) return processes.untilReboot === true && !hasBooted ? { kind: 'hold' } : ending;
    const mayHaveStartedWork = grant !== undefined;
    if (mayHaveStartedWork && hasBooted && endingAfterBoot !== undefined) return endingAfterBoot;
    if (!this.#isProgramAlive()) {
      // A program that dies during its work has failed, so the node keeps the turn. `lingers`: some of that work may still be running.
      if (mayHaveStartedWork) return { kind: 'keep', rejection: holderExitedRejection, lingers: true };
      return { kind: 'leave' };
    }
    if (mayHaveStartedWork) return { kind: 'hold' };
    // Both intents keep the node in the queue, but only `start` uses the grant when it arrives.
    return { kind: this.waitingRequests > 0 ? 'start' : 'queue' };
  }

  #isProgramAlive(): boolean {
    const { lifeline: lease } = this.record;
    const { processes: localProcesses, isOpen } = this.#dependencies;
    if (this.waitingRequests > 0) return true;
    if (lease !== undefined && isOpen(lease)) return true;
    return localProcesses.areRunning(this.#processesWithOrphans()) === true;
  }

  /** The program's own processes (the roots), and the descendants that have outlived their root. */
  #processesWithOrphans(): TurnProcesses {
    const { processes, descendants = [] } = this.record;
    const { processes: localProcesses, host } = this.#dependencies;
    const exitedRoots = localProcesses.idsOf(processes).filter((root) => !host.isAlive(root));
    const orphans = descendants.filter(
      (descendant) => exitedRoots.some(({ pid }) => pid === descendant.root) && host.isAlive(descendant),
    );
    const orphanIds = localProcesses.recordOf(orphans).ids;
    return { ...processes, ids: [...orphanIds, ...processes.ids].slice(0, storedProcessesMax) };
  }

  #trackDescendants(): void {
    const { processes, descendants = [], grant, ending } = this.record;
    const { processes: localProcesses, host, stopping } = this.#dependencies;
    const isWorking = grant !== undefined && ending === undefined;
    if (!isWorking || stopping.aborted) return;
    this.#updateRecord({ descendants: trackDescendants(localProcesses.idsOf(processes), descendants, host) });
  }

  #updateRecord(change: Partial<HolderRecord>): void {
    assert(!this.isDone, `holder ${this.record.id} has finished, and its record would be written again`);
    const record = { ...this.record, ...change };
    if (!isDeepStrictEqual(record, this.record)) this.#dependencies.persist(record);
    this.record = record;
  }
}

const isGranted = ({ granted }: NodeTurn): boolean => granted?.state === 'resolved';

/** Process ids can be combined only within one scope: the same boot and PID namespace. */
const mergeProcesses = (fromDisk: TurnProcesses, fromStore: TurnProcesses | undefined): TurnProcesses => {
  if (fromStore?.scope !== fromDisk.scope) return fromDisk;
  return { ...fromStore, ids: [...new Set([...fromDisk.ids, ...fromStore.ids])] };
};

const delayMsAfter = (attempt: Attempt): number => {
  if ('error' in attempt) return isTransient(attempt.error) ? turnRetryMs : refusedRetryMs;
  // `busy`: another program or order on this node is using the turn.
  if (attempt.outcome.kind === 'busy') return turnBusyMs;
  const { kind } = attempt.outcome;
  return kind === 'held' || kind === 'ended' ? heldPollMs : turnQueuedMs;
};
