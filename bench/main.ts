/**
 * npm run bench [-- [OPTION…] [NAME…]]: runs the workloads on three servers of this build, and on three of each other store
 * that is installed. The systems take turns, round by round, and the medians are printed. Servers and load share the machine,
 * so only compare values within one run.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';
import { fileURLToPath } from 'node:url';
import { Command } from 'commander';
import { chartOf } from './chart.ts';
import { columnsOf, type Column, type Columns, type Started } from './columns.ts';
import { describeMachine, machineText, writeAllToDisk } from './machine.ts';
import { figureRows, goalRows, jsonOf, resultsOf, type FigureResult, type SystemRounds } from './report.ts';
import { roundsOf, warmUpOf } from './rounds.ts';
import { p99SamplesMin } from './statistics.ts';
import { summaryRows, summaryWorkloads } from './summary.ts';
import { bundledNode } from './systems/bundled-node.ts';
import { sharedPortName } from './systems/etcd.ts';
import { futurestoreName } from './systems/futurestore.ts';
import { markdownTable, textTable } from './tables.ts';
import type { LocalWorkload, Measured, SystemsWorkload, Workload } from './workload.ts';
import { workloads } from './workloads/index.ts';

interface Options {
  readonly goals?: boolean;
  readonly quick?: boolean;
  readonly alone?: boolean;
  readonly rounds?: string;
  readonly agents?: string;
  readonly node?: string;
  readonly workers?: string;
  readonly build?: string;
  readonly parts?: boolean;
  readonly json?: string;
  readonly markdown?: string;
  readonly svg?: string;
}

const program = new Command('npm run bench --')
  .argument('[NAME...]', `of ${workloads.map(({ name }) => name).join(', ')}; none: all`)
  .addHelpText('after', '\nnpm run bench -- --list describes these workloads and all other benchmarks.')
  .option('--goals', "compare with the project's goals; without names, run only what their table needs")
  .option(
    '--quick',
    "one short round; without names, only the README's table, in a few minutes. Its p99 needs --rounds 3",
  )
  .option('--alone', 'measure only this build, not the other stores')
  .option('--node <file>', 'also measure this build with its servers on another Node (path of the program)')
  .option('--workers <n>', 'also measure this build with this number of gateway threads, such as 0')
  .option('--build <directory>', "also measure the servers of another built copy, under this build's load")
  .option('--parts', 'also measure what sockets, TLS, codec and disks need for a write by themselves')
  .option('--rounds <n>', 'rounds of each workload (default 3, or 1 if a round takes minutes)')
  .option('--agents <n>', 'agents in connect-storm, scoped (default 5000) and returning')
  .option('--json <file>', 'write all results to this file')
  .option('--markdown <file>', 'write the tables to this file, for a page of documentation')
  .option('--svg <file>', 'draw the ratios to etcd into this file')
  .parse();
const options = program.opts<Options>();
const quick = options.quick ?? false;
const showsGoals = options.goals ?? false;
const isSummaryOnly = quick && !showsGoals && program.args.length === 0;
const asked = options.rounds === undefined ? undefined : Number(options.rounds);
const unknown = program.args.find((name) => !workloads.some((workload) => workload.name === name));
if (unknown !== undefined)
  program.error(
    `there is no workload '${unknown}': see --list. The name of any other benchmark must come first`,
  );
if (asked !== undefined && (!Number.isInteger(asked) || asked < 1))
  program.error(`--rounds: ${String(options.rounds)} is no number of rounds`);
const agents = options.agents === undefined ? undefined : Number(options.agents);
if (agents !== undefined && (!Number.isInteger(agents) || agents < 1))
  program.error(`--agents: ${String(options.agents)} is not a number of agents`);
const workers = options.workers === undefined ? undefined : Number(options.workers);
if (workers !== undefined && (!Number.isInteger(workers) || workers < 0))
  program.error(`--workers: ${String(options.workers)} is not a number of threads`);

const mainNode = await bundledNode().catch((error: unknown) => {
  console.log(
    `The servers do NOT run as packaged, but on this Node.js: ${error instanceof Error ? error.message : String(error)}`,
  );
  return process.execPath;
});

const wantedColumns = (): Columns => {
  const others = options.alone ? 'none' : showsGoals || isSummaryOnly ? 'etcd' : 'all';
  try {
    return columnsOf({
      mainNode,
      node: options.node,
      workers,
      build: options.build,
      parts: options.parts ?? false,
      others,
    });
  } catch (error) {
    return program.error(error instanceof Error ? error.message : String(error));
  }
};
const { columns, absent, onOtherNode, beside } = wantedColumns();

const isWanted = ({ name, figures }: Workload): boolean => {
  if (program.args.length > 0) return program.args.includes(name);
  if (isSummaryOnly) return summaryWorkloads.includes(name);
  return !showsGoals || figures.some(({ headline }) => headline !== undefined);
};

/** Runs each round on all systems in turn, so that other load on the machine affects all of them alike. */
const runOnSystems = async (workload: SystemsWorkload): Promise<SystemRounds[]> => {
  const rounds = roundsOf(workload, { quick, asked });
  const started: { readonly column: Column; readonly system: Started; readonly rounds: Measured[] }[] = [];
  try {
    for (const one of columns) {
      const system = await one.start(workload);
      if (system !== undefined) started.push({ column: one, system, rounds: [] });
    }
    for (const [part, load] of warmUpOf(workload.warm, quick).entries()) {
      for (const { column, system } of started) {
        console.log(`  ${column.name}: warm-up ${part + 1}`);
        await system.round({ quick, rounds, round: rounds + part, ...load });
      }
    }
    for (let round = 0; round < rounds; round += 1) {
      for (const one of started) {
        console.log(`  ${one.column.name}: round ${round + 1} of ${rounds}`);
        writeAllToDisk();
        one.rounds.push(await one.system.round({ quick, rounds, round, agents }));
      }
    }
  } finally {
    for (const { system } of started) await system.stop();
  }
  return started.map((one) => ({ system: one.column.name, rounds: one.rounds }));
};

const runLocally = (workload: LocalWorkload): SystemRounds[] => {
  const own = { system: futurestoreName, rounds: [workload.local({ quick, rounds: 1, round: 0 })] };
  if (onOtherNode === undefined || options.node === undefined) return [own];
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-bench-'));
  const file = join(directory, 'results.json');
  const args = [fileURLToPath(import.meta.url), workload.name, '--alone', '--json', file];
  execFileSync(options.node, quick ? [...args, '--quick'] : args);
  const { results } = JSON.parse(readFileSync(file, 'utf8')) as { readonly results: readonly FigureResult[] };
  rmSync(directory, { recursive: true });
  const measured = results.flatMap(({ figure, values }) => {
    const found = values[futurestoreName];
    return found === undefined ? [] : [[figure, found.value] as const];
  });
  return [own, { system: onOtherNode, rounds: [Object.fromEntries(measured)] }];
};

/** A failure ends only its own workload, so that a long run keeps its other results. */
const run = async (workload: Workload): Promise<SystemRounds[]> => {
  try {
    return 'local' in workload ? runLocally(workload) : await runOnSystems(workload);
  } catch (error) {
    console.log(`  failed: ${error instanceof Error ? error.message : String(error)}`);
    process.exitCode = 1;
    return [];
  }
};

const machine = describeMachine();
console.log(`${machineText(machine)}; all servers and the load on this machine`);
for (const { name, version } of columns) console.log(`${name} ${version}`);
const setupPage = 'docs/reference/benchmarks.md#run-the-benchmarks';
if (absent.length > 0) console.log(`Not installed, so not compared: ${absent.join(', ')}. See ${setupPage}`);
const columnNames = columns.map(({ name }) => name);
if (columnNames.includes(sharedPortName))
  console.log(
    `This etcd is much slower with TLS than later versions. For a fair comparison, see ${setupPage}`,
  );

const all: FigureResult[] = [];
const wanted = workloads.filter(isWanted);
for (const [index, workload] of wanted.entries()) {
  console.log(`\n${workload.name}: ${workload.about}`);
  console.log(`  workload ${index + 1} of ${wanted.length}, after ${Math.round(process.uptime())} s`);
  const systems = await run(workload);
  const results = resultsOf({ workload, systems }, beside);
  const names = systems.map(({ system }) => system);
  if (names.length > 0 && !isSummaryOnly)
    console.log(textTable([['', '', ...names, ''], ...figureRows(results, names, showsGoals)]));
  all.push(...results);
}

const machineAtEnd = describeMachine();
console.log(`\nAt the start: ${machineText(machine)}`);
console.log(`At the end: ${machineText(machineAtEnd)}`);
if (all.some(({ figure }) => figure.endsWith('p99')))
  console.log(
    `A p99 is omitted unless its rounds have ${p99SamplesMin.toLocaleString('en-US')} samples in all.`,
  );
if (showsGoals) {
  const missed = all.filter(({ kept, headline }) => kept === false && headline === undefined);
  console.log(
    `\nGoals${quick ? ' (a quick run has less load and fewer futures than they are meant for)' : ''}:`,
  );
  console.log(textTable(goalRows(all)));
  for (const { workload, figure } of missed) console.log(`  also missed: ${workload} (${figure})`);
} else if (summaryWorkloads.every((name) => wanted.some((workload) => workload.name === name))) {
  // The empty last column keeps the figures aligned to the right.
  const rows = [['', ...columnNames], ...summaryRows(all, columnNames)].map((row) => [...row, '']);
  console.log(`\n${textTable(rows)}`);
}

const versions = Object.fromEntries(columns.map(({ name, version }) => [name, version]));
if (options.json !== undefined)
  writeFileSync(options.json, jsonOf({ machine, machineAtEnd, versions, results: all }));
if (options.markdown !== undefined) {
  const figures = all.map((result) => ({ ...result, figure: `${result.workload}: ${result.figure}` }));
  const tables = [
    ...(showsGoals ? [goalRows(all)] : []),
    [['', '', ...columnNames, ''], ...figureRows(figures, columnNames, showsGoals)],
  ];
  writeFileSync(options.markdown, `${[machineText(machine), ...tables.map(markdownTable)].join('\n\n')}\n`);
}
if (options.svg !== undefined) writeFileSync(options.svg, chartOf(all));
process.exit();
