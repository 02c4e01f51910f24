/** Where the command finds tasks on the operator's machine. */
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { taskPlacesOf } from '../../../src/orchestration/work/index.ts';
import { temporaryDirectory } from '../../cli/support/command.ts';

let root: ReturnType<typeof temporaryDirectory>;
beforeEach(() => void (root = temporaryDirectory()));
afterEach(() => root.remove());

/** A name that ends with a slash is a directory. */
const write = (files: Readonly<Record<string, string>>): void => {
  for (const [name, text] of Object.entries(files)) {
    const path = join(root.path, name);
    mkdirSync(name.endsWith('/') ? path : dirname(path), { recursive: true });
    if (!name.endsWith('/')) writeFileSync(path, text);
  }
};

/** The project's name and directory, then the module path. */
const places = (from: string, given?: string, variables: object = {}): readonly string[] => {
  // With modules there, this machine's Puppet is not asked.
  write({ [`${from}/modules/`]: '' });
  const own = { HOME: join(root.path, 'home'), ...variables };
  const { project, modulepath } = taskPlacesOf(given, join(root.path, from), own, join(root.path, 'bolt'));
  const shown = (path: string): string => relative(root.path, path);
  return [...(project ? [`${project.name}=${shown(project.directory)}`] : []), ...modulepath.map(shown)];
};

test('a Bolt project is found from its subdirectories, with its own module path', () => {
  write({ 'p/bolt-project.yaml': 'name: shop\nmodulepath: [site, none]', 'p/site/': '', 'p/.modules/': '' });
  expect(places('p/sub')).toEqual(['shop=p', 'p/site', 'p/.modules', 'p/sub/modules']);
  expect(places('p', 'other')).toEqual(['shop=p', 'p/other', 'p/.modules']);
  expect(places('q', undefined, { BOLT_PROJECT: '../p' })[0]).toBe('shop=p');
});

test("so are a Boltdir, the user's own project, and the modules that come with Bolt", () => {
  const bundled = 'bolt/lib/ruby/gems/3.2.0/gems/openbolt-5.6.0/modules';
  write({ 'p/Boltdir/modules/': '', 'home/.puppetlabs/bolt/.modules/': '', [`${bundled}/`]: '' });
  expect(places('p')).toEqual(['p/Boltdir/modules', 'p/modules', bundled]);
  expect(places('q')).toEqual(['q/modules', 'home/.puppetlabs/bolt/.modules', bundled]);
});

test('a project in a world-writable directory is ignored', () => {
  write({ 'p/bolt-project.yaml': 'name: shop', 'p/.modules/': '' });
  chmodSync(join(root.path, 'p'), 0o1777);
  expect(places('p/sub')).toEqual(['p/sub/modules']);
});

test.each(['\uFEFFname: shop\r\n', '---\nname: old\nname: shop\n'])('the project file can be %j', (text) => {
  write({ 'p/bolt-project.yaml': text });
  expect(places('p')[0]).toBe('shop=p');
});

test.each([
  ['name: [', /./],
  ['- a', /it must be a map/],
  ['name: ../x', /name must start with a lowercase letter/],
  ['modulepath: 3', /modulepath must be a list/],
])('the project file %j is an error that names it', (text, problem) => {
  write({ 'p/bolt-project.yaml': text });
  expect(() => places('p')).toThrow(new RegExp(`bolt-project.yaml cannot be used: ${problem.source}`));
});
