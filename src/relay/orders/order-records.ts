/**
 * The relay's on-disk record of each accepted order, which ensures that no order is executed twice or forgotten.
 *
 * It also records used signatures and the latest versions of signed plans, against replay.
 */
import { strict as assert } from 'node:assert';
import type { OrderResult, PackageFacts } from '../../orchestration/plans/model/index.ts';
import type { PlanVersion } from '../../orchestration/work/index.ts';
import { Notifier } from '../notifier.ts';
import type { StateDirectory } from '../state-directory.ts';

/** An order's phases, in sequence. `revision` is the revision of its pending result future. */
export type OrderRecord =
  /** The relay has claimed the order by declaring its result future, or is doing so. Nothing has been executed. */
  | { readonly phase: 'claimed' }
  /** A process is executing the order in `directory`, or is about to. */
  | {
      readonly phase: 'begun';
      readonly revision: number;
      readonly directory: string;
      readonly bootId: string;
      /** Set for a reboot: the cluster time at which it started. */
      readonly rebootsSinceMs?: number;
      /** The node has a copy of the files that were sent with the order. */
      readonly keepsSent?: true;
    }
  /** Instead of `begun`, for an order that restarts the relay itself. */
  | {
      readonly phase: 'restarting';
      readonly revision: number;
      /** Identifies the relay process that exited for the restart. */
      readonly start: string;
      /** The version to run next. */
      readonly update?: PackageFacts;
    }
  /** The order has finished, but the store may not have its result yet. */
  | { readonly phase: 'ended'; readonly revision: number; readonly result: OrderResult }
  /** The store has the result. */
  | { readonly phase: 'done' };

interface StoredOrder {
  readonly record: OrderRecord;
  /** The order's start deadline, in cluster time. After it, a finished order can be forgotten. */
  readonly beginByMs: number;
  /** The public key of the client that sent the order. It identifies that client when it opens a stream to the node. */
  readonly callerKey?: string;
  /** The order runs in parallel with others. */
  readonly isParallel?: true;
}

const orderPrefix = 'order/';
const signedPrefix = 'signed/';
const planPrefix = 'plan/';

/** The checks that keep an order from being executed twice. `from` is undefined for a new record. */
const assertPhaseChange = (
  order: string,
  from: OrderRecord['phase'] | undefined,
  to: OrderRecord['phase'],
): void => {
  if (to === 'begun' || to === 'restarting')
    assert(from === 'claimed', `${order} would start, but its record is ${from}`);
  if (to === 'claimed')
    assert(from === undefined || from === 'claimed', `${order} would be claimed, but its record is ${from}`);
};

/** Each `order` argument is the order's key in the store. Changes are on disk once `synced` resolves. */
export class OrderRecords {
  /** Notifies when a record is set. */
  readonly changed = new Notifier();
  readonly #stateDirectory: StateDirectory;
  readonly #orders = new Map<string, StoredOrder>();
  /** The ids of signed work that was carried out, and until when their signatures are valid. */
  readonly #usedSignatures = new Map<string, number>();
  /** By name: the latest version of each signed plan that this node has accepted. */
  readonly #plans = new Map<string, PlanVersion>();

  readonly #callerKeyInStore: (order: string) => string | undefined;

  /** `callerKeyInStore`: the caller key of an order, as the store shows it. */
  constructor(state: StateDirectory, callerKeyInStore: (order: string) => string | undefined) {
    this.#callerKeyInStore = callerKeyInStore;
    this.#stateDirectory = state;
  }

  async load(): Promise<void> {
    for await (const [order, stored] of this.#stateDirectory.readAll(orderPrefix))
      this.#orders.set(order, stored as StoredOrder);
    for await (const [id, untilMs] of this.#stateDirectory.readAll(signedPrefix))
      this.#usedSignatures.set(id, untilMs as number);
    for await (const [plan, version] of this.#stateDirectory.readAll(planPrefix))
      this.#plans.set(plan, version as PlanVersion);
  }

  get(order: string): OrderRecord | undefined {
    return this.#orders.get(order)?.record;
  }

  beginByMs(order: string): number {
    return this.#orders.get(order)?.beginByMs ?? 0;
  }

  /** Replaces the caller key that came from the store. For signed work, only the key in the signature is valid. */
  setCallerKey(order: string, callerKey: string | undefined): void {
    const stored = this.#orders.get(order);
    if (stored === undefined) return;
    const { callerKey: _, ...rest } = stored;
    this.#save(order, callerKey === undefined ? rest : { ...rest, callerKey });
  }

  /** The caller key that the order had when it was claimed. */
  callerKey(order: string): string | undefined {
    return this.#orders.get(order)?.callerKey;
  }

  isParallel(order: string): boolean {
    return this.#orders.get(order)?.isParallel === true;
  }

  /** The records that are not `done`. */
  get unfinished(): readonly (readonly [order: string, record: OrderRecord])[] {
    return [...this.#orders]
      .filter(([, { record }]) => record.phase !== 'done')
      .map(([order, { record }]) => [order, record] as const);
  }

  /** `beginByMs` and `isParallel` are needed for a new record only. */
  set(
    order: string,
    record: OrderRecord,
    beginByMs = this.beginByMs(order),
    isParallel = this.isParallel(order),
  ): void {
    const previous = this.#orders.get(order);
    assertPhaseChange(order, previous?.record.phase, record.phase);
    const callerKey = previous === undefined ? this.#callerKeyInStore(order) : previous.callerKey;
    this.#save(order, {
      record,
      beginByMs,
      ...(callerKey !== undefined && { callerKey }),
      ...(isParallel && { isParallel }),
    });
    this.changed.notify();
  }

  #save(order: string, stored: StoredOrder): void {
    this.#orders.set(order, stored);
    this.#stateDirectory.put(orderPrefix + order, stored);
  }

  forget(order: string): void {
    this.#orders.delete(order);
    this.#stateDirectory.remove(orderPrefix + order);
  }

  isSignatureUsed(signedId: string): boolean {
    return this.#usedSignatures.has(signedId);
  }

  markSignatureUsed(signedId: string, untilMs: number): void {
    this.#usedSignatures.set(signedId, untilMs);
    this.#stateDirectory.put(signedPrefix + signedId, untilMs);
  }

  latestVersionOf(plan: string): PlanVersion | undefined {
    return this.#plans.get(plan);
  }

  /** Has no effect if a later version is known. */
  recordPlanVersion(version: PlanVersion): void {
    if (version.signedAtMs <= (this.#plans.get(version.plan)?.signedAtMs ?? -1)) return;
    this.#plans.set(version.plan, version);
    this.#stateDirectory.put(planPrefix + version.plan, version);
  }

  synced(): Promise<void> {
    return this.#stateDirectory.synced();
  }

  /** Forgets expired signatures, and finished orders that are past their start deadline and no longer in the store. */
  prune(nowMs: number, isInStore: (order: string) => boolean): void {
    for (const [order, { record, beginByMs }] of this.#orders)
      if (record.phase === 'done' && beginByMs < nowMs && !isInStore(order)) this.forget(order);
    for (const [id, untilMs] of this.#usedSignatures)
      if (untilMs < nowMs) {
        this.#usedSignatures.delete(id);
        this.#stateDirectory.remove(signedPrefix + id);
      }
  }
}
