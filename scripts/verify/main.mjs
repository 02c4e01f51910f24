// npm run verify: the checks that fit into ten minutes on two processors, and a list of those that don't.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import process from 'node:process';
import { Command, InvalidArgumentError } from 'commander';
import { affectedTests } from './affected.mjs';
import { changeSince, defaultBase, repositoryFiles, touchedParts } from './change.mjs';
import { isPassed, reportOf } from './report.mjs';
import { outputDirectory, runQuickTests, runSlowTests, runStep, slowTestFiles, stopMsMax } from './steps.mjs';

/** @param {string} text */
const minutesOf = (text) => {
  if (Number(text) > 0 && Number(text) <= 1440) return Number(text);
  throw new InvalidArgumentError('Use a number above 0 and up to 1440.');
};

const program = new Command('npm run verify --')
  .description(
    'Runs npm run check, npm test, the slice of the simulation, and the slow tests that your change can affect.',
  )
  .option('--base <commit>', 'where your change starts (default: origin/main, or else main)')
  .option('--minutes <number>', 'when to stop the slow tests, counted from the start', minutesOf, 10)
  .parse();
const { base, minutes } = program.opts();

// These would select other runs than CI's. With extra CAs, each process that a test starts takes 90 ms longer.
for (const name of ['TEST_LONG', 'SEED', 'REWRITE_TRANSCRIPTS', 'NODE_EXTRA_CA_CERTS'])
  delete process.env[name];

const readChange = () => {
  try {
    return changeSince(base ?? defaultBase());
  } catch (error) {
    return program.error(error instanceof Error ? error.message : String(error), { exitCode: 2 });
  }
};

const change = readChange();
const parts = touchedParts(change.commit);
rmSync(outputDirectory, { recursive: true, force: true });
mkdirSync(outputDirectory, { recursive: true });
console.log(
  `Files changed since ${change.name}: ${change.files.length}. The logs are in ${outputDirectory}/.`,
);

// Built once, so that the steps that run side by side find nothing to write.
const build = await runStep('build', ['run', 'build', '--', 'test/simulation']);
if (!build.ok) process.exit(1);

const slowFiles = slowTestFiles();
const affected = affectedTests(slowFiles, change.files, repositoryFiles());

// Most of `check` uses one processor, so the slice gets the others. The tests use all, and start when one becomes free.
const jobs = String(Math.max(1, availableParallelism() - 1));
const check = runStep('check', ['run', 'check']);
const slice = runStep('slice', ['run', 'simulate', '--', '--slice', '--shrink', '0', '--jobs', jobs]);
await Promise.race([check, slice]);
const quick = await runQuickTests();
const steps = [build, await check, await slice, quick];

const slowMs = Math.floor(minutes * 60_000 - performance.now() - stopMsMax);
const slow =
  affected.length > 0 && slowMs > 0 ? await runSlowTests(affected, AbortSignal.timeout(slowMs)) : undefined;
// Tests that were all stopped have not passed.
if (slow !== undefined && (slow.files.length > 0 || !slow.ok)) steps.push(slow);

const unfinished = affected.filter((file) => slow?.files.some((result) => result.file === file) !== true);
const unfinishedList = `${outputDirectory}/left-out.txt`;
writeFileSync(unfinishedList, unfinished.map((file) => `${file}\n`).join(''));
const unaffected = slowFiles.length - affected.length;
const seconds = performance.now() / 1000;
console.log(`\n${reportOf({ steps, unfinished, unfinishedList, unaffected, parts, minutes, seconds })}`);
if (!isPassed(steps)) process.exitCode = 1;
