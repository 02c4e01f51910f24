/**
 * Bounds the size of the data directory.
 *
 * LevelDB frees a removed row only when a compaction merges it with its deletion, and compacts a level only when that is
 * full. Keys that are never used again, such as those of log entries and orders, would therefore fill ever larger levels.
 */
import type { Engine } from './engine.ts';
import { logKey, stateRange, wholeRange } from './keyspaces.ts';

export class Reclaimer {
  readonly #engine: Engine;
  readonly #onFailed: (error: unknown) => void;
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
    // The range includes the numbers of old batches, which sort before the log.
    await this.#engine.reclaim({ from: wholeRange.from, below: logKey(logBase + 1) }, 0);
    if (stateBytes === undefined) return;
    const leftBytes = await this.#engine.reclaim(stateRange, stateBytes + this.#unreportedBytes);
    if (leftBytes !== undefined) this.#unreportedBytes = Math.max(0, leftBytes - stateBytes);
  }

  async whenIdle(): Promise<void> {
    await this.#running;
  }
}
