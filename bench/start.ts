/**
 * npm run bench [-- NAME [ARGUMENT…]]: the entry point of all benchmarks. `--list` lists them. A benchmark of benchmarks.ts gets the
 * arguments after its name. All other arguments go to main.ts, which runs workloads.
 *
 * Only the chosen code is loaded, and it runs in this process, so that it gets signals directly.
 */
import process from 'node:process';
import { benchmarks } from './benchmarks.ts';

const printList = async (): Promise<void> => {
  const { workloads } = await import('./workloads/index.ts');
  const width = Math.max(...[...benchmarks, ...workloads].map(({ name }) => name.length));
  const rows = (all: readonly Record<'name' | 'about', string>[]): string =>
    all.map(({ name, about }) => `  ${name.padEnd(width)}  ${about}`).join('\n');
  console.log(`npm run bench -- [NAME…] [OPTION…] runs these workloads, by default all. --help lists their options.
${rows(workloads)}

npm run bench -- NAME [ARGUMENT…] runs one of these, with its own arguments.
${rows(benchmarks)}`);
};

const first = process.argv[2];
const benchmark = benchmarks.find(({ name }) => name === first);
if (benchmark !== undefined) {
  process.argv.splice(2, 1);
  await benchmark.run();
} else if (first === '--list') await printList();
else await import('./main.ts');
