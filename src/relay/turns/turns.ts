/**
 * Acquires turns for local programs. A turn is a named permit that only a limited number of nodes can hold at once, like a semaphore.
 *
 * A program only states what it wants; the relay records that on disk and makes the changes in the store. The turn therefore ends as the
 * program requested even if the servers are unreachable or the relay restarts, and it lasts as long as the program's processes.
 *
 * If the work reboots the machine, the turn lasts until the next boot has finished, and is kept if a unit has newly failed. The relay
 * learns of the reboot in three ways: the program announces it beforehand, in case the shutdown kills it; the program ends its turn with
 * `afterReboot`; or the machine is going down at the release. A program that asks for the turn during that boot inherits it, because the
 * boot may be waiting for that program.
 *
 * Each program's use of a turn, from its request on, is a `Holder`. It runs a loop that brings the store in line with its record on disk.
 * The methods here change that record, wake the loop, and wait for the result of its next iteration, called an attempt.
 */
import { strict as assert } from 'node:assert';
import { withAnySignal } from '../../lib/signals/index.ts';
import { FutureRejectedError, isTransient, readNodeTurn, turnRetryMs, whyBusy } from '../../client/index.ts';
import { isGoingDown, LocalProcesses } from '../../orchestration/processes/index.ts';
import type { ProcessId } from '../../orchestration/processes/index.ts';
import { formatDuration, FuturestoreError } from '../../protocol/index.ts';
import type { Operation } from '../../protocol/index.ts';
import { turnAtWorkKey, turnGrantedKey, turnKey, parseTurnKey } from '../../protocol/keys/index.ts';
import {
  bootTurnWaitMsMax,
  grantOf,
  holderOf,
  isPlanGrant,
  readTurnRequest,
  turnStatus,
} from '../../protocol/waiting/index.ts';
import type {
  NodeTurn,
  TurnEnding,
  TurnGrant,
  TurnOutcome,
  TurnProcesses,
  TurnRequest,
} from '../../protocol/waiting/index.ts';
import { callOffReboot, judgeFailedUnits, recordFailedUnits } from '../failed-units.ts';
import { Notifier, until } from '../notifier.ts';
import type { Host } from '../host.ts';
import { nodeOf } from '../orders/node-record.ts';
import type { StateDirectory } from '../state-directory.ts';
import type { RelayLogger, Uplink } from '../uplink.ts';
import { BootWatch } from './boot-watch.ts';
import { Holder } from './holder.ts';
import type { Attempt, HolderRecord, HolderDependencies } from './holder.ts';

export interface TurnsOptions {
  /** The connection to the servers. */
  readonly uplink: Uplink;
  readonly state: StateDirectory;
  /** Writes to the store. */
  readonly write: (operations: readonly Operation[]) => Promise<void>;
  /** Whether the lease with this id is open. A lease is a connection that a program keeps to the relay, to show that it is alive. */
  readonly isOpen: (lease: string) => boolean;
  readonly runningOrders: HolderDependencies['runningOrders'];
  readonly host: Host;
  readonly bootId: string;
  readonly holdersMax: number;
  readonly logger: RelayLogger;
  readonly stopping: AbortSignal;
}

export interface HolderName {
  readonly turn: string;
  readonly id: string;
}

export interface Acquisition extends HolderName {
  readonly request: TurnRequest;
  /** The program is running as long as one of these is, or its lease is open. */
  readonly processes: readonly ProcessId[];
  /** The id of the program's lease. */
  readonly lifeline?: string | undefined;
}

/** `awaited`: the key that the program is waiting for. `owes`: the key that stays pending until the program's work has finished. */
export type Acquired =
  | { readonly state: 'waiting'; readonly awaited: string; readonly why: string }
  | { readonly state: 'held'; readonly grant: TurnGrant; readonly owes: string };

/** `queued`: the ending is on disk, but not yet in the store. `rebooting`: also, the relay has found that the machine is going down. */
export type Ended = 'done' | 'queued' | 'rebooting';

const diskKeyPrefix = 'turn/';
/** Even with a shorter timeout, a request waits up to this long for the first attempt, so that it can get a free turn. */
const firstAttemptMs = 3000;
/** How long `end` waits for the ending to reach the store. */
const endingMs = 10_000;

const diskKeyOf = ({ turn, id }: HolderName): string => `${diskKeyPrefix}${turn}/${id}`;

/** Asks the holder's loop for a new attempt. Returns a getter for the latest attempt, which is undefined until a new one has finished. */
const requestAttempt = (holder: Holder): (() => Attempt | undefined) => {
  const requestedNumber = holder.wake();
  return () => {
    const { lastAttempt } = holder;
    return lastAttempt !== undefined && lastAttempt.number >= requestedNumber ? lastAttempt : undefined;
  };
};

/** Throws the attempt's error if it is permanent. Undefined without an attempt, or after a transient error, which the loop retries. */
const outcomeOrThrow = (attempt: Attempt | undefined): TurnOutcome | undefined => {
  if (attempt === undefined) return undefined;
  if ('outcome' in attempt) return attempt.outcome;
  if (isTransient(attempt.error)) return undefined;
  throw attempt.error;
};

/** A timer for use with `until`, which polls a function after each notification until it returns something other than undefined. */
class Deadline {
  hasPassed: boolean;
  readonly cancel: () => void;

  constructor(host: Host, delayMs: number, notifier: Notifier) {
    this.hasPassed = delayMs === 0;
    this.cancel = host.after(delayMs, () => {
      this.hasPassed = true;
      notifier.notify();
    });
  }
}

export class Turns {
  readonly #options: TurnsOptions;
  readonly #holderDependencies: HolderDependencies;
  readonly #holders = new Map<string, Holder>();

  constructor(options: TurnsOptions) {
    const { uplink, host, stopping } = options;
    const processes = new LocalProcesses(options.bootId, (process) => host.isAlive(process));
    this.#options = options;
    this.#holderDependencies = {
      ...options,
      timers: host,
      processes,
      persist: (record) => options.state.put(diskKeyOf(record), record),
      synced: () => options.state.synced(),
      boot: new BootWatch(host, options.logger, () => judgeFailedUnits(options)),
      isInheritable: (view) => this.#isInheritable(view),
      store: { get: (key) => uplink.client.get(key, { signal: stopping }), batch: options.write },
      node: async () => nodeOf(await until([uplink.changed], () => this.#principal(), stopping)),
      // A holder that still has a loop here counts as running even if its program has exited, since that loop will end it.
      isRunning: (holder) =>
        [...this.#holders.values()].some(
          ({ record, isAwaitingBoot }) => record.id === holder.id && !isAwaitingBoot,
        ) || processes.areRunning(holder.processes),
    };
  }

  /** Restarts the holders that the previous relay process left on disk. */
  async start(): Promise<void> {
    const records: HolderRecord[] = [];
    for await (const [, record] of this.#options.state.readAll(diskKeyPrefix))
      records.push(record as HolderRecord);
    for (const record of records) this.#startHolder(record, 'recovered');
    void this.#adoptForgotten();
  }

  /**
   * Recreates the holders that are in the store but not on disk, because the state directory was lost or restored from a copy. Nothing else
   * would end them while their session with the servers lasts.
   */
  async #adoptForgotten(): Promise<void> {
    const { uplink, host, logger, stopping } = this.#options;
    while (!stopping.aborted) {
      try {
        const node = await this.#holderDependencies.node();
        for await (const { key } of uplink.client.listAll(turnKey(node, '*'), { signal: stopping })) {
          const turn = parseTurnKey(key)?.turn ?? '';
          this.#adopt(await readNodeTurn(this.#holderDependencies.store, { node, turn }));
        }
        return;
      } catch (error) {
        // Give up after a permanent error: a node that is not permitted to list turns has none to adopt.
        if (!isTransient(error)) return logger.debug({ err: error }, 'failed to list earlier turns');
        await host.sleep(turnRetryMs, stopping).catch(() => undefined);
      }
    }
  }

  /** Adds the holder that the store shows for this turn, if it is unknown here, and was created through a relay or has left its end to one. */
  #adopt(view: NodeTurn): void {
    const holder = holderOf(view);
    if (holder?.processes === undefined) return;
    const { id, processes, phase } = holder;
    const hasSucceeded = this.#holderDependencies.processes.awaitEndOfBoot(processes);
    if (processes.isRelayed !== true && !hasSucceeded) return;
    const record = { turn: view.turn, id, request: readTurnRequest(view.request?.value) };
    if (this.#holders.has(diskKeyOf(record))) return;
    if (hasSucceeded) {
      const finished = { grant: grantOf(view, holder), ending: { kind: 'release' }, isHeir: true } as const;
      this.#startHolder(
        { ...record, processes: { ...processes, isRelayed: true }, ...finished },
        'recovered',
      );
    } else if (phase === 'started') {
      this.#startHolder({ ...record, processes, grant: grantOf(view, holder) }, 'recovered');
    } else {
      // The holder was only waiting. Without processes it counts as exited, and leaves the queue. Its program's next request rejoins.
      this.#startHolder({ ...record, processes: this.#asWatchedByRelay([]) }, 'recovered');
    }
  }

  /** Whether the node has the turn for a holder that has succeeded, and only waits for the boot to finish. */
  #isInheritable(view: NodeTurn): boolean {
    const stored = holderOf(view);
    if (stored?.phase !== 'started' || view.granted?.state !== 'resolved') return false;
    const { processes } = this.#holderDependencies;
    const holder = this.#holders.get(diskKeyOf({ turn: view.turn, id: stored.id }));
    // A holder without a loop has yet to be adopted.
    return holder === undefined ? processes.awaitEndOfBoot(stored.processes) : holder.isAwaitingEndOfBoot;
  }

  /** The stored form of the processes. `isRelayed` marks the holder as one that a relay manages. */
  #asWatchedByRelay(processes: readonly ProcessId[]): TurnProcesses {
    return { ...this.#holderDependencies.processes.recordOf(processes), isRelayed: true };
  }

  async status(turn: string, signal: AbortSignal): Promise<ReturnType<typeof turnStatus>> {
    const { uplink } = this.#options;
    await uplink.check();
    const principal = this.#principal();
    if (principal === undefined) throw new FuturestoreError('UNAVAILABLE', this.#whyOffline());
    const store = { get: (key: string) => uplink.client.get(key, { signal }) };
    const view = await readNodeTurn(store, { node: nodeOf(principal), turn });
    if (this.#isInheritable(view)) return 'free';
    const { isRunning, boot } = this.#holderDependencies;
    if (view.plan !== undefined || isPlanGrant(view.granted)) await boot.check();
    return turnStatus(view, isRunning, boot.hasFinished ? 'busy' : 'free');
  }

  /** Waits up to `timeoutMs` for the turn. The call can be repeated, and the program stays in the queue between two calls. */
  async acquire(acquisition: Acquisition, timeoutMs: number, signal: AbortSignal): Promise<Acquired> {
    const record = { ...acquisition, processes: this.#asWatchedByRelay(acquisition.processes) };
    const holder =
      this.#holders.get(diskKeyOf(acquisition)) ??
      this.#startHolder({ ...record, scheduledBefore: this.#inheritedSchedule(record.turn) }, 'new');
    if (holder.record.ending !== undefined) {
      const message = `holder ${acquisition.id} has already finished with the turn ${acquisition.turn}: acquire it with a new holder`;
      throw new FuturestoreError('INVALID_ARGUMENT', message);
    }
    // The holder's loop takes up a grant only while a request is waiting for it.
    holder.waitingRequests += 1;
    try {
      await this.#save(holder, record);
      // Another program may have taken over from a holder that counted as exited.
      const knownGrant = holder.isAwaitingBoot ? undefined : holder.record.grant;
      const grant = knownGrant ?? (await this.#grantWithin(holder, timeoutMs, signal));
      if (grant === undefined) return this.#waitingResponse(holder);
      if (holder.record.isHeir === true) this.#wakePredecessors(holder);
      signal.throwIfAborted();
      // Save the grant before responding, so that a restarted relay knows that the work may have started.
      const { scheduledBefore = this.#options.host.shutdowns.scheduled() } = holder.record;
      await this.#save(holder, { grant, scheduledBefore });
      return { state: 'held', grant, owes: turnAtWorkKey(this.#node, acquisition.turn) };
    } finally {
      holder.waitingRequests -= 1;
    }
  }

  /** The holder from which `heir` has inherited the turn ends when it next reads the store. */
  #wakePredecessors(heir: Holder): void {
    for (const other of this.#holders.values())
      if (other.record.turn === heir.record.turn && other.isAwaitingEndOfBoot) other.wake();
  }

  /** A program that takes over from one that was killed while rebooting must also wait for the shutdown that the latter has scheduled. */
  #inheritedSchedule(turn: string): string | undefined {
    const holders = [...this.#holders.values()];
    const killed = holders.find(({ record, isAwaitingBoot }) => record.turn === turn && isAwaitingBoot);
    return killed?.record.scheduledBefore;
  }

  /** Records that the holder is about to reboot the machine. If the machine boots before the holder has called `end`, this ending applies. */
  async announceReboot(name: HolderName, endingAfterBoot: TurnEnding): Promise<void> {
    await this.#save(this.#holderOrPlaceholder(name, { endingAfterBoot }), { endingAfterBoot });
    if (endingAfterBoot.kind === 'release') await recordFailedUnits(this.#options);
  }

  /** If the holder's record was lost with the state directory, a placeholder carries the change. Its request is arbitrary. */
  #holderOrPlaceholder(name: HolderName, change: Partial<HolderRecord>): Holder {
    const placeholder = { ...name, request: { atMost: 1 }, processes: this.#asWatchedByRelay([]), ...change };
    return this.#holders.get(diskKeyOf(name)) ?? this.#startHolder(placeholder, 'recovered');
  }

  /** Whether the machine has started to go down since the holder started its work. */
  async #isGoingDownFor(name: HolderName): Promise<boolean> {
    const { shutdowns } = this.#options.host;
    const record = this.#holders.get(diskKeyOf(name))?.record;
    if (record?.grant === undefined) return false;
    return isGoingDown(shutdowns, record.scheduledBefore ?? shutdowns.scheduled());
  }

  /**
   * Finishes a holder's use of a turn. The `ending` says how: release the turn, keep it after a failure, or leave the queue. With
   * `afterReboot`, the turn stays held until the next boot, and so does a released one if the machine is going down.
   */
  async end(name: HolderName, ending: TurnEnding, afterReboot: boolean): Promise<Ended> {
    const { uplink, host, stopping } = this.#options;
    const hasFoundShutdown = ending.kind === 'release' && !afterReboot && (await this.#isGoingDownFor(name));
    const holder = this.#holderOrPlaceholder(name, { ending });
    const processes = { ...holder.record.processes };
    if (afterReboot || hasFoundShutdown) processes.untilReboot = true;
    // `#save` changes the record at once, so the attempt can start while the disk is syncing.
    const saved = this.#save(holder, { ending, processes });
    const newAttempt = requestAttempt(holder);
    await saved;
    const isAnnounced = holder.record.endingAfterBoot !== undefined;
    const reboots = processes.untilReboot === true;
    if (reboots && !isAnnounced && ending.kind === 'release') await recordFailedUnits(this.#options);
    if (isAnnounced && !reboots) await callOffReboot(this.#options);

    const pollEnding = (): 'stop waiting' | undefined => {
      const isHeldUntilReboot = outcomeOrThrow(newAttempt())?.kind === 'held';
      return holder.isDone || isHeldUntilReboot || this.#isOffline ? 'stop waiting' : undefined;
    };
    const timeout = new AbortController();
    const cancelTimeout = host.after(endingMs, () => timeout.abort());
    await withAnySignal([timeout.signal, stopping], (signal) =>
      until([holder.changed, uplink.changed], pollEnding, signal),
    )
      .catch((error: unknown) => {
        if (!timeout.signal.aborted && !stopping.aborted) throw error;
      })
      .finally(cancelTimeout);
    if (holder.isDone) return 'done';
    return hasFoundShutdown ? 'rebooting' : 'queued';
  }

  /** Undefined if the turn is not granted in time. Throws if the servers refuse this relay, or refuse the turn. */
  async #grantWithin(holder: Holder, timeoutMs: number, signal: AbortSignal): Promise<TurnGrant | undefined> {
    const { host, uplink } = this.#options;
    const newAttempt = requestAttempt(holder);
    const timerFired = new Notifier();
    const timeout = new Deadline(host, timeoutMs, timerFired);
    const firstAttemptTimeout = new Deadline(host, Math.max(timeoutMs, firstAttemptMs), timerFired);

    const pollGrant = (): TurnGrant | 'not granted' | undefined => {
      if (uplink.refusal !== undefined) throw uplink.refusal;
      const attempt = newAttempt();
      const outcome = outcomeOrThrow(attempt);
      if (outcome?.kind === 'held') return outcome.grant;
      if (outcome?.kind === 'refused') {
        const key = turnGrantedKey(this.#node, holder.record.turn);
        throw new FutureRejectedError(key, outcome.rejection, outcome.generation);
      }
      if (outcome?.kind === 'queued') this.#refuseIfHoldingUpBoot(holder);
      if (holder.isDone || firstAttemptTimeout.hasPassed) return 'not granted';
      // The program's own timeout does not interrupt the first attempt.
      const isFirstAttemptRunning = attempt === undefined && !this.#isOffline;
      return timeout.hasPassed && !isFirstAttemptRunning ? 'not granted' : undefined;
    };
    try {
      const result = await until([holder.changed, uplink.changed, timerFired], pollGrant, signal);
      return result === 'not granted' ? undefined : result;
    } finally {
      timeout.cancel();
      firstAttemptTimeout.cancel();
    }
  }

  /** Ends a wait that may be a deadlock, such as that of two booting nodes whose programs each want the turn that the other node holds. */
  #refuseIfHoldingUpBoot({ record: { turn }, startedAtMs }: Holder): void {
    if (this.#options.host.monotonicMs() - startedAtMs < bootTurnWaitMsMax) return;
    const held = [...this.#holders.values()].find(
      (other) => other.record.turn !== turn && other.isAwaitingEndOfBoot,
    );
    if (held === undefined) return;
    throw new FuturestoreError(
      'CIRCULAR_WAIT',
      `turn ${turn} was not granted within ${formatDuration(bootTurnWaitMsMax)}, and this wait may hold up the boot, until whose end ${this.#node} holds turn ${held.record.turn}: run the program again after the boot`,
    );
  }

  #waitingResponse({ lastAttempt, record: { turn } }: Holder): Acquired {
    const node = this.#node;
    const waiting = (why: string, awaited = turnGrantedKey(node, turn)): Acquired => ({
      state: 'waiting',
      awaited,
      why,
    });
    if (this.#isOffline) return waiting(this.#whyOffline());
    if (lastAttempt === undefined || 'error' in lastAttempt)
      return waiting('no majority of the servers has responded yet');
    // 'busy': other work on this node is using the turn, so the program waits for that work instead of a grant.
    if (lastAttempt.outcome.kind === 'busy')
      return waiting(whyBusy(node, lastAttempt.outcome.order), turnAtWorkKey(node, turn));
    return waiting(lastAttempt.why ?? `${node} is next`);
  }

  /** Starts a holder's loop. A `recovered` holder may already be in the store, and is exempt from the limit. */
  #startHolder(record: HolderRecord, origin: 'new' | 'recovered'): Holder {
    const { holdersMax, state } = this.#options;
    if (origin === 'new' && this.#holders.size >= holdersMax) {
      const message = `${this.#holders.size} programs hold or await turns, and the limit is ${holdersMax}: let some of them finish`;
      throw new FuturestoreError('TOO_MANY_REQUESTS', message);
    }
    const name = diskKeyOf(record);
    assert(!this.#holders.has(name), `${name} has two loops`);
    const holder = new Holder(record, this.#holderDependencies, { isLoaded: origin === 'recovered' });
    this.#holders.set(name, holder);
    const removeWhenDone = (): void => {
      assert(this.#holders.get(name) === holder, `${name} was replaced while its loop was running`);
      this.#holders.delete(name);
      state.remove(name);
    };
    void holder.run(removeWhenDone);
    return holder;
  }

  /** Changes the holder's record, in memory and on disk. */
  async #save(holder: Holder, change: Partial<HolderRecord>): Promise<void> {
    const { state } = this.#options;
    const record = { ...holder.record, ...change };
    // `#startHolder` writes nothing, so a holder that has just started may not be on disk yet.
    const hasJustStarted = holder.lastAttempt === undefined;
    const needsWrite = hasJustStarted || JSON.stringify(record) !== JSON.stringify(holder.record);
    holder.record = record;
    // A finished holder's record has been removed from disk, and must not reappear.
    if (holder.isDone) return;
    if (needsWrite) state.put(diskKeyOf(record), record);
    // A grant or an ending must be on disk before the response, even if an earlier, identical request started the write.
    if (needsWrite || record.grant !== undefined || record.ending !== undefined) await state.synced();
  }

  #principal(): string | undefined {
    return this.#options.uplink.connected?.principal;
  }

  /** This node's name, or the placeholder 'NODE' before the first connection. */
  get #node(): string {
    return nodeOf(this.#options.uplink.identity?.principal ?? 'NODE');
  }

  get #isOffline(): boolean {
    return this.#options.uplink.connected === undefined;
  }

  #whyOffline(): string {
    const { lastError } = this.#options.uplink;
    return `no server can be reached${lastError === undefined ? '' : `: ${lastError.message}`}`;
  }
}
