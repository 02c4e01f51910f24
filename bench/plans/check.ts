/** npm run bench -- plan-check [BUILD…]: the CPU time of `plan check --offline`, in this build and in other built copies, which take turns. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import process from 'node:process';
import { callsMs, type Call } from '../workloads/command.ts';

const builds = ['.', ...process.argv.slice(2)];

const nodesOf = (role: string, count: number): readonly string[] =>
  Array.from({ length: count }, (_, index) => `${role}${index}.example.com`);

/** Every second step has limits. */
const planText = (steps: number, targetsOf: (step: number) => readonly string[]): string => {
  const lines = Array.from({ length: steps }, (_, step) => {
    const limits = step % 2 === 1 ? ', concurrency: 10, max_failures: 10%' : '';
    return `  - { name: s${step}, command: work, targets: [${targetsOf(step).join()}]${limits} }`;
  });
  return ['steps:', ...lines].join('\n');
};

/** Every fifth step is for all tiers. */
const inTiers =
  (...sizes: readonly number[]) =>
  (step: number): readonly string[] => {
    const tiers = sizes.map((size, tier) => nodesOf(`tier${tier}-`, size));
    return step % 5 === 4 ? tiers.flat() : (tiers[step % tiers.length] ?? []);
  };

const plans = {
  '20 steps, 4 tiers of 125 nodes': planText(20, inTiers(125, 125, 125, 125)),
  '20 steps, tiers of 3 to 400 nodes': planText(20, inTiers(3, 400, 67, 30)),
  '20 steps, the same 500 nodes': planText(20, inTiers(500)),
  '500 steps, the same 20 nodes': planText(500, inTiers(20)),
};

const directory = mkdtempSync(join(tmpdir(), 'futurestore-bench-'));
try {
  const file = join(directory, 'site.yaml');
  const argumentsFor = (build: string): readonly string[] => [
    resolve(build, 'dist/cli/futurestore.js'),
    ...['plan', 'check', file, '--offline'],
  ];
  console.log(`Node.js ${process.version}: CPU time and described steps in ${builds.join(', ')}`);
  for (const [name, text] of Object.entries(plans)) {
    writeFileSync(file, text);
    const calls = builds.map((build): [string, Call] => [build, [process.execPath, argumentsFor(build)]]);
    const times = callsMs({ quick: true }, Object.fromEntries(calls), 3);
    // A check that runs out of time is quick, but describes fewer failures.
    const cells = builds.map((build) => {
      const { stdout } = spawnSync(process.execPath, argumentsFor(build), { encoding: 'utf8' });
      const described = stdout.match(/^ {2}s\d+ .*the plan/gm)?.length ?? 0;
      return `${(times[build] ?? 0).toFixed(0).padStart(8)} ms ${String(described).padStart(3)}`;
    });
    console.log(name.padEnd(34) + cells.join(''));
  }
} finally {
  rmSync(directory, { recursive: true });
}
