import { expect, test } from 'vitest';
import { drawRelaysPlan, run } from '../index.ts';
import { Random } from '../random.ts';
import { drawCompiledPlan } from './plan-texts.ts';

const seeds = Array.from({ length: 60 }, (_, at) => at + 1);

test('real relays carry out plans under faults and across a restore, and a seed gives the same run each time', async () => {
  const plan = seeds
    .map((seed) => drawRelaysPlan(seed))
    .find(({ fleet, durationMs }) => {
      const isShort = durationMs + (fleet?.aloneMs ?? 0) < 40_000;
      return isShort && fleet?.restore !== undefined && fleet.isWatched && fleet.faults.length > 3;
    });
  if (plan === undefined) throw new Error('no seed has a restore');
  const traces: [string[], string[]] = [[], []];
  for (const lines of traces) {
    const { failure, statistics } = await run(plan, { sink: (line) => void lines.push(line) });
    expect(failure).toBeUndefined();
    expect(statistics.faults['restore from a snapshot']).toBe(1);
    for (const done of ['run of a plan', 'work on a node', 'part of output streamed', 'promise kept'])
      expect(statistics.operations[done], done).toBeGreaterThan(0);
  }
  expect(traces[0].join('\n') === traces[1].join('\n')).toBe(true);
}, 300_000);

test('the drawn plans compile, and use every keyword', () => {
  const kinds = ['agent', 'restart', 'reboot', 'command'] as const;
  const nodeRecord = { version: '1', takes: kinds, knows: kinds, variables: {}, start: '1' };
  const nodes = ['a', 'b', 'c'].map((name) => ({ name, nodeRecord }));
  const random = new Random(1, 'plans');
  const steps = Array.from({ length: 200 }, () => drawCompiledPlan(random, nodes, false).steps).flat();
  const isSet = (value: unknown): boolean => (Array.isArray(value) ? value.length > 0 : value !== false);
  const used = steps.flatMap((step) =>
    Object.entries(step).flatMap(([name, value]) => (isSet(value) ? [name] : [])),
  );
  const keywords =
    'require after when only waitForAll repeatOnResume turn concurrency reboot check maxFailures noop catchErrors';
  expect([...new Set(used)]).toEqual(expect.arrayContaining(keywords.split(' ')));
  expect(new Set(steps.map(({ work }) => work.kind))).toEqual(new Set([...kinds, 'approve']));
  expect(steps.some(({ name }) => name.includes('.'))).toBe(true);
});
