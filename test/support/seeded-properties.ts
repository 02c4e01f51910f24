/** Gives the property tests the same random input in each run, unless they name a seed themselves. `SEED=7 npm test` tries other input. */
import { configureGlobal } from 'fast-check';
import { seedOr } from './length.ts';

configureGlobal({ seed: seedOr(1) });
