/** The directory in which the command remembers servers that its profiles do not list. */
import { statSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';

/** An option of `connectWithProfile`. It is absent if the home directory is another user's, as `sudo` may leave it set. */
export const rememberedServers = (): { readonly rememberServersIn?: string } => {
  try {
    const given = process.env['XDG_CACHE_HOME'] || undefined;
    if (statSync(given ?? homedir()).uid !== process.getuid?.()) return {};
    return { rememberServersIn: join(given ?? join(homedir(), '.cache'), 'futurestore') };
  } catch {
    return {};
  }
};
