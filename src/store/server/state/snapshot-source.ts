/**
 * Opens snapshots for backups and peers: from disk while that can be trusted, and otherwise from memory. The disk is preferred, because a
 * snapshot from memory keeps replaced values in memory until it is closed, and reading the disk also checks it.
 */
import {
  DamagedDirectoryError,
  snapshotOfRecords,
  type SnapshotReader,
  type Storage,
} from '../../disk/index.ts';
import type { Configuration, LogIndex, SnapshotPoint } from '../../raft/index.ts';
import type { Store } from '../../state/index.ts';
import type { DiskWatch } from './disk-watch.ts';

export interface OpenedSnapshot {
  readonly reader: SnapshotReader;
  /** Undefined for a state on disk that is too old for its revision to be remembered. */
  readonly revision: number | undefined;
}

export interface SnapshotSourceOptions {
  readonly storage: Pick<Storage, 'openSnapshot'>;
  readonly watch: Pick<DiskWatch, 'isTrusted' | 'readFailed'>;
  readonly state: { readonly applied: Pick<SnapshotPoint, 'index' | 'term'>; readonly store: Store };
  readonly configurationAt: (index: LogIndex) => Configuration;
  /** The revision of a recently written state, by its last applied index. */
  readonly revisionAt: (index: LogIndex) => number | undefined;
}

export class SnapshotSource {
  readonly #options: SnapshotSourceOptions;

  constructor(options: SnapshotSourceOptions) {
    this.#options = options;
  }

  /** If the disk fails after the first part, the reader rejects. The next snapshot then comes from memory. */
  async open(): Promise<OpenedSnapshot> {
    const { watch, revisionAt } = this.#options;
    const reader = watch.isTrusted ? await this.#openOnDisk() : undefined;
    return reader === undefined ? this.#openInMemory() : { reader, revision: revisionAt(reader.point.index) };
  }

  /** Undefined if the disk fails before the first part is complete. */
  async #openOnDisk(): Promise<SnapshotReader | undefined> {
    const { storage, watch, configurationAt } = this.#options;
    let opened: SnapshotReader | undefined;
    try {
      const reader = await storage.openSnapshot(configurationAt);
      opened = reader;
      const readAhead = [await reader.next()];
      const next: SnapshotReader['next'] = async () => {
        try {
          return readAhead.pop() ?? (await reader.next());
        } catch (error) {
          watch.readFailed(error);
          // The caller logs this. The error's own advice is for a server that cannot start.
          throw error instanceof DamagedDirectoryError ? new Error(`damaged data: ${error.what}`) : error;
        }
      };
      return { point: reader.point, next, close: () => reader.close() };
    } catch (error) {
      await opened?.close();
      // Raft has cut its log beyond the snapshot's index meanwhile. That is no fault of the disk.
      if (error instanceof RangeError) throw error;
      watch.readFailed(error);
      return undefined;
    }
  }

  #openInMemory(): OpenedSnapshot {
    const { state, configurationAt } = this.#options;
    const { applied, store } = state;
    const point = { ...applied, configuration: configurationAt(applied.index) };
    return { reader: snapshotOfRecords(point, store.freeze()), revision: store.revision };
  }
}
