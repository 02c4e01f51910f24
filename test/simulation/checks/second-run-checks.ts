/**
 * Judges the runs of two plans together, by their orders. Only rivals (`second-run-facts.ts`) wait for each other:
 * - Their orders never interleave or overlap, except that others may go while a run waits for its approval, and has no node drained.
 * - The older one goes first, unless one of them has an approval.
 * - A run that the queue stops rolls back no step that has given no order.
 *
 * `earlier-run-checks.ts` judges what a run does about finished ones. Dry runs, runs with `beside`, and runs that may repair a node with a
 * kept turn are exempt.
 */
import { parsePlanOrOrderKey } from '../../../src/protocol/keys/index.ts';
import { readPlanResult, readPlanRun } from '../../../src/orchestration/plans/records/index.ts';
import type { Change, Future } from '../../../src/protocol/index.ts';
import { mentions } from '../product-messages.ts';
import type { ProgramWorld } from '../programs.ts';
import { EarlierRunChecks } from './earlier-run-checks.ts';
import {
  areOfTwoSchedules,
  areRivals,
  halfWayIn,
  overlap,
  rolledPlanNames,
  runOf,
  type Run,
  type Stretch,
} from './second-run-facts.ts';

const textOf = ({ value = new Uint8Array() }: Future): string => new TextDecoder().decode(value);

export class SecondRunChecks {
  readonly #world: ProgramWorld;
  /** Those that are in progress or have open orders, by id. */
  readonly #runs = new Map<string, Run>();
  readonly #allRuns = new Map<string, Run>();
  /** The nodes that keep their turn after a failure. */
  readonly #failedInTurn = new Set<string>();
  /** By node: the run that has drained it, until it is enabled or another loop or limited step has been there. */
  readonly #drainedBy = new Map<string, Run>();
  readonly #earlierRuns: EarlierRunChecks;

  constructor(world: ProgramWorld) {
    this.#world = world;
    this.#earlierRuns = new EarlierRunChecks(world, this.#allRuns, this.#drainedBy);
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
    if (part?.kind === 'run' && rolledPlanNames.includes(part.plan)) {
      const read = readPlanRun(future.value ?? new Uint8Array());
      const started = read.ok ? runOf(part.run, read.value, future) : undefined;
      if (started !== undefined) {
        for (const runs of [this.#runs, this.#allRuns]) runs.set(part.run, started);
        this.#earlierRuns.started(started);
      }
    }
    const hasSucceeded = (step: string): boolean =>
      future.key.includes(`.${step}@`) && /"outcome":"(un)?changed"/.test(textOf(future));
    if (part?.kind === 'order_result' && hasSucceeded('enable')) this.#drainedBy.delete(part.node);
    const run = part && this.#runs.get(part.run);
    if (part === undefined || run === undefined) return;
    if (part.kind === 'question') this.#judgePlace(run, future);
    else if (part.kind === 'result') {
      const result = readPlanResult(future.value ?? new Uint8Array());
      if (run.end === undefined && result.ok) {
        if (mentions(result.value.cause ?? '', 'missedOrder'))
          this.#world.operations.add('run of a plan fails for an offline node');
        this.#earlierRuns.ended(run, result.value);
      }
      run.end ??= { revision: future.revision, isOk: textOf(future).startsWith('{"outcome":"ok"') };
      // It worked beside others, so it is unknown which was last on a node.
      if (run.isExempt) for (const node of run.nodes) this.#drainedBy.delete(node);
    } else if (part.kind === 'order') {
      run.openOrders.add(future.key);
      run.orderedSteps.add(part.name.split('.')[0] ?? '');
      if (part.name.startsWith('cleanup_undo') && run.isStopped && !run.orderedSteps.has('late'))
        this.#world.fail('second runs', `${future.key} rolls back a step that has given no order`);
      const stretch = /^(late|cleanup)/.test(part.name) && run.hasApproval ? 'late' : 'early';
      if (!run.isExempt) this.#judge(run, stretch, future.key);
      this.#earlierRuns.ordered(run, part, future.key);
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
    run.intruders.set(stretch, undefined);
    const others = [...this.#runs.values()].filter((other) => other !== run && !other.isExempt);
    const rivals = others.filter((other) => areRivals(run, other));
    for (const other of others.filter((one) => !rivals.includes(one) && one.openOrders.size > 0))
      if (!overlap(run.nodes, other.nodes)) operations.add('order beside a run on other nodes');
      else if (run.plan !== other.plan) operations.add('order beside another plan, with a common node');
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

  #judgePlace(run: Run, future: Future): void {
    const record = textOf(future);
    const { fail, operations } = this.#world;
    run.isStopped ||= record.includes('"stoppedFor"');
    this.#earlierRuns.placed(run, halfWayIn(future));
    const awaited = this.#allRuns.get(/"waitsForRun":"([^"]+)"/.exec(record)?.[1] ?? '');
    if (awaited === undefined) return;
    if (!areRivals(run, awaited)) fail('second runs', `${run.id} waits for ${awaited.id}, which is no rival`);
    if (run.rolledNodes.length === 0) operations.add('run without a limit waits');
    if (run.plan !== awaited.plan) operations.add('run waits for another plan');
    if (areOfTwoSchedules(run, awaited)) operations.add('run waits for another schedule');
  }
}
