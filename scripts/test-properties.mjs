// Runs test files that have properties or other seeded searches, counts their cases, and prints the command that repeats a failure.
import { randomInt } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { relative } from 'node:path';
import { Command, InvalidArgumentError } from 'commander';
import { startVitest } from 'vitest/node';
import { execArgv, external, plainExports } from '../test/support/module-runner.mjs';
import { filesIn, read, root } from './files.mjs';

/** What runs by default. A file belongs to the first area that contains it. */
const areas = [
  { name: 'Raft', path: 'test/store/raft' },
  { name: 'State', path: 'test/store/state' },
  { name: 'Disk', path: 'test/store/disk' },
  { name: 'Scopes', path: 'test/protocol/scopes' },
  { name: 'Protocol', path: 'test/protocol' },
  { name: 'Client', path: 'test/client' },
];
const others = 'Others';

/** @param {string} file */
const areaOf = (file) =>
  areas.find(({ path }) => relative(root, file).startsWith(`${path}/`))?.name ?? others;

/** @param {number} min */
const wholeNumberFrom = (min) => (/** @type {string} */ text) => {
  if (/^\d{1,10}$/.test(text) && Number(text) >= min) return Number(text);
  throw new InvalidArgumentError(`Use a whole number of at least ${min}.`);
};

const program = new Command('npm run test:properties --')
  .argument('[path...]', `test files or directories (default: ${areas.map(({ path }) => path).join(' ')})`)
  .option('--all', 'without paths, run the properties of all modules')
  .option('--seed <n>', 'the seed (default: a random one)', wholeNumberFrom(0))
  .option(
    '--cases <n>',
    "cases for each fast-check property (default: each property's own number)",
    wholeNumberFrom(1),
  )
  .parse();
const { seed = randomInt(2 ** 30), cases, all } = program.opts();
const settings = `--seed ${seed}${cases === undefined ? '' : ` --cases ${cases}`}`;

const defaultPaths = all ? ['test'] : areas.map(({ path }) => path);
const files = (program.args.length === 0 ? defaultPaths : program.args).flatMap((path) => {
  const found = filesIn(relative(root, path))
    .filter((file) => file.endsWith('.test.ts') && !/^test\/(processes|measured)\//.test(file))
    .filter((file) => /fast-check|\bseedOr\b|-property\.ts/.test(read(file)));
  if (found.length === 0)
    program.error(`${path} has no property-based tests: name a path such as test/store/raft`);
  return found;
});

console.log(`Files with properties: ${new Set(files).size}, with ${settings}`);
const vitest = await startVitest(
  [],
  {
    config: false,
    root,
    watch: false,
    include: files,
    env: { SEED: String(seed), ...(cases !== undefined && { CASES: String(cases) }) },
    setupFiles: ['test/support/seeded-properties.ts', 'test/support/chosen-cases.ts'],
    // Inlined, so that its calls of fast-check are replaced too.
    server: { deps: { inline: ['@fast-check/vitest'], external } },
    execArgv,
    fsModuleCache: true,
    isolate: false,
    // Vitest's default would leave one of two processors idle.
    maxWorkers: availableParallelism(),
    restoreMocks: true,
    // The number of cases has no limit, so neither has their time.
    testTimeout: 0,
    hookTimeout: 0,
    expect: { poll: { timeout: 50_000 } },
  },
  { plugins: [plainExports] },
);
const modules = vitest.state.getTestModules();
const failed = modules.filter((module) => !module.ok());
await vitest.close();

for (const area of [...areas.map(({ name }) => name), others]) {
  const own = modules.filter(({ moduleId }) => areaOf(moduleId) === area);
  if (own.length === 0) continue;
  const counts = own
    .flatMap(({ children }) => [...children.allTests()])
    .flatMap((test) => test.meta().cases ?? []);
  const total = counts.reduce((sum, count) => sum + count, 0).toLocaleString('en-US');
  const verdict = own.some((module) => failed.includes(module)) ? 'FAILED' : 'passed';
  console.log(
    `${area.padEnd(8)} ${String(counts.length).padStart(3)} properties ${total.padStart(7)} cases  seed ${seed}  ${verdict}`,
  );
}
if (failed.length > 0) console.log('To repeat a failure:');
for (const { moduleId } of failed)
  console.log(`  npm run test:properties -- ${settings} ${relative(root, moduleId)}`);
if (failed.length > 0 && cases !== undefined)
  console.log('A failure without a counterexample can mean too few cases: try it without --cases.');
