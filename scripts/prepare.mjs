// npm runs this (`prepare`) after `npm install` here, before it packs the package, and when somebody installs it from git:
// then the command and the library have to be built. In the finished package, where npm may run it as well, nothing is left
// to do.
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import process from 'node:process';
import { fileURLToPath } from 'node:url';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
/** @param {string[]} args */
const npm = (...args) => execFileSync('npm', args, { cwd: root, stdio: 'inherit' });

const canBuild = () => {
  const { resolve } = createRequire(import.meta.url);
  try {
    for (const name of ['typescript', 'protobufjs-cli', 'rolldown']) resolve(`${name}/package.json`);
    return true;
  } catch {
    return false;
  }
};

const isPackage = !existsSync(join(root, 'src', 'tsconfig.json'));
// `npm pack` in a fresh clone.
const packs = ['pack', 'publish'].includes(process.env['npm_command'] ?? '');
if (!isPackage && packs && !canBuild()) npm('install', '--ignore-scripts', '--include=dev', '--no-save');

const isBuilt = existsSync(join(root, 'dist', 'cli', 'futurestore.js'));
// The first `npx futurestore` in a clone also runs this. Building anew would take away the files of servers that are running.
const onlyRuns = process.env['npm_command'] === 'exec' && isBuilt;

if (!isPackage && !onlyRuns && canBuild()) {
  npm('run', '--silent', 'build');
} else if (!isBuilt) {
  // Without development dependencies, on purpose perhaps: what was to be installed is there.
  console.error(
    'futurestore is not built: run npm install --include=dev, which installs the compiler and builds it',
  );
}
