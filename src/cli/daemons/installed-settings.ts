/** Finds a server's settings on a host whose installation has left them in /etc/futurestore/server-N. */
import { existsSync, readdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

/** `file` itself, unless it is a server.yaml that does not exist, and exactly one server-N/server.yaml is in its place. */
export const installedSettings = (file: string): string => {
  if (basename(file) !== 'server.yaml' || existsSync(file)) return file;
  try {
    const [only, another] = readdirSync(dirname(file))
      .filter((name) => /^server-\d+$/.test(name))
      .map((name) => join(dirname(file), name, 'server.yaml'))
      .filter((path) => existsSync(path));
    return only !== undefined && another === undefined ? only : file;
  } catch {
    // The caller reports the error when it reads the file.
    return file;
  }
};
