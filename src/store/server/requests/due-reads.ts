/** Answers reads, as many as one iteration has time for, and gives each connection its share. */
import type { Environment } from '../environment.ts';
import type { InFlight } from './in-flight.ts';

/** The time that one iteration spends on reads. */
const readsMsMax = 5;
const readsPerSlice = 64;

export class DueReads {
  readonly #environment: Pick<Environment, 'monotonicMs'>;
  /**
   * The reads of each connection. They are answered at the end of an iteration, from the state at that time. If an answer were made
   * earlier, its request could be cancelled and the number used again, so that the wrong request would get the answer.
   */
  #queues = new Map<number, InFlight[]>();

  constructor(environment: Pick<Environment, 'monotonicMs'>) {
    this.#environment = environment;
  }

  get hasReads(): boolean {
    return this.#queues.size > 0;
  }

  /** `connection` is unique across all gateways. A read that is added during `run` comes after all others. */
  add(connection: number, inFlight: InFlight): void {
    const queue = this.#queues.get(connection);
    if (queue === undefined) this.#queues.set(connection, [inFlight]);
    else queue.push(inFlight);
  }

  /** Takes a few reads of each connection in turn, since a single frame may bring thousands of lists. */
  run(read: (inFlight: InFlight) => void): void {
    if (!this.hasReads) return;
    const untilMs = this.#environment.monotonicMs() + readsMsMax;
    // A Map's iterator also visits entries that are set meanwhile, so this loop returns to each queue that is put back.
    for (const [connection, queue] of this.#queues) {
      this.#queues.delete(connection);
      let done = 0;
      while (done < queue.length && done < readsPerSlice) {
        const inFlight = queue[done];
        done += 1;
        if (inFlight !== undefined && !inFlight.isFinished) read(inFlight);
        if (this.#environment.monotonicMs() >= untilMs) break;
      }
      if (done < queue.length) this.#putBack(connection, queue.slice(done));
      if (this.#environment.monotonicMs() >= untilMs) return;
    }
    // All queues are done. A fresh Map is cheaper for the garbage collector than a long-lived one whose entries come and go.
    this.#queues = new Map();
  }

  /** Moves the connection behind all others. Its remaining reads stay ahead of any that were added while `read` ran. */
  #putBack(connection: number, rest: InFlight[]): void {
    const added = this.#queues.get(connection);
    this.#queues.delete(connection);
    this.#queues.set(connection, added === undefined ? rest : [...rest, ...added]);
  }
}
