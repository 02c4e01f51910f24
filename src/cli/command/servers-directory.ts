/** The directory in which the command remembers servers that its profiles do not list. */
import { statSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';

/** Options for `connectWithProfile`. Empty if the directory belongs to another user, as when `sudo` keeps the caller's HOME. */
export const rememberedServers = (): { readonly rememberServersIn?: string } => {
  try {
    const cacheHome = process.env['XDG_CACHE_HOME'] || undefined;
    const owner = statSync(cacheHome ?? homedir()).uid;
    if (owner !== process.getuid?.()) return {};
    return { rememberServersIn: join(cacheHome ?? join(homedir(), '.cache'), 'futurestore') };
  } catch {
    return {};
  }
};
