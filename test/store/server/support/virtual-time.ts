import type { Environment, Timer } from '../../../../src/store/server/index.ts';
import { drainMicrotasks, inOwnTurn } from '../../../simulation/microtasks.ts';

interface Scheduled {
  readonly atMs: number;
  readonly order: number;
  readonly callback: () => void;
  cancelled: boolean;
}

/** The clock of one process. A test may change it. */
export interface ProcessClock {
  /** How far the wall clock is wrong. */
  wallOffsetMs: number;
  /** The process does nothing until this time, as if it were busy or suspended. */
  stoppedUntilMs: number;
  /** How much time the monotonic clock has missed, as in a paused virtual machine. */
  missedMs?: number;
}

/** Runs everything that waits for a promise. */
const settlePromises = async (): Promise<void> => {
  for (let round = 0; round < 3; round += 1) await new Promise<void>((resolve) => setImmediate(resolve));
};

/** Time that passes only when a test says so. Each server has its own wall clock. */
export class VirtualTime {
  #nowMs = 0;
  #order = 0;
  #queue: Scheduled[] = [];
  #seed: number;

  constructor(seed = 1) {
    this.#seed = seed;
  }

  /** How long each look at a monotonic clock takes, to test work that stops after some time. */
  readingTakesMs = 0;

  get nowMs(): number {
    return this.#nowMs;
  }

  /** mulberry32: small, seeded, good enough for jitter. */
  random(): number {
    this.#seed = (this.#seed + 0x6d2b79f5) | 0;
    let t = this.#seed;
    t = Math.imul(t ^ (t >>> 15), t | 1);
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61);
    return ((t ^ (t >>> 14)) >>> 0) / 4294967296;
  }

  after(delayMs: number, callback: () => void): Timer {
    const scheduled: Scheduled = {
      atMs: this.#nowMs + delayMs,
      order: (this.#order += 1),
      callback,
      cancelled: false,
    };
    this.#queue.push(scheduled);
    return {
      cancel: () => {
        scheduled.cancelled = true;
      },
    };
  }

  environment(clock: ProcessClock): Environment {
    return {
      wallMs: () => 1_700_000_000_000 + this.#nowMs + clock.wallOffsetMs,
      monotonicMs: () => (this.#nowMs += this.readingTakesMs) - (clock.missedMs ?? 0),
      random: () => this.random(),
      randomBytes: (count) => Uint8Array.from({ length: count }, () => Math.floor(this.random() * 256)),
      defer: (callback) => {
        this.after(0, () => this.takeUp(clock, callback));
      },
      setTimer: (delayMs, callback) => {
        const timer = { cancelled: false };
        const run = (): void => {
          if (!timer.cancelled) callback();
        };
        const due = this.after(delayMs, () => this.takeUp(clock, run));
        return {
          cancel: () => {
            timer.cancelled = true;
            due.cancel();
          },
        };
      },
    };
  }

  /** Runs the work now. In a suspended process it runs later, in the order in which it came. */
  takeUp(clock: ProcessClock, work: () => void): void {
    if (clock.stoppedUntilMs <= this.#nowMs) work();
    else this.after(clock.stoppedUntilMs - this.#nowMs, () => this.takeUp(clock, work));
  }

  /** For when all processes have crashed. Otherwise their timers keep firing, without an effect but at full cost. */
  dropTimers(): void {
    this.#queue = [];
  }

  /** Runs everything that is due within the next `durationMs`. */
  async run(durationMs: number): Promise<void> {
    const untilMs = this.#nowMs + durationMs;
    await settlePromises();
    await inOwnTurn(() => this.#runUntil(untilMs));
  }

  #runUntil(untilMs: number): void {
    for (;;) {
      let next: Scheduled | undefined;
      for (const scheduled of this.#queue) {
        if (scheduled.cancelled || scheduled.atMs > untilMs) continue;
        if (
          !next ||
          scheduled.atMs < next.atMs ||
          (scheduled.atMs === next.atMs && scheduled.order < next.order)
        ) {
          next = scheduled;
        }
      }
      if (!next) break;
      const due = next;
      this.#queue = this.#queue.filter((scheduled) => scheduled !== due && !scheduled.cancelled);
      this.#nowMs = Math.max(this.#nowMs, due.atMs);
      due.callback();
      drainMicrotasks();
    }
    this.#nowMs = untilMs;
  }

  /** Runs until the condition holds; fails after `withinMs` of virtual time. */
  async until(what: string, condition: () => boolean, withinMs = 30_000): Promise<void> {
    const endMs = this.#nowMs + withinMs;
    while (!condition()) {
      if (this.#nowMs >= endMs) throw new Error(`${what}: not within ${withinMs} ms of virtual time`);
      await this.run(10);
    }
  }
}
