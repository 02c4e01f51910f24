// File helpers of the build. All paths are relative to the repository's root.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

export const root = dirname(dirname(fileURLToPath(import.meta.url)));

/** @typedef {readonly [path: string, content: string]} OutputFile */

/**
 * The file itself, or all files in the directory, sorted. Empty if the path doesn't exist. Symbolic links in the directory are omitted:
 * scripts/bin links to the built command, which must not become an input of its own build.
 * @param {string} path
 * @returns {string[]}
 */
export const filesIn = (path) => {
  const stats = statSync(resolve(root, path), { throwIfNoEntry: false });
  if (stats?.isDirectory() !== true) return stats === undefined ? [] : [path];
  return readdirSync(resolve(root, path), { withFileTypes: true })
    .filter((entry) => !entry.isSymbolicLink())
    .map(({ name }) => name)
    .sort()
    .flatMap((name) => filesIn(join(path, name)));
};

/** @param {string} path */
export const read = (path) => readFileSync(resolve(root, path), 'utf8');

/** @param {string} path */
export const remove = (path) => rmSync(resolve(root, path), { recursive: true, force: true });

/**
 * Leaves a file alone that already has this content, because a running process may be loading it.
 * @param {string} path
 * @param {string} content
 */
export const write = (path, content) => {
  const file = resolve(root, path);
  if (existsSync(file) && read(path) === content) return;
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, content);
};

/** @param {readonly string[]} files */
const checksumOf = (files) => {
  const hash = createHash('sha256');
  for (const file of files) hash.update(`${file}\0`).update(readFileSync(resolve(root, file)));
  return hash.digest('hex');
};

/**
 * Calls `make` unless inputs and outputs are as its last successful call left them.
 * @param {object} step
 * @param {string} step.stamp The file that keeps the checksums.
 * @param {readonly string[]} step.inputs
 * @param {() => readonly string[]} step.outputs
 * @param {string} [step.notice] Printed before `make` runs, on standard error because the command that follows owns the output.
 * @param {() => void | Promise<void>} make
 */
export const unlessUpToDate = async ({ stamp, inputs, outputs, notice }, make) => {
  // Taken first, so that an edit during the build causes another build.
  const ofInputs = checksumOf(inputs);
  const checksums = () => `${ofInputs} ${checksumOf(outputs())}\n`;
  if (filesIn(stamp).length > 0 && read(stamp) === checksums()) return;
  if (notice !== undefined) console.error(notice);
  remove(stamp);
  await make();
  write(stamp, checksums());
};

/** @param {string} project A directory with a tsconfig.json. */
export const outputDirectoryOf = (project) =>
  join(project, JSON.parse(read(join(project, 'tsconfig.json'))).compilerOptions.outDir);
