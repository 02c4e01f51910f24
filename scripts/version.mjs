// Computes a build's version from its sources. package.json names only the series, as MAJOR.MINOR.0.
// See docs/guides/upgrade.md#versions.
import { spawnSync } from 'node:child_process';
import { existsSync, lstatSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** What the packages are made from. */
const sources = ['monitoring', 'package.json', 'proto', 'puppet', 'scripts', 'src', 'systemd'];

/** The semantic versions that are also valid for dpkg and rpm. */
const valid =
  /^(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)(-[a-z]+(\.(0|[1-9]\d*))?)?(\+[a-z\d]+(\.[a-z\d]+)*)?$/;

/**
 * For a deleted file, this is its directory's time.
 * @type {(path: string) => number}
 */
const modifiedSeconds = (path) => {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  return stats === undefined ? modifiedSeconds(dirname(path)) : Math.floor(stats.mtimeMs / 1000);
};

/**
 * `git archive` gives each file the commit's time.
 * @type {(path: string) => number}
 */
const newestFileSeconds = (path) => {
  if (!existsSync(path) || path.endsWith('/src/protocol/generated')) return 0;
  if (!lstatSync(path).isDirectory()) return modifiedSeconds(path);
  return Math.max(0, ...readdirSync(path).map((name) => newestFileSeconds(join(path, name))));
};

/** @type {(root: string, series: string) => string | undefined} */
const versionFromGit = (root, series) => {
  // Without this check, git would answer for a repository that the sources were unpacked in.
  if (!existsSync(join(root, '.git'))) return undefined;
  /** @param {string[]} args */
  const git = (...args) => {
    const { status, stdout } = spawnSync('git', ['--no-optional-locks', ...args], {
      cwd: root,
      encoding: 'utf8',
    });
    return status === 0 ? stdout.trimEnd() : undefined;
  };
  const head = git('rev-list', '--max-count=1', '--timestamp', 'HEAD');
  const count = git('rev-list', '--count', 'HEAD');
  const status = git(
    'status',
    '--porcelain',
    '-z',
    '--no-renames',
    '--untracked-files=all',
    '--',
    ...sources,
  );
  if (head === undefined || count === undefined || status === undefined) return undefined;

  const [committedSeconds, hash = ''] = head.split(' ');
  const changes = status.split('\0').filter((line) => line !== '');
  const changedSeconds = changes.map((line) => modifiedSeconds(join(root, line.slice('XY '.length))));
  const build = `g${hash.slice(0, 8)}${changes.length === 0 ? '' : `.dirty.${Math.max(...changedSeconds)}`}`;
  // Commits are counted where possible, because a rebase gives many of them the same time.
  return git('rev-parse', '--is-shallow-repository') === 'false'
    ? `${series.replace(/\d+$/, count)}+${build}`
    : `${series}+${committedSeconds}.${build}`;
};

/**
 * @param {string} root
 * @param {string} series The version in package.json.
 * @param {string} [given] The value of FUTURESTORE_VERSION.
 */
export const versionOfSources = (root, series, given = '') => {
  if (given === '')
    return (
      versionFromGit(root, series) ??
      `${series}+${Math.max(...sources.map((name) => newestFileSeconds(join(root, name))))}`
    );
  // The Puppet module recognizes its own sources by a version of the form MAJOR.MINOR.0.
  if (!valid.test(given) || /^\d+\.\d+\.0$/.test(given))
    throw new Error(
      `FUTURESTORE_VERSION is "${given}": use a version such as 0.6.3200 or 0.6.3200+site.1, whose third number is not 0`,
    );
  return given;
};
