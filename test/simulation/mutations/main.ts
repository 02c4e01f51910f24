/**
 * npm run mutate: tests the simulation. Each known bug is put into a copy of the code, and the simulation has to find it
 * within a number of seeds. Exits with 1 if it misses one, or if the code fails without any bug.
 */
import { appendFileSync, existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Command, Option } from 'commander';
import { Random } from '../random.ts';
import { readSlice } from '../slice/cases.ts';
import { isFound, tryAsVerify, type Verdict } from './as-verify.ts';
import { mutations, storeMutations } from './list.ts';
import type { Mutation } from './mutation.ts';
import { QuickTests } from './quick-tests.ts';
import { seedsFor } from './seeds.ts';
import { Workshop } from './workshop.ts';

/** Seeds per mutation with --short, which runs for every change. */
const shortSeeds = 40;
/** With --verify. */
const foundShareMin = 0.9;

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
  readonly verify: boolean;
  readonly sample?: number;
  readonly record?: string;
}

interface Outcome extends Verdict {
  readonly mutation: Pick<Mutation, 'name' | 'rule'>;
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

const rowOf = (outcome: Outcome): string => {
  const { mutation, failure, test, seeds, seconds } = outcome;
  const result = isFound(outcome) ? `${seeds}` : `SURVIVED ${seeds}`;
  const check = failure === undefined ? (test ?? '-') : `seed ${failure.seed}: ${failure.check}`;
  return `${mutation.name.padEnd(34)} ${result.padStart(13)} ${seconds.toFixed(0).padStart(6)} s  ${check.padEnd(36)} ${mutation.rule}`;
};

const print = (line: string): void => void process.stdout.write(`${line}\n`);

const recorded = (file: string | undefined): Outcome[] =>
  file === undefined || !existsSync(file)
    ? []
    : readFileSync(file, 'utf8')
        .split('\n')
        .slice(0, -1)
        .map((line) => JSON.parse(line) as Outcome);

const tryAll = async (chosen: readonly Mutation[], options: Options, seeds: number): Promise<Outcome[]> => {
  const outcomes = recorded(options.record).filter(({ mutation }) =>
    chosen.some(({ name }) => name === mutation.name),
  );
  const waiting = chosen.filter(({ name }) => !outcomes.some(({ mutation }) => mutation.name === name));
  for (const outcome of outcomes) print(rowOf(outcome));
  const work = async (): Promise<void> => {
    const workshop = new Workshop(root);
    let tests: QuickTests | undefined;
    try {
      for (let mutation = waiting.shift(); mutation !== undefined; mutation = waiting.shift()) {
        const startedMs = performance.now();
        const trial = options.verify
          ? await tryAsVerify(mutation, readSlice(), workshop, () => (tests ??= new QuickTests(root)))
          : await workshop.try(mutation, seedsFor(mutation, seeds, options.first));
        const { name, rule } = mutation;
        const outcome = {
          ...trial,
          mutation: { name, rule },
          seconds: (performance.now() - startedMs) / 1000,
        };
        if (options.record !== undefined) appendFileSync(options.record, `${JSON.stringify(outcome)}\n`);
        outcomes.push(outcome);
        print(rowOf(outcome));
        if (options.problems && trial.failure !== undefined) print(`    ${trial.failure.problem}`);
      }
    } finally {
      workshop.close();
      tests?.close();
    }
  };
  await Promise.all(Array.from({ length: options.jobs }, work));
  return outcomes;
};

const main = async (options: Options): Promise<void> => {
  const seeds = options.seeds ?? (options.short ? shortSeeds : 500);
  const names = options.only?.split(',');
  const { number, count } = options.shard ?? { number: 1, count: 1 };
  const all = options.verify ? storeMutations : mutations;
  const { sample } = options;
  // A larger sample starts with the smaller one.
  const sampled = sample === undefined ? all : new Random(1, 'sample').shuffled(all).slice(0, sample);
  const chosen = sampled.filter(
    ({ name, quick }, index) =>
      index % count === number - 1 && (names?.includes(name) ?? true) && (!options.short || quick === true),
  );
  const unknown = names?.filter((name) => !chosen.some((mutation) => mutation.name === name)) ?? [];
  if (unknown.length > 0)
    throw new Error(`there is no ${options.short ? 'quick ' : ''}mutation ${unknown.join(', ')}`);
  const means = options.verify
    ? "with the slice's seeds of their mode, and their module's part of npm test"
    : `at most ${seeds} seeds for each`;
  print(`${chosen.length} of ${all.length} mutations, ${means}`);
  print(
    `${'mutation'.padEnd(34)} ${'found after'.padStart(13)} ${'took'.padStart(8)}  ${'by'.padEnd(36)} rule`,
  );
  const outcomes = await tryAll(chosen, options, seeds);
  const survivors = outcomes.filter((outcome) => !isFound(outcome));
  const found = outcomes.length - survivors.length;
  const byTests = outcomes.filter(({ test }) => test !== undefined).length;
  const shares = options.verify ? `: ${found - byTests} by the slice, and ${byTests} more by npm test` : '';
  print(`${found} of ${outcomes.length} found${shares}`);
  if (survivors.length > 0) {
    print(`survived: ${survivors.map(({ mutation }) => mutation.name).join(', ')}`);
    if (!options.verify || found < foundShareMin * outcomes.length) process.exitCode = 1;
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
  .addOption(
    new Option(
      '--verify',
      "try the store's mutations with the slice and npm test, which must find nine in ten",
    )
      .default(false)
      .conflicts(['seeds', 'first', 'short']),
  )
  .option('--sample <number>', 'only this many mutations, in a fixed random order', wholeNumber)
  .option('--record <file>', 'append each result to this file, and reuse the results that it has')
  .action(main);

await program.parseAsync();
