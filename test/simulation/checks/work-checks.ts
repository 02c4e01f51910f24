/**
 * Judges plans by what their nodes did. No order runs twice, after its window, before what it requires, or beside more others than its step
 * or its turn allows. The store is asked only what was ordered, and which work a run has given up.
 */
import {
  isOk,
  isNodeWork,
  isParallel,
  type PlanRun,
  type Step,
} from '../../../src/orchestration/plans/model/index.ts';
import { orderKey, orderResultKey, parsePlanOrOrderKey } from '../../../src/protocol/keys/index.ts';
import { orderStateOf, awaitsRecord } from '../../../src/orchestration/plans/engine/index.ts';
import {
  readOrder,
  readOrderResult,
  readPlanResult,
  readPlanRun,
} from '../../../src/orchestration/plans/records/index.ts';
import type { Change, Future } from '../../../src/protocol/index.ts';
import { wallStartMs } from '../clock.ts';
import { hangingJob } from '../fleet/node-boot.ts';
import { parallelMax, type FleetNode } from '../fleet/node.ts';
import type { Work, WorkObserver } from '../fleet/work.ts';
import { mentions } from '../product-messages.ts';
import type { ProgramWorld } from '../programs.ts';
import type { TurnTakers } from '../turn-takers.ts';
import { halfWayIn } from './second-run-facts.ts';
import { KeywordChecks } from './keyword-checks.ts';
import { RollingChecks } from './rolling-checks.ts';
import { iterationOf, keepsToWindow, loopOf, nodesAtOnce } from './step-rules.ts';

/** The clocks of a node and of the cluster run at slightly different rates. */
const startSlackMs = 200;
/** Cluster time is not corrected if it is this close to the servers' clocks. */
const trueTimeSlackMs = 6000;
/** What nodes get to reach a new leader. */
const reconnectMs = 60_000;
const decideWithinMs = 10_000;

export interface AppliedChanges {
  readonly changes: readonly Change[];
  /** Cluster time. */
  readonly timeMs: number;
  readonly term: number;
}

interface Run extends PlanRun {
  readonly id: string;
  /** When cluster time was first seen beyond its window, in simulated time. */
  closedAtMs?: number;
  readonly done: Done[];
}

/** A work, as one of its orders. */
interface Done {
  readonly key: string;
  readonly work: Work;
  readonly run: Run;
  readonly step: Step;
  /** False for the reboot and the check that follow the work of the step. */
  readonly isMain: boolean;
}

const describeChange = (change: Change): string => {
  if (change.kind === 'deleted') return `store: ${change.key} is deleted`;
  const { state, value = new Uint8Array(), rejection } = change.future;
  return `store: ${change.key} is ${state} ${rejection?.code ?? Buffer.from(value).toString()}`;
};

export class WorkChecks implements WorkObserver {
  readonly #world: ProgramWorld;
  readonly #turns: TurnTakers;
  readonly #nodes: ReadonlyMap<string, FleetNode>;
  readonly #runs = new Map<string, Run>();
  readonly #openWindows = new Set<Run>();
  /** By the key of the order. */
  readonly #done = new Map<string, Done>();
  readonly #results = new Map<string, Future>();
  readonly #rolling: RollingChecks;
  readonly #keywords: KeywordChecks;
  /** The cluster time by which each open order must be claimed. */
  readonly #unclaimed = new Map<string, number>();
  /** When orders were claimed, in simulated time. */
  readonly #claimed = new Map<string, number>();
  readonly #running = new Set<Work>();
  /** Since this cluster time the servers have had no fault and no election. */
  #calm = { term: 0, sinceMs: 0 };
  /** Cluster time minus simulated time, at the last change. */
  #clockOffsetMs = 0;
  /** In simulated time. */
  #restoredAtMs = -Infinity;
  /** By node: whatever works in its turn there. */
  readonly #inTurn = new Map<string, Set<object>>();

  constructor(world: ProgramWorld, turns: TurnTakers, nodes: readonly FleetNode[]) {
    this.#world = world;
    this.#turns = turns;
    this.#nodes = new Map(nodes.map((node) => [node.name, node]));
    this.#rolling = new RollingChecks(world, this.#nodes);
    this.#keywords = new KeywordChecks({
      fail: world.fail,
      count: (what) => world.operations.add(what),
      decidesAtOnce: false,
    });
  }

  get unrest(): string | undefined {
    const [work] = this.#running;
    return work && `${work.orders.join(', ')} is still running`;
  }

  isInTurn(node: string, who: object): boolean {
    return this.#inTurn.get(node)?.has(who) === true;
  }

  applied({ changes, timeMs, term }: AppliedChanges): void {
    const { time, plan } = this.#world;
    if (term !== this.#calm.term || time.nowMs <= plan.durationMs) {
      this.#calm = { term, sinceMs: timeMs };
      this.#rolling.clusterDisturbed();
    }
    // A correction of cluster time makes orders overdue at once. The orchestrator's time to decide starts then.
    if (timeMs - time.nowMs > this.#clockOffsetMs + trueTimeSlackMs)
      this.#calm.sinceMs = Math.max(this.#calm.sinceMs, timeMs - reconnectMs);
    this.#clockOffsetMs = timeMs - time.nowMs;
    for (const change of changes) {
      const part = parsePlanOrOrderKey(change.key);
      if (change.key.startsWith('nodes/')) this.#world.trace.note(describeChange, change);
      if (part !== undefined && 'order' in part) this.#unclaimed.delete(part.order);
      if (change.kind === 'deleted') continue;
      if (part?.kind === 'run') this.#runStored(part.run, change.future);
      if (part?.kind === 'order') this.#orderStored(change.future);
      if (part?.kind === 'order_result') this.#resultStored(part.order, change.future);
      if (part?.kind === 'approval' && change.future.state === 'rejected')
        this.#keywords.refused(part.run, change.key.split('/').at(-1) ?? '');
      if (part?.kind === 'question') this.#keywords.placed(part.run, halfWayIn(change.future));
      // A cancelled run is judged by the leader's record.
      if (part?.kind === 'result' && !awaitsRecord(change.future)) this.#endStored(part.run, change.future);
    }
    for (const run of this.#openWindows) {
      if (timeMs < (run.untilMs ?? Infinity)) continue;
      run.closedAtMs = time.nowMs;
      this.#openWindows.delete(run);
    }
    if (timeMs > this.#calm.sinceMs + reconnectMs + decideWithinMs) {
      this.#judgeReboots(timeMs);
      this.#judgeUnclaimed(timeMs);
    }
  }

  started(work: Work): void {
    const { trace, operations, fail } = this.#world;
    trace.say(`${work.node} runs ${work.orders.join(', ')}`);
    operations.add(work.isReboot ? 'reboot of a node' : 'work on a node');
    this.#running.add(work);
    for (const key of work.orders) {
      if (this.#done.has(key)) return fail('at most once', `${key} runs a second time`);
      const done = this.#asOrder(key, work);
      if (done === undefined || !this.#claimed.has(key))
        return fail('at most once', `${key} runs, although its node has not claimed such an order`);
      this.#done.set(key, done);
      // A probe only asks whether the node is healthy.
      if (/\.probe\d+\.\d+$/.test(key)) continue;
      this.#keywords.started(key);
      this.#judgeWindow(done);
      this.#judgeSequence(done);
      if (done.isMain && !work.isNoop) this.#rolling.started(key, done.run.id, done.step);
      done.run.done.push(done);
      this.#judgeLimits(done);
      this.#judgeNeighbours(done);
      const isClaimedSinceRestore = (this.#claimed.get(key) ?? 0) >= this.#restoredAtMs;
      if (done.step.turn !== undefined && !work.isNoop && isClaimedSinceRestore) {
        operations.add('order in a turn');
        this.inTurn(work.node, work, true);
      }
    }
  }

  finished(work: Work): void {
    this.#world.trace.say(`${work.node} has finished ${work.orders.join(', ')}: ${work.outcome}`);
    this.#running.delete(work);
    for (const key of work.orders) this.#keywords.finished(key);
    this.inTurn(work.node, work, false);
  }

  /** A restored cluster does not know the turns that were granted after its snapshot, nor who has claimed an order since. */
  restored(): void {
    this.#restoredAtMs = this.#world.time.nowMs;
    for (const node of this.#inTurn.keys()) this.#turns.ends(node);
    this.#inTurn.clear();
    this.#unclaimed.clear();
    this.#keywords.forget();
  }

  /** A work or a program of the node starts or stops working in the node's turn. */
  inTurn(node: string, who: object, isIn: boolean): void {
    const all = this.#inTurn.get(node) ?? new Set();
    this.#inTurn.set(node, all);
    if (isIn) all.add(who);
    else all.delete(who);
    if (all.size > 0) this.#turns.begins(node, 1);
    else this.#turns.ends(node);
  }

  #runStored(id: string, { value = new Uint8Array() }: Future): void {
    const read = readPlanRun(value);
    if (!read.ok || this.#runs.has(id)) return;
    const run: Run = { ...read.value, id, done: [] };
    this.#runs.set(id, run);
    if (run.untilMs !== undefined) this.#openWindows.add(run);
    this.#keywords.runStarted(id, run);
  }

  #endStored(id: string, { value = new Uint8Array() }: Future): void {
    const read = readPlanResult(value);
    if (read.ok) this.#keywords.runEnded(id, read.value);
  }

  #orderStored({ key, value = new Uint8Array() }: Future): void {
    const read = readOrder(value);
    if (read.ok && !this.#results.has(key)) this.#unclaimed.set(key, read.value.beginByMs);
    this.#rolling.ordered(key);
    this.#keywords.ordered(key);
  }

  /** What a healthy node has done in time never counts as timed out, or it would be done again. */
  #resultStored(key: string, future: Future): void {
    this.#results.set(key, future);
    if (future.state === 'pending' && !this.#claimed.has(key)) this.#claimed.set(key, this.#world.time.nowMs);
    const work = this.#done.get(key)?.work;
    const said = this.#outcomeInStore(key);
    if (said === undefined) this.#rolling.claimed(key);
    else if (isOk(said)) this.#rolling.succeeded(key);
    const { kind, result } = orderStateOf(future);
    if (said !== undefined) this.#keywords.closed(key, kind === 'withdrawn' ? kind : said, result?.cause);
    if (work === undefined || said === undefined) return;
    const { fail } = this.#world;
    if (isOk(said) && !this.#wasOk(work))
      fail(
        'true results',
        `${orderResultKey(key)} says ${said}, but the work is ${work.outcome ?? 'running'}`,
      );
    if (work.isReboot) this.#judgeBoot(key, said, result?.cause ?? '');
    const wasTroubled = (this.#nodes.get(work.node)?.troubledUntilMs ?? 0) >= work.startedAtMs;
    // The plan's timeout stops an order whose result is still on its way.
    const isOwnTimeout = said === 'timed_out' && !mentions(result?.cause ?? '', 'planTimedOut');
    if (isOwnTimeout && this.#wasOk(work) && !work.isReboot && !wasTroubled)
      fail('true results', `${key} was done in time, and would be done again: timed out`);
  }

  /** A machine is back when its boot has finished, or when its check says so. */
  #judgeBoot(key: string, said: NonNullable<Work['outcome']>, cause: string): void {
    const { operations, fail } = this.#world;
    const { work, step } = this.#done.get(key) ?? {};
    const node = this.#nodes.get(work?.node ?? '');
    if (work === undefined || node === undefined || node.bootedAtMs >= work.startedAtMs) return;
    if (cause.includes(hangingJob)) operations.add('reboot fails, and names the job that hangs');
    if (!isOk(said)) return;
    if (step?.check === undefined) fail('true results', `${key} says ${said}, but the boot has not finished`);
    else operations.add('check follows before the boot has finished');
  }

  #outcomeInStore(key: string): Work['outcome'] {
    const { state, value = new Uint8Array() } = this.#results.get(key) ?? {};
    if (state === undefined || state === 'pending') return undefined;
    const read = readOrderResult(value);
    return read.ok ? read.value.outcome : 'lost';
  }

  #wasOk({ outcome }: Work): boolean {
    return outcome !== undefined && isOk(outcome);
  }

  #asOrder(key: string, work: Work): Done | undefined {
    const [, , , id = '', order = ''] = key.split('/');
    const [, name, effort] = /^(.*?)(\.reboot|\.check|\.probe\d+)?\.\d+$/.exec(order) ?? [];
    const run = this.#runs.get(id);
    const step = run?.plan.steps.find((one) => one.name === name);
    return run && step && { key, work, run, step, isMain: effort === undefined };
  }

  /** A node that has had its first try in time may finish the step. */
  #judgeWindow({ key, work: { startedAtMs }, run, step, isMain }: Done): void {
    const hasOtherOrder = ({ name, targets }: Step): boolean =>
      targets
        .map((node) => orderKey(node, run.id, `${name}.1`))
        .some((other) => other !== key && this.#results.has(other));
    if (!isMain || !keepsToWindow(run.plan, step, hasOtherOrder) || !this.#isFirstTry(key)) return;
    const { plan, fail } = this.#world;
    const lateMs = startedAtMs - (run.closedAtMs ?? Infinity);
    if (lateMs > startSlackMs)
      fail('windows', `${key} starts ${lateMs} ms after the window of its run has closed`);
    const trulyLateMs = wallStartMs + startedAtMs - (run.untilMs ?? Infinity);
    if (startedAtMs > (plan.fleet?.clocksRightFromMs ?? Infinity) && trulyLateMs > trueTimeSlackMs)
      fail('windows', `${key} starts ${trulyLateMs} ms after its window, by the clocks of all servers`);
  }

  #isFirstTry(key: string): boolean {
    const at = key.lastIndexOf('.') + 1;
    const earlier = Array.from(
      { length: Number(key.slice(at)) - 1 },
      (_, before) => `${key.slice(0, at)}${before + 1}`,
    );
    return earlier.every((order) => orderStateOf(this.#results.get(order)).kind === 'withdrawn');
  }

  /** Elections do not restart `back_within`. */
  #judgeReboots(timeMs: number): void {
    for (const key of [...this.#running].flatMap(({ isReboot, orders }) => (isReboot ? orders : []))) {
      const { step } = this.#done.get(key) ?? {};
      const reboot = step?.work.kind === 'reboot' ? step.work : step?.reboot;
      const result = this.#results.get(key);
      if (reboot === undefined || result?.state !== 'pending') continue;
      const awayMs = timeMs - result.changedAtMs;
      if (awayMs > reboot.backWithinMs + decideWithinMs)
        this.#world.fail('timeouts', `${key} has not timed out after ${awayMs} ms`);
    }
  }

  /** A node that does not claim its order holds up the run only until `begin_within`. */
  #judgeUnclaimed(timeMs: number): void {
    for (const [key, beginByMs] of this.#unclaimed)
      if (timeMs > beginByMs + decideWithinMs)
        this.#world.fail('timeouts', `${key} is still open ${timeMs - beginByMs} ms after its time to start`);
  }

  #judgeSequence({ key, work: { node }, run, step, isMain }: Done): void {
    const fail = (problem: string): void => this.#world.fail('order of steps', `${key} runs ${problem}`);
    if (run.resumes?.done[step.name]?.includes(node) === true && !this.#hasStartedOver(run, node))
      fail('although it was ok in the resumed run');
    if (!isMain && !this.#hasDone(run, step, node, false)) fail('before the work of its step is ok');
    const loop = loopOf(run.plan, step);
    if (loop !== undefined) this.#judgeNeeds(run, loop, step.iteration?.node ?? '', fail);
    this.#judgeNeeds(run, step, node, fail);
    if (step.leavesOutFailed === true && loop?.leavesOutFailed === true)
      this.#judgeNeeds(run, loop, node, fail);
  }

  /** The node has done a step whose comparison was false in the resumed run, and so repeats the steps below. */
  #hasStartedOver({ resumes, done }: Run, node: string): boolean {
    const wasFalse = (name = ''): boolean => resumes?.recompare?.[name]?.includes(node) === true;
    return done.some(
      ({ step: { name, iteration }, work }) =>
        (work.node === node && wasFalse(name)) || (iteration?.node === node && wasFalse(iteration.loop)),
    );
  }

  #judgeNeeds(run: Run, step: Step, node: string, fail: (problem: string) => void): void {
    const named = (names: readonly string[]): readonly Step[] =>
      run.plan.steps.filter(({ name }) => names.includes(name));
    // A step with a condition may be omitted, and then those after it continue.
    for (const earlier of named(step.require).filter(({ when }) => when.length === 0)) {
      const isOwn = earlier.targets.includes(node) && step.waitForAll !== true;
      if (!(isOwn ? this.#hasDone(run, earlier, node) : this.#isOkAsAWhole(run, earlier)))
        fail(`before ${earlier.name} is ok`);
      if (
        step.leavesOutFailed === true &&
        earlier.targets.includes(node) &&
        !this.#hasDone(run, earlier, node)
      )
        fail(`although ${earlier.name} has succeeded without this node`);
    }
    for (const { is, steps, caught } of step.when) {
      const [asked, ...others] = named(steps);
      const needsOk = (is === 'ok' && caught === undefined) || is === 'changed' || is === 'unchanged';
      if (needsOk && asked !== undefined && others.length === 0 && !this.#isOkAsAWhole(run, asked))
        fail(`although ${asked.name} is not ${is}`);
    }
  }

  #isOkAsAWhole(run: Run, step: Step): boolean {
    const mayBeLeftOut = (node: string): boolean =>
      step.leavesOutFailed === true && !run.done.some((one) => one.step === step && one.work.node === node);
    const failed = step.targets.filter((node) => !this.#hasDone(run, step, node) && !mayBeLeftOut(node));
    return failed.length <= (step.maxFailures ?? 0);
  }

  /** True also where nothing shows on the node: a comparison may leave nothing to do, and the relay's own restart is no process. */
  #hasDone(run: Run, step: Step, node: string, withCheck = true): boolean {
    if (run.resumes?.done[step.name]?.includes(node) === true || step.only !== undefined) return true;
    if (step.work.kind === 'for_each')
      return iterationOf(run.plan, step.name, node).every(
        (inner) => inner.when.length > 0 || inner.catchErrors || this.#isOkAsAWhole(run, inner),
      );
    const ok = run.done.filter((one) => one.step === step && one.work.node === node && this.#wasOk(one.work));
    const isInvisible = step.work.kind === 'restart' && step.work.service === undefined;
    const isChecked =
      !withCheck || step.check === undefined || ok.some(({ key }) => /\.check\.\d+$/.test(key));
    return (
      (isInvisible || ok.some(({ isMain }) => isMain) || this.#hasLostPower(run, step, node)) && isChecked
    );
  }

  /** A machine that loses power before its reboot command runs has restarted all the same. */
  #hasLostPower(run: Run, step: Step, node: string): boolean {
    if (step.work.kind !== 'reboot') return false;
    const prefix = `nodes/${node}/orders/${run.id}/${step.name}.`;
    const wentDownAtMs = this.#nodes.get(node)?.wentDownAtMs ?? -Infinity;
    return [...this.#claimed].some(
      ([key, atMs]) =>
        key.startsWith(prefix) &&
        /^\d+$/.test(key.slice(prefix.length)) &&
        !this.#done.has(key) &&
        this.#outcomeInStore(key) === 'changed' &&
        atMs <= wentDownAtMs,
    );
  }

  /** Only in the workload that has no faults after which a relay may not know its own processes. */
  #judgeNeighbours({ key, work: { node } }: Done): void {
    const { plan, operations, fail } = this.#world;
    if (plan.fleet?.workload !== 'parallel') return;
    const running = [...this.#running].filter((work) => work.node === node);
    const parallel = running.filter(({ orders: [order = ''] }) => {
      const work = this.#done.get(order)?.step.work;
      return work !== undefined && isNodeWork(work) && isParallel(work);
    }).length;
    if (parallel > 1) operations.add('order beside another');
    if (parallel > parallelMax || running.length - parallel > 1)
      fail(
        'parallel orders',
        `with ${key}, ${node} runs ${running.length} orders, ${parallel} of them parallel`,
      );
    if (running.length > 1 && running.some(({ isReboot }) => isReboot))
      fail('parallel orders', `with ${key}, ${node} reboots while it runs another order`);
  }

  /** A node that the run has given up as lost or timed out loses its place in `concurrency`. It keeps its turn. */
  #judgeLimits({ key, run, step }: Done): void {
    const { fail } = this.#world;
    const ofStep = run.done.filter((one) => one.step === step);
    const nodesOf = (some: readonly Done[]): readonly string[] => [
      ...new Set(some.map(({ work }) => work.node)),
    ];
    const running = nodesOf(
      ofStep.filter((one) => one.work.outcome === undefined && this.#outcomeInStore(one.key) === undefined),
    );
    const atOnce = nodesAtOnce(step);
    if (running.length > atOnce)
      fail('concurrency', `with ${key}, ${running.join(', ')} work at the same time`);
    const notOk = nodesOf(ofStep).filter((node) => !this.#hasDone(run, step, node));
    if (notOk.length > (step.maxFailures ?? Infinity) + atOnce)
      fail('max_failures', `with ${key}, ${notOk.join(', ')} have started, and none of them is ok`);
  }
}
