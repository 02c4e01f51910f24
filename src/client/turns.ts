/**
 * Takes a turn for one program. A turn is a named permit that only a limited number of nodes can hold at once, like a semaphore.
 *
 * A node queues for the turn, and the orchestrator grants it. One of the node's programs, the holder, then uses it. After a failure the
 * node keeps the turn, and its next program can take it over.
 *
 * All of this state is in futures. The program has an intent (start, release, keep or leave), and the pure `turnStep` derives the next
 * write from that intent and the futures. The `port` gives access to the store and to timers.
 */
import { hasErrorCode } from '../protocol/index.ts';
import { turnGrantedKey } from '../protocol/keys/index.ts';
import { mayTakeOver, turnFailure, turnStep } from '../protocol/waiting/index.ts';
import type {
  IsRunning,
  LeftoverOrder,
  TurnEnding,
  TurnIntent,
  TurnOutcome,
  TurnProcesses,
  TurnProgram,
  TurnRequest,
} from '../protocol/waiting/index.ts';
import { FutureRejectedError } from './base/index.ts';
import {
  advanceTurn,
  isTransient,
  sequentialBatch,
  turnBusyMs,
  turnQueuedMs,
  turnRetryMs,
  type TurnPort,
} from './turn-port.ts';

export interface TurnOptions extends TurnRequest {
  /** The name of this client's principal, without its realm. */
  readonly node: string;
  /** The turn's name. */
  readonly turn: string;
  /** Identifies this holder, and must never be used again. Default: a random one. */
  readonly holder?: string;
  /** The processes that do the work. With `isRunning`, the node's next program waits for them, whatever becomes of this session. */
  readonly processes?: TurnProcesses;
  /** Whether an earlier holder's processes are still running. It returns undefined if this machine cannot tell. */
  readonly isRunning?: IsRunning;
  /** Lists the orders that are still running although no run waits for them. A kept turn is taken over only after they finish. */
  readonly leftoverOrders?: () => Promise<readonly LeftoverOrder[]>;
  /** 'busy': another program of the same node, or the leftover `order`, is using the turn. 'waiting': the node has joined the queue. */
  readonly onWait?: (why: 'busy' | 'waiting', order?: string) => void;
  /** A request has failed and will be repeated. */
  readonly onTrouble?: (error: Error) => void;
}

export interface Turn {
  /** The node already held the turn, because an earlier program was killed or has failed. */
  readonly isLeftOver: boolean;
  /** Releases the turn. */
  giveBack(): Promise<void>;
  /**
   * Keeps the turn after a failure, so that other nodes do not break in the same way. `reason` is visible to other users. With
   * `untilReboot`, no other program of the node takes the turn over before the machine has rebooted. With `untilBooted` too, the node's
   * relay releases the turn once that boot has finished.
   */
  keep(
    reason: string,
    options?: { readonly untilReboot?: boolean; readonly untilBooted?: boolean },
  ): Promise<void>;
  /** Call this if the work was never started. It releases the turn, unless `isLeftOver`. */
  leave(): Promise<void>;
}

/** Carries out a program's intents for one turn. */
interface TurnDriver {
  /** Reads the futures and writes the next step, repeatedly, until the program holds the turn, must wait, or is done with it. */
  readonly apply: (program: TurnProgram, intent: TurnIntent) => Promise<TurnOutcome>;
  readonly applyWithRetries: (program: TurnProgram, intent: TurnIntent) => Promise<TurnOutcome>;
  /** Pauses after a transient error, and rethrows any other. */
  readonly pauseOrThrow: (error: unknown) => Promise<void>;
}

const createDriver = (options: TurnOptions, port: TurnPort): TurnDriver => {
  const { isRunning = () => undefined, onTrouble } = options;
  const pauseOrThrow = async (error: unknown): Promise<void> => {
    if (!isTransient(error)) throw error;
    onTrouble?.(error);
    await port.pause(turnRetryMs);
  };
  const store = {
    get: port.get.bind(port),
    batch: port.batch?.bind(port) ?? sequentialBatch(port, pauseOrThrow),
  };
  const apply: TurnDriver['apply'] = (program, intent) =>
    advanceTurn(store, options, async (futures) => {
      const leftovers = mayTakeOver(futures, program, intent) ? await options.leftoverOrders?.() : [];
      return turnStep(futures, program, intent, isRunning, leftovers);
    });
  const applyWithRetries: TurnDriver['applyWithRetries'] = async (program, intent) => {
    for (;;) {
      try {
        return await apply(program, intent);
      } catch (error) {
        await pauseOrThrow(error);
      }
    }
  };
  return { apply, applyWithRetries, pauseOrThrow };
};

/** Waits for the turn, retrying transient errors. To abort the wait, the port throws a permanent error, such as CANCELLED. */
export const takeTurn = async (options: TurnOptions, port: TurnPort): Promise<Turn> => {
  const { holder = crypto.randomUUID(), processes } = options;
  const program: TurnProgram = { id: holder, request: options, processes };
  const driver = createDriver(options, port);
  try {
    const grant = await waitUntilHeld(options, port, driver, program);
    return {
      isLeftOver: grant === 'kept',
      giveBack: () => endTurn(driver, program, { kind: 'release' }),
      leave: () => endTurn(driver, program, { kind: 'leave' }),
      keep: (reason, { untilReboot = false, untilBooted } = {}) => {
        // To block the node's other programs until the reboot, this one stays the holder (`lingers`), and its processes count as running.
        const ending: TurnEnding = { kind: 'keep', rejection: turnFailure(reason), lingers: untilReboot };
        const markedProcesses =
          processes === undefined
            ? undefined
            : { ...processes, untilReboot, ...(untilReboot && untilBooted && { untilBooted }) };
        return endTurn(driver, { ...program, processes: markedProcesses }, ending);
      },
    };
  } catch (error) {
    // Leave the queue. If this fails too, the orchestrator cleans up when the session has ended.
    await driver.apply(program, { kind: 'leave' }).catch(() => undefined);
    throw error;
  }
};

const endTurn = async (driver: TurnDriver, program: TurnProgram, ending: TurnEnding): Promise<void> => {
  await driver.applyWithRetries(program, ending);
};

/** An await for one generation of the future that grants the turn. */
interface GrantWait {
  readonly generation: number;
  /** Also resolves when the future is rejected. */
  readonly settled: Promise<unknown>;
  /** Aborted once the await has finished or was cancelled. */
  readonly ended: AbortSignal;
  readonly cancel: () => void;
}

const startGrantWait = (port: TurnPort, key: string, generation: number): GrantWait => {
  const cancellation = new AbortController();
  const settled = port.settled(key, generation, cancellation.signal).catch((error: unknown) => {
    // The await also fails if the store has gone back. The next read then shows where the node is in the queue.
    if (!(error instanceof FutureRejectedError) && !hasErrorCode(error, 'PRECONDITION_FAILED')) throw error;
  });
  const cancel = (): void => cancellation.abort();
  // The abort is deferred, so that `settled` wins a race against a pause that `ended` interrupts.
  const signalEnd = (): void => queueMicrotask(cancel);
  settled.then(signalEnd, signalEnd);
  return { generation, settled, ended: cancellation.signal, cancel };
};

/** Returns how the node got the turn: 'new', 'kept' after an earlier failure, or 'shared' with a plan. */
const waitUntilHeld = async (
  { node, turn, onWait }: TurnOptions,
  port: TurnPort,
  driver: TurnDriver,
  program: TurnProgram,
): Promise<string> => {
  const key = turnGrantedKey(node, turn);
  let grantWait: GrantWait | undefined;
  try {
    for (;;) {
      const outcome = await driver.applyWithRetries(program, { kind: 'start' });
      if (outcome.kind === 'held') return outcome.grant;
      if (outcome.kind === 'refused')
        throw new FutureRejectedError(key, outcome.rejection, outcome.generation);
      // Another program or a leftover order of this node is using the turn. Poll until it has finished.
      if (outcome.kind !== 'queued') {
        onWait?.('busy', outcome.kind === 'busy' ? outcome.order : undefined);
        await port.pause(turnBusyMs);
        continue;
      }
      // Each time the node joins the queue, its grant future gets a new generation.
      const hasJustQueued: boolean = grantWait?.generation !== outcome.generation;
      if (hasJustQueued) onWait?.('waiting');
      // Reuse an await that is still open, because not every port can cancel one.
      if (grantWait === undefined || hasJustQueued || grantWait.ended.aborted) {
        grantWait?.cancel();
        grantWait = startGrantWait(port, key, outcome.generation);
      }
      // Wait for the grant, but also poll, because the node can lose its place in the queue without notice.
      const nextPoll = port.pause(turnQueuedMs, grantWait.ended);
      await Promise.race([grantWait.settled, nextPoll]).catch(driver.pauseOrThrow);
    }
  } finally {
    grantWait?.cancel();
  }
};
