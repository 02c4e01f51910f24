/** A server's disk: the time that writes take, and the disk's faults. The disk outlives the server's processes. */
import { MemoryDisk } from '../../src/store/disk/index.ts';
import type { Life, VirtualTime } from './clock.ts';
import type { Random } from './random.ts';
import type { Counts } from './statistics.ts';
import type { Trace } from './trace.ts';

export interface DiskConditions {
  /** The time of a synced write. An unsynced one takes a tenth of it. */
  readonly latencyMs: number;
}

const fullError = (): Error =>
  Object.assign(new Error('ENOSPC: no space left (simulated)'), { code: 'ENOSPC' });

export class Disk {
  memory: MemoryDisk;
  readonly #time: VirtualTime;
  readonly #random: Random;
  readonly #trace: Trace;
  readonly #counts: Counts;
  readonly #name: string;
  readonly #latencyMs: number;
  slowness = 1;
  /** One sync in five takes this much longer. */
  stutterMs = 0;
  /** No write completes before this time. */
  hungUntilMs = 0;
  /** All writes fail until this time, because the disk is full. */
  fullUntilMs = 0;
  /** The next write fails. */
  failNext = false;
  /** The process that uses the disk. */
  #life: Life | undefined;
  #lastCompletionMs = 0;
  /** Copies of the disk, each made before a start of the server, oldest first. */
  readonly copies: MemoryDisk[] = [];

  constructor(options: {
    readonly name: string;
    readonly time: VirtualTime;
    readonly random: Random;
    readonly trace: Trace;
    readonly counts: Counts;
    readonly conditions: DiskConditions;
  }) {
    this.#name = options.name;
    this.#time = options.time;
    this.#random = options.random;
    this.#trace = options.trace;
    this.#counts = options.counts;
    this.#latencyMs = options.conditions.latencyMs;
    this.memory = new MemoryDisk(options.name);
  }

  /** A process is about to open the disk. */
  attach(life: Life): void {
    this.#life = life;
    this.#lastCompletionMs = this.#time.nowMs;
    this.memory.manual = true;
    this.memory.onPending = (bytes, sync) => {
      this.#pending(life, bytes, sync);
    };
  }

  /** Puts another disk in its place. */
  replace(memory: MemoryDisk): void {
    this.memory = memory;
  }

  /** Loses the writes that are not synced: a random part of them if `keepSome`, otherwise all. */
  crash(keepSome: boolean): void {
    this.#life = undefined;
    this.memory.onPending = undefined;
    this.memory.crash(keepSome ? this.#random.next : undefined);
    this.failNext = false;
  }

  /** From now on a synced write takes about this long. */
  slowTo(syncMs: number): void {
    this.slowness = syncMs / this.#latencyMs;
  }

  /** About how long a synced write takes while the disk is slowed down, or else 0. */
  get slowSyncMs(): number {
    return this.slowness > 1 ? this.slowness * this.#latencyMs : 0;
  }

  get full(): boolean {
    return this.#time.nowMs < this.fullUntilMs;
  }

  #pending(life: Life, bytes: number, sync: boolean): void {
    const takesMs =
      (sync ? this.#latencyMs : this.#latencyMs / 10) * this.slowness * this.#random.between(0.5, 1.5) +
      (sync ? this.#tailMs() : 0) +
      bytes / 100_000;
    const atMs = Math.max(Math.ceil(this.#time.nowMs + takesMs), this.#lastCompletionMs, this.hungUntilMs);
    this.#lastCompletionMs = atMs;
    this.#time.at(atMs, life, 'input', () => this.#complete(life));
  }

  #tailMs(): number {
    if (this.stutterMs > 0 && this.#random.chance(0.2)) return this.stutterMs;
    return this.#random.tailMs(this.#latencyMs);
  }

  #complete(life: Life): void {
    if (this.#life !== life) return;
    if (this.#time.nowMs < this.hungUntilMs) {
      this.#time.at(this.hungUntilMs, life, 'input', () => this.#complete(life));
      return;
    }
    if (this.full || this.failNext) {
      this.#counts.add(this.full ? 'write failed: full' : 'write failed');
      this.#trace.say(`${this.#name}: a write fails${this.full ? ', it is full' : ''}`);
      if (this.full) this.memory.failNextWrite(fullError());
      else this.memory.failNextWrite();
      this.failNext = false;
    }
    this.memory.completeNext();
  }
}
