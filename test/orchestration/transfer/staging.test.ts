/** How received files reach their destination. */
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Staging } from '../../../src/orchestration/transfer/index.ts';
import { temporaryDirectory } from '../../cli/support/command.ts';

// Promise: uploads-are-atomic
test.each([
  ['a file', (path: string, text: string) => writeFileSync(path, text), ''],
  [
    'a directory',
    (path: string, text: string) => {
      mkdirSync(path);
      writeFileSync(join(path, 'inner'), text);
    },
    'inner',
  ],
])('%s is moved into place, because a copy could be seen or left incomplete', async (_, make, inner) => {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const target = join(directory.path, 'target');
  make(target, 'old');
  const staging = new Staging(directory.path);
  make(staging.path, 'new');
  const { ino } = statSync(staging.path);
  await staging.commit('target', true);
  staging.remove();
  expect([statSync(target).ino, readFileSync(join(target, inner), 'utf8')]).toEqual([ino, 'new']);
  expect(readdirSync(directory.path)).toEqual(['target']);
});
