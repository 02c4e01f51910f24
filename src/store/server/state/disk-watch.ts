/**
 * Knows whether the data directory of this running server can be trusted, and reads it once a day to find out in time.
 *
 * A server with a damaged directory keeps running and repairs nothing, because its memory may be the last good copy of the data.
 */
import { errorMessage } from '../../../lib/values/index.ts';
import { damagedPrefix } from '../../../protocol/index.ts';
import { DamagedDirectoryError, type Storage } from '../../disk/index.ts';
import type { ServerOptions } from '../options.ts';

const checkEveryMsDefault = 24 * 3600 * 1000;
/** After an error of the operating system, which may be temporary. */
const retryAfterMs = 60_000;
/** 16 MiB a second, which takes a few percent of a processor. */
const bytesPerMs = 16 * 1024;

const advice =
  'save a snapshot before this server stops (futurestore snapshot save --stale FILE). ' +
  'Then stop it and replace it (futurestore member replace NAME), or restore the snapshot if the others are not a majority';

type Condition =
  | { readonly kind: 'sound' }
  /** Until a check succeeds. */
  | { readonly kind: 'unreadable'; readonly problem: string }
  /** Until the process ends. */
  | { readonly kind: 'damaged' };

export class DiskWatch {
  readonly #options: Pick<ServerOptions, 'environment' | 'logger' | 'diskCheckEveryMs'>;
  readonly #storage: Storage;
  readonly #isRunning: () => boolean;
  #condition: Condition = { kind: 'sound' };
  #isChecking = false;
  #checkAtMs = 0;

  constructor(options: ServerOptions, storage: Storage, isRunning: () => boolean) {
    this.#options = options;
    this.#storage = storage;
    this.#isRunning = isRunning;
    // The start has just checked everything.
    this.#scheduleCheck(Infinity);
  }

  get isTrusted(): boolean {
    return this.#condition.kind === 'sound';
  }

  get isDamaged(): boolean {
    return this.#condition.kind === 'damaged';
  }

  /** They omit what is damaged, which can name a key that the reader may not see. */
  get warnings(): readonly string[] {
    const condition = this.#condition;
    if (condition.kind === 'sound') return [];
    return condition.kind === 'damaged'
      ? [`${damagedPrefix}${advice}`]
      : [`its data directory cannot be read: ${condition.problem}`];
  }

  /** Reading the directory has failed. */
  readFailed(error: unknown): void {
    if (this.isDamaged || !this.#isRunning()) return;
    const { logger } = this.#options;
    if (error instanceof DamagedDirectoryError) {
      this.#condition = { kind: 'damaged' };
      logger.error({ damage: error.what }, `${damagedPrefix}${advice}`);
      return;
    }
    this.#condition = { kind: 'unreadable', problem: errorMessage(error) };
    this.#scheduleCheck(retryAfterMs);
    logger.warn({ err: error }, 'the data directory cannot be read; making snapshots from memory');
  }

  tick(nowMs: number): void {
    if (this.#isChecking || this.isDamaged || nowMs < this.#checkAtMs || !this.#isRunning()) return;
    this.#isChecking = true;
    this.#check()
      .catch((error: unknown) => this.readFailed(error))
      .finally(() => (this.#isChecking = false));
  }

  #scheduleCheck(afterMsMax: number): void {
    const { environment, diskCheckEveryMs = checkEveryMsDefault } = this.#options;
    this.#checkAtMs = environment.monotonicMs() + Math.min(diskCheckEveryMs, afterMsMax);
  }

  async #check(): Promise<void> {
    const { environment, logger } = this.#options;
    const before = this.#condition;
    let bytes = 0;
    for await (const stepBytes of this.#storage.check()) {
      bytes += stepBytes;
      await new Promise<void>((resolve) => environment.setTimer(stepBytes / bytesPerMs, resolve));
      if (!this.#isRunning()) return;
    }
    // A snapshot has met a problem meanwhile.
    if (this.#condition !== before) return;
    this.#condition = { kind: 'sound' };
    this.#scheduleCheck(Infinity);
    logger.info({ bytes }, 'checked the data directory');
  }
}
