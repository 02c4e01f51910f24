/** Percentiles and spread of measured values. */

/** The percentile by nearest rank: with `part` 0.5 the median, with 1 the greatest value. NaN if there are no values. */
export const percentile = (values: Iterable<number>, part: number): number => {
  const sorted = Float64Array.from(values).sort();
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * part))] ?? Number.NaN;
};

export const median = (values: readonly number[]): number => percentile(values, 0.5);

/** With fewer samples, a single pause of the machine can decide the 99th percentile. */
export const p99SamplesMin = 10_000;

/** undefined if there are too few samples to support it. */
export const p99 = (samples: readonly number[]): number | undefined =>
  samples.length < p99SamplesMin ? undefined : percentile(samples, 0.99);

export const p99Text = (samplesMs: readonly number[]): string => {
  const ms = p99(samplesMs);
  return ms === undefined ? `omitted (only ${samplesMs.length} samples)` : `${ms.toFixed(1)} ms`;
};

/** The difference between the greatest and the least value, as a share of the median. 0 for a single value. */
export const spread = (values: readonly number[]): number => {
  const between = Math.max(...values) - Math.min(...values);
  return values.length < 2 || between === 0 ? 0 : between / Math.abs(median(values));
};
