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
    ...plan.readers,
    ...plan,
  };
  const faults = [...plan.faults, ...(plan.fleet?.faults ?? []), ...(plan.liveness?.faults ?? [])];
  if (plan.readers?.episodes.some((episode) => episode === feature) === true) return true;
  if (plan.locks?.faults.some((fault) => fault === feature) === true) return true;
  return plan.theme === feature || faults.some(({ kind }) => kind === feature) || Boolean(options[feature]);
};

export const modeOf = ({ liveness, locks, readers, relays }: Mutation): Mode => ({
  liveness,
  locks,
  readers,
  relays: relays !== undefined,
  theme: relays === true ? undefined : relays,
});

export const isSuitable = (mode: Mode, needs: readonly Feature[], seed: number): boolean => {
  const plan = planOf(seed, mode);
  // Nodes make a run several times slower, and rarely help to find a bug in the store.
  if (mode.relays !== true && plan.fleet !== undefined) return false;
  return needs.every((feature) => hasFeature(plan, feature));
};

export const suitableSeeds = (
  mode: Mode,
  needs: readonly Feature[],
  count: number,
  first = 1,
  suits?: (plan: Plan) => boolean,
): readonly number[] => {
  const seeds: number[] = [];
  for (let seed = first; seeds.length < count && seed < first + seedsSearchedMax; seed += 1)
    if (isSuitable(mode, needs, seed) && (suits?.(planOf(seed, mode)) ?? true)) seeds.push(seed);
  return seeds;
};

/** Up to `count` suitable seeds from `first` on. Without `first`, the mutation's likely seed leads the list. */
export const seedsFor = (mutation: Mutation, count: number, first?: number): readonly number[] => {
  const { likelySeed, needs = [] } = mutation;
  const likely = first === undefined && likelySeed !== undefined ? [likelySeed] : [];
  return [...new Set([...likely, ...suitableSeeds(modeOf(mutation), needs, count, first)])].slice(0, count);
};
