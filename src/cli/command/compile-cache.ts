/** Enables the compile cache of Node.js, which saves a tenth of a short command's CPU time. */
import { statSync } from 'node:fs';
import { enableCompileCache } from 'node:module';
import { homedir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';

const uncachedCommands: ReadonlySet<string> = new Set([
  // For long-running commands, the cache would only cost memory.
  'server',
  'relay',
  'dev',
  'dashboard',
  'console',
  'puppetdb',
  // Puppet runs this on every node, where the cache would outlast the package in root's home.
  'check-config',
]);

/** Cached code is executed, so it must not come from another user's home directory, which `sudo` can leave in HOME. */
const isOwnedByUser = (directory: string): boolean => statSync(directory).uid === process.getuid?.();

/** Only tests pass `enable`. */
export const useCompileCache = (
  command: string | undefined,
  variables: Readonly<Record<string, string | undefined>>,
  enable: (directory: string) => unknown = enableCompileCache,
): void => {
  if (command === undefined || uncachedCommands.has(command)) return;
  const directory = variables['XDG_CACHE_HOME'] || join(homedir(), '.cache');
  try {
    if (isOwnedByUser(directory)) enable(join(directory, 'futurestore'));
  } catch {
    // The directory does not exist. The command works without the cache.
  }
};
