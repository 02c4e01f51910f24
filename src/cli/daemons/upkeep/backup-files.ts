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
  /** Absent if the file is unreadable, or was saved without it. */
  readonly series: SeriesPlace | undefined;
}

const orderOf = ({ series, atMs }: Snapshot): number => series?.order ?? atMs;

/** Whole seconds, which a copy of the data that keeps its files' times also keeps. */
const seriesIdOf = (dataSinceMs: number): number => Math.floor(dataSinceMs / 1000);

/**
 * A snapshot that is not of this data's series is an earlier cluster's if both its name and its header predate the data, or if it is of
 * another series and dated in the future.
 */
const isOfEarlierCluster = (
  { series, atMs, savedAtMs }: Snapshot,
  sinceMs: number,
  nowMs: number,
): boolean => {
  const isOutside = Math.max(atMs, savedAtMs) < sinceMs || (series !== undefined && atMs > nowMs);
  return isOutside && series?.id !== seriesIdOf(sinceMs);
};

export interface BackupSurvey {
  /** The time of the snapshot that was saved last, of those that are not dated in the future. */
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
  /** By path. The schedule looks every minute, and there may be thousands of files on a share. */
  readonly #known = new Map<string, Snapshot>();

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

  /** The time of the newest snapshot that is not dated in the future. It usually reads only one header. */
  async newest(nowMs: number): Promise<number | undefined> {
    const sinceMs = this.#dataSinceMs();
    const files = (await this.#listFiles()).filter(({ isPartial, atMs }) => !isPartial && atMs <= nowMs);
    for (const file of files.sort((one, other) => other.atMs - one.atMs))
      if (!isOfEarlierCluster(await this.#withHeader(file), sinceMs, nowMs)) return file.atMs;
    return undefined;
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
    const isDoubtful = ({ series, atMs }: Snapshot): boolean => series === undefined && atMs > nowMs;
    let kept = 0;
    for (const snapshot of current.slice(newest)) {
      if (kept >= keep) await rm(snapshot.path, { force: true });
      else if (!isDoubtful(snapshot)) kept += 1;
    }
  }

  /** Removes partial files, which a server leaves if it stops while saving. */
  async removePartial(): Promise<void> {
    for (const { path, isPartial } of await this.#listFiles()) if (isPartial) await rm(path, { force: true });
  }

  async #withHeader(file: BackupFile): Promise<Snapshot> {
    const known = this.#known.get(file.path);
    if (known !== undefined) return known;
    try {
      const header = await encryptedSnapshotInfo(file.path);
      const snapshot = { ...file, savedAtMs: header?.savedAtMs ?? Infinity, series: header?.series };
      if (header !== undefined) this.#known.set(file.path, snapshot);
      return snapshot;
    } catch {
      // An unreadable file is assumed to be old: it may be from an earlier installation, whose user had another uid.
      return { ...file, savedAtMs: -Infinity, series: undefined };
    }
  }

  /** Splits the complete snapshots, with the last saved first. */
  async #snapshotsByCluster(nowMs: number): Promise<Record<'current' | 'earlier', readonly Snapshot[]>> {
    const sinceMs = this.#dataSinceMs();
    const current: Snapshot[] = [];
    const earlier: Snapshot[] = [];
    const files = (await this.#listFiles()).filter(({ isPartial }) => !isPartial);
    const paths = new Set(files.map(({ path }) => path));
    for (const path of this.#known.keys()) if (!paths.has(path)) this.#known.delete(path);
    for (const file of files) {
      const snapshot = await this.#withHeader(file);
      (isOfEarlierCluster(snapshot, sinceMs, nowMs) ? earlier : current).push(snapshot);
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
