import { chmodSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { packageVersion } from '../../src/cli/package-version.ts';
import { packFiles } from '../../src/cli/daemons/relay-update/archive.ts';
import { runChosenVersion, versionsOf } from '../../src/cli/daemons/relay-update/versions.ts';
import { temporaryDirectory } from './support/command.ts';

let directory: ReturnType<typeof temporaryDirectory>;
let state: string;
let versions: string;

/** A version that an operator has chosen, and that works. */
beforeEach(() => {
  directory = temporaryDirectory();
  state = join(directory.path, 'state');
  versions = join(state, 'versions');
  const program = join(versions, 'abc', 'dist', 'cli');
  mkdirSync(program, { recursive: true, mode: 0o700 });
  writeFileSync(join(program, 'futurestore.js'), '');
  writeFileSync(join(versions, 'choice.json'), JSON.stringify({ installed: packageVersion(), good: 'abc' }));
});
afterEach(() => {
  vi.restoreAllMocks();
  directory.remove();
});

test('the version that an operator has chosen is run', async () => {
  expect(await runChosenVersion(state)).toBe(true);
});

test("a version that can't run here is not left on the disk", async () => {
  const script = Buffer.from('console.error("too old"); process.exit(1)');
  const archive = await packFiles(new Map([['dist/cli/futurestore.js', script]]));
  await expect(versionsOf(state).install(archive, 'def')).rejects.toThrow('too old');
  expect(readdirSync(versions).sort()).toEqual(['abc', 'choice.json']);
});

test.each([
  ['choice.json', '', 'is damaged'],
  ['abc/dist/cli/futurestore.js', 'throw new Error("cut off")', 'cannot be loaded'],
])('if %s is damaged, the installed version runs, and says why', async (file, text, why) => {
  writeFileSync(join(versions, file), text);
  const said = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  expect(await runChosenVersion(state)).toBe(false);
  expect(said).toHaveBeenCalledWith(expect.stringContaining(why));
});

describe.each([
  ['a directory above', () => directory.path],
  ['the state directory', () => state],
  ['the versions in it', () => versions],
])('if other users can write to %s', (_, place) => {
  beforeEach(() => chmodSync(place(), 0o702));

  test('the installed version runs, and says why', async () => {
    const said = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
    expect(await runChosenVersion(state)).toBe(false);
    expect(said).toHaveBeenCalledWith(
      expect.stringContaining(`other users can write to ${place()}, so the updated version is ignored`),
    );
  });

  test('no version is installed there', async () => {
    await expect(versionsOf(state).install(Buffer.alloc(0), 'def')).rejects.toThrow('mode 0700');
  });
});
