/**
 * Runs the `console` blocks of the README and the getting-started pages on the cluster of `npm start -- --nodes 3`, and compares the
 * output. In a block, `…` matches any text. A command must exit with 0 unless `echo $?` follows it. tutorial.test.ts follows the one without Puppet. A command marked `# waits` or
 * `# runs until Ctrl-C` stays in the background until the block is over.
 *
 * The page for sites with a Puppet server needs real machines: puppet-site.test.ts follows it.
 */
import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { blocksOf, examplesOf, matches, type Example } from '../support/documented-output.ts';
import { eventually, freeBasePort } from '../support/process-cluster.ts';
import { puppetVersion } from '../support/puppet-agents.ts';

const readme = readFileSync('README.md', 'utf8');
const tour = readFileSync('docs/getting-started/tour.md', 'utf8');
const puppet = readFileSync('docs/getting-started/puppet.md', 'utf8');
/** The demo writes this path into shell scripts, so it needs quoting. */
const directory = mkdtempSync(join(tmpdir(), "futurestore user's tour-"));

interface Started {
  readonly child: ChildProcess;
  readonly exited: Promise<unknown>;
  printed: string;
}

/** Each line gets a terminal of its own, in which the reader has entered the `exports` that the page has shown so far. */
const start = (line: string, exports: readonly string[]): Started => {
  // With `exec`, a signal reaches the command.
  const script = ['exec 2>&1', ...exports, line.replace(/^(?=futurestore )/, 'exec ')].join('\n');
  const child = spawn('sh', ['-c', script], {
    cwd: directory,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const started = { child, exited: once(child, 'close'), printed: '' };
  child.stdout.setEncoding('utf8').on('data', (text: string) => (started.printed += text));
  return started;
};

const expectOutput = ({ printed }: Started, { line, output }: Example): void => {
  expect.soft(matches(printed, output) ? output : printed, line).toBe(output);
};

const whenPrinted = async (started: Started, example: Example): Promise<void> => {
  const isOver = async (): Promise<boolean> =>
    started.child.exitCode !== null || matches(started.printed, example.output);
  // A timeout is reported below, with the difference.
  await eventually(example.line, isOver).catch(() => undefined);
  expectOutput(started, example);
};

let cluster: Started;

const runBlock = async (block: string, exports: string[]): Promise<void> => {
  const examples = examplesOf(block);
  const background: (readonly [Started, Example])[] = [];
  for (const [index, example] of examples.entries()) {
    if (example.line === 'echo $?') continue;
    if (example.line.startsWith('export ')) exports.push(example.line);
    const started = start(example.line, exports);
    if (/# (?:waits|runs until Ctrl-C)$/.test(example.line)) {
      background.push([started, example]);
      await whenPrinted(started, example);
      continue;
    }
    await started.exited;
    expectOutput(started, example);
    const next = examples[index + 1];
    expect(started.child.exitCode, example.line).toBe(next?.line === 'echo $?' ? Number(next.output) : 0);
  }
  for (const [started, { line }] of background) {
    const isEndless = line.endsWith('Ctrl-C');
    if (isEndless) expect(started.child.kill('SIGINT'), `${line} is still running`).toBe(true);
    await started.exited;
    if (!isEndless) expect(started.child.exitCode, `${line}\n${started.printed}`).toBe(0);
  }
};

const [startBlock = ''] = blocksOf(tour, 'console');
const [startExample = { line: '', output: '' }] = examplesOf(startBlock);

const follow = async (page: string): Promise<void> => {
  // A file is shown with its path in the first line.
  for (const block of blocksOf(page, '(?:yaml|puppet)')) {
    const [, file, text] = /^# (\.futurestore\S+)\n([^]*)/.exec(block) ?? [];
    if (file !== undefined) expect(readFileSync(join(directory, file), 'utf8')).toBe(text);
  }
  const blocks = blocksOf(page, 'console');
  expect(blocks.length).toBeGreaterThan(0);
  expect(blocks.flatMap(examplesOf)).toHaveLength(page.match(/^ *\$ /gm)?.length ?? 0);
  const exports: string[] = [];
  for (const block of blocks.filter((each) => each !== startBlock)) await runBlock(block, exports);
};

beforeAll(async () => {
  for (const page of [readme, puppet]) expect(page).toContain(startExample.line);
  // The tests have built the project already.
  expect(readFileSync('package.json', 'utf8')).toMatch(/"start": ".* dist\/cli\/futurestore\.js dev"/);
  const dev = startExample.line.replace('npm start --', 'exec scripts/bin/futurestore dev');
  symlinkSync(resolve('scripts'), join(directory, 'scripts'));
  cluster = start(`${dev} --port ${await freeBasePort()}`, []);
  await eventually(
    'npm start is ready',
    async () => cluster.child.exitCode !== null || cluster.printed.includes('Ctrl-C'),
  );
});

afterAll(async () => {
  cluster.child.kill('SIGINT');
  await cluster.exited;
  rmSync(directory, { recursive: true, force: true });
});

test('npm start prints what the tour shows', () => {
  expectOutput(cluster, startExample);
});

test('the commands and the program of the README work', async () => {
  await follow(readme);
  mkdirSync(join(directory, 'node_modules'));
  symlinkSync(process.cwd(), join(directory, 'node_modules', 'futurestore'));
  const [input = ''] = blocksOf(readme, 'js');
  const result = spawnSync(process.execPath, ['--input-type=module'], { cwd: directory, input });
  expect(`${result.stdout.toString()}${result.stderr.toString()}`).toBe('shop\n');
});

test.skipIf(puppetVersion === undefined)('the commands of the Puppet page work', async () => {
  expect(cluster.printed).toContain('  futurestore plan run .futurestore/demo/demo-puppet.yaml\n');
  await follow(puppet);
});

test('the commands of the tour work', async () => {
  await follow(tour);
});
