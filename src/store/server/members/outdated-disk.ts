/**
 * Stops a server whose disk has lost data that the server had acknowledged, as after a rollback of its virtual machine. Raft would be
 * unsafe with such a member. The data directory is marked, so that later starts fail too, without help from the other servers.
 */
import type { PeerTransport } from '../../peers/index.ts';
import { FuturestoreError } from '../../../protocol/index.ts';
import { outdatedDataAdvice, type Storage } from '../../disk/index.ts';
import type { DiskWriter } from '../state/disk-writer.ts';
import type { Logger } from '../environment.ts';
import { outdatedByLog, type DiskOfIncarnation, type KnownIncarnation } from './incarnations.ts';
import type { SnapshotViews } from '../state/snapshot-views.ts';

interface OutdatedDiskOptions {
  /** This server's member id. */
  readonly self: number;
  /** Identifies this disk, and the incarnations (server processes) that have run on it. */
  readonly disk: DiskOfIncarnation;
  readonly storage: Storage;
  readonly transport: PeerTransport;
  readonly writer: DiskWriter;
  readonly views: SnapshotViews;
  readonly logger: Logger;
  /** A server that is already stopping is left alone. It will find out again at its next start. */
  readonly isRunning: () => boolean;
  /** Called at once. The server must do nothing more. */
  readonly onFound: () => void;
  /** Called when links and disk are closed. */
  readonly onEnded: (error: FuturestoreError) => void;
}

export class OutdatedDisk {
  readonly #options: OutdatedDiskOptions;

  constructor(options: OutdatedDiskOptions) {
    this.#options = options;
  }

  /** `known` is this server's last start according to the replicated log. Stops the server if its disk has no record of that start. */
  check(known: KnownIncarnation | undefined): void {
    const { self, disk } = this.#options;
    const reason = outdatedByLog(self, known, disk);
    if (reason !== undefined) this.markAndStop(reason);
  }

  /** Halts the server at once, then marks its data directory and closes everything. */
  markAndStop(reason: string): void {
    const { self, logger, isRunning, onFound, onEnded } = this.#options;
    if (!isRunning()) return;
    onFound();
    const error = new FuturestoreError(
      'DATA_OUTDATED',
      `The data of this server must no longer be used: ${reason}. ${outdatedDataAdvice(self)}`,
    );
    this.#markAndClose(reason)
      .catch((cause: unknown) => {
        // The server ends all the same. The other servers refuse it for as long as they remember.
        logger.error({ err: cause }, 'the data directory could not be marked as outdated');
      })
      .finally(() => onEnded(error));
  }

  async #markAndClose(reason: string): Promise<void> {
    const { storage, transport, writer, views } = this.#options;
    await views.stop();
    await writer.whenIdle();
    await transport.close();
    await storage.write({ entries: [], stateWrites: [], outdated: reason, sync: true });
    await storage.close();
  }
}
