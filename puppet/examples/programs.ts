/** Programs that the examples need. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';

/** Debian has PostgreSQL's programs for servers in a folder for each version, which is not in PATH. */
const postgresql = '/usr/lib/postgresql';
const versions = existsSync(postgresql) ? readdirSync(postgresql).map(Number) : [];
const newest = versions.length > 0 ? [join(postgresql, `${Math.max(...versions)}`, 'bin')] : [];
// Servers such as HAProxy are in sbin, which only root has in its PATH.
process.env['PATH'] = [process.env['PATH'] ?? '', '/usr/local/sbin', '/usr/sbin', '/sbin', ...newest].join(
  ':',
);

export const hasProgram = (name: string): boolean =>
  (process.env['PATH'] ?? '').split(':').some((directory) => existsSync(join(directory, name)));
