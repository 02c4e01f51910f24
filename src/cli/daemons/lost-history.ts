/**
 * Detects data loss: a server that starts empty, although its cluster existed before. Local marker files normally show this, but a
 * reinstallation removes them along with the data. So the evidence here comes from elsewhere: backups, and what clients remember.
 */
import { FuturestoreError } from '../../protocol/index.ts';
import type { ServerConfiguration } from '../configuration/server-configuration.ts';
import { isEmptyDataDirectory } from './data-marks.ts';
import { BackupFiles } from './upkeep/backup-files.ts';

type Server = Pick<ServerConfiguration, 'clusterId' | 'self' | 'dataDirectory' | 'backup'>;

interface HistoryLogger {
  error(fields: object, message: string): void;
}

export const restoreAdvice =
  'restore a backup (futurestore snapshot restore, or futurestore::server::restore in Hiera)';

export class DataLossDetector {
  readonly #server: Server;
  readonly #logger: HistoryLogger;
  readonly #startedEmpty: boolean;
  /** For the server's status. */
  readonly warnings: string[] = [];

  /** Create it before the data directory is opened. */
  constructor(server: Server, logger: HistoryLogger) {
    this.#server = server;
    this.#logger = logger;
    this.#startedEmpty = isEmptyDataDirectory(server.dataDirectory);
  }

  /**
   * Throws DATA_OUTDATED if the data directory is empty although this server has saved a backup before. Other servers' backups prove
   * nothing, because this may be the last server of a new cluster to start.
   */
  async refuseIfBackedUp(): Promise<void> {
    const { backup, clusterId, self, dataDirectory } = this.#server;
    if (!this.#startedEmpty || backup === undefined) return;
    // The server has no data yet, so every backup predates its data and is attributed to an earlier cluster.
    const dataSinceMs = (): number => Infinity;
    const files = new BackupFiles(backup.directory, clusterId, self.id, dataSinceMs);
    // The directory of a new server does not exist yet. Any other problem is reported by the first backup.
    const [newest] = await files.ofEarlierCluster().catch(() => []);
    if (newest === undefined) return;
    throw new FuturestoreError(
      'DATA_OUTDATED',
      `The data directory ${dataDirectory} is empty, but ${self.name} previously had data: see its backup ${newest}. ` +
        `If the other servers have the data, replace the member (futurestore member replace ${self.name}). Otherwise ${restoreAdvice}. ` +
        'To start empty on purpose, give all servers a new cluster.id (futurestore::cluster in Hiera).',
    );
  }

  /** Called when a client knows data that the cluster lacks. Only warns, so that no client can stop the servers. */
  clientKnowsMore(evidence: string): void {
    if (!this.#startedEmpty || this.warnings.length > 0) return;
    const problem =
      `this server started empty, and a client ${evidence}: ` +
      `${restoreAdvice}, or restart this server and its clients to accept the loss`;
    this.warnings.push(`the cluster has lost its data: ${problem}`);
    this.#logger.error({ problem }, 'the cluster has lost its data');
  }
}
