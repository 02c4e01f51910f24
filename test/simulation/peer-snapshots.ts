/** Carries a snapshot from one server to another, one part at a time, over a connection of its own. */
import type { PeerEvents, SnapshotSource } from '../../src/store/peers/index.ts';
import { asMemberId, type Term } from '../../src/store/raft/index.ts';
import type { Life, VirtualTime } from './clock.ts';
import { pause } from './programs.ts';
import type { Counts } from './statistics.ts';
import type { Trace } from './trace.ts';

/** What snapshots need from the network between the servers. */
interface SnapshotNetwork {
  readonly latencyMs: () => number;
  readonly isBlocked: (from: number, to: number) => boolean;
  /** The link for batches. Its fields change with the faults. */
  readonly link: (
    from: number,
    to: number,
  ) => { readonly up: object | undefined; readonly blocked: boolean; readonly bytesPerSecond: number };
  /** The member's process, if it is running. */
  readonly endpoint: (member: number) => { readonly life: Life; readonly events: PeerEvents } | undefined;
}

/** After this a snapshot stream whose receiver does not answer is given up. */
const streamStallMs = 5000;

export class PeerSnapshots {
  readonly #time: VirtualTime;
  readonly #trace: Trace;
  readonly #counts: Counts;
  readonly #network: SnapshotNetwork;

  constructor(
    options: { readonly time: VirtualTime; readonly trace: Trace; readonly counts: Counts },
    network: SnapshotNetwork,
  ) {
    this.#time = options.time;
    this.#trace = options.trace;
    this.#counts = options.counts;
    this.#network = network;
  }

  async send(from: number, life: Life, to: number, term: Term, source: SnapshotSource): Promise<void> {
    this.#counts.add('snapshot begun');
    this.#trace.say(`${from}→${to} begins a snapshot at ${source.point.index}@${source.point.term}`);
    for (;;) {
      const part = await source.next();
      if (part === undefined) break;
      // A snapshot has a connection of its own, so batches do not wait behind it.
      const takesMs = (1000 * part.records.length) / this.#network.link(from, to).bytesPerSecond;
      if (takesMs > 0) await pause(this.#time, life, takesMs);
      await this.#carryPart(from, life, to, (events) =>
        events.snapshotPart(asMemberId(from), { term, point: source.point, part }),
      );
    }
    this.#counts.add('snapshot sent');
    this.#trace.say(`${from}→${to} has sent the snapshot at ${source.point.index}@${source.point.term}`);
  }

  /** Carries a part of a snapshot to the receiver, and its answer back. Rejects if either is lost. */
  #carryPart(
    from: number,
    life: Life,
    to: number,
    give: (events: PeerEvents) => Promise<void>,
  ): Promise<void> {
    const link = this.#network.link(from, to);
    const receiver = this.#network.endpoint(to);
    if (link.up === undefined || receiver === undefined || link.blocked) {
      return Promise.reject(new Error(`server ${to} cannot be reached`));
    }
    return new Promise((resolve, reject) => {
      const stalled = this.#time.after(streamStallMs, life, 'timer', () => {
        reject(new Error(`server ${to} took nothing for ${streamStallMs} ms`));
      });
      const back = (settle: () => void): void => {
        if (this.#network.isBlocked(to, from)) return;
        this.#time.after(this.#network.latencyMs(), life, 'input', () => {
          stalled.cancelled = true;
          settle();
        });
      };
      this.#time.after(this.#network.latencyMs(), receiver.life, 'input', () => {
        if (link.blocked) return;
        give(receiver.events).then(
          () => back(resolve),
          (error: Error) => back(() => reject(error)),
        );
      });
    });
  }
}
