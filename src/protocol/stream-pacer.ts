/**
 * Decides when stream records (data packets) are written to a socket that also carries requests and answers.
 *
 * Socket and network buffers can hold seconds of data, and an answer would wait behind all of it. So the sender adds probes, which
 * the receiver answers at once; their delay measures the queue. The allowed bytes in flight grow while the queue is short, and
 * shrink when it is long. Streams are served round robin, one record each.
 */
import { recordCost, streamLimits } from './stream-packets.ts';
import type { StreamData, StreamPacket } from './stream-packets.ts';

/** The tolerated queueing delay. On a high-latency link it is half of the round trip instead, so that the bandwidth can be used in full. */
const queueDelayMsMax = 20;
const bytesInFlightMin = streamLimits.slowRecordBytes;
const bytesInFlightMax = 3 * 1024 * 1024;

const probe: StreamPacket = { kind: 'probe' };

interface Probe {
  /** All bytes that were sent before it. */
  readonly sentBytes: number;
  readonly atMs: number;
}

export class StreamPacer {
  /** Unsent records by stream number. The first stream in the map is served next. */
  readonly #unsentByStream = new Map<number, StreamData[]>();
  readonly #unansweredProbes: Probe[] = [];
  #allowedInFlightBytes: number = bytesInFlightMin;
  #sentBytes = 0;
  #sentAtLastProbe = 0;
  #arrivedBytes = 0;
  /** The round trip without a queue. */
  #baseRoundTripMs = Infinity;
  #shrunkAtMs = -Infinity;
  /** A record was held back since the last probe answer. Only then is a higher limit useful. */
  #wasLimited = false;

  add(record: StreamData): void {
    const unsent = this.#unsentByStream.get(record.stream);
    if (unsent === undefined) this.#unsentByStream.set(record.stream, [record]);
    else unsent.push(record);
  }

  drop(stream: number): void {
    this.#unsentByStream.delete(stream);
  }

  /** The packets of the next frame. Undefined: nothing may be sent now. */
  next(nowMs: number): readonly StreamPacket[] | undefined {
    if (this.#unsentByStream.size === 0) return undefined;
    if (this.#sentBytes - this.#arrivedBytes >= this.#allowedInFlightBytes) {
      this.#wasLimited = true;
      // Only a probe's answer lets sending continue, so make sure that one is under way.
      return this.#unansweredProbes.length === 0 ? [this.#startProbe(nowMs)] : undefined;
    }
    const record = this.#takeNextRecord();
    if (record === undefined) return undefined;
    this.#sentBytes += recordCost(record.bytes.length);
    // Add a probe after each quarter of the allowed bytes.
    return this.#sentBytes - this.#sentAtLastProbe < this.#allowedInFlightBytes / 4
      ? [record]
      : [record, this.#startProbe(nowMs)];
  }

  probeAnswered(nowMs: number): void {
    const answered = this.#unansweredProbes.shift();
    if (answered === undefined) return;
    const confirmedBytes = answered.sentBytes - this.#arrivedBytes;
    this.#arrivedBytes = answered.sentBytes;
    const roundTripMs = nowMs - answered.atMs;
    this.#updateBaseRoundTrip(roundTripMs, answered);

    const queueDelayMs = roundTripMs - this.#baseRoundTripMs;
    const toleratedDelayMs = Math.max(queueDelayMsMax, this.#baseRoundTripMs / 2);
    const adjustmentBytes = confirmedBytes / 2;
    if (queueDelayMs > toleratedDelayMs) {
      this.#allowedInFlightBytes = Math.max(bytesInFlightMin, this.#allowedInFlightBytes - adjustmentBytes);
      this.#shrunkAtMs = nowMs;
    } else if (this.#wasLimited) {
      this.#allowedInFlightBytes = Math.min(bytesInFlightMax, this.#allowedInFlightBytes + adjustmentBytes);
    }
    this.#wasLimited = false;
  }

  /**
   * The base is the shortest round trip so far, but it must also rise if the network becomes slower. A probe that was sent after the limit
   * had shrunk to its minimum has met no queue, so its round trip always becomes the base.
   */
  #updateBaseRoundTrip(roundTripMs: number, { atMs: sentAtMs }: Probe): void {
    const wasSentAtMinimum = this.#allowedInFlightBytes === bytesInFlightMin && sentAtMs >= this.#shrunkAtMs;
    if (wasSentAtMinimum || roundTripMs < this.#baseRoundTripMs) this.#baseRoundTripMs = roundTripMs;
  }

  #startProbe(atMs: number): StreamPacket {
    this.#sentAtLastProbe = this.#sentBytes;
    this.#unansweredProbes.push({ sentBytes: this.#sentBytes, atMs });
    return probe;
  }

  /** Takes a record of the first stream, and moves that stream to the end. */
  #takeNextRecord(): StreamData | undefined {
    for (const [stream, unsent] of this.#unsentByStream) {
      this.#unsentByStream.delete(stream);
      const record = unsent.shift();
      if (unsent.length > 0) this.#unsentByStream.set(stream, unsent);
      return record;
    }
    return undefined;
  }
}
