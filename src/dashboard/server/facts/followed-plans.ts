/**
 * Follows runs plan by plan, and their orders run by run, for a viewer who may not follow all of them. No pattern matches the orders of
 * one plan, so each run needs a subscription. It ends when the run has nothing more to report.
 */
import type { Future } from '../../../client/index.ts';
import { ordersOfRunPattern, planRunKey } from '../../../orchestration/plans/index.ts';
import type { PlanRunFact } from './facts.ts';
import { FollowedKeys, type FollowedKeysOptions } from './followed-keys.ts';

/** A viewer of many plans has more runs than a connection may have subscriptions. */
const loadingMax = 16;

interface Options extends Omit<FollowedKeysOptions<Future>, 'patterns'> {
  /** By id, as `put` has filled them. */
  readonly runs: ReadonlyMap<string, PlanRunFact>;
  /** Whether the viewer may not follow all of them. */
  readonly lacks: (what: 'plan runs' | 'orders') => boolean;
}

interface Following {
  readonly keys: FollowedKeys<Future>;
  readonly end: AbortController;
}

const isFinal = ({ records }: PlanRunFact): boolean =>
  (records.result?.state ?? 'pending') !== 'pending' &&
  [...records.orders.values()].every(({ result }) => (result?.state ?? 'pending') !== 'pending');

export class FollowedPlans {
  readonly #options: Options;
  readonly #plans = new Map<string, Following>();
  readonly #runs = new Map<string, Following>();
  #allowed: readonly string[] = [];
  #isDue = false;

  constructor(options: Options) {
    this.#options = options;
    options.signal.addEventListener('abort', () => {
      for (const { end } of [...this.#plans.values(), ...this.#runs.values()]) end.abort();
    });
  }

  get plans(): readonly string[] {
    return [...this.#plans.keys()].toSorted();
  }

  allow(plans: readonly string[]): void {
    this.#allowed = plans;
    this.review();
  }

  /** To be called when runs, or what the viewer lacks, may have changed. */
  review(): void {
    if (this.#isDue) return;
    this.#isDue = true;
    setImmediate(() => {
      this.#isDue = false;
      if (this.#options.signal.aborted) return;
      this.#reviewPlans();
      this.#reviewRuns();
    });
  }

  #reviewPlans(): void {
    const lacksRuns = this.#options.lacks('plan runs');
    for (const plan of this.#plans.keys())
      if (!lacksRuns || !this.#allowed.includes(plan)) this.#drop(this.#plans, plan, lacksRuns);
    for (const plan of lacksRuns ? this.#allowed : [])
      if (!this.#plans.has(plan)) this.#plans.set(plan, this.#follow(planRunKey(plan, '**')));
  }

  #reviewRuns(): void {
    const { runs, lacks } = this.#options;
    const lacksOrders = lacks('orders');
    let loading = 0;
    for (const [id, { keys, end }] of this.#runs) {
      const run = runs.get(id);
      if (!lacksOrders || run?.records.run === undefined) this.#drop(this.#runs, id, lacksOrders);
      else if (end.signal.aborted) continue;
      else if (!keys.isComplete) loading += 1;
      else if (keys.pattern === undefined || isFinal(run)) end.abort();
    }
    if (!lacksOrders) return;
    // Only the id of a published run names its plan. Ids start with the time, so the newest come first.
    const missing = [...runs]
      .filter(([id, { records }]) => id.includes('@') && records.run !== undefined && !this.#runs.has(id))
      .map(([id]) => id)
      .toSorted()
      .toReversed();
    for (const id of missing.slice(0, Math.max(0, loadingMax - loading)))
      this.#runs.set(id, this.#follow(ordersOfRunPattern(id)));
  }

  /** `isGone` is false if a wider subscription has taken over the keys. */
  #drop(all: Map<string, Following>, name: string, isGone: boolean): void {
    all.get(name)?.end.abort();
    if (isGone) all.get(name)?.keys.forget();
    all.delete(name);
  }

  #follow(pattern: string): Following {
    const end = new AbortController();
    const changed = (): void => {
      this.review();
      this.#options.changed();
    };
    const keys = new FollowedKeys({ ...this.#options, patterns: [pattern], changed, signal: end.signal });
    return { keys, end };
  }
}
