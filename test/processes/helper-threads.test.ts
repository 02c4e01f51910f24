import { readdirSync } from 'node:fs';
import { getPriority } from 'node:os';
import { afterAll, expect, test } from 'vitest';
import { ProcessCluster } from '../support/process-cluster.ts';

const cluster = await ProcessCluster.start({ servers: 1 });
afterAll(() => cluster.close());

// A full collection waits for V8's helper threads. With a low priority, they stall a server on a busy machine and cause elections.
test('all threads of a server have the same priority', async () => {
  await cluster.someLeader();
  const main = cluster.processId(1);
  const priorities = readdirSync(`/proc/${main}/task`).map((id) => getPriority(Number(id)));
  expect(new Set(priorities)).toEqual(new Set([getPriority()]));
});
