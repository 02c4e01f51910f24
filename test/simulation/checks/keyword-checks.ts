/**
 * What `lockstep`, `always` and `for_each` promise, judged by when the nodes' processes ran. Work that its run has given up, as lost, timed
 * out or cancelled, counts as ended.
 */
import type {
  LeftHalfWay,
  Plan,
  PlanResult,
  PlanRun,
  Step,
} from '../../../src/orchestration/plans/model/index.ts';
import { LoopChecks, type Judge } from './loop-checks.ts';
import { ResumeChecks } from './resume-checks.ts';
import { isRunning, RunLog, type LoggedOrder } from './run-log.ts';
import { cleanupName, lockstepDescription, loopOf, nodesAtOnce } from './step-rules.ts';

interface Run {
  readonly log: RunLog;
  /** By name. Shared with the run that this one resumes. */
  readonly loops: ReadonlyMap<string, LoopChecks>;
  readonly resumes: ResumeChecks;
}

/** `loop.cleanup.s0@a` is `loop`, `@a`, `cleanup`, `s0`. */
const pathOf = ({ name, iteration }: Step): readonly string[] => {
  const path = name.replace(/@.*/, '').split('.');
  return iteration === undefined
    ? path
    : path.toSpliced(iteration.loop.split('.').length, 0, `@${iteration.node}`);
};

/** The check that makes `below` wait until `above` has ended everywhere, if there is one. */
const ruleBetween = ({ steps, description }: Plan, above: Step, below: Step): string | undefined => {
  if (steps.indexOf(above) >= steps.indexOf(below)) return undefined;
  const pathAbove = pathOf(above);
  const branch = pathOf(below).find((name, depth) => name !== pathAbove[depth]);
  if (branch === cleanupName) return 'cleanups';
  return description === lockstepDescription && branch?.startsWith('@') === false ? 'lockstep' : undefined;
};

const isWithin = (step: Step, path: readonly string[]): boolean => {
  const own = pathOf(step);
  return path.every((name, depth) => name === own[depth]);
};

export class KeywordChecks {
  readonly #judge: Judge;
  readonly #runs = new Map<string, Run>();
  readonly #orders = new Map<string, readonly [Run, LoggedOrder]>();
  #now = 0;

  constructor(judge: Judge) {
    this.#judge = judge;
  }

  /** After a restore, the runs so far have two histories. Neither they nor those that resume them are judged any more. */
  forget(): void {
    this.#runs.clear();
    this.#orders.clear();
  }

  runStarted(id: string, run: PlanRun): void {
    const ownLoops = run.plan.steps.filter(({ work }) => work.kind === 'for_each');
    const shared =
      run.resumes === undefined
        ? {
            loops: new Map(ownLoops.map((loop) => [loop.name, new LoopChecks(this.#judge, loop)])),
            resumes: new ResumeChecks(this.#judge),
          }
        : this.#runs.get(run.resumes.run);
    if (shared === undefined) return;
    shared.resumes.runStarted(id, run);
    this.#runs.set(id, { ...shared, log: new RunLog(id, run) });
  }

  placed(id: string, halfWay: readonly LeftHalfWay[]): void {
    for (const loop of this.#runs.get(id)?.loops.values() ?? [])
      loop.mayGoFirst(halfWay.flatMap(({ nodes }) => nodes));
  }

  refused(id: string, step: string): void {
    this.#runs.get(id)?.log.refusals.add(step);
  }

  ordered(key: string): void {
    const [, node = '', id = '', name, part = 'work'] =
      /^nodes\/(.*)\/orders\/(.*)\/(.*?)(?:\.(reboot|check))?\.\d+$/.exec(key) ?? [];
    const run = this.#runs.get(id);
    // A probe belongs to no step.
    const step = run?.log.run.plan.steps.find((one) => one.name === name);
    if (run === undefined || step === undefined) return;
    const order: LoggedOrder = {
      key,
      node,
      step,
      part: part as LoggedOrder['part'],
      orderedAt: this.#tick(),
    };
    const { iteration } = step;
    const loop = loopOf(run.log.run.plan, step);
    if (
      loop !== undefined &&
      iteration !== undefined &&
      run.log.ordersIn(loop.name, iteration.node).length === 0
    ) {
      run.loops.get(loop.name)?.admitted(run.log, order);
      run.resumes.admitted(run.log, order, loop, iteration.node);
    }
    run.log.orders.push(order);
    this.#orders.set(key, [run, order]);
  }

  /** The order's process starts. */
  started(key: string): void {
    const [run, order] = this.#orders.get(key) ?? [];
    if (run === undefined || order === undefined || order.closedAt !== undefined || run.log.hasEnded) return;
    order.startedAt = this.#tick();
    if (run.log.orders.some((other) => hasWaitedBehind(order, other)))
      this.#judge.count('order behind its own run');
    this.#judgeSequence(run.log, order);
    this.#judgeNeedlessCleanup(run.log, order);
    run.resumes.started(run.log, order);
    const { iteration } = order.step;
    if (iteration !== undefined) run.loops.get(iteration.loop)?.started(run.log, order, iteration.node);
  }

  /** The order's process exits. */
  finished(key: string): void {
    const [, order] = this.#orders.get(key) ?? [];
    if (order !== undefined) order.finishedAt = this.#tick();
  }

  /** The store has the order's result. */
  closed(key: string, outcome: NonNullable<LoggedOrder['outcome']>, cause = ''): void {
    const [run, order] = this.#orders.get(key) ?? [];
    if (run === undefined || order === undefined || order.closedAt !== undefined) return;
    if (outcome === 'timed_out' && /did not start within|after its start deadline/.test(cause))
      this.#judgeMissedStart(run.log, order);
    order.closedAt = this.#tick();
    order.outcome = outcome;
  }

  runEnded(id: string, result: PlanResult): void {
    const run = this.#runs.get(id);
    if (run === undefined || run.log.hasEnded) return;
    const { log, loops } = run;
    log.hasEnded = true;
    for (const order of log.orders) order.closedAt ??= this.#tick();
    for (const loop of loops.values()) loop.runEnded(log, result);
    run.resumes.runEnded(log, result);
    this.#judgeCleanups(log, result);
    if (result.outcome === 'ok') this.#judgeSuccess(log);
  }

  #tick(): number {
    return (this.#now += 1);
  }

  #judgeSequence({ run: { plan }, orders }: RunLog, { key, step }: LoggedOrder): void {
    const { fail } = this.#judge;
    for (const other of orders.filter(({ startedAt }) => startedAt !== undefined)) {
      const waits = ruleBetween(plan, other.step, step);
      if (waits !== undefined && isRunning(other))
        return fail(waits, `${key} starts while ${other.key} is running`);
      const isAwaited = ruleBetween(plan, step, other.step);
      if (isAwaited !== undefined) return fail(isAwaited, `${other.key} started before ${key}`);
    }
  }

  /** In a cluster, work that started after the order was given may have started after the decision to end it. */
  #judgeMissedStart({ orders }: RunLog, { key, node, orderedAt }: LoggedOrder): void {
    const { fail, decidesAtOnce } = this.#judge;
    const work = orders.find(
      (other) =>
        other.node === node && isRunning(other) && (decidesAtOnce || (other.startedAt ?? 0) < orderedAt),
    );
    if (work !== undefined) fail('busy nodes', `${key} fails for having waited behind ${work.key}`);
  }

  #judgeNeedlessCleanup({ run, orders }: RunLog, { key, step }: LoggedOrder): void {
    const path = pathOf(step);
    const depth = path.indexOf(cleanupName);
    if (depth < 1 || step.iteration !== undefined || run.resumes !== undefined) return;
    const hasOrder = (order: LoggedOrder): boolean =>
      order.step.always !== true &&
      order.outcome !== 'withdrawn' &&
      isWithin(order.step, path.slice(0, depth));
    if (!orders.some(hasOrder))
      this.#judge.fail('cleanups', `${key} runs, although its sub-plan has not started`);
  }

  /** A cleanup is due once any work of its plan, sub-plan or pass through a loop has started. */
  #judgeCleanups({ id, run: { plan }, orders }: RunLog, result: PlanResult): void {
    const { outcome, cause = '' } = result;
    for (const step of plan.steps) {
      const path = pathOf(step);
      const depth = path.indexOf(cleanupName);
      const isFirstOfCleanup =
        depth >= 0 && step === plan.steps.find((one) => isWithin(one, path.slice(0, depth + 1)));
      if (!isFirstOfCleanup) continue;
      if (
        !orders.some((order) => order.startedAt !== undefined && isWithin(order.step, path.slice(0, depth)))
      )
        continue;
      if (orders.some((order) => order.step === step && (order.outcome ?? 'withdrawn') !== 'withdrawn')) {
        this.#judge.count(`cleanup in a run that ends ${outcome}`);
        continue;
      }
      const isNamed = cause.includes(step.name) || / and \d+ other/.test(cause);
      if (isNamed && mayMissCleanup(step, orders, result)) this.#judge.count('cleanup named as missed');
      else this.#judge.fail('cleanups', `${id} ends without its cleanup ${step.name}: ${outcome}, ${cause}`);
    }
  }

  #judgeSuccess(log: RunLog): void {
    const failed = log.run.plan.steps.find((step) => {
      if (step.iteration !== undefined || step.catchErrors) return false;
      if (step.work.kind !== 'for_each') return log.hasStepFailed(step);
      return log.failedNodesOf(step).length > (step.maxFailures ?? 0);
    });
    if (failed !== undefined)
      this.#judge.fail('hidden failures', `${log.id} is ok, although ${failed.name} failed`);
  }
}

const hasWaitedBehind = ({ node, orderedAt }: LoggedOrder, other: LoggedOrder): boolean =>
  other.node === node && (other.finishedAt ?? 0) > orderedAt;

const isOpenCleanup = ({ step, outcome }: LoggedOrder): boolean =>
  step.always === true && outcome === undefined;

const mayMissCleanup = (step: Step, orders: readonly LoggedOrder[], result: PlanResult): boolean => {
  // A cleanup whose node does not start it outlasts the plan's timeout.
  if (result.outcome === 'timed_out') return orders.some(isOpenCleanup);
  // After a stop by the queue, a cleanup with a limit could take further nodes out of service.
  if (result.stoppedFor !== undefined || result.newerRun !== undefined) return nodesAtOnce(step) < Infinity;
  return result.outcome === 'cancelled';
};
