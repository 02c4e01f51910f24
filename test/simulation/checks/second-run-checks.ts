/**
 * Judges the runs of one plan together, by their orders. If two runs share a node:
 * - Their orders never interleave or overlap, except that others may go while a run waits for its approval.
 * - The older one goes first, unless one of them has an approval.
 * - If one ends with that node drained while the other is queued, the other gives no order, except to clean up after those that it, or a run that it resumes, has given.
 *
 * Dry runs, runs with `beside`, and runs that may repair a node with a kept turn are exempt. In the plans of `fleet/second-runs.ts`, the
 * steps `late…` follow the approval, and so does the cleanup.
 */
import { parsePlanOrOrderKey, readPlanRun, type PlanRun } from '../../../src/orchestration/plans/index.ts';
import type { Change, Future } from '../../../src/protocol/index.ts';
import type { ProgramWorld } from '../programs.ts';

export const rolledPlanName = 'rolled';

type Stretch = 'early' | 'late';

interface Run {
  readonly id: string;
  readonly nodes: readonly string[];
  readonly nodesWithTurn: readonly string[];
  readonly hasApproval: boolean;
  readonly isResumed: boolean;
  readonly startRevision: number;
  /** By each stretch that has begun: the order that another run has given since, if any. */
  readonly intruders: Map<Stretch, string | undefined>;
  readonly openOrders: Set<string>;
  isExempt: boolean;
  end?: { readonly revision: number; readonly isOk: boolean };
}

const textOf = ({ value = new Uint8Array() }: Future): string => new TextDecoder().decode(value);

const runOf = (id: string, { plan, noop, beside, resumes }: PlanRun, startRevision: number): Run => ({
  id,
  nodes: plan.steps.filter(({ iteration }) => iteration === undefined).flatMap(({ targets }) => targets),
  nodesWithTurn: plan.steps.filter(({ turn }) => turn !== undefined).flatMap(({ targets }) => targets),
  hasApproval: plan.steps.some(({ name }) => name === 'ask'),
  isResumed: resumes !== undefined,
  startRevision,
  intruders: new Map(),
  openOrders: new Set(),
  isExempt: noop || beside === true,
});

export class SecondRunChecks {
  readonly #world: ProgramWorld;
  /** Those that are in progress or have open orders, by id. */
  readonly #runs = new Map<string, Run>();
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
    if (change.kind === 'future' && change.future.state !== 'pending') this.#settled(change.future);
    for (const run of this.#runs.values()) {
      run.isExempt ||=
        run.end === undefined && run.nodesWithTurn.some((node) => this.#failedInTurn.has(node));
      if (run.end !== undefined && run.openOrders.size === 0) this.#runs.delete(run.id);
    }
  }

  #settled(future: Future): void {
    const part = parsePlanOrOrderKey(future.key);
    if (part?.kind === 'run' && part.plan === rolledPlanName) {
      const read = readPlanRun(future.value ?? new Uint8Array());
      if (read.ok) this.#runs.set(part.run, runOf(part.run, read.value, future.revision));
    }
    const hasSucceeded = (step: string): boolean =>
      future.key.includes(`.${step}@`) && /"outcome":"(un)?changed"/.test(textOf(future));
    if (part?.kind === 'order_result' && hasSucceeded('enable')) this.#drainedBy.delete(part.node);
    const run = part && this.#runs.get(part.run);
    if (part === undefined || run === undefined) return;
    if (part.kind === 'result') {
      run.end ??= { revision: future.revision, isOk: textOf(future).startsWith('{"outcome":"ok"') };
      // It worked beside others, so it is unknown which was last on a node.
      if (run.isExempt) for (const node of run.nodes) this.#drainedBy.delete(node);
    } else if (part.kind === 'order') {
      run.openOrders.add(future.key);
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
    const cleansUp = (run.intruders.size > 0 || run.isResumed) && /\/cleanup[^/]*$/.test(key);
    if (!run.intruders.has(stretch) && !cleansUp) this.#judgeDrainedNodes(run, key);
    run.intruders.set(stretch, undefined);
    const others = [...this.#runs.values()].filter((other) => other !== run && !other.isExempt);
    const rivals = others.filter(({ nodes }) => nodes.some((node) => run.nodes.includes(node)));
    if (others.some((other) => !rivals.includes(other) && other.openOrders.size > 0))
      operations.add('order beside a run on other nodes');
    if (rivals.length > 0)
      operations.add(`order with ${rivals.length > 1 ? 'two more runs' : 'a second run'} in progress`);
    for (const rival of rivals) {
      const [open] = rival.openOrders;
      if (open !== undefined) fail('second runs', `${key} was given while ${open} was open`);
      if (rival.end === undefined && rival.startRevision < run.startRevision && !rival.hasApproval)
        fail('second runs', `${key} has passed the older run ${rival.id}`);
      for (const begun of rival.intruders.keys()) rival.intruders.set(begun, key);
    }
  }

  #judgeDrainedNodes(run: Run, key: string): void {
    for (const node of run.nodes) {
      const last = this.#drainedBy.get(node);
      if (last?.end?.isOk === false && !last.isExempt && last.end.revision > run.startRevision)
        this.#world.fail(
          'second runs',
          `${key} was given although ${last.id} has since left ${node} drained`,
        );
    }
  }
}
