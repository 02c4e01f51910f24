/** The start and end times of a run's steps and targets. They come from the orders, which are deleted some time after the run. */
import { stepsByName, type Step } from '../../../orchestration/plans/model/index.ts';
import type { RunFacts } from '../../../orchestration/plans/engine/index.ts';
import { nodeOfKey } from '../../../protocol/keys/index.ts';
import { stepOfOrder } from './plans-snapshot.ts';

interface Span {
  readonly beganAtMs?: number;
  readonly endedAtMs?: number;
}

/** Computes only the spans that are asked for, because a page shows a few of a run's thousands of targets. */
export class RunTimes {
  readonly #orders: RunFacts['orders'];
  readonly #steps: ReadonlyMap<string, Step>;
  /** The keys of each step's orders. A loop has those of all steps inside it. */
  readonly #keysByStep = new Map<string, string[]>();
  /** By step, and then by target. */
  readonly #keysByTarget = new Map<string, ReadonlyMap<string | undefined, readonly string[]>>();

  constructor({ orders, run }: RunFacts) {
    this.#orders = orders;
    this.#steps = stepsByName(run.plan);
    const add = (step: string, key: string): void =>
      void this.#keysByStep.getOrInsertComputed(step, () => []).push(key);
    for (const key of orders.keys()) {
      const step = stepOfOrder(key);
      add(step, key);
      const loop = this.#steps.get(step)?.iteration?.loop;
      if (loop !== undefined) add(loop, key);
    }
  }

  ofStep(step: string, isFinished: boolean): Span {
    return this.#spanOf(this.#keysByStep.get(step) ?? [], isFinished);
  }

  ofTarget(step: string, node: string, isFinished: boolean): Span {
    // An order inside a loop belongs to the loop's node, even if it goes to another one.
    const targetOf = (key: string): string | undefined => {
      const iteration = this.#steps.get(stepOfOrder(key))?.iteration;
      return iteration?.loop === step ? iteration.node : nodeOfKey(key);
    };
    const keys = this.#keysByTarget.getOrInsertComputed(step, () =>
      Map.groupBy(this.#keysByStep.get(step) ?? [], targetOf),
    );
    return this.#spanOf(keys.get(node) ?? [], isFinished);
  }

  /** Hides the end of an unfinished step or target, since only some of its orders have ended. */
  #spanOf(keys: readonly string[], isFinished: boolean): Span {
    let [beganAtMs, endedAtMs] = [Infinity, 0];
    for (const key of keys) {
      const order = this.#orders.get(key);
      beganAtMs = Math.min(beganAtMs, order?.begunAtMs ?? order?.orderedAtMs ?? Infinity);
      endedAtMs = Math.max(endedAtMs, order?.endedAtMs ?? 0);
    }
    return { ...(beganAtMs < Infinity && { beganAtMs }), ...(isFinished && endedAtMs > 0 && { endedAtMs }) };
  }
}
