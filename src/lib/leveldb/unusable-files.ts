/**
 * Finds files of a database that this process cannot use, before LevelDB opens it. LevelDB would skip a log that it cannot read, and then
 * delete it with all its writes.
 */
import { access, constants, readdir, readFile, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { codeOf, errorMessage, shellWord } from '../values/index.ts';

export interface FileProblem {
  /** Whether the file's owner or mode is wrong. Otherwise the system has failed, as after an I/O error. */
  readonly isPermission: boolean;
  /** Names the file, and says what to do. */
  readonly message: string;
}

const databaseFile = /^(?:CURRENT|LOCK|MANIFEST-\d+|\d+\.(?:log|ldb|sst))$/;

/** The name of a local user, or else the number. */
const userName = async (id: number): Promise<string> => {
  const users = await readFile('/etc/passwd', 'utf8').catch(() => '');
  const entries = users.split('\n').map((line) => line.split(':'));
  return entries.find(([, , userId]) => userId === String(id))?.[0] ?? String(id);
};

/** Describes an error of the operating system. */
export const fileProblem = async (path: string, error: unknown): Promise<FileProblem> => {
  const code = codeOf(error);
  const status = code === 'EACCES' || code === 'EPERM' ? await stat(path).catch(() => undefined) : undefined;
  const ownId = process.geteuid?.();
  if (status === undefined || ownId === undefined)
    return {
      isPermission: false,
      message: `The file ${path} cannot be used: ${errorMessage(error)}. Keep the data, and check the disk and the system's log.`,
    };
  const [owner, user] = await Promise.all([userName(status.uid), userName(ownId)]);
  const mode = (status.mode & 0o777).toString(8).padStart(4, '0');
  const remedy = status.uid === ownId ? 'chmod -R u+rw' : `chown -R ${user}`;
  return {
    isPermission: true,
    message:
      `The user ${user} may not use the file ${path}, which belongs to ${owner} and has mode ${mode}. ` +
      `Keep the data, and run: ${remedy} ${shellWord(dirname(path))}`,
  };
};

/** `writable` names further files that the caller writes in place. A missing file or directory is no problem here. */
export const findUnusableFile = async (
  directory: string,
  writable: readonly string[] = [],
): Promise<FileProblem | undefined> => {
  for (const name of await readdir(directory).catch(() => [])) {
    const isWritten = name === 'LOCK' || writable.includes(name);
    if (!isWritten && !databaseFile.test(name)) continue;
    const path = join(directory, name);
    try {
      // Closing a descriptor of LOCK would release this process's lock, so only logs are opened.
      if (name.endsWith('.log')) await readFile(path);
      else await access(path, isWritten ? constants.R_OK | constants.W_OK : constants.R_OK);
    } catch (error) {
      if (codeOf(error) !== 'ENOENT') return fileProblem(path, error);
    }
  }
  return undefined;
};
