/**
 * The configurations that a search has been to: which operations are done, and in which state the key is.
 *
 * A configuration need not be searched if an earlier one allows at least as much. That is so if both have done the same answered
 * operations, the earlier one has every unanswered operation left that the later one has, and its state leaves at least
 * as much open. Without this rule, a search that cannot succeed would go through all subsets of the unanswered operations.
 */
import type { ModelState } from './future-model.ts';

interface Configuration {
  readonly state: ModelState;
  /** The unanswered operations that are done, as bits. */
  readonly spent: Uint32Array;
}

export class Explored {
  /** By the answered operations that are done and what must be equal in the state. No configuration covers another. */
  readonly #configurations = new Map<string, Configuration[]>();

  /** Returns false if an earlier configuration covers this one. `answered`: the answered operations that are done. */
  add(answered: string, spent: Uint32Array, state: ModelState): boolean {
    const { kind, content, tied, earliestMs } = state;
    const same = `${answered}|${kind} ${tied} ${earliestMs === undefined} ${content}`;
    const earlier = this.#configurations.get(same);
    if (earlier === undefined) {
      this.#configurations.set(same, [{ state, spent: spent.slice() }]);
      return true;
    }
    if (earlier.some((one) => covers(one, { state, spent }))) return false;
    const added = { state, spent: spent.slice() };
    const others = earlier.filter((one) => !covers(added, one));
    others.push(added);
    this.#configurations.set(same, others);
    return true;
  }
}

const covers = (one: Configuration, other: Configuration): boolean =>
  leavesOpen(one.state, other.state) && one.spent.every((bits, at) => (bits & ~(other.spent[at] ?? 0)) === 0);

/** Whether everything that may happen after `other` may also happen after `one`. */
const leavesOpen = (one: ModelState, other: ModelState): boolean =>
  numberLeavesOpen(one.revision, one.revisionExact, other.revision, other.revisionExact) &&
  numberLeavesOpen(one.generation, one.generationExact, other.generation, other.generationExact) &&
  (one.earliestMs ?? 0) <= (other.earliestMs ?? 0) &&
  one.latestMs >= other.latestMs &&
  one.sinceMs <= other.sinceMs;

/** A number that is not exact is a lower bound. */
const numberLeavesOpen = (one: number, isExact: boolean, other: number, otherIsExact: boolean): boolean =>
  isExact ? otherIsExact && one === other : one <= other;
