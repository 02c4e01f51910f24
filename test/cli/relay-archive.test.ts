import { readFileSync } from 'node:fs';
import * as files from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { temporaryDirectory } from './support/command.ts';

vi.mock('node:fs/promises', { spy: true });

test('an unpacked version is on disk with its directories, also after a power failure', async () => {
  // Tests of other files may have loaded the module already, with the real functions.
  vi.resetModules();
  const { packFiles, unpackFiles } = await import('../../src/cli/daemons/relay-update/archive.ts');
  const directory = temporaryDirectory();
  const archive = await packFiles(new Map([['dist/cli/a.js', Buffer.from('a')]]));
  await unpackFiles(archive, directory.path);
  const file = join(directory.path, 'dist', 'cli', 'a.js');
  expect(readFileSync(file, 'utf8')).toBe('a');
  directory.remove();
  expect(files.writeFile).toHaveBeenCalledWith(file, expect.anything(), { flush: true });
  const opened = vi.mocked(files.open).mock.calls.map(([path]) => path);
  for (const place of ['', 'dist', join('dist', 'cli')])
    expect(opened).toContain(join(directory.path, place));
});
