/**
 * Records which revocation lists `host-files` has packed for a server. The host refreshes its copy, so packing the same list again would
 * replace a newer one, and after a restart the server would accept revoked certificates. A list that has changed is packed again.
 */
import { createHash } from 'node:crypto';
import { existsSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { errorMessage } from '../../lib/values/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { readText } from '../daemons/server-files.ts';
import type { Host, HostFile } from './host-files.ts';

/** Nobody knows whether an archive has arrived, so a failed installation must get the list again. Hosts refresh it hourly. */
const retryMs = 3_600_000;

/** The list's checksum and its path on the host. Undefined for other files. */
const lineOf = ({ path, content }: HostFile): string | undefined => {
  if (content === undefined) return undefined;
  const text = Buffer.from(content).toString('latin1');
  if (!text.includes('-----BEGIN X509 CRL-----') || text.includes('-----BEGIN CERTIFICATE-----'))
    return undefined;
  return `${createHash('sha256').update(content).digest('hex')}  /${path}\n`;
};

export class PackedLists {
  /** Next to the server's server.yaml, so a replaced or restored server starts without one. */
  readonly #file: string;
  readonly #text: string;
  readonly #isRecent: boolean;

  constructor(host: Host, nowMs: number) {
    this.#file = join(dirname(host.file), 'packed-crls');
    this.#text = existsSync(this.#file) ? readText(this.#file, 'the record of packed revocation lists') : '';
    this.#isRecent = this.#text !== '' && Math.abs(nowMs - statSync(this.#file).mtimeMs) < retryMs;
  }

  /** Whether the file is a list that was first packed over an hour ago. */
  has(file: HostFile): boolean {
    const line = lineOf(file);
    return !this.#isRecent && line !== undefined && this.#text.includes(line);
  }

  /** Throws CONFIGURATION_INVALID if the record cannot be written. */
  record(files: readonly HostFile[]): void {
    const text = files.flatMap((file) => lineOf(file) ?? []).join('');
    try {
      if (text !== this.#text) writeFileSync(this.#file, text);
    } catch (error) {
      throw new FuturestoreError(
        'CONFIGURATION_INVALID',
        `the archive is complete, but ${this.#file} cannot be written (${errorMessage(error)}): ` +
          "make its directory writable, or the next archive overwrites the host's revocation list",
        { cause: error },
      );
    }
  }
}
