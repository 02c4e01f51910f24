import process from 'node:process';

/** ORCHESTRATION_TIMES=100 makes a hundred times as many runs, and ORCHESTRATION_SEED makes others. */
const times = Number(process.env['ORCHESTRATION_TIMES'] ?? 1);
const seed = Number(process.env['ORCHESTRATION_SEED'] ?? 20_261_220);

export const runs = (usual: number): { readonly numRuns: number; readonly seed: number } => ({
  numRuns: usual * times,
  seed,
});
