/**
 * npm run mutate: tests the simulation. Each known bug is put into a copy of the code, and the simulation has to find it
 * within a number of seeds. Exits with 1 if it misses one, or if the code fails without any bug.
 */
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Command } from 'commander';
import { mutations } from './list.ts';
import type { Mutation } from './mutation.ts';
import { seedsFor } from './seeds.ts';
import { Workshop, type Trial } from './workshop.ts';

/** Seeds per mutation with --short, which runs for every change. */
const shortSeeds = 40;

interface Shard {
  /** From 1. */
  readonly number: number;
  readonly count: number;
}

interface Options {
  readonly seeds?: number;
  readonly first?: number;
  readonly jobs: number;
  readonly only?: string;
  readonly shard?: Shard;
  readonly short: boolean;
  readonly problems: boolean;
}

interface Outcome extends Trial {
  readonly mutation: Mutation;
  readonly seconds: number;
}

const root = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..', '..', '..');

const wholeNumber = (text: string): number => {
  const value = Number(text);
  if (!Number.isSafeInteger(value) || value < 1)
    throw new RangeError(`${text} is not a whole number above 0`);
  return value;
};

const shardOf = (text: string): Shard => {
  const [number = 0, count = 0] = text.split('/').map(wholeNumber);
  if (number > count) throw new RangeError(`${text} is not a shard: write 1/3 for the first of three`);
  return { number, count };
};

const rowOf = ({ mutation, failure, seeds, seconds }: Outcome): string => {
  const result = failure === undefined ? `SURVIVED ${seeds}` : `${seeds}`;
  const check = failure === undefined ? '-' : `seed ${failure.seed}: ${failure.check}`;
  return `${mutation.name.padEnd(34)} ${result.padStart(13)} ${seconds.toFixed(0).padStart(6)} s  ${check.padEnd(36)} ${mutation.rule}`;
};

const print = (line: string): void => void process.stdout.write(`${line}\n`);

const tryAll = async (chosen: readonly Mutation[], options: Options, seeds: number): Promise<Outcome[]> => {
  const waiting = [...chosen];
  const outcomes: Outcome[] = [];
  const work = async (): Promise<void> => {
    const workshop = new Workshop(root);
    try {
      for (let mutation = waiting.shift(); mutation !== undefined; mutation = waiting.shift()) {
        const startedMs = performance.now();
        const trial = await workshop.try(mutation, seedsFor(mutation, seeds, options.first));
        const outcome = { ...trial, mutation, seconds: (performance.now() - startedMs) / 1000 };
        outcomes.push(outcome);
        print(rowOf(outcome));
        if (options.problems && trial.failure !== undefined) print(`    ${trial.failure.problem}`);
      }
    } finally {
      workshop.close();
    }
  };
  await Promise.all(Array.from({ length: options.jobs }, work));
  return outcomes;
};

const main = async (options: Options): Promise<void> => {
  const seeds = options.seeds ?? (options.short ? shortSeeds : 500);
  const names = options.only?.split(',');
  const { number, count } = options.shard ?? { number: 1, count: 1 };
  const chosen = mutations.filter(
    ({ name, quick }, index) =>
      index % count === number - 1 && (names?.includes(name) ?? true) && (!options.short || quick === true),
  );
  const unknown = names?.filter((name) => !chosen.some((mutation) => mutation.name === name)) ?? [];
  if (unknown.length > 0)
    throw new Error(`there is no ${options.short ? 'quick ' : ''}mutation ${unknown.join(', ')}`);
  print(`${chosen.length} mutations, at most ${seeds} seeds for each`);
  print(
    `${'mutation'.padEnd(34)} ${'found after'.padStart(13)} ${'took'.padStart(8)}  ${'by'.padEnd(36)} rule`,
  );
  const outcomes = await tryAll(chosen, options, seeds);
  const survivors = outcomes.filter(({ failure }) => failure === undefined);
  print(`${outcomes.length - survivors.length} of ${outcomes.length} found`);
  if (survivors.length > 0) {
    print(`survived: ${survivors.map(({ mutation }) => mutation.name).join(', ')}`);
    process.exitCode = 1;
  }
  const unsound = new Set(outcomes.flatMap((outcome) => outcome.unsound));
  if (unsound.size > 0) {
    print(`failed without any mutation: seeds ${[...unsound].sort((a, b) => a - b).join(', ')}`);
    process.exitCode = 1;
  }
};

const program = new Command('mutate')
  .description('Puts known bugs into a copy of the code, one at a time: the simulation must find each.')
  .option(
    '--seeds <number>',
    'at most this many seeds per mutation (default: 500, with --short 40)',
    wholeNumber,
  )
  .option('--first <number>', 'the first seed (default: one that has found the mutation, or 1)', wholeNumber)
  .option('--jobs <number>', 'how many mutations to try at once', wholeNumber, 2)
  .option('--only <names>', 'only these mutations, separated by commas')
  .option('--shard <number/count>', 'only this share of the mutations, such as 1/3', shardOf)
  .option('--short', 'only mutations that are found quickly', false)
  .option('--problems', 'print the problem that revealed each mutation', false)
  .action(main);

await program.parseAsync();
