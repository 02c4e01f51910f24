/** npm run bench -- plan-check [--rounds N] [BUILD…]: the CPU time of `plan check --offline`, in this build and in other built copies. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import process from 'node:process';
import { parseArgs } from 'node:util';
import { childrenMs } from '../workloads/command.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { rounds: { type: 'string', default: '3' } },
});
const builds = ['.', ...positionals];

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

/** A check that runs out of time is quick, but describes fewer failures. So the cell has both figures. */
const measure = (build: string, file: string): string => {
  const command = [resolve(build, 'dist/cli/futurestore.js'), 'plan', 'check', file, '--offline'];
  const rounds = Number(values.rounds);
  const beforeMs = childrenMs();
  let described = Infinity;
  for (let round = 0; round < rounds; round += 1) {
    const { status, stdout, stderr } = spawnSync(process.execPath, command, {
      encoding: 'utf8',
      maxBuffer: Infinity,
    });
    if (status !== 0) throw new Error(`${command.join(' ')} failed: ${stderr}`);
    described = Math.min(described, stdout.match(/^ {2}s\d+ .*the plan/gm)?.length ?? 0);
  }
  return `${((childrenMs() - beforeMs) / rounds).toFixed(0).padStart(8)} ms ${String(described).padStart(3)}`;
};

const directory = mkdtempSync(join(tmpdir(), 'futurestore-bench-'));
try {
  const file = join(directory, 'site.yaml');
  console.log(`Node.js ${process.version}: CPU time and described steps in ${builds.join(', ')}`);
  for (const [name, text] of Object.entries(plans)) {
    writeFileSync(file, text);
    console.log(name.padEnd(34) + builds.map((build) => measure(build, file)).join(''));
  }
} finally {
  rmSync(directory, { recursive: true });
}
