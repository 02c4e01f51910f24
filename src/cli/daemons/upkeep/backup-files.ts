/**
 * One server's files in a backup directory. Their names include the cluster and the member, so no other files are touched. A snapshot
 * that is older than the server's data belongs to an earlier cluster with the same id, and is never pruned.
 */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { encryptedSnapshotInfo } from '../../../store/index.ts';

interface BackupFile {
  readonly path: string;
  readonly atMs: number;
  readonly isPartial: boolean;
}

/** A file name after its prefix: `2026-12-26T211005Z.age`, or `2026-12-26T211005Z.age.0a1b2c3d.partial` while it is being written. */
const nameEnd =
  /^(?<dateAndHour>\d{4}-\d\d-\d\dT\d\d)(?<minute>\d\d)(?<second>\d\d)Z\.age(?<partial>\.[0-9a-f]{8}\.partial)?$/;

/**
 * Whether the time in the snapshot's header is before `timeMs`. An unreadable file is assumed to be that old: it may be from an earlier
 * installation, whose user had another uid.
 */
const isSavedBefore = (path: string, timeMs: number): Promise<boolean> =>
  encryptedSnapshotInfo(path).then(
    (info) => info !== undefined && info.savedAtMs < timeMs,
    () => true,
  );

export class BackupFiles {
  readonly #directory: string;
  readonly #prefix: string;
  readonly #dataSinceMs: () => number;

  /** `dataSinceMs` returns when the server's data was created. Older snapshots belong to an earlier cluster. */
  constructor(directory: string, clusterId: string, memberId: number, dataSinceMs = () => 0) {
    this.#dataSinceMs = dataSinceMs;
    this.#directory = directory;
    this.#prefix = `futurestore-${clusterId}-${memberId}-`;
  }

  /** `atMs` is cut to whole seconds. */
  pathAt(atMs: number): string {
    const time = new Date(atMs).toISOString().slice(0, 19).replaceAll(':', '');
    return join(this.#directory, `${this.#prefix}${time}Z.age`);
  }

  /** The time of the newest snapshot. */
  async newest(nowMs: number): Promise<number | undefined> {
    return (await this.#savedUntil(nowMs))[0]?.atMs;
  }

  /** The paths of an earlier cluster's snapshots, newest first. */
  async ofEarlierCluster(): Promise<readonly string[]> {
    return (await this.#snapshotsByCluster()).earlier.map(({ path }) => path);
  }

  /** Keeps the newest `keep` snapshots up to `untilMs`. */
  async prune(untilMs: number, keep: number): Promise<void> {
    for (const { path } of (await this.#savedUntil(untilMs)).slice(keep)) await rm(path, { force: true });
  }

  /** Removes partial files, which a server leaves if it stops while saving. */
  async removePartial(): Promise<void> {
    for (const { path, isPartial } of await this.#listFiles()) if (isPartial) await rm(path, { force: true });
  }

  /**
   * The complete snapshots up to `untilMs`, newest first. Later ones are from a wrong clock, and must neither delay a backup nor
   * displace one.
   */
  async #savedUntil(untilMs: number): Promise<readonly BackupFile[]> {
    return (await this.#snapshotsByCluster()).current.filter(({ atMs }) => atMs <= untilMs);
  }

  /** Splits the complete snapshots, newest first. One is an earlier cluster's if both its name and its header predate the data. */
  async #snapshotsByCluster(): Promise<Record<'current' | 'earlier', readonly BackupFile[]>> {
    const sinceMs = this.#dataSinceMs();
    const saved = (await this.#listFiles()).filter(({ isPartial }) => !isPartial);
    const current: BackupFile[] = [];
    const earlier: BackupFile[] = [];
    for (const file of saved.sort((one, other) => other.atMs - one.atMs)) {
      const predatesData = file.atMs < sinceMs && (await isSavedBefore(file.path, sinceMs));
      if (predatesData) earlier.push(file);
      else current.push(file);
    }
    return { current, earlier };
  }

  async #listFiles(): Promise<readonly BackupFile[]> {
    const entries = await readdir(this.#directory, { withFileTypes: true });
    return entries.flatMap((entry) => {
      if (!entry.isFile() || !entry.name.startsWith(this.#prefix)) return [];
      const fields = nameEnd.exec(entry.name.slice(this.#prefix.length))?.groups;
      if (fields === undefined) return [];
      const { dateAndHour, minute, second, partial } = fields;
      const atMs = Date.parse(`${dateAndHour}:${minute}:${second}Z`);
      return [{ path: join(this.#directory, entry.name), atMs, isPartial: partial !== undefined }];
    });
  }
}
