/**
 * Limits the bytes of unanswered writes while the client has locks or registrations. A renewal can overtake writes in the client's queue,
 * but not those in a socket, a proxy or a server.
 *
 * The window is what the servers answer within the shortest `delayMs`, at the rate that was last measured. For example, with a delay of
 * 1.25 s it is 1.25 MB on a link of 1 MB/s. To keep the link busy, it always covers more than a round trip. For a program that blocks its
 * event loop, and so reads answers late, a round trip lasts as long as that pause.
 *
 * The round trip must not include the time behind the client's own writes, or each larger window would justify a still larger one. So an
 * answer gives two bounds: the round trip is at most the time since the write was sent, and at least the part of that time in which no
 * earlier write was left to answer. If the latency rises, the window shrinks to its minimum. The link is then left to run empty once, so
 * that the next write shows a whole round trip.
 */
import type { ClientEnvironment, TimerHandle } from './base/index.ts';

const windowBytesMin = 32 * 1024;
/** Even if their time on the link is mistaken for latency, that justifies no more than the smallest window. */
const fewBytes = windowBytesMin / 2;
/** A server reads no more from one connection at once. */
const windowBytesMax = 8 * 1024 * 1024;
/** How far a measurement is extrapolated. Buffers can make a short burst look faster than the link is. */
const growthMax = 4;
/** Above one, so that the window can grow. Below two, so that a renewal is answered within the next round trip. */
const roundTripsMin = 1.75;
/** Shorter pauses hardly distort a measurement. */
const pauseMsMin = 50;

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
  /** What was unanswered when it was sent. */
  readonly bytesAhead: number;
  readonly sentAtMs: number;
  /** The mark when it was sent. The rate is measured from there. */
  readonly since: Mark;
  /** The window when it was sent. */
  readonly windowBytes: number;
}

/** A time in which this process read no answers. */
interface Pause {
  readonly endMs: number;
  readonly lengthMs: number;
  /** The largest window that the answers right after it have justified. A renewal among them says little, and must not undo that. */
  windowBytes: number;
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
  /** The id of a write that must be answered before more are sent. */
  #awaitedId = 0;
  /** Stays within the bounds that the latest answer has given. */
  #roundTripMs = Infinity;
  /** Runs while writes are tracked. A longer gap between its ticks is a pause. */
  #ticker: TimerHandle;
  #awakeAtMs = 0;
  #pause: Pause = { endMs: -Infinity, lengthMs: 0, windowBytes: 0 };

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isLimited(): boolean {
    return this.#delays.size > 0;
  }

  /** The last write may exceed the window. Otherwise a large one could never be sent. */
  get isFull(): boolean {
    return (
      this.isLimited && (this.#unansweredBytes >= this.#windowBytes || this.#flights.has(this.#awaitedId))
    );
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
    this.#flights.set(id, {
      bytes,
      bytesAhead: this.#unansweredBytes,
      sentAtMs: nowMs,
      since: this.#mark,
      windowBytes: this.#windowBytes,
    });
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
    this.#boundRoundTrip(flight, answeredAtMs);
    this.#mark = { answeredBytes, sentAtMs, answeredAtMs };
    const pause = answeredAtMs < this.#pause.endMs + pauseMsMin ? this.#pause : undefined;
    const roundTripMs = Math.max(this.#roundTripMs, pause?.lengthMs ?? 0);
    const allowedMs = Math.max(Math.min(...this.#delays.keys()), roundTripsMin * roundTripMs);
    // Answers come in bursts. So the rate is that of the answers or of the sending, whichever is lower.
    const elapsedMs = Math.max(answeredAtMs - since.answeredAtMs, sentAtMs - since.sentAtMs);
    const growth = allowedMs < growthMax * elapsedMs ? allowedMs / elapsedMs : growthMax;
    // A window must shrink although its last write has exceeded it.
    const measuredBytes = Math.min(
      answeredBytes - since.answeredBytes,
      growth < 1 ? flight.windowBytes : Infinity,
    );
    const wantedBytes = Math.max(measuredBytes * growth, pause?.windowBytes ?? 0);
    if (pause !== undefined) pause.windowBytes = wantedBytes;
    const hasCollapsed = growth < 1 && wantedBytes <= windowBytesMin && this.#windowBytes > windowBytesMin;
    if (hasCollapsed) this.#awaitedId = [...this.#flights.keys()].at(-1) ?? 0;
    this.#windowBytes = Math.max(windowBytesMin, Math.min(wantedBytes, windowBytesMax));
  }

  /** Call it when the link is lost. The next one may be slower. */
  clear(): void {
    this.#flights.clear();
    this.#unansweredBytes = 0;
    this.#windowBytes = windowBytesMin;
    this.#roundTripMs = Infinity;
    this.#stopTicking();
  }

  #boundRoundTrip({ bytes, bytesAhead, sentAtMs }: Flight, answeredAtMs: number): void {
    // A large write's time may be that of its bytes. And a large window would not shrink again after a single stall.
    const isTelling = bytes <= fewBytes && this.#windowBytes === windowBytesMin;
    const firstInLineAtMs = bytesAhead + bytes <= fewBytes ? sentAtMs : this.#mark.answeredAtMs;
    const atLeastMs = isTelling ? answeredAtMs - Math.max(sentAtMs, firstInLineAtMs, this.#pause.endMs) : 0;
    this.#roundTripMs = Math.min(Math.max(this.#roundTripMs, atLeastMs), answeredAtMs - sentAtMs);
  }

  #noticePause(nowMs: number): void {
    if (this.#flights.size > 0 && nowMs - this.#awakeAtMs > pauseMsMin)
      this.#pause = { endMs: nowMs, lengthMs: nowMs - this.#awakeAtMs, windowBytes: 0 };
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
