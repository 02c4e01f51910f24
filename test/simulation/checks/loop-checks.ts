/** What `for_each` promises, for one loop in a run and in all the runs that resume it. */
import type { PlanResult, Step } from '../../../src/orchestration/plans/model/index.ts';
import { hasFailed, type LoggedOrder, type RunLog } from './run-log.ts';
import { isRollback, iterationOf, loopOf } from './step-rules.ts';

export interface Judge {
  readonly fail: (check: string, problem: string) => void;
  readonly count: (what: string) => void;
  /** False if a failure can reach the log between a decision and its orders. */
  readonly decidesAtOnce: boolean;
}

/** A node is inside the loop from its first process to its last. A node that is interrupted stays inside until a later run finishes it. */
interface Stay {
  readonly node: string;
  readonly orders: LoggedOrder[];
  /** The node has failed or was rolled back, so further work in another run is a new stay. */
  isOver: boolean;
}

const isInsideAt = ({ orders }: Stay, at: number): boolean =>
  orders.some(({ startedAt = Infinity }) => startedAt <= at) &&
  orders.some(({ finishedAt = Infinity, closedAt = Infinity }) => Math.min(finishedAt, closedAt) > at);

export class LoopChecks {
  readonly #judge: Judge;
  readonly #loop: Step;
  readonly #stays: Stay[] = [];
  readonly #finished = new Set<string>();
  /** The nodes that had orders in earlier runs. They may go first. */
  readonly #known = new Set<string>();
  /** The other nodes, as they have entered in the current run. */
  #entered: string[] = [];

  constructor(judge: Judge, loop: Step) {
    this.#judge = judge;
    this.#loop = loop;
  }

  get #concurrency(): number {
    return this.#loop.concurrency ?? 1;
  }

  /** For the nodes that other runs have left half-way. `earlier-run-checks.ts` judges whether they are. */
  mayGoFirst(nodes: readonly string[]): void {
    for (const node of nodes) this.#known.add(node);
  }

  /** The node gets its first order of the run. */
  admitted(log: RunLog, { key }: LoggedOrder): void {
    const failed = log.failedNodesOf(this.#loop);
    const unnoticed = this.#judge.decidesAtOnce ? 0 : this.#concurrency - 1;
    // No plan's text tolerates more than one node or half of them, whatever the compiler has made of it.
    const tolerated = Math.min(this.#loop.maxFailures ?? 0, Math.max(1, this.#loop.targets.length / 2));
    if (failed.length > tolerated + unnoticed)
      this.#judge.fail('max_failures of loops', `${key} is ordered after ${failed.join(', ')} failed`);
  }

  started(log: RunLog, order: LoggedOrder, node: string): void {
    const { fail, count } = this.#judge;
    count('order in a loop');
    if (this.#finished.has(node)) fail('resumed loops', `${order.key} runs, but ${node} had finished`);
    const stay = this.#stays.find((one) => one.node === node && !one.isOver);
    if (stay === undefined) this.#stays.push({ node, orders: [order], isOver: false });
    else {
      if (!stay.orders.some((one) => log.orders.includes(one))) count('interrupted node of a loop resumed');
      stay.orders.push(order);
    }
    this.#judgeConcurrency(order);
    if (!this.#known.has(node) && !this.#entered.includes(node)) this.#judgeOrder(order, node);
  }

  runEnded(log: RunLog, result: PlanResult): void {
    const { name, targets } = this.#loop;
    const reportedDone = result.steps.find((step) => step.name === name)?.done ?? [];
    const outside = log.orders.filter(({ step }) => step.iteration?.loop !== name);
    for (const node of targets) {
      const orders = log.ordersIn(name, node);
      const own = outside.filter((order) => (order.step.iteration?.node ?? order.node) === node);
      const isInOtherLoop = own.some(({ step }) => step.iteration !== undefined);
      if (orders.length > 0 || isInOtherLoop) this.#known.add(node);
      if (log.hasFinished(name, node) || (orders.length > 0 && reportedDone.includes(node)))
        this.#finished.add(node);
      const isRolledBack =
        isRollback(this.#loop) || own.some(({ step }) => isRollback(loopOf(log.run.plan, step) ?? step));
      if (isRolledBack) this.#finished.delete(node);
      const isRefused = iterationOf(log.run.plan, name, node).some((step) => log.refusals.has(step.name));
      if (isRolledBack || isRefused || isInOtherLoop || [...orders, ...own].some(hasFailed))
        for (const stay of this.#stays) if (stay.node === node) stay.isOver = true;
    }
    if (this.#loop.always === true && log.failedNodesOf(this.#loop).length > 0)
      this.#judge.count('failure in a loop with always');
    this.#entered = [];
  }

  /** Only a node's next process shows that it was still inside, so all earlier moments are judged again. */
  #judgeConcurrency({ key }: LoggedOrder): void {
    for (const { orders } of this.#stays) {
      const inside = this.#stays.filter((stay) => isInsideAt(stay, orders[0]?.startedAt ?? 0));
      if (inside.length > this.#concurrency)
        return this.#judge.fail(
          'concurrency of loops',
          `${key} shows that ${inside.map(({ node }) => node).join(', ')} were inside when ${orders[0]?.key} started`,
        );
    }
  }

  /** Nodes that are admitted together may start in any order. So a node overtakes fewer others than `concurrency`. */
  #judgeOrder({ key }: LoggedOrder, node: string): void {
    const { targets } = this.#loop;
    this.#entered.push(node);
    for (const [at, early] of this.#entered.entries()) {
      const overtaken = this.#entered
        .slice(at)
        .filter((late) => targets.indexOf(late) < targets.indexOf(early));
      if (overtaken.length >= this.#concurrency)
        return this.#judge.fail(
          'order of loops',
          `${key} shows that ${early} overtook ${overtaken.join(', ')}`,
        );
    }
  }
}
