import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import process from 'node:process';
import { pathToFileURL } from 'node:url';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { runCached } from '../../src/cli/command/cached-script.ts';

let bundle: string;
let cache: string;

const install = (exitCode: number): void =>
  fs.writeFileSync(bundle, `exports.run = async () => ${exitCode};`);
const call = (): Promise<number> =>
  runCached(pathToFileURL(bundle), cache, (exports) => (exports as { run(): Promise<number> }).run());

const replacesCache = async (): Promise<boolean> => {
  fs.utimesSync(cache, 0, 0);
  expect(await call()).toBe(0);
  return fs.statSync(cache).mtimeMs > 0;
};

beforeEach(async () => {
  const directory = fs.mkdtempSync(join(tmpdir(), 'cached-script-'));
  [bundle, cache] = [join(directory, 'bundle.cjs'), join(directory, 'cache', 'code')];
  install(0);
  await call();
  return () => fs.rmSync(directory, { recursive: true });
});

test('a second call keeps the saved code, which only its owner can access', async () => {
  expect(await replacesCache()).toBe(false);
  expect(fs.statSync(cache).mode & 0o077).toBe(0);
});

test.each(['smallHeap', 'exposeCollector'])(
  'code that is saved after the flags %s is accepted',
  (purpose) => {
    const moduleOf = (path: string): string =>
      JSON.stringify(new URL(`../../build/${path}.js`, import.meta.url));
    const script = `import { runCached } from ${moduleOf('cli/command/cached-script')};
    import { setV8Flags } from ${moduleOf('lib/garbage/index')};
    await runCached(new URL('${pathToFileURL(bundle).href}'), '${cache}', async () => (setV8Flags('${purpose}'), 0));`;
    const callInNewProcess = (): unknown =>
      execFileSync(process.execPath, ['--input-type=module', '--eval', script]);
    fs.rmSync(cache);
    callInNewProcess();
    fs.utimesSync(cache, 0, 0);
    callInNewProcess();
    expect(fs.statSync(cache).mtimeMs).toBe(0);
  },
);

test('after an upgrade the new code runs, even if it has the same length', async () => {
  install(7);
  expect(await call()).toBe(7);
});

test.each([
  ['empty', () => fs.truncateSync(cache)],
  ['half-written', () => fs.truncateSync(cache, 100)],
  ['damaged', () => fs.writeFileSync(cache, fs.readFileSync(cache).fill(255, 100, 110))],
  ['writable by others', () => fs.chmodSync(cache, 0o666)],
])('saved code that is %s is replaced', async (_, spoil) => {
  spoil();
  expect([await replacesCache(), await replacesCache()]).toEqual([true, false]);
});

test("another user's code is not used", async () => {
  const user = vi
    .spyOn(process as { getuid(): number }, 'getuid')
    .mockReturnValue(fs.statSync(cache).uid + 1);
  onTestFinished(() => user.mockRestore());
  expect(await replacesCache()).toBe(true);
});

test('a failed call saves nothing', async () => {
  fs.rmSync(cache);
  install(2);
  expect([await call(), fs.existsSync(cache)]).toEqual([2, false]);
});

test('a call works if nothing can be saved', async () => {
  cache = join(bundle, 'below-a-file');
  expect(await call()).toBe(0);
});

test('a second installation of the same release names its own files in a stack trace', async () => {
  const other = join(dirname(bundle), 'other.cjs');
  const stackOf = async (file: string): Promise<string> => {
    let stack = '';
    fs.writeFileSync(file, 'exports.stack = () => new Error().stack;');
    await runCached(pathToFileURL(file), cache, (exports) => {
      stack = (exports as { stack(): string }).stack();
      return Promise.resolve(0);
    });
    return stack;
  };
  await stackOf(bundle);
  expect(await stackOf(other)).toContain('other.cjs');
});
