/**
 * Limits the bytes of unanswered writes while the client has locks or registrations. A renewal can overtake writes in the client's queue,
 * but not those in a socket, a proxy or a server.
 *
 * The window is what the servers answer within the shortest `delayMs`, at the rate that was last measured. For example, with a delay of
 * 1.25 s it is 1.25 MB on a link of 1 MB/s. That keeps a link busy if its round trip is shorter than the delay.
 */
const windowBytesMin = 32 * 1024;
/** A server reads no more from one connection at once. */
const windowBytesMax = 8 * 1024 * 1024;
/** How far a measurement is extrapolated. Buffers can make a short burst look faster than the link is. */
const growthMax = 4;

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

export class WriteWindow {
  readonly #now: () => number;
  /** How many callers have asked for each delay. */
  readonly #delays = new Map<number, number>();
  /** By request id. Writes that were sent without a limit are not tracked. */
  readonly #flights = new Map<number, Flight>();
  #unansweredBytes = 0;
  #mark: Mark = { answeredBytes: 0, sentAtMs: 0, answeredAtMs: 0 };
  #windowBytes = windowBytesMin;

  constructor(now: () => number) {
    this.#now = now;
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
    if (this.#flights.size === 0) this.#mark = { answeredBytes: 0, sentAtMs: nowMs, answeredAtMs: nowMs };
    this.#flights.set(id, { bytes, sentAtMs: nowMs, since: this.#mark });
    this.#unansweredBytes += bytes;
  }

  /** Ignores an unknown id. */
  answered(id: number): void {
    const flight = this.#flights.get(id);
    if (flight === undefined) return;
    this.#flights.delete(id);
    this.#unansweredBytes -= flight.bytes;
    const { bytes, sentAtMs, since } = flight;
    const [answeredBytes, answeredAtMs] = [this.#mark.answeredBytes + bytes, this.#now()];
    this.#mark = { answeredBytes, sentAtMs, answeredAtMs };
    // Answers come in bursts. So the rate is that of the answers or of the sending, whichever is lower.
    const elapsedMs = Math.max(answeredAtMs - since.answeredAtMs, sentAtMs - since.sentAtMs);
    let growth = growthMax;
    for (const delayMs of this.#delays.keys()) if (delayMs < growth * elapsedMs) growth = delayMs / elapsedMs;
    const wantedBytes = (answeredBytes - since.answeredBytes) * growth;
    this.#windowBytes = Math.max(windowBytesMin, Math.min(wantedBytes, windowBytesMax));
  }

  /** Call it when the link is lost. The next one may be slower. */
  clear(): void {
    this.#flights.clear();
    this.#unansweredBytes = 0;
    this.#windowBytes = windowBytesMin;
  }
}
