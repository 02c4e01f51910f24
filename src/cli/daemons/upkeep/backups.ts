/** Saves a snapshot whenever the newest one is too old. The directory is the only state, so the schedule survives restarts. */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage } from '../../../lib/values/index.ts';
import { backoffMs } from '../../../lib/waiting/index.ts';
import type { RunningMember } from '../../../store/index.ts';
import type { BackupSettings, ServerConfiguration } from '../../configuration/server-configuration.ts';
import { dataSinceMs } from '../data-marks.ts';
import { restoreAdvice } from '../lost-history.ts';
import { BackupDirectory } from './backup-directory.ts';
import { BackupFiles } from './backup-files.ts';
import type { JobThreads } from './job-threads.ts';

type ServerIdentity = Pick<ServerConfiguration, 'file' | 'clusterId' | 'self' | 'dataDirectory' | 'join'>;
type RunningServer = Pick<RunningMember, 'status' | 'addCounter' | 'addGauge'>;

interface BackupLogger {
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
}

/** The longest time between checks, so that deleted files and a corrected clock are noticed. */
const checkEveryMs = 60_000;
/** A network file system that hangs must not keep the server from starting. */
const loadMsMax = 2000;
const leaderWaitMs = 1000;
const nextNameMs = 1000;
const pauseMsMin = 10_000;
/** The first retry waits until the server has released the failed attempt's snapshot. The delay doubles with each further failure. */
const retryBackoff = { baseMs: 60_000, capMs: 3_600_000 };

const messageWithAdvice = (error: unknown, directory: string): string => {
  const message = errorMessage(error);
  if (/\b(ENOSPC|EDQUOT)\b/.test(message))
    return `${message}: free space in ${directory}, or lower backup.keep and restart the server`;
  return /\b(EROFS|EACCES)\b/.test(message)
    ? `${message}: make the server's user the owner of ${directory}, and add it to ReadWritePaths= in the systemd unit`
    : message;
};

export class Backups {
  readonly #settings: BackupSettings;
  readonly #server: ServerIdentity;
  readonly #logger: BackupLogger;
  readonly #directory: BackupDirectory;
  readonly #files: BackupFiles;
  #newestAtMs: number | undefined;
  /** When the successor of the snapshot of `lastAtMs` is due, by a clock that cannot be set. */
  #due: { readonly lastAtMs: number; readonly monotonicMs: number } | undefined;
  #problem: string | undefined;
  /** The path of the newest backup that is older than this server's data directory. It may hold data that the cluster has since lost. */
  #newestOfEarlierCluster: string | undefined;

  constructor(settings: BackupSettings, server: ServerIdentity, logger: BackupLogger) {
    this.#settings = settings;
    this.#server = server;
    this.#logger = logger;
    this.#directory = new BackupDirectory(settings.directory, server.dataDirectory);
    this.#files = new BackupFiles(settings.directory, server.clusterId, server.self.id, () =>
      dataSinceMs(server),
    );
  }

  get newestAtMs(): number | undefined {
    return this.#newestAtMs;
  }

  /** For the server's status. */
  get warnings(): readonly string[] {
    const warnings = this.#problem === undefined ? [] : [`the backup failed: ${this.#problem}`];
    if (this.#newestOfEarlierCluster !== undefined)
      warnings.push(
        `the backups up to ${this.#newestOfEarlierCluster} are older than this server's data, and are kept: ` +
          `if the cluster has lost its data, ${restoreAdvice}; otherwise move them away`,
      );
    return warnings;
  }

  /** Finds the newest snapshot, so that the server's first status has it. Problems are reported after `start`. */
  async load(): Promise<void> {
    this.#newestAtMs = await Promise.race([
      this.#files.newest(Date.now()).catch(() => undefined),
      sleep(loadMsMax, undefined, { ref: false }),
    ]);
  }

  /** Runs until `jobs` is stopped. */
  start(member: RunningServer, jobs: JobThreads): void {
    member.addGauge({
      name: 'backup_last_success_timestamp_seconds',
      help: 'When this server saved its newest snapshot, as Unix time; 0 if it has none',
      read: () => (this.#newestAtMs ?? 0) / 1000,
    });
    member.addGauge({
      name: 'backup_interval_seconds',
      help: 'The setting backup.every',
      read: () => this.#settings.everyMs / 1000,
    });
    void this.#backUpUntilStopped(
      member,
      jobs,
      member.addCounter('backup_failures_total', 'Failed backup attempts'),
    );
  }

  async #backUpUntilStopped(
    member: RunningServer,
    jobs: JobThreads,
    countFailure: () => void,
  ): Promise<void> {
    const { stopping: signal } = jobs;
    let failures = 0;
    while (!signal.aborted) {
      let delayMs: number;
      try {
        delayMs = await this.saveIfDue(member, jobs);
        failures = 0;
      } catch (error) {
        if (signal.aborted) return;
        delayMs = Math.min(backoffMs(retryBackoff, failures), this.#settings.everyMs);
        failures += 1;
        countFailure();
        this.#problem = messageWithAdvice(error, this.#settings.directory);
        this.#logger.warn({ problem: this.#problem, delayMs }, 'the backup failed');
      }
      await sleep(delayMs, undefined, { signal }).catch(() => undefined);
    }
  }

  /** A clock that is set back postpones no backup. If it hides the last snapshot's age, the next one is due at once. */
  #untilDueMs(lastAtMs: number | undefined, nowMs: number): number {
    if (lastAtMs === undefined || lastAtMs > nowMs) return 0;
    const byClockMs = lastAtMs + this.#settings.everyMs - nowMs;
    if (this.#due?.lastAtMs !== lastAtMs)
      this.#due = { lastAtMs, monotonicMs: performance.now() + byClockMs };
    return Math.min(byClockMs, this.#due.monotonicMs - performance.now());
  }

  /** Updates the status from the directory, and saves a backup if one is due. Returns how long to wait before the next call. */
  async saveIfDue(member: RunningServer, jobs: JobThreads): Promise<number> {
    const { everyMs, keep, publicKeys } = this.#settings;
    await this.#directory.prepare();
    const nowMs = Date.now();
    const survey = await this.#files.survey(nowMs);
    this.#newestAtMs = survey.newestAtMs;
    this.#newestOfEarlierCluster = survey.newestOfEarlierCluster;

    const untilDueMs = this.#untilDueMs(survey.lastAtMs, nowMs);
    if (untilDueMs > 0) {
      this.#problem = undefined;
      return Math.min(untilDueMs, checkEveryMs);
    }
    if (survey.isNameTaken) return nextNameMs;
    // A server without a leader may be far behind. Its snapshots must not displace good ones, or look recent.
    if (member.status().leader === undefined) return leaderWaitMs;

    const file = this.#files.pathAt(nowMs);
    await this.#files.removePartial();
    // Also prune before saving, so that lowering `keep` frees a full disk. Errors are left to the second prune below.
    await this.#files.prune(nowMs, keep).catch(() => undefined);
    const { dataDirectory } = this.#server;
    await jobs.run({
      kind: 'backup',
      file,
      savedAtMs: nowMs,
      series: survey.next,
      publicKeys,
      dataDirectory,
    });
    // Whole seconds, as in the file's name.
    this.#newestAtMs = nowMs - (nowMs % 1000);
    this.#problem = undefined;
    this.#logger.info({ file, ms: Date.now() - nowMs }, 'saved a backup');
    await this.#files.prune(nowMs, keep);

    const untilNextBackupMs = nowMs + everyMs - Date.now();
    // The server gets a pause even if a backup takes longer than its interval.
    return Math.min(Math.max(untilNextBackupMs, pauseMsMin), checkEveryMs);
  }
}
