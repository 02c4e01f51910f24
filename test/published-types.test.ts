import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { temporaryDirectory } from './cli/support/command.ts';

test("a strict project compiles the library's declarations with only the types of Node.js and valibot", () => {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const project = directory.path;
  const modules = join(project, 'node_modules');
  // Copied, because the compiler would follow a link and find this repository's development types.
  cpSync('dist', join(modules, 'futurestore', 'dist'), {
    recursive: true,
    filter: (path) => path.endsWith('.d.ts') || statSync(path).isDirectory(),
  });
  cpSync('package.json', join(modules, 'futurestore', 'package.json'));
  mkdirSync(join(modules, '@types'));
  for (const name of ['@types/node', 'valibot'])
    symlinkSync(resolve('node_modules', name), join(modules, name));

  const { exports } = JSON.parse(readFileSync('package.json', 'utf8')) as { exports: object };
  const imports = Object.keys(exports).map((path) => `await import('${join('futurestore', path)}');\n`);
  writeFileSync(join(project, 'main.mts'), imports.join(''));
  const compilerOptions = {
    strict: true,
    skipLibCheck: false,
    noEmit: true,
    module: 'NodeNext',
    types: ['node'],
  };
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: ['main.mts'] }));

  const { status, stdout } = spawnSync(resolve('node_modules/.bin/tsc'), ['-p', project], {
    encoding: 'utf8',
  });
  expect({ status, stdout }).toEqual({ status: 0, stdout: '' });
});
