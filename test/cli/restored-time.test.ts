import { expect, test } from 'vitest';
import { preventRepeatedWork } from '../../src/cli/cluster/restore-cluster.ts';
import type { Future, Operation } from '../../src/protocol/index.ts';

test.each([
  [
    'back halts reruns and drops their records, even',
    3_600_000,
    ['delete reruns/nodes/web1', 'resolve reruns/paused'],
  ],
  ['forward changes nothing', -3_600_000, []],
])('a restore that sets cluster time %s with --keep-running', (_, timeAheadMs, expected) => {
  const stored = ['reruns/settings', 'reruns/nodes/web1', 'reruns/paused/db1'].map(
    (key) => ({ key, state: 'resolved', value: new TextEncoder().encode('{"mode":"on"}') }) as Future,
  );
  const written: string[] = [];
  const futures = {
    timeMs: 1,
    get: (wanted: string) => stored.find(({ key }) => key === wanted),
    list: (pattern: string) => (pattern.startsWith('reruns/') ? stored : []),
    write: ({ kind, key }: Operation) => void written.push(`${kind} ${key}`),
  };
  preventRepeatedWork(futures, { keepRunning: true }, { timeAheadMs });
  expect(written).toEqual(expected);
});
