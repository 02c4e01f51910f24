/**
 * Judges what a run of `fleet/second-runs.ts` does about the runs that have ended:
 * - While a failed run has left a node drained, it takes no other node out before that one, except in a rollback.
 * - It does not change an order that its loop lists.
 * - It neither stops for a node, nor takes it first, if no order was claimed on that node's behalf.
 * - A resume of a run that has stopped is a repair by hand, so it does not stop for the same nodes again.
 * - If it was resumed or approved, it rolls no node that a newer, successful run of its plan has rolled. It stops only for real work.
 */
import type { LeftHalfWay, PlanResult, Step } from '../../../src/orchestration/plans/model/index.ts';
import { mentions } from '../product-messages.ts';
import type { ProgramWorld } from '../programs.ts';
import { areRivals, isRolled, overlap, type Run } from './second-run-facts.ts';

const isLoop = ({ work }: Step): boolean => work.kind === 'for_each';
const isRollback = ({ when }: Step): boolean => when.length > 0;

export class EarlierRunChecks {
  readonly #world: ProgramWorld;
  readonly #runs: ReadonlyMap<string, Run>;
  readonly #drainedBy: Map<string, Run>;

  constructor(world: ProgramWorld, runs: ReadonlyMap<string, Run>, drainedBy: Map<string, Run>) {
    this.#world = world;
    this.#runs = runs;
    this.#drainedBy = drainedBy;
  }

  started(run: Run): void {
    for (const { nodes } of this.#resumedBy(run)?.stoppedFor ?? []) {
      this.#world.operations.add('half-way node repaired by hand');
      for (const node of nodes) this.#drainedBy.delete(node);
    }
  }

  placed(run: Run, halfWay: readonly LeftHalfWay[]): void {
    run.halfWay = halfWay;
    this.#judgeNamedNodes(run, run.halfWay);
  }

  ordered(run: Run, { name, node }: { readonly name: string; readonly node: string }, key: string): void {
    const step = run.steps.find((one) => one.name === name.split('.')[0]);
    const isProbe = /\.probe\d/.test(name);
    if (step === undefined || isProbe || run.orderedTargets.has(`${step.name} ${node}`)) return;
    run.orderedTargets.add(`${step.name} ${node}`);
    if (run.isExempt || !isRolled(step) || isRollback(step)) return;
    this.#judgeDrainedNodes(run, node, key);
    this.#judgeNewerRuns(run, step, node, key);
    const keepsOrder = step.listsOrder && isLoop(step) && step.concurrency === 1 && run.resumes === undefined;
    const above = step.targets.slice(0, step.targets.indexOf(node));
    if (keepsOrder && above.some((other) => !run.orderedTargets.has(`${step.name} ${other}`)))
      this.#fail(`${key} has overtaken a node that is listed before it`);
  }

  ended(run: Run, { cause = '', stoppedFor = [] }: PlanResult): void {
    run.stoppedFor = stoppedFor;
    if (stoppedFor.length > 0) this.#world.operations.add('run stops for a half-way node');
    this.#judgeNamedNodes(run, stoppedFor);
    if (!mentions(cause, 'newerRun')) return;
    this.#world.operations.add('run stops for a newer run');
    const [, id = '', nodes = ''] = /run (\S+) has already worked on (.*?), and this run/.exec(cause) ?? [];
    const newer = this.#runs.get(id);
    const hasWorkedOn = (node: string): boolean =>
      [...(newer?.orderedTargets ?? [])].some((target) => target.endsWith(` ${node}`));
    const isNewer = newer?.plan === run.plan && this.#originOf(newer) >= this.#originOf(run);
    if (!isNewer || !nodes.split(', ').every(hasWorkedOn))
      this.#fail(`${run.id} stops for ${id}, which is not newer, or has not worked on ${nodes}`);
  }

  #judgeDrainedNodes(run: Run, node: string, key: string): void {
    const own = run.halfWay.find(({ nodes }) => nodes.includes(node));
    if (own !== undefined) {
      const isOwnPlan = this.#runs.get(own.run)?.plan === run.plan;
      this.#world.operations.add(`half-way node of ${isOwnPlan ? 'the same' : 'another'} plan taken first`);
      return;
    }
    for (const [drained, last] of this.#drainedBy) {
      if (last.end?.isOk !== false || last.isExempt || run.inheritedNodes.includes(drained)) continue;
      const isConcerned =
        last.plan === run.plan
          ? overlap(run.rolledNodes, last.rolledNodes)
          : run.steps.some((step) => isLoop(step) && step.targets.includes(drained));
      if (isConcerned) this.#fail(`${key} was given although ${last.id} has left ${drained} drained`);
    }
  }

  #judgeNewerRuns(run: Run, step: Step, node: string, key: string): void {
    const mayBeOld = run.resumes !== undefined || (run.hasApproval && step.name === 'late');
    if (!mayBeOld || run.schedule !== undefined) return;
    for (const other of this.#runs.values()) {
      if (other.plan !== run.plan || other.isExempt || other.end?.isOk !== true) continue;
      const hasRolled = other.steps.some(
        (one) => isRolled(one) && !isRollback(one) && other.orderedTargets.has(`${one.name} ${node}`),
      );
      if (hasRolled && this.#originOf(other) > this.#originOf(run))
        this.#fail(`${key} undoes the work of the newer run ${other.id}`);
    }
  }

  #judgeNamedNodes(run: Run, named: readonly LeftHalfWay[]): void {
    const repaired = this.#resumedBy(run)?.stoppedFor ?? [];
    for (const { run: id, nodes } of named) {
      if (repaired.some((one) => one.run === id && overlap(one.nodes, nodes)))
        this.#fail(`${run.id} names the nodes of ${id} again, although they were repaired by hand`);
      const last = this.#runs.get(id);
      // The orders of any other run may still have been open.
      if (last === undefined || last.isExempt || !areRivals(run, last)) continue;
      const untouched = nodes.find((node) => !this.#hasTouched(last, node));
      if (untouched !== undefined)
        this.#fail(`${run.id} names ${untouched}, on which ${id} has begun nothing`);
    }
  }

  #resumedBy({ resumes }: Run): Run | undefined {
    return this.#runs.get(resumes ?? '');
  }

  #originOf(run: Run): number {
    const resumed = run.schedule === undefined ? this.#resumedBy(run) : undefined;
    return resumed === undefined ? run.startRevision : this.#originOf(resumed);
  }

  #hasTouched(run: Run | undefined, node: string): boolean {
    return run !== undefined && (run.touchedNodes.has(node) || this.#hasTouched(this.#resumedBy(run), node));
  }

  #fail(problem: string): void {
    this.#world.fail('second runs', problem);
  }
}
