import { afterEach, expect, test, vi } from 'vitest';
import { addRerunMetrics } from '../../src/cli/daemons/rerun-metrics.ts';

afterEach(() => vi.useRealTimers());

test('the metrics follow the last summary, age with the time, and disappear with it', () => {
  vi.useFakeTimers({ toFake: ['performance'] });
  const gauges = new Map<string, () => unknown>();
  const report = addRerunMetrics({ addGauge: ({ name, read }) => void gauges.set(name, read) });
  const scrape = (): object => Object.fromEntries([...gauges].map(([name, read]) => [name, read()]));
  report({
    atMs: 50_000,
    counts: [
      { status: 'current', code: 'current', count: 7 },
      { status: 'held', code: 'plan', count: 2 },
      { status: 'held', code: 'offline', count: 1 },
    ],
    oldestOutdatedSinceMs: 20_000,
    isPuppetDbUp: false,
    isPermitted: true,
  });
  vi.advanceTimersByTime(5000);
  expect(scrape()).toEqual({
    rerun_nodes: new Map(Object.entries({ current: 7, waiting: 0, running: 0, held: 3 })),
    rerun_held_nodes: new Map(Object.entries({ plan: 2, offline: 1 })),
    rerun_outdated_seconds: 35,
    rerun_puppetdb_up: 0,
    rerun_permitted: 1,
  });
  report(undefined);
  expect(scrape()).toEqual({});
});
