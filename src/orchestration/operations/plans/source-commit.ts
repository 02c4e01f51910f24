/** The commit that a directory of plans was deployed from. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const isCommit = (text: unknown): text is string =>
  typeof text === 'string' && /^[0-9a-f]{40,64}$/.test(text);

const git = (directory: string, ...words: readonly string[]): string | undefined => {
  const { status, stdout } = spawnSync(
    'git',
    ['--no-optional-locks', '-c', 'core.fsmonitor=false', ...words],
    {
      cwd: directory,
      encoding: 'utf8',
      timeout: 10_000,
    },
  );
  return status === 0 ? stdout.trim() : undefined;
};

/** r10k and g10k write this file at the top of each environment. g10k leaves no repository there. */
const deployedCommit = (directory: string): string | undefined => {
  for (const name of ['.r10k-deploy.json', '.g10k-deploy.json']) {
    if (!existsSync(join(directory, name))) continue;
    const [, commit] = /"signature":\s*"(\w+)"/.exec(readFileSync(join(directory, name), 'utf8')) ?? [];
    return isCommit(commit) ? commit : undefined;
  }
  const parent = dirname(directory);
  return parent === directory ? undefined : deployedCommit(parent);
};

/** Ends with `-dirty` if the directory differs from the commit. Undefined if it comes from no repository. */
export const sourceCommit = (directory: string): string | undefined => {
  const commit = git(directory, 'rev-parse', 'HEAD');
  if (!isCommit(commit)) return deployedCommit(directory);
  // An ignored directory is not part of the repository around it.
  if (git(directory, 'ls-files', '.') === '') return deployedCommit(directory);
  return git(directory, 'status', '--porcelain', '.') === '' ? commit : `${commit}-dirty`;
};
