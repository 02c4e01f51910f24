/** What the rules of resuming promise, judged by the orders and processes of a run and of all the runs that resume it. */
import { halfWayWarnings } from '../../../src/orchestration/plans/engine/index.ts';
import {
  isOk,
  type PlanResult,
  type PlanRun,
  type Step,
} from '../../../src/orchestration/plans/model/index.ts';
import type { Judge } from './loop-checks.ts';
import type { LoggedOrder, RunLog } from './run-log.ts';
import { isRollback, iterationOf, loopOf } from './step-rules.ts';

const undoes = (step: Step): boolean => step.always === true || isRollback(step);

const hasSucceeded = ({ outcome = 'withdrawn' }: LoggedOrder): boolean =>
  outcome !== 'withdrawn' && isOk(outcome);

/** The node that the order is for. */
const subjectOf = ({ step, node }: LoggedOrder): string => step.iteration?.node ?? node;

/** Whether every node has to succeed in the step before it continues. */
const isRequired = (step: Step): boolean =>
  step.when.length === 0 && step.always !== true && !step.catchErrors && (step.maxFailures ?? 0) === 0;

export class ResumeChecks {
  readonly #judge: Judge;
  readonly #earlierRuns: RunLog[] = [];
  /** By node: the loop in which it has started, and has certainly not finished. */
  readonly #halfWay = new Map<string, Step>();

  constructor(judge: Judge) {
    this.#judge = judge;
  }

  /** A resume names each node that is half-way. In a cluster, a node can still finish after the cancellation has ended this log. */
  runStarted(id: string, run: PlanRun): void {
    if (!this.#judge.decidesAtOnce) return;
    const named = new Set(
      halfWayWarnings(run).flatMap((text) => text.replace(/ (was|were) left .*/, '').split(', ')),
    );
    for (const [node, loop] of run.noop ? [] : this.#halfWay)
      if (named.has(node)) this.#judge.count('half-way node announced');
      else this.#judge.fail('half-way nodes', `${id} does not say that ${node} is half-way in ${loop.name}`);
  }

  /** The node gets its first order of the loop in this run. */
  admitted(log: RunLog, { key }: LoggedOrder, loop: Step, node: string): void {
    if (!this.#halfWay.has(node)) return;
    this.#judge.count(
      this.#halfWay.get(node)?.name === loop.name ? 'half-way node resumed' : 'half-way node taken over',
    );
    const known = new Set(
      this.#earlierRuns.flatMap(({ orders }) => orders.filter(({ step }) => step.iteration).map(subjectOf)),
    );
    const newcomers = loop.targets.filter(
      (one) => !known.has(one) && log.ordersIn(loop.name, one).length > 0,
    );
    const wasTaken = log.orders.some(({ step }) => step.iteration?.node === node);
    const slots = loop.concurrency ?? 1;
    // A node has no order while it waits for an approval, or for its turn while others use the loop's other slots.
    const steps = iterationOf(log.run.plan, loop.name, node);
    const mayWait = steps.some(
      ({ work, turn }) => work.kind === 'approve' || (turn !== undefined && slots > 1),
    );
    if (!wasTaken && !mayWait && newcomers.length >= slots)
      this.#judge.fail(
        'half-way nodes',
        `${key} is ordered after ${newcomers.join(', ')}, although ${node} was left half-way`,
      );
  }

  started(log: RunLog, order: LoggedOrder): void {
    const [comparison] = order.step.only ?? [];
    const { steps } = log.run.plan;
    if (comparison === undefined || order.part !== 'work') return;
    if (steps.find(({ name }) => name === comparison.step)?.repeatOnResume === true) return;
    for (const other of steps) {
      const [answer] = other.only ?? [];
      if (other === order.step || other.work.kind === 'for_each' || answer?.step !== comparison.step)
        continue;
      if (answer.isEqual !== comparison.isEqual) this.#judgeAlternative(log, order, other);
      else if (steps.indexOf(other) < steps.indexOf(order.step) && isRequired(other))
        this.#judgePreparation(log, order, other);
    }
  }

  runEnded(log: RunLog, { outcome, cause = '' }: PlanResult): void {
    const { plan, noop } = log.run;
    const isTaken = (node: string): boolean =>
      log.orders.some(({ step }) => step.iteration?.node === node) ||
      [...log.refusals].some((name) => name.endsWith(`@${node}`));
    for (const [node, loop] of this.#halfWay) {
      if (isTaken(node)) this.#halfWay.delete(node);
      else if (outcome === 'ok' && !noop)
        this.#judge.fail(
          'half-way nodes',
          `${log.id} is ok, although ${node} is still half-way in ${loop.name}`,
        );
      else if (cause.includes(`left ${node} half-way`)) this.#judge.count('half-way node named');
    }
    this.#earlierRuns.push(log);
    for (const order of log.orders) {
      const loop = loopOf(plan, order.step);
      if (loop === undefined || order.startedAt === undefined) continue;
      if (this.#hasWorkLeft(iterationOf(plan, loop.name, subjectOf(order))))
        this.#halfWay.set(subjectOf(order), loop);
      else this.#halfWay.delete(subjectOf(order));
    }
  }

  /** The orders of the step for this node, in all runs. */
  #ordersOf(logs: readonly RunLog[], { name }: Step, node: string): readonly LoggedOrder[] {
    return logs.flatMap(({ orders }) => orders.filter((one) => one.step.name === name && one.node === node));
  }

  #hasWorkLeft(steps: readonly Step[]): boolean {
    const isUnfinished = (step: Step, node: string): boolean => {
      // A comparison may have become false since an earlier run's order.
      const logs = step.only === undefined ? this.#earlierRuns : this.#earlierRuns.slice(-1);
      const last = this.#ordersOf(logs, step, node).at(-1);
      return last === undefined ? step.only === undefined : !hasSucceeded(last);
    };
    return steps.some((step) => isRequired(step) && step.targets.some((node) => isUnfinished(step, node)));
  }

  /** The runs since the last one in which a rollback or a cleanup ran for the order's node. */
  #sinceUndoing(log: RunLog, order: LoggedOrder): readonly RunLog[] {
    const { iteration } = order.step;
    const isUndoing = (one: LoggedOrder): boolean => {
      if (one.startedAt === undefined || subjectOf(one) !== subjectOf(order)) return false;
      if (iteration !== undefined && one.step.iteration?.loop === iteration.loop) return undoes(one.step);
      return (
        isRollback(loopOf(log.run.plan, one.step) ?? one.step) &&
        (one.step.iteration === undefined || !undoes(one.step))
      );
    };
    const last = this.#earlierRuns.findLastIndex(({ orders }) => orders.some(isUndoing));
    return [...this.#earlierRuns.slice(last + 1), log];
  }

  /** Steps with the same comparison go together: `upgrade` never runs without `stop`. */
  #judgePreparation(log: RunLog, order: LoggedOrder, preparation: Step): void {
    if (this.#earlierRuns.length > 0) this.#judge.count('shared comparison in a resumed run');
    if (!this.#ordersOf(this.#sinceUndoing(log, order), preparation, order.node).some(hasSucceeded))
      this.#judge.fail(
        'kept answers',
        `${order.key} runs without ${preparation.name}, which has the same comparison`,
      );
  }

  /** Steps with opposite comparisons exclude each other, unless the node may have started over. */
  #judgeAlternative(log: RunLog, order: LoggedOrder, alternative: Step): void {
    const { steps } = log.run.plan;
    const loops = steps.filter(({ work }) => work.kind === 'for_each');
    const mayStartOver =
      loops.length > 1 || steps.some((step) => isRollback(step) || (step.iteration && undoes(step)));
    const hasChanged = ({ startedAt, outcome }: LoggedOrder): boolean =>
      startedAt !== undefined && outcome !== 'unchanged';
    const logs =
      mayStartOver || alternative.repeatOnResume || order.step.repeatOnResume
        ? [log]
        : [...this.#earlierRuns, log];
    if (logs.length > 1) this.#judge.count('opposite comparison in a resumed run');
    const other = this.#ordersOf(logs, alternative, order.node).find(hasChanged);
    if (other !== undefined)
      this.#judge.fail(
        'kept answers',
        `${order.key} runs, although ${other.key} has the opposite comparison`,
      );
  }
}
