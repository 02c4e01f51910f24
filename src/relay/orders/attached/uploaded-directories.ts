/**
 * Remembers which directories uploads have created, so that a repeated upload goes to the same place. An upload to an existing directory
 * normally goes inside it: without a record, a second `upload build /srv/site` would write to /srv/site/build.
 *
 * Each record is a file that is named by a hash of the source's name and the destination, and contains the destination's path.
 */
import { createHash } from 'node:crypto';
import { existsSync, lstatSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join, normalize } from 'node:path';
import type { Placement } from '../../../orchestration/plans/model/index.ts';
import { readFileIfThere } from '../task.ts';

/** A record whose directory is missing is removed only at this age: a parallel upload may be about to create the directory. */
const pruneAfterMs = 24 * 3_600_000;

export class UploadedDirectories {
  readonly #directory: string;

  constructor(stateDirectory: string) {
    this.#directory = join(stateDirectory, 'uploads');
  }

  has(upload: Placement): boolean {
    return existsSync(this.#fileOf(upload));
  }

  /** Called before the directory appears, so that a crash cannot leave it without its record. */
  add(upload: Placement): void {
    mkdirSync(this.#directory, { recursive: true, mode: 0o700 });
    this.#pruneObsoleteRecords();
    writeFileSync(this.#fileOf(upload), upload.destination, { flush: true });
  }

  #pruneObsoleteRecords(): void {
    for (const name of readdirSync(this.#directory)) {
      const file = join(this.#directory, name);
      const nowMs = Date.now();
      // Another process may remove the record at any time.
      const stats = lstatSync(file, { throwIfNoEntry: false });
      if (stats === undefined || nowMs - stats.mtimeMs <= pruneAfterMs) continue;
      const destination = readFileIfThere(file);
      if (destination === undefined || !existsSync(destination)) rmSync(file, { force: true });
    }
  }

  #fileOf({ name, destination }: Placement): string {
    const hash = createHash('sha256').update(`${name}\0${normalize(destination)}`);
    return join(this.#directory, hash.digest('hex'));
  }
}
