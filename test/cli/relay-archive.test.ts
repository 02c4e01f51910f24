import { readFileSync } from 'node:fs';
import files from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { packFiles, unpackFiles } from '../../src/cli/daemons/relay-update/archive.ts';
import { temporaryDirectory } from './support/command.ts';

test('an unpacked version is on disk with its directories, also after a power failure', async () => {
  // With `vi.mock` and `vi.resetModules`, the worker would load all sources again for its next files.
  const [writeFile, open] = [vi.spyOn(files, 'writeFile'), vi.spyOn(files, 'open')];
  syncBuiltinESMExports();
  onTestFinished(() => {
    vi.restoreAllMocks();
    syncBuiltinESMExports();
  });
  const directory = temporaryDirectory();
  const archive = await packFiles(new Map([['dist/cli/a.js', Buffer.from('a')]]));
  await unpackFiles(archive, directory.path);
  const file = join(directory.path, 'dist', 'cli', 'a.js');
  expect(readFileSync(file, 'utf8')).toBe('a');
  directory.remove();
  expect(writeFile).toHaveBeenCalledWith(file, expect.anything(), { flush: true });
  const opened = open.mock.calls.map(([path]) => path);
  for (const place of ['', 'dist', join('dist', 'cli')])
    expect(opened).toContain(join(directory.path, place));
});
