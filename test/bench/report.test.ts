import { describe, expect, test } from 'vitest';
import { figureRows, goalRows, resultsOf, type FigureResult } from '../../bench/report.ts';
import { roundsOf, secondsForP99, warmUpOf } from '../../bench/rounds.ts';
import { p99Text } from '../../bench/statistics.ts';
import { markdownTable, textTable } from '../../bench/tables.ts';
import type { FigureDescription, Measured } from '../../bench/workload.ts';
import { workloads } from '../../bench/workloads/index.ts';

const resultOf = (
  figure: Partial<FigureDescription>,
  systems: Readonly<Record<string, readonly Measured[string][]>>,
): FigureResult => {
  const described: FigureDescription = { name: 'it', unit: 'ms', better: 'less', headline: 'It', ...figure };
  const workload = { name: 'one', about: '', figures: [described], local: () => ({}) };
  const rounds = Object.entries(systems).map(([system, values]) => ({
    system,
    rounds: values.map((value) => ({ it: value })),
  }));
  const [result] = resultsOf({ workload, systems: rounds });
  if (result === undefined) throw new Error('each figure has a result');
  return result;
};

describe('a goal for the ratio to etcd', () => {
  test('is judged by the medians of the rounds', () => {
    const rounds = { futurestore: [10, 11, 90], etcd: [10, 10, 10] };
    expect(resultOf({ ratioGoal: 1.1 }, rounds)).toMatchObject({ ratio: 1.1, kept: true });
    expect(resultOf({ ratioGoal: 1 }, rounds)).toMatchObject({ ratio: 1.1, kept: false });
  });

  test('is not judged without etcd, and the worst round is still shown', () => {
    const result = resultOf({ ratioGoal: 0.5, everyRound: true }, { futurestore: [4, 40, 6] });
    expect(result.kept).toBeUndefined();
    expect(result.values).toEqual({ futurestore: { value: 40, isWorst: true } });
  });
});

describe('a p99', () => {
  const samples = (count: number, slow = 0): number[] =>
    Array.from({ length: count }, (_, index) => (index < slow ? 90 : 3));

  test('is that of the samples of all rounds together', () => {
    const rounds = {
      futurestore: [samples(3400, 40), samples(3400, 40), samples(3400)],
      etcd: [samples(3400, 120), samples(3400), samples(3400)],
    };
    expect(figureRows([resultOf({}, rounds)], ['futurestore', 'etcd'], false)).toEqual([
      ['it', 'ms', '3.00 (of 10,200)', '90.0 (of 10,200)', '× 0.03'],
    ]);
  });

  test('is omitted with fewer than 10,000 samples, and gets no ratio or verdict', () => {
    const rounds = { futurestore: [samples(5000), samples(4999)], etcd: [samples(5000), samples(5000)] };
    const result = resultOf({ ratioGoal: 1, limit: 5 }, rounds);
    expect(result.values).toEqual({ etcd: { value: 3, samples: 10_000 } });
    expect([result.ratio, result.kept]).toEqual([undefined, undefined]);
    expect(p99Text(samples(9999))).toBe('omitted (only 9999 samples)');
    expect(p99Text(samples(10_000, 100))).toBe('90.0 ms');
  });

  test('gets enough writes at a fixed rate, unless the run is a single quick round', () => {
    const seconds = (quick: boolean) => [1, 3, 5].map((rounds) => secondsForP99(200, { quick, rounds }));
    expect(seconds(false)).toEqual([50, 17, 10]);
    expect(seconds(true)).toEqual([0, 17, 10]);
  });
});

describe('the table of goals', () => {
  test('has a row for each headline, with both values, the ratio and the goal', () => {
    const rounds = { futurestore: [1500], etcd: [1000] };
    const results = [
      resultOf({ headline: 'Missed', ratioGoal: 1.1, unit: 'µs each' }, rounds),
      resultOf({ headline: 'Kept', ratioGoal: 1.5, better: 'more', unit: '/s' }, rounds),
      resultOf({ headline: 'Alone', limit: 3, unit: '%' }, { futurestore: [2.5] }),
      resultOf({ headline: 'No goal' }, rounds),
      resultOf({ headline: 'Failed', limit: 0.8, better: 'more', unit: '' }, {}),
    ];
    const { headline: _none, ...notThere } = resultOf({ limit: 1 }, rounds);
    expect(goalRows([...results, notThere])).toEqual([
      ['', 'Futurestore', 'etcd', 'ratio', 'goal'],
      ['Missed', '1,500 µs each', '1,000 µs each', '1.50', '≤ 1.1 ×, missed'],
      ['Kept', '1,500/s', '1,000/s', '1.50', '≥ 1.5 ×, kept'],
      ['Alone', '2.50 %', '–', '–', '≤ 3 %, kept'],
      ['No goal', '1,500 ms', '1,000 ms', '1.50', '–'],
      ['Failed', '–', '–', '–', '≥ 0.8, not measured'],
    ]);
  });

  test('is printed in columns, and as Markdown', () => {
    const rows = [
      ['', 'etcd', 'goal'],
      ['Reads', '12/s', '≥ 8 ×, kept'],
    ];
    expect(textTable(rows)).toBe('         etcd  goal\n  Reads  12/s  ≥ 8 ×, kept');
    expect(markdownTable(rows)).toBe(
      '| | etcd | goal |\n| --- | --- | --- |\n| Reads | 12/s | ≥ 8 ×, kept |',
    );
  });
});

test('only the same job has goals for its ratios, and the plain put stands beside it', () => {
  const figuresOf = (prefix: string) =>
    workloads.filter(({ name }) => name.startsWith(prefix)).flatMap(({ figures }) => figures);
  expect(figuresOf('same-job').filter(({ ratioGoal, headline }) => ratioGoal && headline)).toHaveLength(5);
  expect(figuresOf('').filter(({ ratioGoal }) => ratioGoal)).toHaveLength(5);
  expect(figuresOf('settle').filter(({ headline }) => headline)).not.toEqual([]);
});

test('goals and their verdicts appear only on request', () => {
  const results = [resultOf({ limit: 1 }, { futurestore: [2], etcd: [4] })];
  expect(figureRows(results, [], false)).toEqual([['it', 'ms', '× 0.50']]);
  expect(figureRows(results, [], true)).toEqual([['it', 'ms', '× 0.50, goal ≤ 1 ms, MISSED']]);
});

test('the warm-up ends with single requests, also in a quick run', () => {
  const connections = (quick: boolean) => warmUpOf('loads', quick).map(({ warming }) => warming?.connections);
  expect(connections(false)).toEqual([100, 1]);
  expect(connections(true)).toEqual([100, 1]);
  expect(warmUpOf('round', false)).toEqual([{}]);
  expect(warmUpOf(undefined, false)).toEqual([]);
});

describe('the number of rounds', () => {
  test('is that of the workload, or the one that the command gives', () => {
    expect(roundsOf({}, { quick: false })).toBe(3);
    expect(roundsOf({ rounds: 1 }, { quick: false })).toBe(1);
    expect(roundsOf({ rounds: 1 }, { quick: false, asked: 4 })).toBe(4);
  });

  test('is one in a quick run, unless the command gives it', () => {
    expect(roundsOf({}, { quick: true })).toBe(1);
    expect(roundsOf({}, { quick: true, asked: 2 })).toBe(2);
  });
});
