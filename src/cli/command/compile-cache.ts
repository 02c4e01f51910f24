/** Enables the compile cache of Node.js 22 and later, which saves a tenth of a short command's CPU time. */
import { statSync } from 'node:fs';
import * as module from 'node:module';
import { homedir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';

type Variables = Readonly<Record<string, string | undefined>>;

/** Missing from Node.js 20 and its type definitions. */
const { enableCompileCache } = module as { readonly enableCompileCache?: (directory: string) => unknown };

/** For long-running commands, the cache would only cost memory. */
const daemonCommands: ReadonlySet<string> = new Set([
  'server',
  'relay',
  'dev',
  'dashboard',
  'console',
  'puppetdb',
]);

/** Cached code is executed, so it must not come from another user's home directory, which `sudo` can leave in HOME. */
export const compileCacheDirectory = (variables: Variables): string | undefined => {
  if (variables['NODE_DISABLE_COMPILE_CACHE']) return undefined;
  try {
    const directory = variables['XDG_CACHE_HOME'] || join(homedir(), '.cache');
    return statSync(directory).uid === process.getuid?.() ? join(directory, 'futurestore') : undefined;
  } catch {
    // The directory does not exist. The command works without the cache.
    return undefined;
  }
};

/** Only tests pass `enable`. */
export const useCompileCache = (
  command: string | undefined,
  variables: Variables,
  enable = enableCompileCache,
): void => {
  if (enable === undefined || command === undefined || daemonCommands.has(command)) return;
  const directory = compileCacheDirectory(variables);
  if (directory !== undefined) enable(directory);
};
