/** Tries a mutation with what `npm run verify` runs for every change: the slice and `npm test`. */
import type { Case } from '../modes.ts';
import { kindOf, kinds, modeOfKind, seedsOfKind } from '../slice/cases.ts';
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
  const ownKind = kindOf(modeOf(mutation));
  const own = seedsOfKind(slice, ownKind);
  const likely = [
    ...own.filter((seed) => seed === likelySeed),
    ...own.filter((seed) => seed !== likelySeed && isSuitable(modeOfKind(ownKind), needs, seed)),
  ];
  const stages = [
    { kind: ownKind, seeds: likely },
    { directory: `test/${/^(?:store\/)?\w+/.exec(file)?.[0]}/` },
    { kind: ownKind, seeds: own.filter((seed) => !likely.includes(seed)) },
    ...kinds.filter((kind) => kind !== ownKind).map((kind) => ({ kind, seeds: seedsOfKind(slice, kind) })),
    { directory: 'test/' },
  ];
  let verdict: Verdict = { seeds: 0, unsound: [] };
  for (const stage of stages) {
    if ('directory' in stage) {
      const test = await tests().catcherOf(mutation, stage.directory);
      if (test !== undefined) return { ...verdict, test };
    } else {
      const { seeds, failure, unsound } = await workshop.try(mutation, stage.seeds, modeOfKind(stage.kind));
      verdict = { seeds: verdict.seeds + seeds, failure, unsound: [...verdict.unsound, ...unsound] };
      if (failure !== undefined) break;
    }
  }
  return verdict;
};
