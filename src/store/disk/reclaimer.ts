/**
 * Bounds the size of the data directory.
 *
 * LevelDB frees a removed row only when a compaction merges it with its deletion, and compacts a level only when that is
 * full. Keys that are never used again, such as those of log entries and orders, would therefore fill ever larger levels.
 */
import type { Engine } from './engine.ts';
import { logKey, stateRange, wholeRange } from './keyspaces.ts';

/**
 * The state may use this many times its size plus one buffer. LevelDB merges its tables after four buffers anyway, so that adds
 * little work. The buffers differ, so servers compact at different times.
 */
const spaceFactorMax = 3;

export class Reclaimer {
  readonly #engine: Engine;
  readonly #onFailed: (error: unknown) => void;
  readonly #stopping = new AbortController();
  #running: Promise<void> | undefined;
  /** What the state used beyond its reported size after its last compaction. Another one would not free that either. */
  #unreportedBytes = 0;

  constructor(engine: Engine, onFailed: (error: unknown) => void) {
    this.#engine = engine;
    this.#onFailed = onFailed;
  }

  /** Call it when the entries up to `logBase` have been removed. It works in the background, and skips cuts while busy. */
  logCut(logBase: number, stateBytes: number | undefined): void {
    this.#running ??= this.#reclaim(logBase, stateBytes)
      .catch(this.#onFailed)
      .finally(() => (this.#running = undefined));
  }

  async #reclaim(logBase: number, stateBytes: number | undefined): Promise<void> {
    const engine = this.#engine;
    const { signal } = this.#stopping;
    const slackBytes = spaceFactorMax * engine.bufferBytes;
    const allowedBytes = spaceFactorMax * ((stateBytes ?? 0) + this.#unreportedBytes);
    // The range includes the numbers of old batches, which sort before the log.
    const cutLog = { from: wholeRange.from, below: logKey(logBase + 1) };
    // The log of an import is as large as its data. There is room for that while the state itself has little to free.
    const spareBytes = Math.max(0, 2 * (stateBytes ?? 0) - (await engine.usedBytes(stateRange)));
    if ((await engine.usedBytes(cutLog)) > slackBytes + spareBytes) await engine.compact(cutLog, signal);
    if (stateBytes === undefined || (await engine.usedBytes(stateRange)) <= slackBytes + allowedBytes) return;
    await engine.compact(stateRange, signal);
    this.#unreportedBytes = Math.max(0, (await engine.usedBytes(stateRange)) - stateBytes);
  }

  /** Waits only for the slice that is being compacted. The first cut after the next start frees the rest. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#running;
  }
}
