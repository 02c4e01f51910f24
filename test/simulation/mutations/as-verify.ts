/**
 * Tries a mutation with a part of what `npm run verify` always runs: the slice's seeds in the mutation's mode, and the quick tests of its
 * module. So the result is a lower bound. The rest would take nine more minutes of processor time for each survivor.
 */
import type { Case } from '../modes.ts';
import { kindOf, modeOfKind, seedsOfKind } from '../slice/cases.ts';
import type { Mutation } from './mutation.ts';
import type { QuickTests } from './quick-tests.ts';
import { isSuitable, modeOf } from './seeds.ts';
import type { Trial, Workshop } from './workshop.ts';

export interface Verdict extends Trial {
  /** The test file, or the directory, that has found the mutation. */
  readonly test?: string;
}

export const isFound = ({ failure, test }: Verdict): boolean => failure !== undefined || test !== undefined;

/** Stops at the first failure, and starts with what is most likely to fail. */
export const tryAsVerify = async (
  mutation: Mutation,
  slice: readonly Case[],
  workshop: Pick<Workshop, 'try'>,
  tests: () => Pick<QuickTests, 'catcherOf'>,
): Promise<Verdict> => {
  const { likelySeed, needs = [], file } = mutation;
  const kind = kindOf(modeOf(mutation));
  const mode = modeOfKind(kind);
  const own = seedsOfKind(slice, kind);
  const likely = [
    ...own.filter((seed) => seed === likelySeed),
    ...own.filter((seed) => seed !== likelySeed && isSuitable(mode, needs, seed)),
  ];
  const stages = [
    { seeds: likely },
    { directory: `test/${/^(?:store\/)?\w+/.exec(file)?.[0]}/` },
    { seeds: own.filter((seed) => !likely.includes(seed)) },
  ];
  let verdict: Verdict = { seeds: 0, unsound: [] };
  for (const stage of stages) {
    if ('directory' in stage) {
      const test = await tests().catcherOf(mutation, stage.directory);
      if (test !== undefined) return { ...verdict, test };
    } else {
      const { seeds, failure, unsound } = await workshop.try(mutation, stage.seeds, mode);
      verdict = { seeds: verdict.seeds + seeds, failure, unsound: [...verdict.unsound, ...unsound] };
      if (failure !== undefined) break;
    }
  }
  return verdict;
};
