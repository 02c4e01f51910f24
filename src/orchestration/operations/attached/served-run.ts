/**
 * Serves the attached orders of a run that this process has started, until the run finishes.
 *
 * An attached order exchanges files, input or output with this process. To serve one is to open a stream to its node, and to run that
 * exchange with the step's `LocalEnd`, which supplies and receives the data.
 */
import { whenAborted } from '../../../lib/waiting/index.ts';
import { errorMessage } from '../../../lib/values/index.ts';
import { formatDuration, FuturestoreError, resolveTo } from '../../../protocol/index.ts';
import type { Future, Preconditions } from '../../../protocol/index.ts';
import {
  parseOrderKey,
  orderResultKey,
  ordersOfRunPattern,
  planResultKey,
  type ParsedOrderKey,
} from '../../../protocol/keys/index.ts';
import {
  attachStream,
  defaultBeginWithinMs,
  type OrderResult,
  type PlanView,
  type Step,
} from '../../plans/model/index.ts';
import { orderStateOf } from '../../plans/engine/index.ts';
import { readPlanResult, recordContentType, writeOrderResult } from '../../plans/records/index.ts';
import { Channel, disconnectedMsMax, StreamEnded } from '../../transfer/index.ts';
import type { OperationContext, StoreClient } from '../context.ts';
import type { RunAddress } from '../runs/followed-run.ts';
import { exchangeWithNode } from './local-end.ts';
import type { LocalEnd } from './local-end.ts';
import { OfflineNodes } from './offline-nodes.ts';

/** The most file transfers at a time. More would only share the same connection, and each needs its own buffer. */
const transfersAtOnce = 8;

export interface TransferProgress {
  readonly step: string;
  /** The sum over the step's nodes. A download's total grows as its nodes start. */
  readonly bytes: number;
  readonly totalBytes: number;
}

export type OrderEnding = Pick<OrderResult, 'outcome' | 'cause' | 'exitCode'>;

interface ServedStep {
  readonly localEnd: LocalEnd;
  readonly targets: ReadonlySet<string>;
  /** Whether this process times out an order whose node stays offline, without waiting for the orchestrator to do so. */
  readonly timesOutOfflineNodes: boolean;
  /** By node. */
  readonly progress: Map<string, Omit<TransferProgress, 'step'>>;
  /** How many of the step's orders are being served. */
  activeOrders: number;
}

interface ServedOrder {
  /** Aborted when the order finishes. */
  readonly orderFinished: AbortController;
  readonly cleanedUp: Promise<void>;
}

const newServedStep = ({ targets, beginWithinMs, turn }: Step, localEnd: LocalEnd): ServedStep => ({
  localEnd,
  targets: new Set(targets),
  // A step's own `begin_within` is respected. A step with a turn is left to the orchestrator too: only the orchestrator can record that a
  // node never started, which releases the turn.
  timesOutOfflineNodes: beginWithinMs === defaultBeginWithinMs && turn === undefined,
  progress: new Map(),
  activeOrders: 0,
});

const isTransferring = ({ localEnd, activeOrders }: ServedStep): boolean =>
  activeOrders > 0 && (localEnd.upload !== undefined || localEnd.download !== undefined);

const totalProgress = (name: string, { localEnd, targets, progress }: ServedStep): TransferProgress => {
  // The size of an upload is known even for the nodes that have not started.
  const nodesNotStarted = targets.size - progress.size;
  let totalBytes = nodesNotStarted * (localEnd.upload?.bytes ?? 0);
  let bytes = 0;
  for (const nodeProgress of progress.values()) {
    bytes += nodeProgress.bytes;
    totalBytes += nodeProgress.totalBytes;
  }
  return { step: name, bytes, totalBytes };
};

/** Sets the node's progress to 100%, whether or not its transfer has succeeded. */
const completeProgress = ({ localEnd, progress }: ServedStep, node: string): void => {
  const totalBytes = progress.get(node)?.totalBytes ?? localEnd.upload?.bytes ?? 0;
  progress.set(node, { bytes: totalBytes, totalBytes });
};

/** The ending to report if the run finishes before any order's result was seen. */
const fallbackEndingOf = (runResult: Future): OrderEnding => {
  const parsed = readPlanResult(runResult.value ?? new Uint8Array());
  const defaultCause = 'the run has finished';
  if (!parsed.ok) return { outcome: 'failed', cause: defaultCause };
  const { outcome, cause = defaultCause } = parsed.value;
  // If the run has succeeded, its order had a result, which must have been lost.
  return { outcome: outcome === 'ok' ? 'lost' : outcome, cause };
};

const offlineText = (node: string, ms: number): string =>
  `the relay of ${node} has been offline for ${formatDuration(ms)}`;

type Stream = Awaited<ReturnType<NonNullable<StoreClient['openStream']>>>;

const channelOver = (stream: Stream, signal: AbortSignal): Channel => {
  const chunks = stream[Symbol.asyncIterator]();
  let isFinished = false;
  stream.finished.then(
    () => (isFinished = true),
    () => undefined,
  );
  return new Channel({
    read: async () => {
      const next = await chunks.next();
      return next.done === true ? undefined : next.value.bytes;
    },
    write: async (bytes) => {
      signal.throwIfAborted();
      // The stream would discard the rest of a file silently.
      if (isFinished) throw new StreamEnded('the node has closed the stream');
      await stream.write(bytes);
    },
  });
};

export class ServedRun {
  /** Resolves when the run has finished or `stop` was called, and nothing is open any more. Never rejects. */
  readonly done: Promise<void>;
  /** For a run with one order: how it ended. Rejects if the run cannot be followed. */
  readonly firstOrderEnding: Promise<OrderEnding>;
  readonly #context: OperationContext;
  readonly #steps = new Map<string, ServedStep>();
  readonly #stopping = new AbortController();
  /** The orders served so far, by key. */
  readonly #orders = new Map<string, ServedOrder>();
  /** Calls back when the node of a watched order has been offline for too long. */
  readonly #offlineWatch: OfflineNodes;
  readonly #slotWaiters: (() => void)[] = [];
  #freeSlots = transfersAtOnce;
  /** Resolves `firstOrderEnding`, so only the first call has an effect. */
  #reportEnding: (ending: OrderEnding) => void = () => undefined;
  #rejectFirstOrderEnding: (error: unknown) => void = () => undefined;

  /** `ends` has the local end of each attached step, by the step's name. The other steps are ignored. */
  constructor(
    context: OperationContext,
    address: RunAddress,
    steps: readonly Step[],
    ends: ReadonlyMap<string, LocalEnd>,
  ) {
    this.#context = context;
    this.#offlineWatch = new OfflineNodes(context);
    void this.#offlineWatch.run(this.#stopping.signal);
    for (const step of steps) {
      const localEnd = ends.get(step.name);
      if (localEnd !== undefined) this.#steps.set(step.name, newServedStep(step, localEnd));
    }
    this.firstOrderEnding = new Promise((resolve, reject) => {
      this.#reportEnding = resolve;
      this.#rejectFirstOrderEnding = reject;
    });
    // Avoids an unhandled rejection if the caller does not use this promise.
    this.firstOrderEnding.catch(() => undefined);
    this.done = this.#follow(address)
      .catch(this.#rejectFirstOrderEnding)
      .then(async () => {
        this.#stopping.abort();
        for (const { orderFinished } of this.#orders.values()) orderFinished.abort();
        await Promise.all([...this.#orders.values()].map(({ cleanedUp }) => cleanedUp));
      });
  }

  /** The progress of each step that is transferring files now. */
  get progress(): readonly TransferProgress[] {
    return [...this.#steps]
      .filter(([, step]) => isTransferring(step))
      .map(([name, step]) => totalProgress(name, step));
  }

  /** False once all attached steps have finished: the rest of the run can do without this process. */
  isNeededBy(view: PlanView | undefined): boolean {
    const statuses = new Map(view?.steps.map(({ name, status }) => [name, status]));
    return [...this.#steps.keys()].some((name) => {
      const status = statuses.get(name) ?? 'waiting';
      return status === 'waiting' || status === 'working';
    });
  }

  /** Stops serving, without cancelling the run. Its attached orders fail when their nodes notice that this process is gone. */
  stop(): Promise<void> {
    this.#stopping.abort();
    return this.done;
  }

  /** Follows the run's orders and their results, until the run has finished. */
  async #follow({ plan, run }: RunAddress): Promise<void> {
    const runResultKey = planResultKey(plan, run);
    const patterns = [ordersOfRunPattern(run), runResultKey];
    const { signal } = this.#stopping;
    let isCaughtUp = false;
    let runResult: Future | undefined;
    for await (const event of this.#context.client.subscribe(patterns, { from: 'present', signal })) {
      if (event.kind === 'reset') isCaughtUp = false;
      else if (event.kind === 'caught_up') isCaughtUp = true;
      else if (event.kind === 'future') {
        const { future } = event;
        const parsedKey = parseOrderKey(future.key);
        if (parsedKey?.kind === 'order') this.#timeOutIfNodeStaysOffline(parsedKey);
        else if (parsedKey?.kind === 'order_result') this.#onOrderResult(parsedKey, future);
        else if (future.key === runResultKey && future.state !== 'pending') runResult = future;
      }
      // Until the subscription has caught up, an order's result can still arrive after the run's.
      if (isCaughtUp && runResult !== undefined) return this.#reportEnding(fallbackEndingOf(runResult));
    }
    throw new FuturestoreError('CONNECTION_CLOSED', `the client was closed before run ${run} finished`);
  }

  #onOrderResult(parsedKey: ParsedOrderKey, future: Future): void {
    const { kind, result } = orderStateOf(future);
    if (result === undefined) return this.#startServing(parsedKey);
    this.#orders.get(parsedKey.order)?.orderFinished.abort();
    this.#offlineWatch.forget(parsedKey.order);
    // An order that was withdrawn before it started is issued again, so this is not the end.
    if (kind !== 'withdrawn') this.#reportEnding(result);
  }

  /** Anyone who may give orders can add one to this run, but only the step's own targets are served. */
  #stepOf(node: string, name: string): ServedStep | undefined {
    // An order's name is `STEP.NUMBER`.
    const step = this.#steps.get(name.replace(/\.\d+$/, ''));
    return step?.targets.has(node) === true ? step : undefined;
  }

  #timeOutIfNodeStaysOffline({ order, node, name }: ParsedOrderKey): void {
    const step = this.#stepOf(node, name);
    if (step === undefined || !step.timesOutOfflineNodes || this.#orders.has(order)) return;
    const { offlineMsMax = disconnectedMsMax } = step.localEnd;
    const cause = `${offlineText(node, offlineMsMax)}, so the order did not start: see futurestore nodes`;
    const onOffline = () => this.#endOrder(order, { outcome: 'timed_out', cause }, { ifAbsent: true });
    this.#offlineWatch.watch(order, { node, offlineMsMax, onOffline });
  }

  #startServing({ order, node, name }: ParsedOrderKey): void {
    const step = this.#stepOf(node, name);
    if (step === undefined || this.#orders.has(order)) return;
    const cause = `${offlineText(node, disconnectedMsMax)}, and the order may have run: see futurestore nodes`;
    const onOffline = () => this.#endOrder(order, { outcome: 'failed', cause });
    this.#offlineWatch.watch(order, { node, offlineMsMax: disconnectedMsMax, onOffline });
    const orderFinished = new AbortController();
    const cleanedUp = this.#serve(order, node, step, orderFinished);
    this.#orders.set(order, { orderFinished, cleanedUp });
  }

  /** Opens the order's stream and runs the exchange. A local error fails the order. Cleans up once the order has a result. */
  async #serve(order: string, node: string, step: ServedStep, orderFinished: AbortController): Promise<void> {
    const { signal } = orderFinished;
    let failureWrite: Promise<void> | undefined;
    const fail = (reason: unknown): void => {
      if (signal.aborted || failureWrite !== undefined) return;
      // If the node has closed the stream, the node writes the result.
      if (reason instanceof StreamEnded) return;
      const ending: OrderEnding = { outcome: 'failed', cause: errorMessage(reason) };
      failureWrite = this.#endOrder(order, ending).finally(() => orderFinished.abort());
    };
    let slotRequest: Promise<void> | undefined;
    const waitForTransferSlot = async (): Promise<void> => {
      slotRequest ??= this.#acquireSlot();
      await Promise.race([slotRequest, whenAborted(signal)]);
      signal.throwIfAborted();
    };

    let stream: Stream | undefined;
    step.activeOrders += 1;
    try {
      const request = { order, kind: attachStream, isPrivate: true, timeoutMs: disconnectedMsMax, signal };
      stream = await this.#context.client.openStream?.(request);
      if (stream === undefined) throw new FuturestoreError('INVALID_ARGUMENT', 'this client has no streams');
      stream.finished.catch(fail);
      await exchangeWithNode(step.localEnd, {
        node,
        channel: channelOver(stream, signal),
        waitForTransferSlot,
        reportProgress: (bytes, totalBytes) => step.progress.set(node, { bytes, totalBytes }),
        fail,
      });
    } catch (error) {
      fail(error);
    }

    // The stream must stay open until the order has a result.
    await whenAborted(signal);
    stream?.close();
    // A request that is still queued releases its slot as soon as it gets one.
    void slotRequest?.then(() => this.#releaseSlot());
    completeProgress(step, node);
    step.activeOrders -= 1;
    await failureWrite;
  }

  /** Writes the order's result, which makes the node stop the work. If the node has already written a result, that one is kept. */
  async #endOrder(order: string, ending: OrderEnding, preconditions: Preconditions = {}): Promise<void> {
    const { client, timeoutMs } = this.#context;
    const value = writeOrderResult({ ...ending, runs: [] });
    const operation = resolveTo(orderResultKey(order), value, {
      contentType: recordContentType,
      preconditions,
    });
    // If this write fails, the node fails the order itself when it notices that this process is gone.
    await client.batch([operation], { timeoutMs }).catch(() => undefined);
  }

  #acquireSlot(): Promise<void> {
    if (this.#freeSlots === 0) return new Promise((resolve) => this.#slotWaiters.push(resolve));
    this.#freeSlots -= 1;
    return Promise.resolve();
  }

  #releaseSlot(): void {
    const next = this.#slotWaiters.shift();
    if (next === undefined) this.#freeSlots += 1;
    else next();
  }
}
