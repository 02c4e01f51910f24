/** Chooses the seeds of the slice. */
import { nameOfCase, type Case } from '../modes.ts';
import type { Mutation } from '../mutations/mutation.ts';
import { isSuitable, modeOf, suitableSeeds } from '../mutations/seeds.ts';
import { Counts } from '../statistics.ts';
import { unreached, type Branch } from './branches.ts';
import { kindOf, modeOfKind, seedsOfKind } from './cases.ts';

/** Bounds the search for one branch to about a minute. */
const triesMax = 25;

/** Each mutation's likely seed, and a scenario with the features that it needs. Choosing these runs nothing. */
export const casesForMutations = (mutations: readonly Mutation[]): readonly Case[] => {
  const cases: Case[] = [];
  // The more features a scenario must have, the more other mutations it suits.
  const rank = ({ likelySeed, needs = [] }: Mutation): number =>
    likelySeed === undefined ? needs.length : 100;
  for (const mutation of mutations.toSorted((one, other) => rank(other) - rank(one))) {
    const { likelySeed, needs = [] } = mutation;
    const kind = kindOf(modeOf(mutation));
    const mode = modeOfKind(kind);
    const suits = (seed: number): boolean =>
      likelySeed === undefined ? isSuitable(mode, needs, seed) : seed === likelySeed;
    if (seedsOfKind(cases, kind).some(suits)) continue;
    const seed = likelySeed ?? suitableSeeds(mode, needs, 1)[0];
    if (seed === undefined)
      throw new Error(`no scenario has what ${mutation.name} needs: ${needs.join(', ')}`);
    cases.push({ seed, mode });
  }
  return cases;
};

/** Adds a seed to `given` for each branch that they do not reach. `countsOf` runs a seed. */
export const findSlice = async (
  given: readonly Case[],
  branches: readonly Branch[],
  countsOf: (one: Case) => Promise<Counts>,
): Promise<{ readonly cases: readonly Case[]; readonly counts: Counts }> => {
  const cases = [...given];
  const counts = new Counts();
  const tried = new Set(given.map(nameOfCase));
  for (const one of given) counts.merge((await countsOf(one)).toObject());
  for (const { name, kind, needs, suits } of branches) {
    const mode = modeOfKind(kind);
    if (counts.get(name) > 0) continue;
    for (const seed of suitableSeeds(mode, needs, triesMax, 1, suits)) {
      const one = { seed, mode };
      if (counts.get(name) > 0 || tried.has(nameOfCase(one))) continue;
      tried.add(nameOfCase(one));
      const reached = await countsOf(one);
      if (unreached(counts, branches).every((branch) => reached.get(branch.name) === 0)) continue;
      cases.push(one);
      counts.merge(reached.toObject());
    }
  }
  return { cases, counts };
};
