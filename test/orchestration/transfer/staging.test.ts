/** How received files reach their destination. */
import fs, { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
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

// Promise: uploads-are-atomic
test('a replaced directory survives the cleanup, if nothing happens after the first rename', async () => {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  mkdirSync(join(directory.path, 'target'));
  writeFileSync(join(directory.path, 'target', 'inner'), 'old');
  const staging = new Staging(directory.path);
  mkdirSync(staging.path);
  const rename = fs.renameSync;
  // vi.mock would miss the module if the tests of another file have loaded it already.
  const spy = vi.spyOn(fs, 'renameSync').mockImplementationOnce(rename);
  spy.mockImplementation(() => {
    throw new Error('killed');
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
  await expect(staging.commit('target', true)).rejects.toThrow('killed');
  staging.remove();
  expect(readdirSync(directory.path)).toEqual([`${staging.name}.old`]);
  expect(readFileSync(join(directory.path, `${staging.name}.old`, 'inner'), 'utf8')).toBe('old');
});
