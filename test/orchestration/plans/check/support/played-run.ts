/** Plays a run on the real engine, in a random order in which some nodes are slow. A job is written `NODE/STEP`. */
import { decide, type Decision, type TurnMove } from '../../../../../src/orchestration/plans/engine/index.ts';
import { isLoop, type PlanRun, type Step } from '../../../../../src/orchestration/plans/model/index.ts';
import { orderKey } from '../../../../../src/protocol/keys/index.ts';
import { nextToGrant, type TurnParticipant } from '../../../../../src/orchestration/waits/index.ts';
import { finishedOrder } from '../../../../support/order-facts.ts';
import { ModelRun } from '../../engine/support/model.ts';

export type Random = (below: number) => number;

export const randomFrom = (seed: number): Random => {
  let state = seed;
  return (below) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((state / 2 ** 32) * below);
  };
};

/** A random number for each name, which stays the same. */
export const randomByName = (random: Random, below: number): ((name: string) => number) => {
  const numbers = new Map<string, number>();
  return (name) => {
    numbers.set(name, numbers.get(name) ?? random(below));
    return numbers.get(name) ?? 0;
  };
};

/** An approval is played as a step with this one node. */
const person = 'person';
export const nodesOf = ({ targets }: Step): readonly string[] => (targets.length > 0 ? targets : [person]);

/** The steps of an iteration, or those outside the loops. */
export const stepsIn = ({ plan }: PlanRun, within: Step['iteration']): readonly Step[] =>
  plan.steps.filter(({ iteration }) => iteration?.loop === within?.loop && iteration?.node === within?.node);

export const nodesThatRan = (model: ModelRun, step: Step): readonly string[] =>
  nodesOf(step).filter((node) => {
    if (isLoop(step))
      return stepsIn(model.run, { loop: step.name, node }).some(
        (inner) => nodesThatRan(model, inner).length > 0,
      );
    if (node === person) return model.approvals.has(step.name);
    for (let number = 1; ; number += 1) {
      const order = model.orders.get(orderKey(node, model.id, `${step.name}.${number}`));
      if (order?.kind !== 'withdrawn') return order !== undefined;
    }
  });

const futureIn = (state: 'pending' | 'resolved' | 'rejected'): TurnParticipant['granted'] =>
  ({
    key: 'turn',
    state,
    generation: 1,
    revision: 1,
    producer: '',
    changedAtMs: 0,
  }) as TurnParticipant['granted'];

/** Also keeps the queues of the turns, which nothing else uses. */
export class RunWithTurns extends ModelRun {
  #queue: readonly TurnParticipant[] = [];
  readonly turns = {
    get: (name: string): readonly TurnParticipant[] => this.#queue.filter(({ turn }) => turn === name),
  };

  /** Decides until it is the nodes' move. Returns the approvals that wait for an answer. */
  advance(): readonly Step[] {
    for (;;) {
      const decision = decide(this, this.nowMs, this.heardSinceMs);
      this.carryOut(decision);
      this.#moveTurns(decision);
      if (decision.ordersToEnd.length + decision.turns.length === 0) return decision.asking ?? [];
    }
  }

  #moveTurns({ orders, turns }: Decision): void {
    for (const { seeker, step } of orders.flatMap(({ turn }) => turn ?? []))
      this.#replace(seeker, { ...seeker, plan: { run: this.id, step } });
    for (const move of turns) this.#move(move);
    for (const name of new Set(this.#queue.map(({ turn }) => turn)))
      for (const next of nextToGrant(this.turns.get(name)))
        this.#replace(next, { ...next, granted: futureIn('resolved') });
  }

  #move(move: TurnMove): void {
    if (move.kind === 'ask') {
      const { node, step, turn } = move;
      // As in the store, a node has only one place in a queue.
      if (this.turns.get(turn.name).some((one) => one.node === node)) return;
      const [request, granted] = [{ atMost: turn.atMost, run: this.id, step }, futureIn('pending')];
      const futures = { node, turn: turn.name, granted };
      this.#queue = [...this.#queue, { ...futures, request, planRequest: request, futures }];
    } else {
      const { plan: _, planRequest: __, ...kept } = move.seeker;
      this.#replace(
        move.seeker,
        ...(move.kind === 'keep' ? [{ ...kept, atWork: futureIn('rejected') }] : []),
      );
    }
  }

  #replace(old: TurnParticipant, ...replacements: readonly TurnParticipant[]): void {
    this.#queue = this.#queue.flatMap((one) => (one === old ? replacements : [one]));
  }
}

/** What a job does if it succeeds. */
export type Success = (job: string) => { readonly outcome: 'changed' | 'unchanged'; readonly output: string };

export const play = (
  run: PlanRun,
  failing: ReadonlySet<string>,
  random: Random,
  successOf: Success = () => ({ outcome: 'changed', output: '' }),
): ModelRun => {
  const model = new RunWithTurns(run);
  const speedOf = randomByName(random, 100);
  let lateStarts = random(3);
  for (let asking = model.advance(); model.result === undefined; asking = model.advance()) {
    const open = [...model.open, ...asking.map(({ name }) => `${person}/${name}.1`)];
    const [order] = open.toSorted((one, other) => speedOf(one) - speedOf(other));
    const job = order?.replace(/\.\d+$/, '') ?? '';
    const [node = '', step = ''] = job.split('/');
    // With nothing to do, the run waits for a turn that a failed node keeps.
    if (order === undefined) model.nowMs += run.plan.timeoutMs;
    else if (node === person) model.approvals.set(step, failing.has(job) ? { refused: 'no' } : 'approved');
    else if (lateStarts > 0 && random(3) === 0) {
      // This node does not start within a minute, so it may lose its place in the queue.
      lateStarts -= 1;
      for (const other of model.open) if (other !== order) model.begin(other);
      model.nowMs += 61_000;
    } else if (failing.has(job)) model.end(order, 'failed');
    else {
      const key = orderKey(node, model.id, order.slice(node.length + 1));
      const { outcome, output: text } = successOf(job);
      const result = { outcome, runs: [], output: { text, bytes: text.length } };
      model.orders.set(key, finishedOrder(model.orders.get(key) ?? { orderedAtMs: 0 }, result, model.nowMs));
    }
  }
  return model;
};
