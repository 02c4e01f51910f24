import { realpathSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import process from 'node:process';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { shortOrLong } from './test/support/length.ts';
import { execArgv, external, plainExports } from './test/support/module-runner.mjs';
import { ProgressReporter } from './test/support/progress-reporter.ts';
import { slowFiles } from './test/support/slow-files.ts';

// Tests compare their paths with resolved ones, and on macOS the temporary directory is behind a symbolic link.
process.env['TMPDIR'] = realpathSync(tmpdir());

/**
 * These limits only end a test that hangs. On a busy machine a good test may take ten times as long as alone, so no test
 * may depend on them.
 */
const hung = {
  modules: {
    testTimeout: shortOrLong(60_000, 3_600_000),
    hookTimeout: 60_000,
    provide: { fileTimeoutMs: shortOrLong(600_000, 14_400_000) },
  },
  processes: {
    testTimeout: shortOrLong(300_000, 3_600_000),
    hookTimeout: 300_000,
    provide: { fileTimeoutMs: shortOrLong(1_800_000, 14_400_000) },
  },
};

/** What is asked again and again until it holds. */
const expect = { poll: { timeout: 50_000 } };

/** Compiling the sources takes longer than most test files, so later runs reuse the result. */
const fsModuleCache = true;

const server = { deps: { external } };
const plugins = [plainExports];

/** One more than there are processors, since tests of the relay wait for real timers and processes. */
const workers = availableParallelism() + 1;

const watchdog = 'test/support/watchdog.ts';
const setupFiles = [watchdog, 'test/support/leave-nothing-behind.ts'];

const ofModules = {
  ...hung.modules,
  expect,
  fsModuleCache,
  server,
  execArgv,
  setupFiles: [watchdog, 'test/support/seeded-properties.ts', 'test/support/cpu-time.ts'],
  // The files of a worker share its modules: loading these again for each file took as long as the tests.
  isolate: false,
  restoreMocks: true,
  maxWorkers: workers,
  sequence: { groupOrder: 1 },
};

/** Without results of an earlier run, Vitest starts the largest files first. These would then finish last, with idle processors. */
const slow =
  /\/test\/(story|processes\/(turns|puppet-(site|runs|examples|classes|server-turns|module|inputs|waits)|package|upgrade|chaos|membership))\.test\.ts$/;

class SlowFilesFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification): number => (slow.test(moduleId) ? 0 : 1);
    return (await super.sort(files)).toSorted((one, other) => rank(one) - rank(other));
  }
}

/**
 * `npm test` runs the modules and the story; `test:slow`, `test:processes` and `test:measured` run the rest. They run
 * one after the other: a measurement must not share the machine with other tests, and clusters of real processes only with
 * a few.
 */
export default defineConfig({
  test: {
    sequence: { sequencer: SlowFilesFirst },
    reporters: ['minimal', new ProgressReporter()],
    coverage: {
      include: ['src/**/*.{ts,tsx}'],
      exclude: ['src/protocol/generated'],
      reporter: ['text-summary', 'html'],
    },
    projects: [
      {
        plugins,
        test: {
          ...ofModules,
          name: 'modules',
          include: ['test/**/*.test.ts'],
          exclude: ['test/story.test.ts', 'test/processes/**', 'test/measured/**', ...slowFiles],
        },
      },
      { plugins, test: { ...ofModules, name: 'slow', include: [...slowFiles] } },
      {
        test: {
          ...hung.processes,
          expect,
          fsModuleCache,
          server,
          setupFiles,
          name: 'story',
          include: ['test/story.test.ts'],
          maxWorkers: workers,
          sequence: { groupOrder: 1 },
        },
      },
      {
        test: {
          ...hung.processes,
          expect,
          fsModuleCache,
          server,
          setupFiles,
          name: 'processes',
          globalSetup: 'test/support/site-puppet-server.ts',
          include: ['test/processes/**/*.test.ts'],
          maxWorkers: 4,
          sequence: { groupOrder: 2 },
        },
      },
      {
        test: {
          ...hung.processes,
          expect,
          fsModuleCache,
          server,
          setupFiles,
          name: 'measured',
          include: ['test/measured/**/*.test.ts'],
          fileParallelism: false,
          sequence: { groupOrder: 3 },
        },
      },
    ],
  },
});
