/**
 * How `futurestore turn` acquires its turn: through the relay's POST /v1/turn, or by writing to the store itself.
 *
 * A turn is a named permit that only a few nodes can hold at once. A node holds it while it works. After a failure it "keeps" the turn
 * without working, so that no other node starts.
 */
import { randomUUID } from 'node:crypto';
import { isTransient, readNodeTurn, takeTurn, turnRetryMs, whyBusy, whyQueued } from '../../client/index.ts';
import type { TurnPort } from '../../client/index.ts';
import {
  leftoverOrders,
  LocalProcesses,
  ownPidNamespace,
  runningOrders,
  systemBoot,
  systemProcesses,
} from '../../orchestration/processes/index.ts';
import { formatDuration, FuturestoreError, limits } from '../../protocol/index.ts';
import { nodeOfKey, parseTurnKey } from '../../protocol/keys/index.ts';
import {
  bootTurnWaitMsMax,
  holderOf,
  turnExplainedWithinMs,
  turnStatus,
} from '../../protocol/waiting/index.ts';
import type { NodeTurn, TurnRequest } from '../../protocol/waiting/index.ts';
import type { CommandEnvironment, FuturesClient } from '../command/environment.ts';
import { socketVariable } from '../command/profile-places.ts';
import type { StoppedRelay } from './node-relay.ts';

export interface HeldTurn {
  /** The node had kept the turn from earlier work. */
  readonly isLeftOver: boolean;
  /** Releases the turn after successful work. Returns false if the relay holds it instead, because the machine is going down. */
  giveBack(): Promise<boolean>;
  /** Keeps the turn after a failure, so that other nodes wait. */
  keep(reason: string): Promise<void>;
  /** Withdraws without having started any work. */
  leave(): Promise<void>;
  /**
   * Lets the relay do what `untilReboot` does if the machine boots before this command has ended the turn. Returns false without a relay.
   */
  announceReboot(reason: string, needsCheck: boolean): Promise<boolean>;
  /**
   * Keeps the turn until the machine has rebooted, and with `needsCheck` until a check has succeeded. Returns true if the relay will then
   * release it, and false if a later command must.
   */
  untilReboot(reason: string, needsCheck: boolean): Promise<boolean>;
}

export interface TurnAccess {
  /** This node's state in the turn, such as 'free' or 'kept'. */
  status(): Promise<string>;
  acquire(): Promise<HeldTurn>;
}

export interface RetryContext {
  readonly environment: CommandEnvironment;
  /** `signal` aborts on an interruption or the command's timeout. Once the turn is held, it is replaced by one without a timeout. */
  readonly abortSource: { readonly signal: AbortSignal };
  /** A request has failed and will be repeated, unless this throws. */
  readonly onTransientError: (error: Error) => void;
}

export interface TurnContext extends RetryContext {
  readonly client: FuturesClient;
  readonly node: string;
  readonly turn: string;
  readonly request: TurnRequest;
  /** The processes that use the turn. They are recorded, so that others on the node can tell whether the work is still running. */
  readonly pids: readonly number[];
  /** Such a relay can still release the turn after a reboot. */
  readonly stoppedRelay: StoppedRelay | undefined;
  /** Called with the reason why the node is still waiting. */
  readonly onWaitReason: (why: string) => void;
}

const requestTimeoutMs = 30_000;
const explainIntervalMs = 10_000;
/** The timeout for the last requests after an interruption, which withdraw from the turn or keep it. */
const finalRequestMs = 5000;

const cancelled = (): FuturestoreError => new FuturestoreError('CANCELLED', 'the wait was interrupted');

/** Sleeps for `ms`, or until `waitFinished` is aborted. Throws CANCELLED if the context's signal is aborted. */
export const pause = async (
  { environment, abortSource }: RetryContext,
  ms: number,
  waitFinished?: AbortSignal,
): Promise<void> => {
  const signals = waitFinished === undefined ? [abortSource.signal] : [abortSource.signal, waitFinished];
  if (!signals.some(({ aborted }) => aborted))
    await new Promise<void>((resolve) => {
      const wake = (): void => {
        for (const signal of signals) signal.removeEventListener('abort', wake);
        resolve();
      };
      for (const signal of signals) signal.addEventListener('abort', wake);
      void environment.pause(ms).then(wake);
    });
  if (abortSource.signal.aborted) throw cancelled();
};

/** Retries a request for as long as it fails with a transient error. */
export const retryTransient = async <Answer>(
  context: RetryContext,
  ask: () => Promise<Answer>,
): Promise<Answer> => {
  for (;;) {
    try {
      return await ask();
    } catch (error) {
      if (!isTransient(error)) throw error;
      context.onTransientError(error);
      await pause(context, turnRetryMs);
    }
  }
};

export const turnAccess = (context: TurnContext): TurnAccess =>
  context.client.turn === undefined ? throughStore(context) : throughRelay(context);

interface RelayAnswer {
  readonly state: string;
  readonly why?: string;
  /** The key that the relay is waiting for. */
  readonly awaited?: string;
  /** 'kept' if the node still had the turn from earlier work. */
  readonly grant?: string;
  readonly rebooting?: boolean;
}

const throughRelay = (context: TurnContext): TurnAccess => {
  const { client, turn, request, pids, abortSource } = context;
  // Identifies this command in all its requests to the relay.
  const holder = randomUUID();
  const post = (body: object, signal?: AbortSignal): Promise<RelayAnswer> =>
    retryTransient(context, async () => {
      const options = { timeoutMs: requestTimeoutMs, ...(signal && { signal }) };
      // `turnAccess` has checked that the client has this method.
      return (await client.turn?.({ turn, ...body }, options)) as RelayAnswer;
    });
  const endTurn = async (action: 'release' | 'keep' | 'leave', fields: object = {}): Promise<void> => {
    await post({ action, holder, ...fields });
  };
  const heldTurn = ({ grant }: RelayAnswer): HeldTurn => ({
    isLeftOver: grant === 'kept',
    giveBack: async () => (await post({ action: 'release', holder })).rebooting !== true,
    keep: (reason) => endTurn('keep', { reason }),
    leave: () => endTurn('leave'),
    announceReboot: async (reason, needsCheck) => {
      await post({ action: 'reboot', holder, ...(needsCheck && { reason }) });
      return true;
    },
    untilReboot: async (reason, needsCheck) => {
      const willRelayRelease = !needsCheck;
      if (willRelayRelease) await endTurn('release', { after_reboot: true });
      else await endTurn('keep', { after_reboot: true, reason });
      return willRelayRelease;
    },
  });
  const withdrawAndRethrow = async (failure: unknown): Promise<never> => {
    // Withdraw explicitly, because the relay may just have acquired the turn, and would then keep it.
    await client
      .turn?.({ action: 'leave', turn, holder }, { timeoutMs: finalRequestMs })
      .catch(() => undefined);
    throw failure;
  };
  const acquireBody = {
    action: 'acquire',
    holder,
    at_most: request.atMost,
    what: request.what,
    pids,
    pid_namespace: ownPidNamespace(),
  };
  return {
    status: async () => (await post({ action: 'status' }, abortSource.signal)).state,
    acquire: async () => {
      // Long-poll until the turn is held. The first request returns at once.
      let isFirstPoll = true;
      for (;;) {
        const body = { ...acquireBody, timeout_ms: isFirstPoll ? 0 : explainIntervalMs };
        const answer = await post(body, abortSource.signal).catch(withdrawAndRethrow);
        if (answer.state === 'held') return heldTurn(answer);
        // Report at once that other work on this node is using the turn. Report other reasons only after a full poll.
        const isNodeBusy = parseTurnKey(answer.awaited ?? '')?.kind === 'at_work';
        if (isNodeBusy || !isFirstPoll) context.onWaitReason(answer.why ?? '');
        isFirstPoll = false;
      }
    },
  };
};

/** Writes the turn's futures from this process. Used without a relay. */
const throughStore = (context: TurnContext): TurnAccess => {
  const { node, turn, request, pids, onWaitReason, onTransientError } = context;
  const localProcesses = new LocalProcesses();
  const port = portOf(context);
  const acquire = async (): Promise<HeldTurn> => {
    const waitFinished = new AbortController();
    let isReporting = false;
    let isBusy = false;
    const waitBehindNode = busyWaiter(context, port);
    // `takeTurn` pauses right after it has reported 'busy'.
    const pauseInWait: TurnPort['pause'] = async (ms, signal) => {
      const wasBusy = isBusy;
      isBusy = false;
      await (wasBusy ? waitBehindNode(ms) : port.pause(ms, signal));
    };
    const onWait = (kind: 'busy' | 'waiting', order?: string): void => {
      // 'busy': other work on this node is using the turn. 'waiting': the node is queued behind other nodes.
      isBusy = kind === 'busy';
      if (isBusy) onWaitReason(whyBusy(node, order));
      else if (!isReporting) {
        isReporting = true;
        reportWaitReasons(context, port, waitFinished.signal).catch(() => undefined);
      }
    };
    const ordersOnNode = () => runningOrders().filter(({ order }) => nodeOfKey(order) === node);
    const options = {
      ...request,
      node,
      turn,
      processes: localProcesses.recordOfPids(pids),
      isRunning: localProcesses.isHolderRunning,
      // Orders that are still running although the store shows them as finished. The command may have to wait for them.
      leftoverOrders: () => leftoverOrders(ordersOnNode(), pids, port, systemProcesses),
    };
    const held = await takeTurn(
      { ...options, onWait, onTrouble: onTransientError },
      { ...port, pause: pauseInWait },
    ).finally(() => waitFinished.abort());
    return {
      ...held,
      giveBack: () => held.giveBack().then(() => true),
      announceReboot: () => Promise.resolve(false),
      untilReboot: async (reason, needsCheck) => {
        const untilBooted = context.stoppedRelay !== undefined && !needsCheck;
        await held.keep(reason, { untilReboot: true, untilBooted });
        // It is not certain that the relay will run after the boot.
        return false;
      },
    };
  };
  return {
    status: async () => {
      const view = await retryTransient(context, () => readNodeTurn(port, context));
      if (isHeldForBoot(view)) return 'free';
      const status = turnStatus(view, localProcesses.isHolderRunning);
      const isBooting = status === 'busy' && (await systemBoot().unfinishedState()) !== undefined;
      return isBooting ? turnStatus(view, localProcesses.isHolderRunning, 'free') : status;
    },
    acquire,
  };
};

/** Whether the node's relay holds the turn until the boot has finished. */
const isHeldForBoot = (view: NodeTurn): boolean =>
  view.atWork?.state === 'pending' && new LocalProcesses().awaitEndOfBoot(holderOf(view)?.processes);

/**
 * Returns the pause of a command that waits for other work on its node. Only the relay can let it work in a turn that is held for the boot.
 * So the command switches to a relay that has started meanwhile, and otherwise gives up, because it may hold up that boot.
 */
const busyWaiter = (context: TurnContext, port: TurnPort): ((ms: number) => Promise<void>) => {
  const { environment, turn, stoppedRelay } = context;
  let checkAtMs = environment.now() + bootTurnWaitMsMax;
  return async (ms) => {
    await port.pause(ms);
    await stoppedRelay?.switchIfBack();
    if (environment.now() < checkAtMs) return;
    checkAtMs = environment.now() + explainIntervalMs;
    if (!(await readNodeTurn(port, context).then(isHeldForBoot, () => false))) return;
    throw new FuturestoreError(
      'CIRCULAR_WAIT',
      `the relay holds turn ${turn} until the boot has finished, and this command has waited ${formatDuration(bootTurnWaitMsMax)} for that: run it through the relay, with ${socketVariable} and without --profile`,
    );
  };
};

/** Reports periodically why the node is still queued, until the wait has finished. */
const reportWaitReasons = async (
  context: TurnContext,
  port: TurnPort,
  waitFinished: AbortSignal,
): Promise<void> => {
  for (let waitedMs = explainIntervalMs; ; waitedMs += explainIntervalMs) {
    await pause(context, explainIntervalMs, waitFinished);
    if (waitFinished.aborted) return;
    const why = await whyQueued(port, context, waitedMs < turnExplainedWithinMs).catch(() => undefined);
    if (waitFinished.aborted) return;
    if (why !== undefined) context.onWaitReason(why);
  }
};

/** Adapts the client to the store operations that `takeTurn` needs. */
const portOf = (context: TurnContext): TurnPort => {
  const { client, abortSource } = context;
  const timeoutMs = (usualMs: number): number => (abortSource.signal.aborted ? finalRequestMs : usualMs);
  // A write that has timed out may still be applied, so writes get a very long timeout: the longest grace period of a session.
  const batch = (operations: Parameters<FuturesClient['batch']>[0]): ReturnType<FuturesClient['batch']> =>
    client.batch(operations, { timeoutMs: timeoutMs(limits.sessionGraceMsMax) });
  return {
    get: (key) => client.get(key, { timeoutMs: timeoutMs(requestTimeoutMs) }),
    batch,
    write: async (operation) => {
      const [result] = (await batch([operation])).results;
      if (result === undefined)
        throw new Error('the server answered a write without its result: please report this');
      return result;
    },
    settled: (key, leastGeneration, signal) =>
      client.await({ anyOf: [[key]] }, { leastGeneration, ...(signal && { signal }) }),
    pause: (ms, waitFinished) => pause(context, ms, waitFinished),
  };
};
