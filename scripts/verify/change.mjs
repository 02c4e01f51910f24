// What differs between the working tree and the commit that it started from.
import { execFileSync, spawnSync } from 'node:child_process';

/** @param {string[]} args */
const gitFiles = (...args) =>
  execFileSync('git', [...args, '-z'], { encoding: 'utf8', maxBuffer: Infinity })
    .split('\0')
    .slice(0, -1);

/** @param {string} base */
const commonCommit = (base) => {
  const { status, stdout } = spawnSync('git', ['merge-base', '--', base, 'HEAD'], { encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
};

export const defaultBase = () => {
  const base = ['origin/main', 'main'].find((name) => commonCommit(name) !== undefined);
  if (base !== undefined) return base;
  throw new Error('git finds neither origin/main nor main: name the start of your change with --base COMMIT');
};

const untrackedFiles = () => gitFiles('ls-files', '--others', '--exclude-standard');

export const repositoryFiles = () => [...gitFiles('ls-files'), ...untrackedFiles()];

/**
 * Includes uncommitted, new and deleted files.
 * @param {string} base
 */
export const changeSince = (base) => {
  const commit = commonCommit(base);
  if (commit === undefined)
    throw new Error(`"${base}" is no commit that shares history with HEAD: fetch it, or give another --base`);
  const files = [...gitFiles('diff', '--name-only', '--no-renames', commit), ...untrackedFiles()];
  return { name: `${base} (${commit.slice(0, 8)})`, commit, files };
};

/** @param {string} commit */
export const touchedParts = (commit) =>
  execFileSync('bash', ['-c', '. .ci/long-parts && touched_parts "$1"', 'bash', commit], { encoding: 'utf8' })
    .split('\n')
    .slice(0, -1);
