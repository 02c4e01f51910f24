/** The current state of one run in the store, kept up to date by a subscription. */
import { anySignal } from '../../../lib/signals/index.ts';
import {
  nodeOfKey,
  ordersOfRunPattern,
  planResultKey,
  planRunKey,
  parsePlanOrOrderKey,
  turnPatterns,
  waitingRecordsPattern,
} from '../../../protocol/keys/index.ts';
import type { SubscriptionEvent } from '../context.ts';
import { FuturestoreError } from '../../../protocol/index.ts';
import type { Future } from '../../../protocol/index.ts';
import { readWaitingRecord } from '../../../protocol/waiting/index.ts';
import { planView, resultStateOf, RunRecords, type RunFacts } from '../../plans/engine/index.ts';
import type { PlanView } from '../../plans/model/index.ts';
import { placeText, TurnQueues } from '../../waits/index.ts';
import type { StoreClient } from '../context.ts';
import { ifAllowed, listedPages } from '../reads.ts';

export interface RunAddress {
  readonly plan: string;
  readonly run: string;
}

/** The patterns of all of the run's keys. */
export const patternsOfRun = ({ plan, run }: RunAddress): readonly string[] => [
  planRunKey(plan, run),
  `${planRunKey(plan, run)}/**`,
  ordersOfRunPattern(run),
];

/** The latest state of each key that a subscription has delivered. */
class Futures {
  readonly byKey = new Map<string, Future>();

  apply(event: SubscriptionEvent): void {
    if (event.kind === 'reset') this.clear();
    else if (event.kind === 'future') this.set(event.key, event.future);
    else if (event.kind === 'deleted') this.set(event.key, undefined);
  }

  clear(): void {
    this.byKey.clear();
  }

  set(key: string, future: Future | undefined): void {
    if (future === undefined) this.byKey.delete(key);
    else this.byKey.set(key, future);
  }
}

/** Parses each future once, since a run can have thousands of steps. The many futures of orders are only in `records`, and not in `byKey`. */
class RunFutures extends Futures {
  records = new RunRecords();

  override clear(): void {
    super.clear();
    this.records = new RunRecords();
  }

  override set(key: string, future: Future | undefined): void {
    const part = parsePlanOrOrderKey(key);
    if (part === undefined) return;
    if (!('order' in part)) super.set(key, future);
    this.records.set(part, future);
  }
}

/** Describes the first wait in a waiting record, the future in which a blocked Puppet run lists what it awaits. */
const waitText = ({ value }: Future): string | undefined => {
  const read = value === undefined ? undefined : readWaitingRecord(value);
  if (read?.ok !== true) return undefined;
  const [wait] = read.record.waits;
  if (wait === undefined) return undefined;
  const keys = wait.kind === 'sets' ? [...new Set(wait.sets.flat())] : [wait.pattern];
  const more = keys.length > 1 ? ` and ${keys.length - 1} more` : '';
  const text = `waiting for ${keys[0] ?? ''}${more}`;
  const place = placeText(wait);
  return place === undefined ? text : `${place} is ${text}`;
};

export class FollowedRun {
  readonly address: RunAddress;
  readonly #client: StoreClient;
  readonly #clusterTime: () => number;
  readonly #futures = new RunFutures();
  readonly #waitingRecords = new Futures();
  /** Who holds or waits for each turn, a permit that a step can require before a node starts. */
  #turns = new TurnQueues();
  /** Whether `#futures` has the run's complete current state. */
  #isCaughtUp = false;
  /** The number of events so far, so that a reader can detect changes. */
  changeCount = 0;

  /** `view` uses `clusterTime` to tell whether the run's maintenance window has closed. With the default, it never closes. */
  constructor(client: StoreClient, address: RunAddress, clusterTime = () => 0) {
    this.#client = client;
    this.#clusterTime = clusterTime;
    this.address = address;
  }

  /** The run's parsed records, whose `orders` change with the run. Undefined if the run is not in the store, or this version can't read it. */
  get liveFacts(): RunFacts | undefined {
    const { facts } = this.#futures.records;
    return facts && { ...facts, turns: this.#turns };
  }

  /** A copy of `liveFacts`, which keeps later changes from the caller. */
  get facts(): RunFacts | undefined {
    const facts = this.liveFacts;
    return facts && { ...facts, orders: new Map(facts.orders) };
  }

  /** Cluster time, once the run has ended. */
  get endedAtMs(): number | undefined {
    const result = this.#futures.byKey.get(planResultKey(this.address.plan, this.address.run));
    if (result === undefined || result.state === 'pending') return undefined;
    return this.#futures.records.facts?.endedAtMs ?? result.changedAtMs;
  }

  /** The status of the run's steps. Undefined until the current state is loaded, and if the run was deleted. */
  get view(): PlanView | undefined {
    const facts = this.#isCaughtUp ? this.liveFacts : undefined;
    return facts === undefined ? undefined : planView(facts, this.#clusterTime());
  }

  /** The present state is known, and the run is in the store without a result. */
  get isRunning(): boolean {
    return this.#isCaughtUp && this.endedAtMs === undefined && !this.#isDeleted();
  }

  /** The orders in progress. `sinceMs` is cluster time. */
  get runningOrders(): readonly { readonly order: string; readonly sinceMs: number }[] {
    const orders: { order: string; sinceMs: number }[] = [];
    for (const [order, stored] of this.#futures.records.orders) {
      const { begunAtMs } = resultStateOf(stored);
      if (begunAtMs !== undefined) orders.push({ order, sinceMs: begunAtMs });
    }
    return orders;
  }

  /** `order` is the order's key. Until the run's state is loaded, every order is assumed to be running. */
  isOrderRunning(order: string): boolean {
    if (!this.#isCaughtUp) return true;
    const stored = this.#futures.records.orders.get(order);
    return this.isRunning && stored?.revision !== undefined && resultStateOf(stored).result === undefined;
  }

  /** What blocked Puppet runs wait for, by node. */
  get waits(): ReadonlyMap<string, string> {
    const textByNode = new Map<string, string>();
    for (const [key, future] of this.#waitingRecords.byKey) {
      const text = waitText(future);
      if (text !== undefined) textByNode.set(nodeOfKey(key) ?? '', text);
    }
    return textByNode;
  }

  /** Reads the present state once. */
  async load(timeoutMs: number): Promise<void> {
    // Page by page, because the futures of all orders would be much larger than their records.
    const read = async (futures: Pick<Futures, 'set'>, pattern: string): Promise<void> => {
      for await (const page of listedPages(this.#client, pattern, { timeoutMs, values: true }))
        for (const future of page) futures.set(future.key, future);
    };
    await Promise.all([
      ...patternsOfRun(this.address).map((pattern) => ifAllowed(read(this.#futures, pattern))),
      ifAllowed(read(this.#waitingRecords, waitingRecordsPattern)),
    ]);
    const takesTurns = this.#futures.records.plan?.steps.some(({ turn }) => turn !== undefined) === true;
    if (takesTurns) for (const pattern of turnPatterns()) await ifAllowed(read(this.#turns, pattern));
    this.#isCaughtUp = true;
  }

  /** Returns when the run has finished, or is no longer there. `changed` is called after each change of the run itself. */
  async follow(signal: AbortSignal, changed?: () => void): Promise<void> {
    // After `load`, the subscription still has to catch up.
    this.#isCaughtUp = false;
    const stopWaitsAndTurns = new AbortController();
    const waitsAndTurns = this.#followWaitsAndTurns(anySignal([signal, stopWaitsAndTurns.signal]));
    try {
      const events = this.#client.subscribe(patternsOfRun(this.address), { from: 'present', signal });
      for await (const event of events) {
        this.#futures.apply(event);
        if (event.kind === 'reset') this.#isCaughtUp = false;
        if (event.kind === 'caught_up') this.#isCaughtUp = true;
        this.changeCount += 1;
        changed?.();
        if (this.#isCaughtUp && !this.isRunning) return;
      }
      // Closing the client ends its subscriptions without an error.
      throw new FuturestoreError(
        'CONNECTION_CLOSED',
        `the connection was closed before run ${this.address.run} finished`,
      );
    } finally {
      stopWaitsAndTurns.abort();
      await waitsAndTurns;
    }
  }

  #isDeleted(): boolean {
    const { plan, run } = this.address;
    return !this.#futures.byKey.has(planRunKey(plan, run));
  }

  /** Waits and turns only explain why the run is delayed, so the run can be followed without them. */
  #followWaitsAndTurns(signal: AbortSignal): Promise<unknown> {
    return Promise.all([
      this.#followIfPossible([waitingRecordsPattern], (event) => this.#waitingRecords.apply(event), signal),
      this.#followIfPossible(turnPatterns(), (event) => this.#applyTurnEvent(event), signal),
    ]);
  }

  #applyTurnEvent(event: SubscriptionEvent): void {
    if (event.kind === 'reset') this.#turns = new TurnQueues();
    else if (event.kind === 'future') this.#turns.set(event.key, event.future);
    else if (event.kind === 'deleted') this.#turns.set(event.key, undefined);
  }

  /** Returns without an error if the subscription is denied or closed. */
  async #followIfPossible(
    patterns: readonly string[],
    apply: (event: SubscriptionEvent) => void,
    signal: AbortSignal,
  ): Promise<void> {
    try {
      for await (const event of this.#client.subscribe(patterns, { from: 'present', signal })) {
        apply(event);
        this.changeCount += 1;
      }
    } catch (error) {
      if (!(error instanceof FuturestoreError)) throw error;
    }
  }
}
