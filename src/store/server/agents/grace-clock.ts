/**
 * A session's grace period runs only while the cluster can accept its agent's reconnection.
 *
 * The leader advances this clock at each tick at which the cluster can. Any longer gap between two such ticks is an outage, whatever caused
 * it: no leader, stopped processes, hung disks, or queued handshakes. Each outage makes a pause, which the grace periods omit.
 *
 * Servers pass the clock on in their status, so a new leader neither forgets a pause nor invents one. It is not on disk: after all servers
 * have restarted, the grace periods start again. All times are cluster time.
 */
import assert from 'node:assert/strict';
import { gracePausesMax, type GracePause, type GraceReading } from '../../peers/index.ts';

/** The longest delay of a session's end. An endless overload must not hide a lost producer for ever. */
export const graceDelayMsMax = 15 * 60_000;

/** Agents back off for longer the longer an outage lasts. So a pause outlasts its outage by as much again, up to a client's longest backoff. */
export const backoffMsMax = 30_000;

/** `pauses` with one more outage. What is left of the previous pause is added to it. */
const withOutage = (pauses: readonly GracePause[], fromMs: number, untilMs: number): GracePause[] => {
  assert(fromMs < untilMs, `an outage from ${fromMs} until ${untilMs} is empty`);
  const result = [...pauses];
  const previous = (result.at(-1)?.untilMs ?? -Infinity) >= fromMs ? result.pop() : undefined;
  const endMs = Math.min((previous?.untilMs ?? fromMs) + 2 * (untilMs - fromMs), untilMs + backoffMsMax);
  result.push({ fromMs: previous?.fromMs ?? fromMs, untilMs: endMs });
  const [oldest, next, ...others] = result;
  if (result.length <= gracePausesMax || oldest === undefined || next === undefined) return result;
  // Moving the oldest pause up to the next one shortens no grace period.
  return [{ fromMs: next.fromMs - (oldest.untilMs - oldest.fromMs), untilMs: next.untilMs }, ...others];
};

export class GraceClock {
  /** Longer than the time between two ticks of a leader. */
  readonly #gapMsMax: number;
  /** Undefined until this server has led, or a peer has reported one. */
  #reading: GraceReading | undefined;

  constructor(electionTimeoutMs: number) {
    this.#gapMsMax = Math.max(1000, electionTimeoutMs);
  }

  get reading(): GraceReading | undefined {
    return this.#reading;
  }

  /** Takes a peer's reading if it is newer. The term comes first, because a deposed leader may not have noticed the outage. */
  adopt(reading: GraceReading): void {
    const { term = 0, ranAtMs = 0 } = this.#reading ?? {};
    if (reading.term > term || (reading.term === term && reading.ranAtMs > ranAtMs)) this.#reading = reading;
  }

  /** This server leads from now on. `loggedAtMs` is the time of the last applied entry, or 0 in a new cluster. */
  lead(term: number, loggedAtMs: number, nowMs: number): void {
    // Without a reading, no earlier time is known to have counted, and the last entry is the last sign of a working cluster.
    const { ranAtMs, pauses } = this.#reading ?? {
      ranAtMs: loggedAtMs || nowMs,
      pauses: loggedAtMs > 0 ? [{ fromMs: 0, untilMs: loggedAtMs }] : [],
    };
    this.#reading = { term, ranAtMs, pauses };
  }

  /** The cluster can take agents back now. */
  run(nowMs: number): void {
    assert(this.#reading !== undefined, 'a server that does not lead runs the grace clock');
    const { term, ranAtMs } = this.#reading;
    // A new leader's cluster time can be slightly behind its predecessor's.
    if (nowMs > ranAtMs) this.#reading = { term, ranAtMs: nowMs, pauses: this.#pausesAt(nowMs) };
  }

  /** When a grace period ends that would end at `untilMs` without pauses, provided that the cluster can take agents back from `nowMs` on. */
  endOf(fromMs: number, untilMs: number, nowMs: number): number {
    let endMs = untilMs;
    let previousMs = 0;
    for (const pause of this.#pausesAt(nowMs)) {
      assert(previousMs <= pause.fromMs && pause.fromMs < pause.untilMs, 'the pauses are out of order');
      previousMs = pause.untilMs;
      if (pause.fromMs < endMs) endMs += Math.max(0, pause.untilMs - Math.max(pause.fromMs, fromMs));
    }
    return Math.min(endMs, untilMs + graceDelayMsMax);
  }

  /** Includes an outage that is not over yet. */
  #pausesAt(nowMs: number): readonly GracePause[] {
    assert(this.#reading !== undefined, 'a server that does not lead times a grace period');
    const { ranAtMs, pauses } = this.#reading;
    return nowMs - ranAtMs > this.#gapMsMax ? withOutage(pauses, ranAtMs, nowMs) : pauses;
  }
}
