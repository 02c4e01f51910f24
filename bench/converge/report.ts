/** The results as Markdown tables, for docs/reference/benchmarks.md. */
import { markdownTable } from '../tables.ts';
import { collected, type Overhead } from './hook-overhead.ts';
import type { IncludeCost } from './include-cost.ts';
import { bestSeconds, nodes } from './stack.ts';
import { mergeDelayMs, type Result } from './variants.ts';

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
const percent = (share: number): string => `${(share * 100).toFixed(1)}%`;

const variantTable = (results: readonly Result[]): string => {
  const bestMs = bestSeconds() * 1000;
  return markdownTable([
    ['Variant', 'Puppet runs', 'Time', 'Start-up and delays', 'Applying', 'Applying ÷ best'],
    ...results.map(({ label, runs, totalMs, applyingMs, idleMs }) => [
      label,
      `${runs}`,
      idleMs === undefined ? seconds(totalMs) : `${((totalMs + idleMs) / 60_000).toFixed(1)} min (computed)`,
      seconds(totalMs - applyingMs),
      seconds(applyingMs),
      (applyingMs / bestMs).toFixed(2),
    ]),
    ['Best possible', `${nodes.length}`, seconds(bestMs), '', seconds(bestMs), '1.00'],
  ]);
};

const overheadRows = ({ plainMs, observedMs, share }: Overhead): string[][] => [
  [
    `A catalog that collects ${collected} resources, without and with the hook`,
    `${plainMs.toFixed(0)} and ${observedMs.toFixed(0)} ms`,
  ],
  [
    "The hook's overhead, with its 95% confidence interval",
    `${percent(share.median)} (${percent(share.low)} to ${percent(share.high)})`,
  ],
];

const includeText = ({ withoutMs, withMs }: IncludeCost): string =>
  `The Puppet server's CPU time for a tiny catalog with \`environment_timeout = 0\`: ${withoutMs.toFixed(0)} ms, and ${withMs.toFixed(0)} ms with \`include futurestore\``;

export const report = (
  results: readonly Result[],
  overhead: Overhead | undefined,
  includeCost: IncludeCost | undefined,
): string => {
  const delays = results.flatMap(({ rerunDelaysMs = [] }) => rerunDelaysMs).map(seconds);
  const delayLabel = `From the producer's report in PuppetDB to each rerun, including the merge delay of ${seconds(mergeDelayMs)}`;
  const rows = [
    ...(delays.length > 0 ? [[delayLabel, delays.join(', ')]] : []),
    ...results.flatMap(({ stagingMs }) =>
      stagingMs === undefined
        ? []
        : [['Staging: the second application server waits for the first', seconds(stagingMs)]],
    ),
    ...(overhead === undefined ? [] : overheadRows(overhead)),
  ];
  return [
    ...(results.length > 0 ? [variantTable(results)] : []),
    ...(rows.length > 0 ? [markdownTable([['Reruns', 'Result'], ...rows])] : []),
    ...(includeCost === undefined ? [] : [includeText(includeCost)]),
  ].join('\n\n');
};
