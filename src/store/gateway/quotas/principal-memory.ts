/**
 * How much memory each principal uses on one server, summed over all of its connections. Gateway threads share the counters,
 * because a request must be checked immediately, without asking the main thread.
 */

/** The counter of one principal. In KiB, so that 32 bits are enough. */
export interface PrincipalMemory {
  readonly kibibytes: number;
  /** Negative when memory becomes free. */
  add(kibibytes: number): void;
}

/** For a server with a single gateway. */
export class LocalMemory implements PrincipalMemory {
  kibibytes = 0;

  add(kibibytes: number): void {
    this.kibibytes += kibibytes;
  }
}

/** A counter in memory that all gateway threads share. */
export class SharedMemory implements PrincipalMemory {
  readonly #counters: Int32Array;
  readonly #index: number;

  constructor(counters: Int32Array, index: number) {
    this.#counters = counters;
    this.#index = index;
  }

  get kibibytes(): number {
    return Atomics.load(this.#counters, this.#index);
  }

  add(kibibytes: number): void {
    Atomics.add(this.#counters, this.#index, kibibytes);
  }
}

/** Assigns the shared counters to principals. Only the main thread does this. */
export class CounterAssignment {
  readonly #size: number;
  readonly #free: number[] = [];
  #used = 0;

  constructor(size: number) {
    this.#size = size;
  }

  take(): number {
    const free = this.#free.pop();
    if (free !== undefined) return free;
    if (this.#used === this.#size)
      throw new Error(`all ${this.#size} memory counters are taken: there are more principals than sockets`);
    this.#used += 1;
    return this.#used - 1;
  }

  /** All connections of the principal have ended, so its counter is 0 again. */
  giveBack(index: number): void {
    this.#free.push(index);
  }
}
