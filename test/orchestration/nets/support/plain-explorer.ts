/** The state space in the plainest way: a map of markings by their text. What the quick methods are held against. */
import type { Incidence } from '../../../../src/orchestration/nets/incidence.ts';
import { enabledTransitions, fire } from '../../../../src/orchestration/nets/token-game.ts';
import type { Marking } from '../../../../src/orchestration/nets/token-game.ts';

export interface PlainSpace {
  readonly markings: readonly Marking[];
  /** By marking: the numbers of those that follow. */
  readonly next: readonly (readonly number[])[];
  /** Steps from the initial marking. */
  readonly depth: readonly number[];
  readonly fired: ReadonlySet<number>;
}

/** undefined: there are more than so many. */
export const plainSpace = (net: Incidence, statesMax: number): PlainSpace | undefined => {
  const numbers = new Map([[net.initial.join(), 0]]);
  const markings = [net.initial];
  const next: number[][] = [];
  const depth = [0];
  const fired = new Set<number>();
  for (let state = 0; state < markings.length; state += 1) {
    const here = markings[state] ?? net.initial;
    const after: number[] = [];
    for (const transition of enabledTransitions(net, here)) {
      fired.add(transition);
      const marking = here.slice();
      fire(net, marking, transition);
      const name = marking.join();
      let number = numbers.get(name);
      if (number === undefined) {
        number = markings.length;
        if (number >= statesMax) return undefined;
        numbers.set(name, number);
        markings.push(marking);
        depth.push((depth[state] ?? 0) + 1);
      }
      after.push(number);
    }
    next.push(after);
  }
  return { markings, next, depth, fired };
};

/** Whether one marking can be reached from every marking. */
export const allReach = ({ next }: PlainSpace, target: number): boolean => {
  const before = next.map((): number[] => []);
  for (const [state, after] of next.entries()) for (const one of after) before[one]?.push(state);
  const reached = new Set([target]);
  for (const state of reached) for (const one of before[state] ?? []) reached.add(one);
  return reached.size === next.length;
};

/** Whether some run comes back to a marking. */
export const hasCycle = ({ next }: PlainSpace): boolean => {
  const before = next.map(() => 0);
  for (const after of next) for (const one of after) before[one] = (before[one] ?? 0) + 1;
  const free = [...before.keys()].filter((state) => before[state] === 0);
  for (const state of free)
    for (const one of next[state] ?? []) {
      before[one] = (before[one] ?? 0) - 1;
      if (before[one] === 0) free.push(one);
    }
  return free.length < next.length;
};
