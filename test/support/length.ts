/**
 * Short or long. Searches are short by default, and long with `TEST_LONG=1`, which `npm run test:long` sets. `SEED=7` gives them other
 * random input.
 */
import process from 'node:process';

const { TEST_LONG = '0', SEED } = process.env;
if (!['0', '1'].includes(TEST_LONG))
  throw new Error(`TEST_LONG is ${JSON.stringify(TEST_LONG)}: give 0 or 1`);
if (SEED !== undefined && !/^-?\d+$/.test(SEED))
  throw new Error(`SEED is ${JSON.stringify(SEED)}: give a whole number`);

export const isLong = TEST_LONG === '1';

export const shortOrLong = <Size>(short: Size, long: Size): Size => (isLong ? long : short);

/** The seed of a search: `usual`, unless `SEED` names another. */
export const seedOr = (usual: number): number => (SEED === undefined ? usual : Number(SEED));

/** For a variant that CI omits because another test covers the feature: `skip(!isLong, onlyInLongRuns)`. */
export const onlyInLongRuns = 'runs in npm run test:long';
