import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { pastedCommands } from '../../src/cli/command/installation.ts';

const root = realpathSync(mkdtempSync(join(tmpdir(), "futurestore user's clone-")));
afterAll(() => rmSync(root, { recursive: true }));

const installedIn = (path: string): string => {
  const directory = join(root, path);
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, 'futurestore'), '#!/bin/sh\necho "ran $1"\n', { mode: 0o755 });
  return directory;
};

test.each([root, tmpdir()])("in a clone, the printed lines run the clone's command from %s", (cwd) => {
  const { setup, line } = pastedCommands(
    { variables: {}, workingDirectory: cwd },
    installedIn('scripts/bin'),
  );
  expect(spawnSync('sh', ['-c', setup + line('status')], { cwd, encoding: 'utf8' }).stdout).toBe(
    'ran status\n',
  );
  expect(setup.includes('export PATH="$PWD/scripts/bin:$PATH"')).toBe(cwd === root);
});

test.each([
  ['usr/bin', '  futurestore status\n'],
  ['node_modules/.bin', '  npx futurestore status\n'],
])('a package in %s needs no setup', (path, expected) => {
  const environment = { variables: { PATH: installedIn(path) }, workingDirectory: root };
  const { setup, line } = pastedCommands(environment, join(root, 'missing'));
  expect(setup + line('status')).toBe(expected);
});
