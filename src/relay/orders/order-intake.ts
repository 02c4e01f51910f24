/**
 * Processes this node's orders: checks each one, and either refuses it, or claims and executes it. To claim an order is to declare its
 * result future. Orders wait in a queue and run one at a time, oldest first. Those marked as parallel run beside that queue.
 *
 * An order runs at most once. Its record is written to disk before its result is declared, and again before its process starts. A relay
 * that was killed can therefore resume the order (`order-recovery.ts`). The store also records the start (`order-start.ts`).
 *
 * `relay.seen` has the orders as the store shows them, and `relay.records` has their records on disk.
 */
import { withAnySignal } from '../../lib/signals/index.ts';
import {
  isAutoRerunOrder,
  callerKeyOfSignature,
  isParallel,
  isProgram,
  jsonText,
  sandboxProblem,
  withdrawnResult,
  type Order,
  type OrderResult,
  type RefusalCode,
} from '../../orchestration/plans/model/index.ts';
import { readSignedWork } from '../../orchestration/plans/records/index.ts';
import { until } from '../notifier.ts';
import { puppetBusyCause, isLocked } from './catalog-lock.ts';
import { ClaimedOrders } from './claimed-orders.ts';
import { checkOrder } from './order-check.ts';
import type { AllowedWork } from './order-check.ts';
import type { OrderServices } from './order-parts.ts';
import { OrderRecovery } from './order-recovery.ts';
import type { OrderGroup } from './order-start.ts';
import { sandboxedKinds } from './sandbox.ts';
import type { SeenOrder } from './seen-orders.ts';
import { defaultParallelMax } from './settings.ts';
import { withShortCause } from './task.ts';

const pollMs = 100;
const retryMs = 5_000;
const refusalMarginMs = 5_000;
/** The time limit for Puppet to print its settings, which usually takes a second. */
const settingsWithinMs = 60_000;

type Lane = 'queue' | 'parallel';

export class OrderIntake {
  readonly #relay: OrderServices;
  readonly #claimed: ClaimedOrders;
  readonly #recovery: OrderRecovery;
  /** The parallel orders that are in progress, by key. */
  readonly #parallel = new Map<string, Promise<void>>();
  /** While this is set, no parallel order starts. */
  #isRebooting = false;

  constructor(relay: OrderServices) {
    this.#relay = relay;
    this.#claimed = new ClaimedOrders(relay);
    this.#recovery = new OrderRecovery(relay, this.#claimed, (seen) => this.#process(seen));
  }

  /** Processes the queue. Never resolves: it rejects on an error, and when the relay stops. */
  async processQueue(): Promise<void> {
    await this.#recovery.resumeQueue();
    // A reboot that held up parallel orders may have finished.
    this.#relay.changed.notify();
    for (;;) {
      const next = await until(
        [this.#relay.changed],
        () => this.#unclaimed('queue')[0],
        this.#relay.stopping,
      );
      await this.#process(next);
    }
  }

  /** Like `processQueue`, for parallel orders. */
  async processParallelOrders(): Promise<void> {
    const { changed, stopping, logger, host } = this.#relay;
    this.#recovery.removeUnrecordedDirectories();
    try {
      for (;;) {
        const { key, work } = await until([changed], () => this.#nextParallel(), stopping);
        // The order keeps its slot during the pause. After its release, `#nextParallel` returns it again.
        const pauseAfterError = async (reason: unknown): Promise<void> => {
          if (!stopping.aborted)
            logger.warn({ err: reason, order: key }, 'failed to process an order; retrying');
          await host.sleep(retryMs, stopping).catch(() => undefined);
        };
        const release = (): void => {
          this.#parallel.delete(key);
          changed.notify();
        };
        this.#parallel.set(key, work().catch(pauseAfterError).finally(release));
      }
    } finally {
      await Promise.all(this.#parallel.values());
    }
  }

  /** The next parallel order to resume or start. A new one must wait during a reboot, and while the limit is reached. */
  #nextParallel(): { readonly key: string; readonly work: () => Promise<void> } | undefined {
    const { records, settings } = this.#relay;
    const { unfinished } = records;
    const toResume = unfinished.find(([key]) => records.isParallel(key) && !this.#parallel.has(key));
    if (toResume !== undefined) {
      const [key, record] = toResume;
      return { key, work: () => this.#recovery.resumeParallel(key, record) };
    }
    const hasUnfinishedReboot = unfinished.some(([, record]) => 'rebootsSinceMs' in record);
    if (
      this.#isRebooting ||
      hasUnfinishedReboot ||
      this.#parallel.size >= (settings?.parallelMax ?? defaultParallelMax)
    )
      return undefined;
    const next = this.#unclaimed('parallel').find(({ key }) => !this.#parallel.has(key));
    return next && { key: next.key, work: () => this.#process(next) };
  }

  #laneOf(order: SeenOrder['order']): Lane {
    // An order that cannot be parsed is represented by its error message.
    if (typeof order === 'string') return 'queue';
    const allowsParallelOrders = this.#relay.settings?.parallelMax !== 0;
    return allowsParallelOrders && isParallel(order.work) ? 'parallel' : 'queue';
  }

  /** The lane's unclaimed orders, oldest first. */
  #unclaimed(lane: Lane): readonly SeenOrder[] {
    return this.#relay.seen.open.filter(
      ({ key, order }) => this.#relay.records.get(key) === undefined && this.#laneOf(order) === lane,
    );
  }

  /** Checks the order, and refuses or executes it. */
  async #process(seen: SeenOrder): Promise<void> {
    const { key, order, windowEndMs } = seen;
    const signal = this.#relay.stopping;
    const clusterMs = await this.#relay.uplink.client.clock({ signal });
    this.#pruneRecords(clusterMs);
    if (typeof order === 'string') {
      await this.#refuse(key, 'failed', `${this.#relay.node()} cannot read the order: ${order}`);
      return;
    }
    const lateResult = this.#resultIfTooLate(order, windowEndMs, clusterMs);
    if (lateResult !== undefined) {
      await this.#refuse(key, lateResult.outcome, lateResult.cause ?? '');
      return;
    }
    // Either clock could be wrong, so signatures expire by the later one.
    const nowMs = Math.max(clusterMs, this.#relay.host.wallMs());
    // If the profile demands a signature for this kind of work, a signed plan can supply it. The order must then match the plan's step.
    const signedStep =
      this.#relay.settings?.signed?.includes(order.work.kind) === true ? order.signedPlan : undefined;
    if (signedStep !== undefined) {
      const { signedStepRefusal } = await import('./signed-plans.ts');
      const refusal = await signedStepRefusal(this.#relay, order, signedStep, nowMs);
      if (refusal !== undefined) {
        await this.#refuse(key, 'failed', refusal, 'not_allowed');
        return;
      }
    }
    const allowed = checkOrder(order, {
      isSignedStep: signedStep !== undefined,
      settings: this.#relay.settings,
      stateDirectoryProblem: this.#relay.stateDirectoryProblem,
      ownNames: this.#relay.ownNames,
      node: this.#relay.node(),
      nowMs,
      isUsed: (signature) => this.#relay.records.isSignatureUsed(signature),
    });
    // A string is the reason why the order is not allowed.
    if (typeof allowed === 'string') {
      const code = this.#relay.stateDirectoryProblem === undefined ? 'not_allowed' : 'insecure_state';
      await this.#refuse(key, 'failed', allowed, code);
      return;
    }
    if (sandboxedKinds(this.#relay).includes(order.work.kind)) {
      await this.#refuse(key, 'failed', sandboxProblem(this.#relay.node(), [order.work.kind]), 'sandboxed');
      return;
    }
    const isRealReboot = order.work.kind === 'reboot' && !order.noop;
    if (!isRealReboot) return this.#start(seen, order, allowed, clusterMs);
    // A real reboot waits for all other work, and holds back new parallel orders.
    this.#isRebooting = true;
    try {
      const waitOutcome = await this.#waitUntilIdle(key, order, clusterMs);
      // A cancelled order needs no refusal, because `#start` does not execute it.
      if (waitOutcome !== 'refused') await this.#start(seen, order, allowed, clusterMs);
    } finally {
      this.#isRebooting = false;
      this.#relay.changed.notify();
    }
  }

  #pruneRecords(clusterMs: number): void {
    const { records, seen, host } = this.#relay;
    // Either clock could be wrong, so records are pruned by the earlier one.
    records.prune(Math.min(clusterMs, host.wallMs()), (key) => seen.has(key));
  }

  /** Claims the order and executes it, unless it was cancelled or has missed its deadline. */
  async #start(
    { key, windowEndMs }: SeenOrder,
    order: Order,
    allowed: AllowedWork,
    clusterMs: number,
  ): Promise<void> {
    const signal = this.#relay.stopping;
    // Launch the order's process early: Node.js needs about as long to start as the servers need to record the claim and the start.
    const discardUnusedRunner = isProgram(order) ? this.#relay.runners.prepare?.() : undefined;
    try {
      const group = await this.#claim(key, order, windowEndMs, clusterMs);
      if (group.size === 0) return;
      // Check the deadline again, because the claim may have taken long.
      const missed = this.#resultIfTooLate(
        order,
        windowEndMs,
        await this.#relay.uplink.client.clock({ signal }),
      );
      if (missed === undefined) await this.#claimed.execute(group, order, allowed, windowEndMs);
      else await this.#claimed.finish(group, missed);
    } finally {
      discardUnusedRunner?.();
    }
  }

  /** The result of an order whose start deadline (`beginByMs`) has passed, or undefined. */
  #resultIfTooLate(
    { beginByMs }: Order,
    windowEndMs: number | undefined,
    clusterMs: number,
  ): OrderResult | undefined {
    if (clusterMs <= beginByMs) return undefined;
    // A run's maintenance window caps the deadline at the window's last millisecond. A node that misses the window has not failed: the
    // run skips it, and can be resumed.
    const hasMissedWindow = beginByMs + 1 === windowEndMs;
    if (hasMissedWindow) return withdrawnResult;
    const cause = `${this.#relay.node()} did not receive the order until after its start deadline, ${new Date(beginByMs).toISOString()}`;
    return { outcome: 'timed_out', cause, runs: [] };
  }

  /**
   * Before a reboot, waits for a Puppet run and parallel orders to finish. This precedes the order's start, because its timeout only
   * allows for the reboot itself. Refuses the order if the wait takes too long.
   */
  async #waitUntilIdle(
    key: string,
    { beginByMs }: Order,
    clusterMs: number,
  ): Promise<'idle' | 'cancelled' | 'refused'> {
    const signal = this.#relay.stopping;
    // Give up early enough for the refusal to arrive before the order is reported as not started.
    const giveUpAtMs = this.#relay.host.monotonicMs() + beginByMs - clusterMs - refusalMarginMs;
    const timeout = new AbortController();
    const cancelTimeout = this.#relay.host.after(settingsWithinMs, () => timeout.abort());
    const puppetSettings = await withAnySignal([signal, timeout.signal], (either) =>
      this.#relay.puppet.settings(either),
    ).finally(cancelTimeout);
    const isPuppetRunning = (): boolean =>
      puppetSettings !== undefined && isLocked(puppetSettings.agent_catalog_run_lockfile);
    while (this.#parallel.size > 0 || isPuppetRunning()) {
      if (!this.#relay.seen.isWanted(key)) return 'cancelled';
      if (this.#relay.host.monotonicMs() > giveUpAtMs) {
        const why = this.#parallel.size > 0 ? 'parallel orders are still running' : puppetBusyCause;
        await this.#refuse(key, 'timed_out', `${this.#relay.node()} was not restarted: ${why}`);
        return 'refused';
      }
      await this.#relay.host.sleep(pollMs, signal);
    }
    return 'idle';
  }

  async #refuse(
    key: string,
    outcome: OrderResult['outcome'],
    why: string,
    refusal?: RefusalCode,
  ): Promise<void> {
    const { cause } = withShortCause({ cause: why });
    this.#relay.logger.warn({ order: key, cause }, 'order refused');
    await this.#relay.results.refuse(key, { outcome, cause, ...(refusal && { refusal }), runs: [] });
    this.#relay.records.set(key, { phase: 'done' });
  }

  /**
   * The keys of the identical orders at the head of the queue, which can share this order's execution. An identical order further back
   * must wait, because the order in between may undo this one.
   */
  #identicalOrderKeys(order: Order, windowEndMs: number | undefined, clusterMs: number): readonly string[] {
    // Programs never share an execution, because they need not be idempotent.
    if (isProgram(order)) return [];
    const keys: string[] = [];
    for (const next of this.#unclaimed('queue')) {
      if (typeof next.order === 'string') break;
      const isIdentical = next.windowEndMs === windowEndMs && isSame(order, next.order);
      const isTooLate = next.order.beginByMs < clusterMs;
      if (!isIdentical || isTooLate) break;
      keys.push(next.key);
    }
    return keys;
  }

  /**
   * Claims the order together with the identical ones that follow it. Returns the revision of each one's pending result, by key. Orders
   * that were cancelled meanwhile are omitted.
   */
  async #claim(
    orderKey: string,
    order: Order,
    windowEndMs: number | undefined,
    clusterMs: number,
  ): Promise<OrderGroup> {
    const keys = new Set([orderKey, ...this.#identicalOrderKeys(order, windowEndMs, clusterMs)]);
    const claimedBefore = new Set([...keys].filter((key) => this.#relay.records.get(key) !== undefined));
    for (const key of keys)
      this.#relay.records.set(key, { phase: 'claimed' }, order.beginByMs, this.#parallel.has(key));
    // A record has the public key of the caller, who may read a task's sensitive result. That key normally comes from the store, but for a
    // signed task only the key in the signature is trusted.
    if (order.work.kind === 'task' && order.work.signed !== undefined) {
      const signed = readSignedWork(order.work.signed.text);
      this.#relay.records.setCallerKey(
        orderKey,
        signed.ok ? callerKeyOfSignature(signed.value.id) : undefined,
      );
    }
    await this.#relay.records.synced();
    const group: OrderGroup = new Map();
    for (const key of keys) {
      const revision = await this.#relay.results.declare(key, {
        isAgain: claimedBefore.has(key),
        // A reboot's result is not tied to the relay's session, which may expire while the machine is down.
        tied: order.work.kind !== 'reboot',
      });
      if (revision === undefined) this.#relay.records.set(key, { phase: 'done' });
      else group.set(key, revision);
    }
    return group;
  }
}

const isSame = (one: Order, other: Order): boolean =>
  isAutoRerunOrder(one) === isAutoRerunOrder(other) &&
  jsonText([one.work, one.noop, one.timeoutMs]) === jsonText([other.work, other.noop, other.timeoutMs]);
