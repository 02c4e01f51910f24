/** npm run simulate: runs seeds, reports failures and how to reproduce them, and counts what happened in the runs. */
import { fork } from 'node:child_process';
import { closeSync, openSync, readFileSync, writeFileSync, writeSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { Command, InvalidArgumentError, Option } from 'commander';
import { writeHistory } from '../history/index.ts';
import { fleetThemes } from './fleet/themes.ts';
import { nameOfCase, planOf, type Case, type Mode } from './modes.ts';
import { storeMutations } from './mutations/list.ts';
import type { Plan } from './plan.ts';
import { run, type RunResult } from './run.ts';
import { benchPlan } from './scenario.ts';
import { shrink } from './shrink.ts';
import { rareBranches, reachProblem, reachText } from './slice/branches.ts';
import { readSlice, sliceFile, writeSlice } from './slice/cases.ts';
import { casesForMutations, findSlice } from './slice/find.ts';
import { Counts, countsOf, Totals, type Statistics } from './statistics.ts';

interface Options extends Mode {
  readonly seed: number;
  readonly seeds: number;
  readonly jobs: number;
  readonly trace?: string;
  readonly history?: string;
  readonly plan?: string;
  readonly shrink: number;
  readonly counters?: boolean;
  readonly slice?: boolean;
  readonly findSlice?: boolean;
  readonly bench?: boolean;
  readonly worker?: boolean;
}

/** What a worker process reports about one seed. */
interface Report extends Case {
  readonly statistics: Statistics;
  readonly failure: RunResult['failure'];
}

const shownLines = 60;
const progressEveryMs = 5000;
const traceBufferCharacters = 1024 * 1024;

const otherChoices = [
  'seed',
  'seeds',
  'plan',
  'relays',
  'theme',
  'liveness',
  'readers',
  'locks',
  'trace',
  'history',
];

const whole =
  (least: number) =>
  (text: string): number => {
    const value = Number(text);
    if (Number.isSafeInteger(value) && value >= least) return value;
    throw new InvalidArgumentError(`a whole number of at least ${least} is needed`);
  };

const optionsOf = (argv: readonly string[]): Options =>
  new Command('simulate')
    .description('runs clusters under virtual time and faults, from seeds')
    .option('--seed <number>', 'the first seed', whole(0), 1)
    .option('--seeds <count>', 'how many seeds to run, counting up from the first', whole(1), 1)
    .option('--jobs <count>', 'how many processes run them', whole(1), 1)
    .option('--trace <file>', 'writes the whole trace (one seed only)')
    .option('--history <file>', "writes the clients' requests and answers, as JSON lines (one seed only)")
    .option('--plan <file>', 'runs the plan file that a failure has written, instead of a seed')
    .option('--shrink <runs>', 'how many runs may be spent on shrinking a failure', whole(0), 200)
    .option(
      '--relays',
      'draws other runs from the seeds: small clusters, whose nodes carry out plans for minutes',
    )
    .addOption(
      new Option('--theme <name>', 'gives every seed this sequence of faults on nodes')
        .choices(fleetThemes)
        .implies({ relays: true }),
    )
    .addOption(
      new Option(
        '--liveness',
        'heals only a majority, and requires that clients are served within seconds',
      ).conflicts(['relays', 'theme']),
    )
    .addOption(
      new Option(
        '--readers',
        'runs only the programs that subscribe, mirror, claim and use a relay',
      ).conflicts(['relays', 'theme', 'liveness']),
    )
    .addOption(
      new Option('--locks', 'runs only programs that use lock and register').conflicts([
        'relays',
        'theme',
        'liveness',
        'readers',
      ]),
    )
    .addOption(
      new Option('--slice', `runs the seeds in ${sliceFile}, which must reach every rare branch`).conflicts(
        otherChoices,
      ),
    )
    .addOption(
      new Option('--find-slice', 'chooses these seeds again, in one process').conflicts([
        ...otherChoices,
        'slice',
      ]),
    )
    .option('--counters', 'prints how often each fault, operation and event occurred')
    .option('--bench', 'measures the speed, with five servers under load and no faults')
    // The command starts itself with this flag: such a process takes seeds from its parent.
    .addOption(new Option('--worker').hideHelp())
    .parse([...argv], { from: 'user' })
    .opts<Options>();

/** Writes lines to a file, in large pieces. */
const lineWriter = (file: string): { readonly sink: (line: string) => void; readonly close: () => void } => {
  const descriptor = openSync(file, 'w');
  let pending = '';
  const flush = (): void => {
    writeSync(descriptor, pending);
    pending = '';
  };
  return {
    sink: (line) => {
      pending += `${line}\n`;
      if (pending.length > traceBufferCharacters) flush();
    },
    close: () => {
      flush();
      closeSync(descriptor);
    },
  };
};

const runOne = async (plan: Plan, { trace, history }: Options): Promise<RunResult> => {
  const writer = trace === undefined ? undefined : lineWriter(trace);
  const result = await run(plan, writer === undefined ? {} : { sink: writer.sink });
  writer?.close();
  if (history !== undefined) writeHistory(history, result.history);
  return result;
};

/** The trace lines about faults, and about the agents, servers and keys that the failure names. The last ones, if too many. */
const concerning = ({ trace, failure }: RunResult): readonly string[] => {
  const names = [
    ...(failure?.problem ?? '').matchAll(
      /(?:agent|server|member|worker|listener|command|k\/|subscription) ?[\d.]+/g,
    ),
  ].map(([name]) => name.replace('member', 'server'));
  const chosen = trace.filter(
    (line) => / (?:FAULT|HEAL|FAILURE) /.test(line) || names.some((name) => line.includes(name)),
  );
  const lines = chosen.length < 10 ? trace : chosen;
  return lines.slice(-shownLines);
};

const tellOfFailure = async (plan: Plan, mode: Mode, result: RunResult, rerunsMax: number): Promise<void> => {
  const { failure, seed } = result;
  if (failure === undefined) return;
  console.log(`\nSEED ${seed} FAILED after ${(failure.atMs / 1000).toFixed(3)} s: ${failure.check}`);
  console.log(`  ${failure.problem}`);
  console.log(`  reproduce it: npm run simulate -- ${nameOfCase({ seed, mode })} --trace trace-${seed}.txt`);
  if (rerunsMax === 0) return;
  const shrunk = await shrink(run, plan, result, rerunsMax);
  const file = `plan-${seed}.json`;
  writeFileSync(file, `${JSON.stringify(shrunk.plan, undefined, 1)}\n`);
  console.log(
    `  shrunk in ${shrunk.reruns} runs: ${plan.faults.length} → ${shrunk.plan.faults.length} faults, ` +
      `${plan.agents.length} → ${shrunk.plan.agents.length} agents, ${shrunk.plan.durationMs} ms`,
  );
  console.log(`  npm run simulate -- --plan ${file}`);
  const { faults, fleet, liveness } = shrunk.plan;
  for (const fault of [...faults, ...(fleet?.faults ?? []), ...(liveness?.faults ?? [])])
    console.log(`    ${JSON.stringify(fault)}`);
  console.log(`  ${shrunk.result.failure?.problem ?? ''}`);
  for (const line of concerning(shrunk.result)) console.log(`  ${line}`);
};

const casesOf = (options: Options): readonly Case[] => {
  if (options.slice === true) return readSlice();
  if (options.findSlice === true) return casesForMutations(storeMutations);
  const length = options.plan === undefined ? options.seeds : 1;
  return Array.from({ length }, (_, at) => ({ seed: options.seed + at, mode: options }));
};

const work = (): void => {
  process.on('message', ({ seed, mode }: Case) => {
    run(planOf(seed, mode)).then(
      ({ statistics, failure }) => {
        const report: Report = { seed, mode, statistics, failure };
        process.send?.(report);
      },
      (error: unknown) => {
        console.error(error);
        process.exit(1);
      },
    );
  });
};

/** Hands out seeds to processes, and calls `done` with each report as it arrives. */
const runInProcesses = (
  cases: readonly Case[],
  jobs: number,
  done: (report: Report) => void,
): Promise<void> =>
  new Promise((resolve, reject) => {
    let next = 0;
    let left = cases.length;
    for (let job = 0; job < Math.min(jobs, cases.length); job += 1) {
      const child = fork(fileURLToPath(import.meta.url), ['--worker'], {
        execArgv: process.execArgv,
      });
      let current: Case | undefined;
      const give = (): void => {
        current = cases[next];
        next += 1;
        if (current === undefined) child.disconnect();
        else child.send(current);
      };
      child.on('message', (report: Report) => {
        left -= 1;
        done(report);
        give();
        if (left === 0) resolve();
      });
      child.on('exit', (code) => {
        if (current !== undefined)
          reject(new Error(`the process that ran ${nameOfCase(current)} ended with ${code}`));
      });
      give();
    }
  });

/** The first run is slower, because Node is still compiling the code. */
const benchRuns = 3;
/** How long each of the 20 agents pauses between two requests. Together they send 20 or 100 requests a second. */
const benchThinkMs = [1000, 200];

/** Reports the speed under load. The part after the load is nearly idle, and much faster. */
const bench = async (): Promise<void> => {
  for (const thinkMs of benchThinkMs) {
    for (let number = 1; number <= benchRuns; number += 1) {
      const agents = benchPlan.agents.map((agent) => ({ ...agent, thinkMs }));
      const { failure, statistics } = await run({ ...benchPlan, seed: number, agents });
      if (failure !== undefined) throw new Error(`${failure.check}: ${failure.problem}`);
      const { simulatedMs, processorMs, loaded, events } = statistics;
      console.log(
        `5 servers, 20 agents, ${(agents.length * 1000) / thinkMs} operations a second, run ${number}: ` +
          `${(loaded.simulatedMs / loaded.processorMs).toFixed(1)} simulated seconds per processor second ` +
          `(${(simulatedMs / processorMs).toFixed(1)} with the quiet end; ${events} events)`,
      );
    }
  }
};

const main = async (): Promise<void> => {
  const options = optionsOf(process.argv.slice(2));
  if (options.worker === true) {
    work();
    return;
  }
  if (options.bench === true) {
    await bench();
    return;
  }
  const cases = casesOf(options);
  const single = cases.length === 1;
  if (!single && (options.trace !== undefined || options.history !== undefined)) {
    console.error('--trace and --history work for one seed only: leave out --seeds');
    process.exitCode = 2;
    return;
  }
  const startedMs = performance.now();
  const totals = new Totals();
  const failed: Case[] = [];
  let reach = new Counts();
  let shownAtMs = startedMs;
  const count = ({ statistics, failure, ...one }: Report): void => {
    totals.add(one.seed, statistics);
    reach.merge(countsOf(statistics).toObject());
    if (failure !== undefined) failed.push(one);
    if (single || performance.now() - shownAtMs < progressEveryMs) return;
    shownAtMs = performance.now();
    const all = options.findSlice === true ? '' : ` of ${cases.length}`;
    console.log(`${totals.seeds}${all} seeds run, ${failed.length} failed`);
  };
  const runHere = async (one: Case): Promise<Counts> => {
    const plan =
      options.plan === undefined
        ? planOf(one.seed, one.mode)
        : (JSON.parse(readFileSync(options.plan, 'utf8')) as Plan);
    const result = await runOne(plan, options);
    count({ ...one, statistics: result.statistics, failure: result.failure });
    await tellOfFailure(plan, one.mode, result, options.shrink);
    return countsOf(result.statistics);
  };
  const isSlice = options.slice === true || options.findSlice === true;
  if (!single && !isSlice)
    console.log(`running seeds ${options.seed} to ${options.seed + options.seeds - 1}`);
  if (options.findSlice === true) {
    const found = await findSlice(cases, rareBranches, runHere);
    reach = found.counts;
    writeSlice(found.cases);
    console.log(`${sliceFile} now has ${found.cases.length} seeds`);
  } else if (single || options.jobs === 1) {
    for (const one of cases) await runHere(one);
  } else {
    await runInProcesses(cases, options.jobs, (report) => {
      count(report);
      const { seed, failure } = report;
      if (failure === undefined) return;
      console.log(`seed ${seed} failed (${failure.check}); details follow at the end`);
    });
    for (const { seed, mode } of failed) {
      const plan = planOf(seed, mode);
      await tellOfFailure(plan, mode, await run(plan), options.shrink);
    }
  }
  console.log(`\n${totals.rulesText}`);
  if (options.counters === true) console.log(totals.table(performance.now() - startedMs));
  if (isSlice) console.log(`\n${reachText(reach)}`);
  const { ok, text } = totals.verdict(
    failed.map(({ seed }) => seed),
    isSlice ? reachProblem(reach, options.findSlice === true) : undefined,
  );
  console.log(`\n${text}`);
  if (!ok) process.exitCode = 1;
};

await main();
