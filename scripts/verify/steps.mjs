// Runs the steps of npm run verify. Each writes to its own log, which is printed if the step fails.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import process from 'node:process';
import { fileURLToPath } from 'node:url';

/** @typedef {import('./reporter.mjs').FileResult} FileResult */

/**
 * @typedef {object} Step
 * @property {string} name
 * @property {boolean} ok
 * @property {number} seconds
 * @property {readonly FileResult[]} files
 */

export const outputDirectory = 'build/verify';

/** From the request to stop the slow tests until the report. They are killed after half of it. */
export const stopMsMax = 20_000;

/** @param {string} name */
const sibling = (name) => fileURLToPath(new URL(name, import.meta.url));

/**
 * @param {string} name
 * @param {string} log
 * @param {(output: number) => Promise<Pick<Step, 'ok' | 'files'>>} run Gets the log's file descriptor.
 * @returns {Promise<Step>}
 */
const logged = async (name, log, run) => {
  const startedMs = performance.now();
  const output = openSync(log, 'w');
  console.log(`started: ${name}`);
  const result = await run(output).finally(() => closeSync(output));
  if (!result.ok) console.log(readFileSync(log, 'utf8'));
  console.log(`${result.ok ? 'finished' : 'FAILED'}: ${name}`);
  return { name, seconds: (performance.now() - startedMs) / 1000, ...result };
};

/**
 * @param {readonly string[]} args
 * @param {number} output
 */
const npm = async (args, output, env = process.env) => {
  const [code] = await once(spawn('npm', args, { stdio: ['ignore', output, output], env }), 'exit');
  return code === 0;
};

/** @param {string} path */
const resultsFile = (path) => {
  writeFileSync(path, '');
  const lines = () => readFileSync(path, 'utf8').split('\n').slice(0, -1);
  return {
    env: { ...process.env, VERIFY_RESULTS: resolve(path) },
    /** @returns {FileResult[]} */
    read: () => lines().map((line) => JSON.parse(line)),
  };
};

/**
 * @param {string} log
 * @param {readonly string[]} args Of npm.
 */
export const runStep = (log, args) =>
  logged(`npm ${args.join(' ')}`, join(outputDirectory, `${log}.log`), async (output) => ({
    ok: await npm(args, output),
    files: [],
  }));

export const runQuickTests = () =>
  logged('npm test', join(outputDirectory, 'test.log'), async (output) => {
    const { env, read } = resultsFile(join(outputDirectory, 'test.jsonl'));
    const ok = await npm(
      ['test', '--', '--reporter=minimal', `--reporter=${sibling('reporter.mjs')}`],
      output,
      env,
    );
    return { ok, files: read() };
  });

export const slowTestFiles = () => {
  const list = ['node_modules/vitest/vitest.mjs', 'list', '--project=slow', '--filesOnly', '--json'];
  /** @type {{ file: string }[]} */
  const files = JSON.parse(execFileSync(process.execPath, list, { encoding: 'utf8' }));
  return files.map(({ file }) => relative('.', file));
};

/** @param {number | undefined} leader */
const killGroup = (leader) => {
  try {
    if (leader !== undefined) process.kill(-leader, 'SIGKILL');
  } catch (error) {
    if (/** @type {NodeJS.ErrnoException} */ (error).code !== 'ESRCH') throw error;
  }
};

/**
 * The step has no result for a file that had neither finished nor failed at `stop`.
 * @param {readonly string[]} tests
 * @param {AbortSignal} stop
 */
export const runSlowTests = (tests, stop, root = '.') =>
  logged('the slow tests', join(root, outputDirectory, 'slow.log'), async (output) => {
    const { env, read } = resultsFile(join(root, outputDirectory, 'slow.jsonl'));
    const child = spawn(process.execPath, [sibling('slow-tests.mjs'), ...tests], {
      cwd: root,
      env,
      detached: true,
      stdio: ['ignore', output, output, 'ipc'],
    });
    const exited = once(child, 'exit');
    await Promise.race([exited, once(stop, 'abort')]);
    // Read first, because Vitest reports a file that it cancels like one that has finished.
    const files = read();
    const isStopped = stop.aborted;
    if (isStopped) {
      child.send('stop', () => undefined);
      await Promise.race([exited, once(AbortSignal.timeout(stopMsMax / 2), 'abort')]);
    }
    const exitCode = child.exitCode;
    killGroup(child.pid);
    await exited;
    const hasFailure = files.some(({ failure }) => failure !== undefined);
    return { ok: !hasFailure && (isStopped || exitCode === 0), files };
  });
