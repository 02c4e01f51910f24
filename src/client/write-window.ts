/**
 * Limits the bytes of unanswered writes while the client has locks or registrations. A renewal can overtake writes in the client's queue,
 * but not those in a socket, a proxy or a server.
 *
 * The window is what the servers answer within the shortest `delayMs`, at the rate that was last measured. For example, with a delay of
 * 1.25 s it is 1.25 MB on a link of 1 MB/s. That keeps a link busy if its round trip is shorter than the delay.
 *
 * A program that blocks its event loop reads answers late, which makes the link look slow. So if all writes were answered during such a
 * pause, they count as answered at its start.
 */
import type { ClientEnvironment, TimerHandle } from './base/index.ts';

const windowBytesMin = 32 * 1024;
/** A server reads no more from one connection at once. */
const windowBytesMax = 8 * 1024 * 1024;
/** How far a measurement is extrapolated. Buffers can make a short burst look faster than the link is. */
const growthMax = 4;
/** Shorter pauses hardly distort a measurement. */
const pauseMsMin = 200;

type Clock = Pick<ClientEnvironment, 'now' | 'setTimer' | 'clearTimer'>;

/** The latest answer, or the first write after a break. */
interface Mark {
  /** All that was answered until then. */
  readonly answeredBytes: number;
  readonly sentAtMs: number;
  readonly answeredAtMs: number;
}

interface Flight {
  readonly bytes: number;
  readonly sentAtMs: number;
  /** The mark when it was sent. The rate is measured from there. */
  readonly since: Mark;
}

/** A time in which this process read no answers. */
interface Pause {
  readonly startMs: number;
  readonly endMs: number;
  /** The last write that was sent before it. */
  readonly lastId: number;
}

export class WriteWindow {
  readonly #clock: Clock;
  /** How many callers have asked for each delay. */
  readonly #delays = new Map<number, number>();
  /** By request id. Writes that were sent without a limit are not tracked. */
  readonly #flights = new Map<number, Flight>();
  #unansweredBytes = 0;
  #mark: Mark = { answeredBytes: 0, sentAtMs: 0, answeredAtMs: 0 };
  #windowBytes = windowBytesMin;
  #lastId = 0;
  /** Runs while writes are tracked. A longer gap between its ticks is a pause. */
  #ticker: TimerHandle;
  #awakeAtMs = 0;
  #pause: Pause | undefined;
  /** What the last pause has shown of the link. The next few measurements still include that pause, so they must not undo it. */
  #floor = { bytes: 0, untilMs: 0 };

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isLimited(): boolean {
    return this.#delays.size > 0;
  }

  /** The last write may exceed the window. Otherwise a large one could never be sent. */
  get isFull(): boolean {
    return this.isLimited && this.#unansweredBytes >= this.#windowBytes;
  }

  /** Returns the function that lifts this limit, to be called once. */
  limit(delayMs: number): () => void {
    if (!this.isLimited) this.#windowBytes = windowBytesMin;
    this.#delays.set(delayMs, (this.#delays.get(delayMs) ?? 0) + 1);
    return () => {
      const others = (this.#delays.get(delayMs) ?? 0) - 1;
      if (others > 0) this.#delays.set(delayMs, others);
      else this.#delays.delete(delayMs);
    };
  }

  sent(id: number, bytes: number, nowMs: number): void {
    if (!this.isLimited) return;
    this.#noticePause(nowMs);
    if (this.#flights.size === 0) {
      this.#mark = { answeredBytes: 0, sentAtMs: nowMs, answeredAtMs: nowMs };
      this.#tick();
    }
    this.#lastId = id;
    this.#flights.set(id, { bytes, sentAtMs: nowMs, since: this.#mark });
    this.#unansweredBytes += bytes;
  }

  /** Ignores an unknown id. */
  answered(id: number): void {
    const flight = this.#flights.get(id);
    if (flight === undefined) return;
    const { bytes, sentAtMs, since } = flight;
    const [answeredBytes, answeredAtMs] = [this.#mark.answeredBytes + bytes, this.#clock.now()];
    this.#noticePause(answeredAtMs);
    this.#flights.delete(id);
    this.#unansweredBytes -= bytes;
    if (this.#flights.size === 0) this.#stopTicking();
    this.#mark = { answeredBytes, sentAtMs, answeredAtMs };
    const windowIfAnsweredAt = (atMs: number): number => {
      // Answers come in bursts. So the rate is that of the answers or of the sending, whichever is lower.
      const elapsedMs = Math.max(atMs - since.answeredAtMs, sentAtMs - since.sentAtMs);
      let growth = growthMax;
      for (const delayMs of this.#delays.keys())
        if (delayMs < growth * elapsedMs) growth = delayMs / elapsedMs;
      return (answeredBytes - since.answeredBytes) * growth;
    };
    const pause = this.#pause;
    if (pause?.lastId === id && answeredAtMs < pause.endMs + pauseMsMin)
      this.#floor = { bytes: windowIfAnsweredAt(pause.startMs), untilMs: answeredAtMs + pauseMsMin };
    const floorBytes = answeredAtMs < this.#floor.untilMs ? this.#floor.bytes : 0;
    const wantedBytes = Math.max(windowIfAnsweredAt(answeredAtMs), floorBytes);
    this.#windowBytes = Math.max(windowBytesMin, Math.min(wantedBytes, windowBytesMax));
  }

  /** Call it when the link is lost. The next one may be slower. */
  clear(): void {
    this.#flights.clear();
    this.#unansweredBytes = 0;
    this.#windowBytes = windowBytesMin;
    this.#floor = { bytes: 0, untilMs: 0 };
    this.#stopTicking();
  }

  #noticePause(nowMs: number): void {
    if (this.#flights.size > 0 && nowMs - this.#awakeAtMs > pauseMsMin)
      this.#pause = { startMs: this.#awakeAtMs, endMs: nowMs, lastId: this.#lastId };
    this.#awakeAtMs = nowMs;
  }

  #tick(): void {
    this.#ticker = this.#clock.setTimer(pauseMsMin / 2, () => {
      this.#noticePause(this.#clock.now());
      this.#tick();
    });
  }

  #stopTicking(): void {
    if (this.#ticker !== undefined) this.#clock.clearTimer(this.#ticker);
    this.#ticker = undefined;
  }
}
