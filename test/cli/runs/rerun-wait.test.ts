/** What `reruns wait` prints. The test plays the servers, and reports each stage after the command has had time to show the last one. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { CommandClient } from '../../../src/cli/index.ts';
import { orchestratorName } from '../../../src/protocol/events/index.ts';
import { rerunWaitWrite, type RerunWait } from '../../../src/orchestration/plans/engine/index.ts';
import { questionKey } from '../../../src/protocol/keys/index.ts';
import { nowMs, runCommand, type Outcome } from '../support/command.ts';
import { FakeCluster, nodeRecordOf } from './support.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] }));
afterEach(() => void vi.useRealTimers());

type Stage = Pick<RerunWait, 'detail' | 'outcome'>;

const waitThrough = (stages: readonly Stage[], isTTY = false, ...options: string[]): Promise<Outcome> => {
  const cluster = new FakeCluster({ db1: nodeRecordOf() });
  const subscribe: CommandClient['subscribe'] = async function* (patterns, subscribeOptions) {
    const events = cluster.client.subscribe?.(patterns, subscribeOptions) ?? [];
    for await (const event of events) {
      yield event;
      if (event.kind !== 'caught_up' || !patterns.some((pattern) => pattern.startsWith('plans/'))) continue;
      const run = cluster.matching('plans/*/runs/*')[0]?.key.split('/')[3] ?? '';
      const key = questionKey('reruns-wait', run, 'reruns-wait');
      for (const stage of stages) {
        vi.advanceTimersByTime(100);
        const before = new Map(cluster.futures);
        const write = rerunWaitWrite(key, undefined, { runGeneration: 1, startedAtMs: nowMs, ...stage });
        if (write.kind === 'resolve') cluster.resolve(key, write.value, { producer: orchestratorName });
        cluster.go();
        for (const future of cluster.futures.values())
          if (future !== before.get(future.key)) {
            yield { kind: 'future', key: future.key, revision: future.revision, future };
            vi.advanceTimersByTime(100);
          }
      }
    }
  };
  return runCommand(['reruns', 'wait', '--from', 'db1', ...options], {
    client: { ...cluster.client, subscribe },
    isTTY,
  });
};

const success: readonly Stage[] = [
  { detail: 'waiting for the servers to check the reruns' },
  { detail: 'comparing the inputs of the consumers' },
  { detail: 'waiting for web1, web2: Puppet is running on web1' },
  { detail: 'waiting for web2: Puppet is running on web2' },
  { detail: 'the present state of db1 has reached web1, web2', outcome: 'ok' },
];

const printed = `waiting for web1, web2: Puppet is running on web1
waiting for web2: Puppet is running on web2
the present state of db1 has reached web1, web2 after 0s
`;

test('prints what it waits for, and then which nodes have the change', async () => {
  expect(await waitThrough(success)).toMatchObject({ code: 0, stdout: printed, stderr: '' });
});

test('leaves the same lines on a terminal', async () => {
  const { stdout } = await waitThrough(success, true);
  expect(stdout).toContain('waited 0s so far');
  const erased = /<\[\?7l[^<]*<\[\?7h<\[\d+A\r<\[J/g;
  expect(stdout.replaceAll('\u001b', '<').replace(erased, '')).toBe(printed);
});

test('gives the reason for a failure once', async () => {
  const { code, stdout } = await waitThrough([
    { detail: 'web1 is held (paused): by ann', outcome: 'failed' },
  ]);
  expect(code).toBe(3);
  expect(stdout).toMatch(
    /^the wait for all consumers to catch up with db1 \(run \S+\) failed: web1 is held \(paused\): by ann\n$/,
  );
});

test('--json prints only the run', async () => {
  expect(JSON.parse((await waitThrough(success, false, '--json')).stdout)).toMatchObject({
    plan: 'reruns-wait',
    outcome: 'ok',
    steps: [{ name: 'reruns-wait', status: 'unchanged' }],
  });
});
