/** Gives the property tests the same random input in each run, unless they name a seed themselves. `SEED=7 npm test` tries other input. */
import { configureGlobal } from 'fast-check';

const { SEED = '1' } = process.env;
if (!/^-?\d+$/.test(SEED)) throw new Error(`SEED is ${JSON.stringify(SEED)}: give a whole number`);
configureGlobal({ seed: Number(SEED) });
