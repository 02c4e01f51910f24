/**
 * The dashboard normally has one subscription to all plan runs, and one to all orders. For a viewer who is denied those, this class
 * subscribes to the runs of each allowed plan, and to the orders of each run, because no pattern matches the orders of one plan.
 */
import type { Future } from '../../../client/index.ts';
import { resultStateOf } from '../../../orchestration/plans/engine/index.ts';
import { ordersOfRunPattern, planRunKey } from '../../../protocol/keys/index.ts';
import type { PlanRunFact } from './facts.ts';
import { FollowedKeys, type FollowedKeysOptions } from './followed-keys.ts';

/** How many runs load at once. There can be more runs than a connection may have subscriptions. */
const loadingMax = 16;

interface Options extends Omit<FollowedKeysOptions<Future>, 'patterns'> {
  /** The known runs by id. The subscriptions pass their futures to the inherited option `put`, which updates this map. */
  readonly runs: ReadonlyMap<string, PlanRunFact>;
  /** Whether the viewer is denied the subscription to all plan runs, or to all orders. */
  readonly isRestricted: (what: 'plan runs' | 'orders') => boolean;
}

interface Subscription {
  readonly keys: FollowedKeys<Future>;
  readonly end: AbortController;
}

const isLoading = ({ keys, end }: Subscription): boolean => !keys.isComplete && !end.signal.aborted;

/** Ends one subscription, and removes the data that it has delivered. */
const dropWithData = (subscriptions: Map<string, Subscription>, name: string): void => {
  subscriptions.get(name)?.end.abort();
  subscriptions.get(name)?.keys.removeStoredData();
  subscriptions.delete(name);
};

/** For a viewer who is not restricted: the dashboard's wider subscription maintains the same data. */
const dropAllButKeepData = (subscriptions: Map<string, Subscription>): void => {
  for (const { end } of subscriptions.values()) end.abort();
  subscriptions.clear();
};

/** False if only other keys of the run are known, such as its orders after the run was deleted. */
const hasRunRecord = ({ records }: PlanRunFact): boolean => records.run !== undefined;

/** Whether the run and all of its orders have their results. */
const isFullySettled = ({ records }: PlanRunFact): boolean =>
  (records.result?.state ?? 'pending') !== 'pending' &&
  records.orders.values().every((order) => resultStateOf(order).result !== undefined);

/** The id of a published plan's run ends in `@PLAN`. A permission for one plan does not cover the orders of other runs. */
const isOfPublishedPlan = (runId: string): boolean => runId.includes('@');

export class FollowedPlans {
  readonly #options: Options;
  /** By plan name: the subscription to that plan's runs. */
  readonly #planSubscriptions = new Map<string, Subscription>();
  /** By run id: the subscription to that run's orders. A stopped one stays in the map, so that it is not started again. */
  readonly #orderSubscriptions = new Map<string, Subscription>();
  #allowedPlans: readonly string[] = [];
  #isReconcileScheduled = false;

  constructor(options: Options) {
    this.#options = options;
    options.signal.addEventListener('abort', () => {
      for (const { end } of [...this.#planSubscriptions.values(), ...this.#orderSubscriptions.values()])
        end.abort();
    });
  }

  get plans(): readonly string[] {
    return [...this.#planSubscriptions.keys()].toSorted();
  }

  /** Sets the plans whose runs the viewer may follow. */
  allow(plans: readonly string[]): void {
    this.#allowedPlans = plans;
    this.reconcile();
  }

  /** Starts and stops subscriptions. Call it when the runs or the viewer's permissions may have changed. */
  reconcile(): void {
    if (this.#isReconcileScheduled) return;
    this.#isReconcileScheduled = true;
    setImmediate(() => {
      this.#isReconcileScheduled = false;
      if (this.#options.signal.aborted) return;
      this.#reconcilePlans();
      this.#reconcileOrders();
    });
  }

  #reconcilePlans(): void {
    if (!this.#options.isRestricted('plan runs')) {
      dropAllButKeepData(this.#planSubscriptions);
      return;
    }
    for (const plan of this.#planSubscriptions.keys())
      if (!this.#allowedPlans.includes(plan)) dropWithData(this.#planSubscriptions, plan);
    for (const plan of this.#allowedPlans)
      if (!this.#planSubscriptions.has(plan))
        this.#planSubscriptions.set(plan, this.#follow(planRunKey(plan, '**')));
  }

  #reconcileOrders(): void {
    if (!this.#options.isRestricted('orders')) {
      dropAllButKeepData(this.#orderSubscriptions);
      return;
    }
    this.#stopUnneededOrderSubscriptions();
    const loadingCount = [...this.#orderSubscriptions.values()].filter(isLoading).length;
    const freeSlots = Math.max(0, loadingMax - loadingCount);
    for (const id of this.#unfollowedRunIds().slice(0, freeSlots))
      this.#orderSubscriptions.set(id, this.#follow(ordersOfRunPattern(id)));
  }

  #stopUnneededOrderSubscriptions(): void {
    for (const [id, { keys, end }] of this.#orderSubscriptions) {
      const run = this.#options.runs.get(id);
      if (run === undefined || !hasRunRecord(run)) {
        dropWithData(this.#orderSubscriptions, id);
      } else if (keys.isComplete && !end.signal.aborted) {
        const isDenied = keys.pattern === undefined;
        if (isDenied || isFullySettled(run)) end.abort();
      }
    }
  }

  /** The runs that need a subscription to their orders, newest first. */
  #unfollowedRunIds(): readonly string[] {
    const ids: string[] = [];
    for (const [id, run] of this.#options.runs)
      if (isOfPublishedPlan(id) && hasRunRecord(run) && !this.#orderSubscriptions.has(id)) ids.push(id);
    // Ids start with the time.
    return ids.toSorted().toReversed();
  }

  #follow(pattern: string): Subscription {
    const end = new AbortController();
    const changed = (): void => {
      this.reconcile();
      this.#options.changed();
    };
    const keys = new FollowedKeys({ ...this.#options, patterns: [pattern], changed, signal: end.signal });
    return { keys, end };
  }
}
