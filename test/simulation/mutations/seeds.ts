/** Chooses the seeds to try a mutation with. Generating a scenario is cheap and running it is not, so unsuitable seeds are skipped. */
import { planOf, type Mode } from '../modes.ts';
import type { Plan } from '../plan.ts';
import type { Feature, Mutation } from './mutation.ts';

/** Ends the search if no scenario combines the features that a mutation needs. */
const seedsSearchedMax = 50_000;

const hasFeature = (plan: Plan, feature: Feature): boolean => {
  const options: Partial<Record<string, unknown>> = {
    ...plan.agents[0],
    ...plan.fleet,
    ...plan.liveness,
    ...plan,
  };
  const faults = [...plan.faults, ...(plan.fleet?.faults ?? []), ...(plan.liveness?.faults ?? [])];
  if (plan.readers?.episodes.some((episode) => episode === feature) === true) return true;
  return plan.theme === feature || faults.some(({ kind }) => kind === feature) || Boolean(options[feature]);
};

export const modeOf = ({ liveness, readers, relays }: Mutation): Mode => ({
  liveness,
  readers,
  relays: relays !== undefined,
  theme: relays === true ? undefined : relays,
});

const isSuitable = (mutation: Mutation, seed: number): boolean => {
  const { relays, needs = [] } = mutation;
  const plan = planOf(seed, modeOf(mutation));
  // Nodes make a run several times slower, and rarely help to find a bug in the store.
  if (relays === undefined && plan.fleet !== undefined) return false;
  return needs.every((feature) => hasFeature(plan, feature));
};

/** Up to `count` suitable seeds from `first` on. Without `first`, the mutation's likely seed leads the list. */
export const seedsFor = (mutation: Mutation, count: number, first?: number): readonly number[] => {
  const seeds = new Set<number>();
  if (first === undefined && mutation.likelySeed !== undefined) seeds.add(mutation.likelySeed);
  const start = first ?? 1;
  for (let seed = start; seeds.size < count && seed < start + seedsSearchedMax; seed += 1)
    if (isSuitable(mutation, seed)) seeds.add(seed);
  return [...seeds];
};
