/** Output of any length, which is never collected in memory. */
import { randomBytes } from 'node:crypto';
import { open, realpath, rename, rm, stat } from 'node:fs/promises';
import { codeOf, errorMessage } from '../../lib/values/index.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { EndedWith, exitCodes, UsageError } from '../command/exit-codes.ts';
import { untilInterrupted } from '../command/progress.ts';

export type Write = (text: string) => Promise<void>;

/** Waits for a slow reader, and ends the command if the reader has gone, as `head` does. */
export const standardOutput = ({ stdout }: CommandEnvironment): Write => {
  let hasFailed = false;
  return async (text) => {
    await new Promise<void>((resolve) => {
      const isAccepted = stdout.write(text, (error) => {
        hasFailed ||= error instanceof Error;
        resolve();
      });
      if (isAccepted !== false) resolve();
    });
    if (hasFailed) throw new EndedWith(exitCodes.other);
  };
};

/** Follows a symbolic link, so that its target is replaced. */
const replaceableFile = async (path: string): Promise<string> => {
  const existing = await stat(path).catch(() => undefined);
  if (existing === undefined) return path;
  if (existing.isFile()) return realpath(path);
  throw new UsageError(`${path} is not a regular file: name one, or omit --output to use standard output`);
};

/** Only the owner may read the file. It appears, or replaces an older one, only if `fill` succeeds. */
export const writeWholeFile = async (
  environment: CommandEnvironment,
  path: string,
  fill: (write: Write) => Promise<void>,
): Promise<void> => {
  const target = await replaceableFile(path);
  const temporary = `${target}.${randomBytes(4).toString('hex')}.partial`;
  const unwritable = (cause: unknown): never => {
    const reason = codeOf(cause) === 'ENOENT' ? 'its directory does not exist' : errorMessage(cause);
    throw new Error(`cannot write ${path} (${reason}): choose another place with --output`, { cause });
  };
  await untilInterrupted(environment, async (signal) => {
    const file = await open(temporary, 'ax', 0o600).catch(unwritable);
    // Without waiting for `fill`, which may be waiting for a server.
    const interrupted = new Promise<never>((_, reject) => {
      signal.addEventListener('abort', () => reject(new Error('interrupted')));
    });
    const write: Write = async (text) => {
      signal.throwIfAborted();
      await file.appendFile(text).catch(unwritable);
    };
    try {
      await Promise.race([fill(write), interrupted]);
      await file.sync().catch(unwritable);
      await rename(temporary, target).catch(unwritable);
    } finally {
      await file.close();
      await rm(temporary, { force: true });
    }
  });
};
