import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { resultsOf, type FigureResult } from '../../bench/report.ts';
import { summaryRows, summaryWorkloads } from '../../bench/summary.ts';
import type { Measured } from '../../bench/workload.ts';
import { withProcessors } from '../../bench/workloads/settle.ts';
import { workloads } from '../../bench/workloads/index.ts';

const valueOf = (name: string, unit: string, writes: number): Measured[string] => {
  if (unit === '/s') return 1234.4;
  return name.endsWith('p99') ? Array<number>(writes).fill(16.2) : 2.64;
};

const resultsAfter = (writes: number): readonly FigureResult[] =>
  workloads
    .filter(({ name }) => summaryWorkloads.includes(name))
    .flatMap((workload) => {
      const round = Object.fromEntries(
        workload.figures.map(({ name, unit }) => [name, valueOf(name, unit, writes)]),
      );
      return resultsOf({ workload, systems: [{ system: 'futurestore', rounds: [round] }] });
    });
const results = resultsAfter(10_000);

test("a quick run ends with the rows of the README's table", () => {
  const [, table = ''] =
    /\| Futurestore \| etcd \|\n.*\n((?:\|.*\n)+)/.exec(readFileSync('README.md', 'utf8')) ?? [];
  const titles = [...table.matchAll(/^\| (.*?) \|/gm)].map(([, title]) => title);
  expect(summaryRows(results, []).flat()).toEqual(titles);
});

test('its workloads fill every row, and a missing figure is reported as such', () => {
  const rows = summaryRows(results, ['futurestore', 'etcd']);
  expect(new Set(rows.map(([, own]) => own))).toEqual(new Set(['1,234/s', '2.6 ms', '2.6, 16 ms']));
  expect(new Set(rows.map(([, , other]) => other))).toEqual(new Set(['not measured']));
});

test('a quick run keeps the median, and omits the p99 of its few writes', () => {
  expect(summaryRows(resultsAfter(600), ['futurestore'])).toContainEqual([
    'From a write to its waiter, at 200 a second: median, p99',
    '2.6 ms, no p99',
  ]);
});

test('a load hands on its samples, and computes no p99 of a single round', async () => {
  const result = { operations: 3, seconds: 1, latenciesMs: [1, 9, 2], generatorSeconds: 0 };
  expect(await withProcessors([], async () => result)).toMatchObject({
    'latency p50': 2,
    'latency p99': [1, 9, 2],
  });
});
