import { seedOr, shortOrLong } from '../../../support/length.ts';

export const runs = (short: number): { readonly numRuns: number; readonly seed: number } => ({
  numRuns: shortOrLong(short, short * 10),
  seed: seedOr(20_261_220),
});
