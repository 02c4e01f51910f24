import { availableParallelism } from 'node:os';
import { defineConfig } from 'vitest/config';

/**
 * These limits only end a test that hangs. On a busy machine a good test may take ten times as long as alone, so no test
 * may depend on them.
 */
const hung = {
  rooms: { testTimeout: 60_000, hookTimeout: 60_000 },
  processes: { testTimeout: 300_000, hookTimeout: 300_000 },
};

/** What is asked again and again until it holds. */
const expect = { poll: { timeout: 50_000 } };

const setupFiles = ['test/support/leave-nothing-behind.ts'];

/**
 * `npm test` runs the rooms and the story, `npm run test:processes` and `npm run test:measured` the rest. The projects run
 * one after the other: a measurement must not share the machine with other tests, and clusters of real processes only with
 * a few.
 */
export default defineConfig({
  test: {
    projects: [
      {
        test: {
          ...hung.rooms,
          expect,
          name: 'rooms',
          setupFiles: ['test/support/seeded-properties.ts'],
          // The files of a worker share its modules: loading these again for each file took as long as the tests.
          isolate: false,
          restoreMocks: true,
          // Vitest would leave one processor free, which is half of a small machine.
          maxWorkers: availableParallelism(),
          include: ['test/**/*.test.ts'],
          exclude: ['test/story.test.ts', 'test/processes/**', 'test/measured/**'],
          sequence: { groupOrder: 1 },
        },
      },
      {
        test: {
          ...hung.processes,
          expect,
          setupFiles,
          name: 'story',
          include: ['test/story.test.ts'],
          maxWorkers: 1,
          sequence: { groupOrder: 2 },
        },
      },
      {
        test: {
          ...hung.processes,
          expect,
          setupFiles,
          name: 'processes',
          globalSetup: 'test/support/site-puppet-server.ts',
          include: ['test/processes/**/*.test.ts'],
          maxWorkers: 3,
          sequence: { groupOrder: 3 },
        },
      },
      {
        test: {
          ...hung.processes,
          expect,
          setupFiles,
          name: 'measured',
          include: ['test/measured/**/*.test.ts'],
          fileParallelism: false,
          sequence: { groupOrder: 4 },
        },
      },
    ],
  },
});
