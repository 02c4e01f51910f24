/**
 * Runs seeds one after the other until one fails. This is a process of its own, because a mutation may crash or hang it.
 * Writes lines of JSON: one when a seed begins, and in the end the result.
 */
import { writeSync } from 'node:fs';
import { fleetThemes } from '../fleet/themes.ts';
import { run } from '../index.ts';
import { planOf } from '../modes.ts';
import type { Seeds, TrialLine } from './trial-process.ts';

const problemCharactersMax = 2000;

/** Writes synchronously, so that the line gets out even if the process hangs or dies right after it. */
const tell = (line: TrialLine): void => void writeSync(1, `${JSON.stringify(line)}\n`);

const judge = async (seed: number): Promise<Seeds['failure']> => {
  const theme = fleetThemes.find((name) => process.argv.includes(name));
  const [relays, liveness, readers, locks] = ['--relays', '--liveness', '--readers', '--locks'].map((flag) =>
    process.argv.includes(flag),
  );
  const result = await run(planOf(seed, { relays, liveness, readers, locks, theme }));
  if (result.failure === undefined) return undefined;
  const { check, problem } = result.failure;
  return { seed, check, problem: problem.slice(0, problemCharactersMax) };
};

const main = async (): Promise<void> => {
  let failure: Seeds['failure'];
  let seeds = 0;
  for (const seed of (process.argv[2] ?? '').split(',').map(Number)) {
    tell({ begins: seed });
    failure = await judge(seed);
    seeds += 1;
    if (failure !== undefined) break;
  }
  tell({ seeds, ...(failure && { failure }) });
};

await main();
