/**
 * Judges the runs of one plan together, by the processes on their nodes: from the first process of a run's rollout until its last has
 * exited, no other run that rolls on one of its nodes starts a process of a rollout. The store is asked only which runs and orders are over.
 *
 * In the plans of `fleet/second-runs.ts`, the name of a step says to which rollout it belongs.
 */
import { parsePlanOrOrderKey, readPlanRun } from '../../../src/orchestration/plans/index.ts';
import type { Change } from '../../../src/protocol/index.ts';
import type { Work, WorkObserver } from '../fleet/work.ts';
import type { ProgramWorld } from '../programs.ts';

export const rolledPlanName = 'rolled';

const rolloutOf = (stepOrOrder: string): string | undefined => /^(early|late)/.exec(stepOrOrder)?.[1];

interface Run {
  readonly nodes: readonly string[];
  readonly stepsWithTurn: readonly string[];
  /** By each rollout that has begun: the order with which another run has started since, if any. */
  readonly intruders: Map<string, string | undefined>;
  /** The keys of its orders whose processes are running, and have not been given up. */
  readonly running: Set<string>;
}

export class SecondRunChecks implements WorkObserver {
  readonly #world: ProgramWorld;
  /** Those in progress, by id. */
  readonly #runs = new Map<string, Run>();
  readonly #closedOrders = new Set<string>();
  /** The nodes that keep their turn after a failure. */
  readonly #failedInTurn = new Set<string>();

  constructor(world: ProgramWorld) {
    this.#world = world;
  }

  applied(change: Change): void {
    const holder = /^nodes\/([^/]+)\/turns\/[^/]+\/at_work$/.exec(change.key)?.[1] ?? '';
    if (change.kind === 'future' && change.future.state === 'rejected') this.#failedInTurn.add(holder);
    else this.#failedInTurn.delete(holder);
    const part = parsePlanOrOrderKey(change.key);
    if (part === undefined || change.kind !== 'future' || change.future.state === 'pending') return;
    if (part.kind === 'result') this.#runs.delete(part.run);
    // A run may come in to repair such a node, and is not judged any further.
    if (part.kind === 'order' && this.#failedInTurn.has(part.node)) {
      const steps = this.#runs.get(part.run)?.stepsWithTurn ?? [];
      if (steps.some((step) => part.name.startsWith(`${step}.`))) this.#runs.delete(part.run);
    }
    if (part.kind === 'order_result') {
      this.#closedOrders.add(part.order);
      this.#runs.get(part.run)?.running.delete(part.order);
    }
    if (part.kind !== 'run' || part.plan !== rolledPlanName) return;
    const read = readPlanRun(change.future.value ?? new Uint8Array());
    if (!read.ok) return;
    const rolling = read.value.plan.steps.filter(({ name }) => rolloutOf(name) !== undefined);
    const nodes = rolling.flatMap(({ targets }) => targets);
    const stepsWithTurn = rolling.filter(({ turn }) => turn !== undefined).map(({ name }) => name);
    this.#runs.set(part.run, { nodes, stepsWithTurn, intruders: new Map(), running: new Set() });
  }

  started({ orders, isNoop }: Work): void {
    for (const key of isNoop ? [] : orders) {
      const [, , , id = '', name = ''] = key.split('/');
      const [run, rollout] = [this.#runs.get(id), rolloutOf(name)];
      if (run !== undefined && rollout !== undefined && !this.#closedOrders.has(key))
        this.#judge(run, rollout, key);
    }
  }

  finished({ orders }: Work): void {
    for (const { running } of this.#runs.values()) for (const key of orders) running.delete(key);
  }

  #judge(run: Run, rollout: string, key: string): void {
    const { fail, operations } = this.#world;
    const intruder = run.intruders.get(rollout);
    if (intruder !== undefined) fail('second runs', `${intruder} ran in the middle of the rollout of ${key}`);
    const isFirst = !run.intruders.has(rollout);
    run.intruders.set(rollout, undefined);
    run.running.add(key);
    for (const other of this.#runs.values()) {
      const [busy] = other.running;
      if (other === run) continue;
      if (!other.nodes.some((node) => run.nodes.includes(node))) {
        if (busy !== undefined) operations.add('rollout beside one on other nodes');
        continue;
      }
      if (isFirst) operations.add('rollout with a second run in progress');
      if (busy !== undefined) fail('second runs', `${key} starts while ${busy} is running`);
      for (const begun of other.intruders.keys()) other.intruders.set(begun, key);
    }
  }
}
