/** What `npm install` and the examples need from a fresh clone. */
import { readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { filesIn, outputDirectoryOf, read } from '../../scripts/files.mjs';

afterEach(() => void vi.unstubAllEnvs());

test('each tool is built into a directory of its own, so that tools run in any order', () => {
  const tools = ['bench', 'examples', 'puppet', 'scripts', 'test']
    .flatMap(filesIn)
    .filter((file) => file.endsWith('/tsconfig.json'))
    .map((file) => outputDirectoryOf(dirname(file)));
  expect(tools).toContain(outputDirectoryOf('puppet/examples'));
  const all = [...tools, ...readdirSync('src').map((name) => join('build', name))];
  const overlapping = all.filter((one, index) =>
    all.some((other, otherIndex) => index !== otherIndex && `${one}/`.startsWith(`${other}/`)),
  );
  expect(overlapping).toEqual([]);
});

test("the examples find servers in sbin, which an ordinary user's PATH lacks", async () => {
  vi.stubEnv('PATH', '/nowhere');
  const { hasProgram } = await import('../../puppet/examples/programs.ts');
  // Like haproxy, but installed everywhere.
  expect(hasProgram('chroot')).toBe(true);
  expect(hasProgram('no-such-server')).toBe(false);
});

test('every install script of a dependency is reviewed, because npm warns of any other', () => {
  const { packages } = JSON.parse(read('package-lock.json')) as {
    packages: Record<string, { hasInstallScript?: true }>;
  };
  const { allowScripts = {} } = JSON.parse(read('package.json')) as { allowScripts?: object };
  const withScripts = Object.entries(packages)
    .filter(([, { hasInstallScript }]) => hasInstallScript)
    .map(([path]) => path.split('node_modules/').at(-1));
  expect(Object.keys(allowScripts)).toEqual(withScripts);
});
