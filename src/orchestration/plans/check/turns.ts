/** What the turns of a plan mean beyond the limit of each step. */
import type { Plan, Step, StepTurn } from '../plan.ts';

/** Whoever only asks what would change needs no turn. */
const turnOf = ({ turn, noop }: Step): StepTurn | undefined => (noop ? undefined : turn);

/** The steps that take the same turn as this one, with itself. */
const takersOf = ({ steps }: Plan, step: Step): readonly Step[] => {
  const name = turnOf(step)?.name;
  return name === undefined ? [] : steps.filter((other) => turnOf(other)?.name === name);
};

/** The names of the steps that share their turn with another step, while a node may wait for a value in that turn. */
export const sharingTurns = (plan: Plan, waits: (step: Step) => boolean): ReadonlySet<string> => {
  const waiting = new Set(plan.steps.filter((step) => turnOf(step) !== undefined && waits(step)));
  const sharing = plan.steps.filter((step) => {
    const takers = takersOf(plan, step);
    return takers.length > 1 && takers.some((taker) => waiting.has(taker));
  });
  return new Set(sharing.map(({ name }) => name));
};
