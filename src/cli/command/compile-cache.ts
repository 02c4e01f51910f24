/** Enables the compile cache of Node.js 22 and later, which saves a tenth of a short command's CPU time. */
import { statSync } from 'node:fs';
import * as module from 'node:module';
import { homedir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';

/** Node.js 20 has none, and neither have its types. */
const { enableCompileCache } = module as { readonly enableCompileCache?: (directory: string) => unknown };

/** They run for months, and would only need more memory. */
const lasting: ReadonlySet<string> = new Set(['server', 'relay', 'dev', 'dashboard', 'console', 'puppetdb']);

/** Compiled code is trusted. So it is never taken from the home of somebody else, as `sudo` may leave it set. */
const isOwn = (directory: string): boolean => statSync(directory).uid === process.getuid?.();

/** `keep`: what Node.js has for it. */
export const keepCompiledCode = (
  command: string | undefined,
  variables: Readonly<Record<string, string | undefined>>,
  keep = enableCompileCache,
): void => {
  if (keep === undefined || command === undefined || lasting.has(command)) return;
  const directory = variables['XDG_CACHE_HOME'] || join(homedir(), '.cache');
  try {
    if (isOwn(directory)) keep(join(directory, 'futurestore'));
  } catch {
    // There is no such directory. The command works without.
  }
};
