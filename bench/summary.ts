/** The README's table of speeds, from the results of a run. */
import type { FigureResult } from './report.ts';
import { throughput } from './workloads/settle.ts';

const rows: readonly (readonly [title: string, workload: string, ...figures: string[]])[] = [
  ['Linearizable reads', 'get-linearizable', throughput],
  ['Changes delivered to 10,000 subscriptions', 'fan-out', 'deliveries'],
  ['Writes, 100 clients with one in flight each', 'same-job', `100 × 1: ${throughput}`],
  ['Writes, 1,000 in flight', 'same-job', `100 × 10: ${throughput}`],
  ['Time of a single write', 'same-job', '1 × 1: latency p50'],
  [
    'From a write to its waiter, at 200 a second: median, p99',
    'same-job',
    'awaited, 200/s: latency p50',
    'awaited, 200/s: latency p99',
  ],
  ["First write after the leader's process is killed", 'failover', 'next acknowledged write'],
];

export const summaryWorkloads: readonly string[] = [...new Set(rows.map(([, workload]) => workload))];

const rounded = (value: number): string =>
  value < 10 ? value.toFixed(1) : Math.round(value).toLocaleString('en-US');

const cellOf = (results: readonly (FigureResult | undefined)[], system: string): string => {
  const values = results.flatMap((result) => result?.values[system]?.value ?? []);
  if (values.length === 0) return 'not measured';
  const unit = results[0]?.unit ?? '';
  const omitted = values.length < results.length ? ', no p99' : '';
  return `${values.map(rounded).join(', ')}${unit.startsWith('/') ? '' : ' '}${unit}${omitted}`;
};

export const summaryRows = (results: readonly FigureResult[], systems: readonly string[]): string[][] =>
  rows.map(([title, workload, ...figures]) => {
    const found = figures.map((figure) =>
      results.find((result) => result.workload === workload && result.figure === figure),
    );
    return [title, ...systems.map((system) => cellOf(found, system))];
  });
