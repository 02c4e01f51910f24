/**
 * One server's files in a backup directory. Their names include the cluster and the member, so no other files are touched. A snapshot
 * that is older than the server's data belongs to an earlier cluster with the same id, and is never pruned.
 *
 * A name has the clock's time, which can be set back. So each header also says to which data the snapshot belongs, and in which order it
 * was saved. For example, the snapshots of the 13th, the 14th and then the 11th are pruned in that order.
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

type Header = NonNullable<Awaited<ReturnType<typeof encryptedSnapshotInfo>>>;
export type SeriesPlace = NonNullable<Header['series']>;

interface Snapshot extends BackupFile {
  readonly savedAtMs: number;
  /** Absent if the file is unreadable, or an earlier release has saved it. */
  readonly series: SeriesPlace | undefined;
}

/** An unreadable file is assumed to be old: it may be from an earlier installation, whose user had another uid. */
const withHeader = (file: BackupFile): Promise<Snapshot> =>
  encryptedSnapshotInfo(file.path).then(
    (header) => ({ ...file, savedAtMs: header?.savedAtMs ?? Infinity, series: header?.series }),
    () => ({ ...file, savedAtMs: -Infinity, series: undefined }),
  );

const orderOf = ({ series, atMs }: Snapshot): number => series?.order ?? atMs;

/** Whole seconds, which a copy of the data that keeps its files' times also keeps. */
const seriesIdOf = (dataSinceMs: number): number => Math.floor(dataSinceMs / 1000);

export interface BackupSurvey {
  /** As `BackupFiles.newest`. */
  readonly newestAtMs: number | undefined;
  /** The time of the snapshot that was saved last. It is in the future if the clock has been set back since. */
  readonly lastAtMs: number | undefined;
  readonly newestOfEarlierCluster: string | undefined;
  /** A clock that was set back shows a second again in which a snapshot was saved. */
  readonly isNameTaken: boolean;
  /** For the header of the next snapshot. */
  readonly next: SeriesPlace;
}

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

  /** The time of the newest snapshot that is not dated in the future. */
  async newest(nowMs: number): Promise<number | undefined> {
    return (await this.#snapshotsByCluster(nowMs)).current.find(({ atMs }) => atMs <= nowMs)?.atMs;
  }

  /** The paths of an earlier cluster's snapshots, newest first. */
  async ofEarlierCluster(): Promise<readonly string[]> {
    return (await this.#snapshotsByCluster(Date.now())).earlier.map(({ path }) => path);
  }

  /** What the schedule needs to know at this time. */
  async survey(nowMs: number): Promise<BackupSurvey> {
    const { current, earlier } = await this.#snapshotsByCluster(nowMs);
    const [last] = current;
    const order = Math.max(nowMs, last === undefined ? 0 : orderOf(last) + 1);
    return {
      newestAtMs: current.find(({ atMs }) => atMs <= nowMs)?.atMs,
      lastAtMs: last?.atMs,
      newestOfEarlierCluster: earlier[0]?.path,
      isNameTaken: [...current, ...earlier].some(({ path }) => path === this.pathAt(nowMs)),
      next: { id: seriesIdOf(this.#dataSinceMs()), order },
    };
  }

  /** Keeps the `keep` snapshots that were saved last. One that is dated after `nowMs` is only deleted once it has a successor that is not. */
  async prune(nowMs: number, keep: number): Promise<void> {
    const { current } = await this.#snapshotsByCluster(nowMs);
    const newest = current.findIndex(({ atMs }) => atMs <= nowMs);
    if (newest < 0) return;
    // Such a file's place is only known from its wrong date, so it must displace no other.
    const isDoubtful = ({ series, atMs }: Snapshot): number => Number(series === undefined && atMs > nowMs);
    const ranked = current.slice(newest).sort((one, other) => isDoubtful(one) - isDoubtful(other));
    for (const { path } of ranked.slice(keep)) await rm(path, { force: true });
  }

  /** Removes partial files, which a server leaves if it stops while saving. */
  async removePartial(): Promise<void> {
    for (const { path, isPartial } of await this.#listFiles()) if (isPartial) await rm(path, { force: true });
  }

  /**
   * Splits the complete snapshots, with the last saved first. One that is not of this data's series is an earlier cluster's if both its name
   * and its header predate the data, or if it is of another series and dated in the future.
   */
  async #snapshotsByCluster(nowMs: number): Promise<Record<'current' | 'earlier', readonly Snapshot[]>> {
    const sinceMs = this.#dataSinceMs();
    const current: Snapshot[] = [];
    const earlier: Snapshot[] = [];
    for (const file of await this.#listFiles()) {
      if (file.isPartial) continue;
      const snapshot = await withHeader(file);
      const { series, atMs, savedAtMs } = snapshot;
      const isOutside = Math.max(atMs, savedAtMs) < sinceMs || (series !== undefined && atMs > nowMs);
      (isOutside && series?.id !== seriesIdOf(sinceMs) ? earlier : current).push(snapshot);
    }
    const lastFirst = (one: Snapshot, other: Snapshot): number => orderOf(other) - orderOf(one);
    return { current: current.sort(lastFirst), earlier: earlier.sort(lastFirst) };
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
