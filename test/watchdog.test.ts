/** A run of Vitest with test files that never end. */
import { execFile } from 'node:child_process';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import process from 'node:process';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { temporaryDirectory } from './cli/support/command.ts';

const configWith = (fileTimeoutMs: number) => ({
  test: {
    setupFiles: [resolve('test/support/watchdog.ts')],
    provide: { fileTimeoutMs },
    isolate: false,
    maxWorkers: 2,
    globals: true,
  },
});

const files = {
  'blocks.test.mjs': `import { spawnSync } from 'node:child_process'; test('blocks', () => spawnSync('sleep', ['100']));`,
  'loads.test.mjs': 'await new Promise(() => {});',
};

test.each([
  { when: 'after its time limit', fileTimeoutMs: 1000, env: {}, seconds: 1 },
  { when: "at CI's deadline", fileTimeoutMs: 3_600_000, env: { TEST_DEADLINE: '1' }, seconds: 0 },
])(
  'a file that blocks or never loads is named $when, and the run fails',
  async ({ fileTimeoutMs, env, seconds }) => {
    const directory = temporaryDirectory();
    onTestFinished(() => directory.remove());
    symlinkSync(resolve('node_modules'), join(directory.path, 'node_modules'));
    for (const [name, text] of Object.entries(files)) writeFileSync(join(directory.path, name), text);
    writeFileSync(
      join(directory.path, 'vitest.config.mjs'),
      `export default ${JSON.stringify(configWith(fileTimeoutMs))};`,
    );
    const vitest = [resolve('node_modules/vitest/vitest.mjs'), 'run', '--no-cache'];
    const running = promisify(execFile)(process.execPath, vitest, {
      cwd: directory.path,
      env: { ...process.env, ...env },
    });
    onTestFinished(() => void running.child.kill());
    for (const file of ['blocks', 'loads'])
      await expect(running).rejects.toMatchObject({
        code: 1,
        stderr: expect.stringContaining(`${file}.test.mjs did not end within ${seconds} s`) as string,
      });
  },
);
