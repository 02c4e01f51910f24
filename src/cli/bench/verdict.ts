/** Turns the samples of `futurestore bench` into percentiles and a verdict. */
import type { Samples } from './load.ts';

/** The times are null without samples. */
interface Latencies {
  readonly count: number;
  readonly medianMs: number | null;
  readonly p99Ms: number | null;
  readonly maxMs: number | null;
}

/** Public interface: `--json` prints it. */
export interface Verdict {
  readonly status: 'ok' | 'failed' | 'unknown';
  readonly problems: readonly string[];
  readonly clientWasBottleneck: boolean;
  readonly writes: Latencies;
  readonly reads: Latencies;
  readonly writeToWaiter: Latencies;
}

export interface Circumstances {
  /** The share of the time in which this process's event loop was busy. */
  readonly busyShare: number;
  /** For each server that could not be measured, the reason. */
  readonly unmeasured: readonly string[];
}

export const p99MsMax = 250;
/** Answers wait for this process about as long as requests do, so a longer delay would distort the comparison with `p99MsMax`. */
const sendDelayMsMax = 50;
const busyShareMax = 0.9;
/** Fewer have no 99th percentile. */
const samplesMin = 100;

export const measures = [
  ['writes', 'writes'],
  ['reads', 'reads'],
  ['writeToWaiter', 'write to waiter'],
] as const;

const latenciesOf = (samplesMs: readonly number[]): Latencies => {
  const sorted = Float64Array.from(samplesMs).sort();
  const percentile = (percent: number): number | null => {
    const ms = sorted[Math.ceil((sorted.length * percent) / 100) - 1];
    return ms === undefined ? null : Math.round(ms * 10) / 10;
  };
  return { count: sorted.length, medianMs: percentile(50), p99Ms: percentile(99), maxMs: percentile(100) };
};

/** The evidence that this process was the bottleneck. Its delays are none if they are too short to explain the result. */
const ownBottleneck = (
  { sendDelaysMs, failure }: Samples,
  busyShare: number,
  worstP99Ms: number,
): string | undefined => {
  if (busyShare > busyShareMax) return `it was busy ${Math.round(busyShare * 100)}% of the time`;
  const { p99Ms, maxMs } = latenciesOf(sendDelaysMs);
  const longestMs = maxMs ?? 0;
  // One stall is enough for a timeout. A latency includes at most two: before the request leaves, and before its answer is read.
  const explainsResult =
    failure === undefined
      ? (p99Ms ?? 0) > sendDelayMsMax && worstP99Ms <= p99MsMax + 2 * longestMs
      : longestMs > p99MsMax;
  return explainsResult ? `it sent requests up to ${Math.round(longestMs)} ms late` : undefined;
};

export const verdictOf = (samples: Samples, { busyShare, unmeasured }: Circumstances): Verdict => {
  const latencies = {
    writes: latenciesOf(samples.writesMs),
    reads: latenciesOf(samples.readsMs),
    writeToWaiter: latenciesOf(samples.deliveriesMs),
  };
  const failures = measures
    .filter(([name]) => (latencies[name].p99Ms ?? 0) > p99MsMax)
    .map(([, label]) => `${label}: the 99th percentile is over ${p99MsMax} ms`);
  const doubts = [...unmeasured];
  const { count } = latencies.writes;
  if (samples.failure !== undefined) failures.unshift(samples.failure);
  else if (count < samplesMin)
    doubts.push(`a verdict needs ${samplesMin} writes, not ${count}: raise --rate or --duration`);
  const worstP99Ms = Math.max(...measures.map(([name]) => latencies[name].p99Ms ?? 0));
  const evidence = ownBottleneck(samples, busyShare, worstP99Ms);
  const clientWasBottleneck = evidence !== undefined;
  const problems = [...failures, ...doubts];
  if (clientWasBottleneck)
    problems.unshift(
      `this command was itself the bottleneck (${evidence}): lower --rate, or run it on a machine with an idle CPU`,
    );
  // A slow client also causes late answers and timeouts, so they prove nothing about the cluster.
  const hasFailed = failures.length > 0 && !clientWasBottleneck;
  const status = hasFailed ? 'failed' : problems.length > 0 ? 'unknown' : 'ok';
  return { status, problems, clientWasBottleneck, ...latencies };
};
