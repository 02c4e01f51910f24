import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { resultsOf, type FigureResult } from '../../bench/report.ts';
import { summaryRows, summaryWorkloads } from '../../bench/summary.ts';
import { workloads } from '../../bench/workloads/index.ts';

const valueOf = (name: string, unit: string): number => {
  if (unit === '/s') return 1234.4;
  return name.endsWith('p99') ? 16.2 : 2.64;
};

const results: readonly FigureResult[] = workloads
  .filter(({ name }) => summaryWorkloads.includes(name))
  .flatMap((workload) => {
    const round = Object.fromEntries(workload.figures.map(({ name, unit }) => [name, valueOf(name, unit)]));
    return resultsOf({ workload, systems: [{ system: 'futurestore', rounds: [round] }] });
  });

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
