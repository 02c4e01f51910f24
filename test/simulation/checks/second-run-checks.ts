/**
 * Judges the runs of one plan together, by their orders. Runs of different schedules are rivals if they roll a common node. Others are if
 * both have a limit and they share a node, or else if they have the same nodes, and at least two. Only rivals wait for each other:
 * - Their orders never interleave or overlap, except that others may go while a run waits for its approval, and has no node drained.
 * - The older one goes first, unless one of them has an approval.
 * - If one ends with a node drained while the other is queued, the other gives no order. It may only clean up, if it has given orders itself,
 *   or if the runs that it resumes have left it nothing else to do. It rolls back no step that has given no order.
 * - No run stops for a node on whose behalf no order was claimed.
 *
 * Dry runs, runs with `beside`, and runs that may repair a node with a kept turn are exempt. In the plans of `fleet/second-runs.ts`, the
 * steps `late…` follow the approval, and so do the cleanups. A schedule's plan has its name as the description.
 */
import {
  parsePlanOrOrderKey,
  readPlanResult,
  readPlanRun,
  type PlanRun,
} from '../../../src/orchestration/plans/index.ts';
import type { Change, Future } from '../../../src/protocol/index.ts';
import { mentions } from '../product-messages.ts';
import type { ProgramWorld } from '../programs.ts';

export const rolledPlanName = 'rolled';

type Stretch = 'early' | 'late';

interface Run {
  readonly id: string;
  readonly nodes: readonly string[];
  /** Those of its loops and limited steps. */
  readonly rolledNodes: readonly string[];
  readonly nodesWithTurn: readonly string[];
  readonly schedule: string | undefined;
  readonly hasApproval: boolean;
  readonly resumes: string | undefined;
  readonly hasOnlyCleanupsLeft: boolean;
  readonly startRevision: number;
  /** By each stretch that has begun: the order that another run has given since, if any. */
  readonly intruders: Map<Stretch, string | undefined>;
  readonly openOrders: Set<string>;
  readonly orderedSteps: Set<string>;
  /** The nodes for which an order of a loop or a limited step was claimed. */
  readonly touchedNodes: Set<string>;
  /** The queue has stopped it, and it only cleans up. */
  isStopped: boolean;
  isExempt: boolean;
  end?: { readonly revision: number; readonly isOk: boolean };
}

const textOf = ({ value = new Uint8Array() }: Future): string => new TextDecoder().decode(value);

const runOf = (id: string, { plan, noop, beside, resumes }: PlanRun, startRevision: number): Run => {
  const steps = plan.steps.filter(({ iteration }) => iteration === undefined);
  const rolling = steps.filter(({ name }) => /^(early|late)/.test(name));
  const work = steps.filter(({ always, when }) => always !== true && when.length === 0);
  return {
    id,
    nodes: [...new Set(steps.flatMap(({ targets }) => targets))].toSorted(),
    rolledNodes: rolling.flatMap(({ targets }) => targets),
    nodesWithTurn: steps.filter(({ turn }) => turn !== undefined).flatMap(({ targets }) => targets),
    schedule: plan.description,
    hasApproval: steps.some(({ name }) => name === 'ask'),
    resumes: resumes?.run,
    hasOnlyCleanupsLeft: work.every(({ name, targets }) =>
      targets.every((node) => resumes?.done[name]?.includes(node)),
    ),
    startRevision,
    intruders: new Map(),
    openOrders: new Set(),
    orderedSteps: new Set(),
    touchedNodes: new Set(),
    isStopped: false,
    isExempt: noop || beside === true,
  };
};

const overlap = (one: readonly string[], other: readonly string[]): boolean =>
  one.some((node) => other.includes(node));

const areOfTwoSchedules = (one: Run, other: Run): boolean =>
  one.schedule !== undefined && other.schedule !== undefined && one.schedule !== other.schedule;

const areRivals = (one: Run, other: Run): boolean => {
  if (areOfTwoSchedules(one, other)) return overlap(one.rolledNodes, other.rolledNodes);
  if (one.rolledNodes.length === 0 || other.rolledNodes.length === 0)
    return one.nodes.length > 1 && one.nodes.join() === other.nodes.join();
  return overlap(one.nodes, other.nodes);
};

export class SecondRunChecks {
  readonly #world: ProgramWorld;
  /** Those that are in progress or have open orders, by id. */
  readonly #runs = new Map<string, Run>();
  readonly #allRuns = new Map<string, Run>();
  /** The nodes that keep their turn after a failure. */
  readonly #failedInTurn = new Set<string>();
  /** By node: the run that has drained it, until it is enabled or another loop or limited step has been there. */
  readonly #drainedBy = new Map<string, Run>();

  constructor(world: ProgramWorld) {
    this.#world = world;
  }

  applied(change: Change): void {
    const holder = /^nodes\/([^/]+)\/turns\/[^/]+\/at_work$/.exec(change.key)?.[1];
    if (holder !== undefined && change.kind === 'future' && change.future.state === 'rejected')
      this.#failedInTurn.add(holder);
    else this.#failedInTurn.delete(holder ?? '');
    if (change.kind === 'future' && change.future.state === 'pending') this.#declared(change.future);
    else if (change.kind === 'future') this.#settled(change.future);
    for (const run of this.#runs.values()) {
      run.isExempt ||=
        run.end === undefined && run.nodesWithTurn.some((node) => this.#failedInTurn.has(node));
      if (run.end !== undefined && run.openOrders.size === 0) this.#runs.delete(run.id);
    }
  }

  #declared({ key }: Future): void {
    const part = parsePlanOrOrderKey(key);
    if (part?.kind === 'order_result' && /\/(early|late)[^/]*$/.test(part.order))
      this.#allRuns.get(part.run)?.touchedNodes.add(part.node);
  }

  #settled(future: Future): void {
    const part = parsePlanOrOrderKey(future.key);
    if (part?.kind === 'run' && part.plan === rolledPlanName) {
      const read = readPlanRun(future.value ?? new Uint8Array());
      const started = read.ok ? runOf(part.run, read.value, future.revision) : undefined;
      if (started !== undefined) for (const runs of [this.#runs, this.#allRuns]) runs.set(part.run, started);
    }
    const hasSucceeded = (step: string): boolean =>
      future.key.includes(`.${step}@`) && /"outcome":"(un)?changed"/.test(textOf(future));
    if (part?.kind === 'order_result' && hasSucceeded('enable')) this.#drainedBy.delete(part.node);
    const run = part && this.#runs.get(part.run);
    if (part === undefined || run === undefined) return;
    if (part.kind === 'question') this.#judgePlace(run, textOf(future));
    else if (part.kind === 'result') {
      if (run.end === undefined) this.#judgeStop(run, future);
      run.end ??= { revision: future.revision, isOk: textOf(future).startsWith('{"outcome":"ok"') };
      // It worked beside others, so it is unknown which was last on a node.
      if (run.isExempt) for (const node of run.nodes) this.#drainedBy.delete(node);
    } else if (part.kind === 'order') {
      run.openOrders.add(future.key);
      run.orderedSteps.add(part.name.split('.')[0] ?? '');
      if (part.name.startsWith('cleanup_undo') && run.isStopped && !run.orderedSteps.has('late'))
        this.#world.fail('second runs', `${future.key} rolls back a step that has given no order`);
      if (!run.isExempt)
        this.#judge(run, /^(late|cleanup)/.test(part.name) && run.hasApproval ? 'late' : 'early', future.key);
      const isOwnEnable = part.name.includes('.enable@') && this.#drainedBy.get(part.node) === run;
      if (/^(early|late)/.test(part.name) && !isOwnEnable) this.#drainedBy.delete(part.node);
    } else if (part.kind === 'order_result') {
      run.openOrders.delete(part.order);
      if (hasSucceeded('drain') && run.end === undefined) this.#drainedBy.set(part.node, run);
    }
  }

  #judge(run: Run, stretch: Stretch, key: string): void {
    const { fail, operations } = this.#world;
    const intruder = run.intruders.get(stretch);
    if (intruder !== undefined)
      fail('second runs', `${intruder} was given between ${key} and the order before it`);
    const cleansUp = (run.intruders.size > 0 || run.hasOnlyCleanupsLeft) && /\/cleanup[^/]*$/.test(key);
    if (!run.intruders.has(stretch) && !cleansUp) this.#judgeDrainedNodes(run, key);
    run.intruders.set(stretch, undefined);
    const others = [...this.#runs.values()].filter((other) => other !== run && !other.isExempt);
    const rivals = others.filter((other) => areRivals(run, other));
    for (const other of others.filter((one) => !rivals.includes(one) && one.openOrders.size > 0))
      if (!overlap(run.nodes, other.nodes)) operations.add('order beside a run on other nodes');
      else if (areOfTwoSchedules(run, other))
        operations.add('order beside another schedule, with a common node');
      else operations.add('order beside a run with a common node, without a limit');
    if (rivals.length > 0)
      operations.add(`order with ${rivals.length > 1 ? 'two more runs' : 'a second run'} in progress`);
    for (const rival of rivals) {
      const [open] = rival.openOrders;
      if (open !== undefined) fail('second runs', `${key} was given while ${open} was open`);
      if (rival.end === undefined && rival.startRevision < run.startRevision && !rival.hasApproval)
        fail('second runs', `${key} has passed the older run ${rival.id}`);
      if (rival.end === undefined && [...this.#drainedBy.values()].includes(rival))
        fail('second runs', `${key} was given although ${rival.id} has a node drained`);
      for (const begun of rival.intruders.keys()) rival.intruders.set(begun, key);
    }
  }

  #judgeDrainedNodes(run: Run, key: string): void {
    if (run.rolledNodes.length === 0) return;
    for (const node of run.nodes) {
      const last = this.#drainedBy.get(node);
      const hasFailedSince = last?.end?.isOk === false && last.end.revision > run.startRevision;
      if (hasFailedSince && !last.isExempt && areRivals(run, last))
        this.#world.fail(
          'second runs',
          `${key} was given although ${last.id} has since left ${node} drained`,
        );
    }
  }

  #judgePlace(run: Run, record: string): void {
    const { fail, operations } = this.#world;
    run.isStopped ||= record.includes('"stoppedFor"');
    const awaited = this.#allRuns.get(/"waitsForRun":"([^"]+)"/.exec(record)?.[1] ?? '');
    if (awaited === undefined) return;
    if (!areRivals(run, awaited)) fail('second runs', `${run.id} waits for ${awaited.id}, which is no rival`);
    if (run.rolledNodes.length === 0) operations.add('run without a limit waits');
    if (areOfTwoSchedules(run, awaited)) operations.add('run waits for another schedule');
  }

  #judgeStop(run: Run, { value = new Uint8Array() }: Future): void {
    const { fail, operations } = this.#world;
    const result = readPlanResult(value);
    const cause = (result.ok ? result.value.cause : undefined) ?? '';
    if (mentions(cause, 'missedOrder')) operations.add('run of a plan fails for an offline node');
    for (const [, id = '', nodes = ''] of cause.matchAll(/run (\S+) has left (.*?) half-way/g)) {
      operations.add('run stops for a half-way node');
      const last = this.#allRuns.get(id);
      // The orders of any other run may still have been open.
      if (last === undefined || last.isExempt || !areRivals(run, last)) continue;
      const untouched = nodes.split(', ').find((node) => !this.#hasTouched(last, node));
      if (untouched !== undefined)
        fail('second runs', `${run.id} stops for ${untouched}, on which ${id} has begun nothing`);
    }
  }

  #hasTouched(run: Run | undefined, node: string): boolean {
    return (
      run !== undefined &&
      (run.touchedNodes.has(node) || this.#hasTouched(this.#allRuns.get(run.resumes ?? ''), node))
    );
  }
}
