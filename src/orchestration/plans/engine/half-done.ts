/**
 * The nodes that an earlier run has left half-way in a loop. They may be out of service, so they go first in any loop that selects them,
 * and the run fails if none does (`passed-over.ts`).
 */
import type { Resumes, Step } from '../plan.ts';
import { canTakeOver } from './rules.ts';

/** A node that a loop has to answer for, because it was left half-way there, or in an earlier loop with the same sub-plan. */
export interface HalfDone {
  /** The loop in which it was left. */
  readonly leftIn: string;
  /** The loops above this one that may take it over. */
  readonly earlierLoops: readonly string[];
  /** The first loop below this one that may take it over. */
  readonly laterLoop: string | undefined;
}

interface HalfDoneNodes {
  /** The nodes that start before all others, in this order. */
  readonly first: readonly string[];
  readonly byNode: ReadonlyMap<string, HalfDone>;
}

/** `loops` are all loops of the plan, in its order. */
export const halfDoneNodesOf = (
  loop: Step,
  loops: readonly Step[],
  resumes: Resumes | undefined,
): HalfDoneNodes => {
  const lists = new Map(Object.entries(resumes?.halfDone ?? {}));
  const done = new Map(Object.entries(resumes?.done ?? {}));
  const position = loops.indexOf(loop);
  const byNode = new Map<string, HalfDone>();
  for (const [ownerAt, owner] of loops.slice(0, position + 1).entries()) {
    const nodes = lists.get(owner.name) ?? [];
    if (nodes.length === 0 || !canTakeOver(loop, owner, false)) continue;
    const takers = [...loops.entries()]
      .filter(([at, other]) => canTakeOver(other, owner, at < ownerAt))
      .map(([at, { name, targets }]) => ({
        at,
        name,
        targets: new Set(targets),
        done: new Set(done.get(name)),
      }));
    for (const node of nodes) {
      const own = takers.filter((taker) => taker.targets.has(node) && !taker.done.has(node));
      byNode.set(node, {
        leftIn: owner.name,
        earlierLoops: own.filter(({ at }) => at < position).map(({ name }) => name),
        laterLoop: own.find(({ at }) => at > position)?.name,
      });
    }
  }
  // The nodes of later loops come first, because they were left more recently.
  const first = loops.toReversed().flatMap(({ name }) => lists.get(name) ?? []);
  return { first: [...new Set(first)], byNode };
};
