/** The directory in which the command remembers servers that its profiles do not list, and its compiled code. */
import { statSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';

/** Undefined if it belongs to another user, as when `sudo` keeps the caller's HOME. It need not exist yet. */
export const cacheDirectory = (): string | undefined => {
  try {
    const cacheHome = process.env['XDG_CACHE_HOME'] || undefined;
    const isOwn = statSync(cacheHome ?? homedir()).uid === process.getuid?.();
    return isOwn ? join(cacheHome ?? join(homedir(), '.cache'), 'futurestore') : undefined;
  } catch {
    return undefined;
  }
};

/** Options for `connectWithProfile`. */
export const rememberedServers = (): { readonly rememberServersIn?: string } => {
  const rememberServersIn = cacheDirectory();
  return rememberServersIn === undefined ? {} : { rememberServersIn };
};
