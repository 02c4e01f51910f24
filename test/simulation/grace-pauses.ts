/** Counts the pauses of the grace clock by reason, from the statuses that servers send each other. */
import type { GraceReading, PeerStatus } from '../../src/store/peers/index.ts';
import type { Counts } from './statistics.ts';

const pausedUntilMs = ({ pauses }: GraceReading): number => pauses.at(-1)?.untilMs ?? 0;

export class GracePauses {
  readonly #counts: Counts;
  #latest: GraceReading | undefined;
  /** Since the clock last ran. */
  #wasOverloaded = false;

  constructor(counts: Counts) {
    this.#counts = counts;
  }

  heard({ graceClock, holdsSessions }: Pick<PeerStatus, 'graceClock' | 'holdsSessions'>): void {
    const latest = this.#latest;
    if (graceClock !== undefined && graceClock.ranAtMs > (latest?.ranAtMs ?? 0)) {
      if (latest !== undefined && pausedUntilMs(graceClock) > pausedUntilMs(latest)) {
        const inOneTerm = this.#wasOverloaded ? 'overloaded gateway' : 'stalled leader';
        this.#counts.add(`grace paused: ${graceClock.term === latest.term ? inOneTerm : 'new leader'}`);
      }
      this.#latest = graceClock;
      this.#wasOverloaded = false;
    }
    if (holdsSessions === true) this.#wasOverloaded = true;
  }
}
