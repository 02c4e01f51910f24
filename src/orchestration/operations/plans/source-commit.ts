/** The commit that a directory of plans was deployed from. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { errorMessage } from '../../../lib/values/index.ts';

const isCommit = (text: unknown): text is string =>
  typeof text === 'string' && /^[0-9a-f]{40,64}$/.test(text);

const git = (directory: string, ...words: readonly string[]): string => {
  const { status, stdout, stderr, error } = spawnSync(
    'git',
    ['--no-optional-locks', '-c', 'core.fsmonitor=false', ...words],
    {
      cwd: directory,
      encoding: 'utf8',
      timeout: 10_000,
    },
  );
  if (status !== 0) throw new Error(`git failed (${error?.message ?? stderr.trim().split('\n')[0]})`);
  return stdout.trim();
};

/**
 * The deployment tools r10k and g10k record the commit as `signature`, in a file at the top of each Puppet environment. Searches upwards
 * for that file. With g10k it is the only source, because g10k leaves no repository there.
 */
const deployedCommit = (directory: string): string | undefined => {
  for (const name of ['.r10k-deploy.json', '.g10k-deploy.json']) {
    if (!existsSync(join(directory, name))) continue;
    const [, commit] = /"signature":\s*"(\w+)"/.exec(readFileSync(join(directory, name), 'utf8')) ?? [];
    return isCommit(commit) ? commit : undefined;
  }
  const parent = dirname(directory);
  return parent === directory ? undefined : deployedCommit(parent);
};

const isInRepository = (directory: string): boolean =>
  existsSync(join(directory, '.git')) ||
  (dirname(directory) !== directory && isInRepository(dirname(directory)));

/** Throws for another user's repository. Git's `safe.directory` check stays on, because a repository's configuration can run programs. */
const gitCommit = (directory: string): string | undefined => {
  // An ignored directory is not part of the repository around it.
  if (git(directory, 'ls-files', '.') === '') return undefined;
  const commit = git(directory, 'rev-parse', 'HEAD');
  return git(directory, 'status', '--porcelain', '.') === '' ? commit : `${commit}-dirty`;
};

/**
 * Returns the commit's hash, with `-dirty` appended if the directory differs from it, or undefined if no commit is found. `onProblem` is
 * called if the reason is that git failed in a repository.
 */
export const sourceCommit = (
  directory: string,
  onProblem?: (problem: string) => void,
): string | undefined => {
  try {
    return gitCommit(directory) ?? deployedCommit(directory);
  } catch (error) {
    const deployed = deployedCommit(directory);
    if (deployed !== undefined) return deployed;
    // Outside a repository, git is expected to fail.
    if (isInRepository(realpathSync(directory))) onProblem?.(errorMessage(error));
    return undefined;
  }
};
