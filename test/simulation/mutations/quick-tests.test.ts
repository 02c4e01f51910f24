import { execFileSync } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { temporaryDirectory } from '../../cli/support/command.ts';
import type { Mutation } from './mutation.ts';
import { QuickTests } from './quick-tests.ts';
import { hasPrograms } from '../../support/requirements.ts';

const testOf = (body: string): string => `
  import { readFileSync } from 'node:fs';
  import { expect, test } from 'vitest';
  test('it', async () => { ${body}; });`;

const repository = {
  '.gitignore': 'node_modules',
  'vitest.config.mjs': `export default {
    test: { projects: [{ test: { name: 'modules', include: ['test/**/*.test.ts'], exclude: ['test/slow/**'] } }] },
  };`,
  'src/sizes.ts': 'export const majority = 2;\nexport const unchecked = 5;\n',
  'test/sizes.test.ts': testOf("expect((await import('../src/sizes.ts')).majority).toBe(2)"),
  'test/broken.test.ts': testOf('expect.unreachable()'),
  'test/simulation/mutations/list.test.ts': testOf(
    "expect(readFileSync('src/sizes.ts', 'utf8')).toContain('unchecked = 5')",
  ),
};

const mutationOf = (find: string, replace: string): Mutation => ({
  name: '',
  rule: '',
  file: 'sizes.ts',
  find,
  replace,
});

test.skipIf(!hasPrograms('git'))(
  'a test catches a mutation only if it notices the bug, and not if it is broken or compares the source text',
  async () => {
    const root = temporaryDirectory();
    onTestFinished(() => root.remove());
    for (const [name, text] of Object.entries(repository)) {
      mkdirSync(dirname(join(root.path, name)), { recursive: true });
      writeFileSync(join(root.path, name), text);
    }
    symlinkSync(resolve('node_modules'), join(root.path, 'node_modules'));
    execFileSync('git', ['init', '--quiet'], { cwd: root.path });
    const tests = new QuickTests(root.path);
    onTestFinished(() => tests.close());

    expect(await tests.catcherOf(mutationOf('unchecked = 5', 'unchecked = 6'), 'test/')).toBeUndefined();
    expect(await tests.catcherOf(mutationOf('majority = 2', 'majority = 1'), 'test/')).toBe(
      'test/sizes.test.ts',
    );
  },
);
