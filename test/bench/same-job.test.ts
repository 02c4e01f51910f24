import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { SameJob, type AgentConnection } from '../../bench/load/same-job.ts';
import { planAgents } from '../agents/plan.ts';
import { sleep } from '../support/process-cluster.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** A write takes 10 ms. */
const playedJob = (toldAfterMs = 30): { readonly job: SameJob; readonly keys: string[] } => {
  const keys: string[] = [];
  const waiters = new Map<string, (key: string) => void>();
  const agents = planAgents(0, 4).map((plan) => {
    const connection: AgentConnection = {
      create: async (key) => {
        if (keys.includes(key) || !key.startsWith(`nodes/${plan.name}/out/`))
          throw new Error(`refused ${key}`);
        keys.push(key);
        setTimeout(() => waiters.get(key)?.(key), toldAfterMs);
        await sleep(10);
      },
      watch: async (watched, told) => watched.map((key) => waiters.set(key, told)),
      close: () => {},
    };
    return { plan, writer: connection, waiter: connection };
  });
  return { job: new SameJob(agents), keys };
};

const finished = async <T>(load: Promise<T>): Promise<T> =>
  (await Promise.all([load, vi.runAllTimersAsync()]))[0];

test('single writes come from all agents in turn', async () => {
  const { job, keys } = playedJob();
  const result = await finished(job.closedLoop({ connections: 1, outstanding: 1, seconds: 1 }));
  expect(result).toMatchObject({ operations: 100, seconds: 1 });
  expect(keys.filter((key) => key.includes('agent3'))).toHaveLength(25);
});

test('each load has its own shape and new keys, and an await lasts until the waiter has the value', async () => {
  const { job } = playedJob();
  expect((await finished(job.closedLoop({ connections: 4, outstanding: 2, seconds: 0.1 }))).operations).toBe(
    80,
  );
  expect((await finished(job.fixedRate(200, 1))).latenciesMs).toEqual(Array(200).fill(10));
  expect((await finished(job.awaited(200, 1))).latenciesMs).toEqual(Array(200).fill(30));
});

test('a waiter that is not served fails the load', async () => {
  await expect(finished(playedJob(600_000).job.awaited(10, 1))).rejects.toThrow('not all agents were served');
});
