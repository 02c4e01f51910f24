import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { expect, test } from 'vitest';
import { endTree, processId } from '../../src/relay/orders/processes.ts';

test('a tree ends with what its processes start when they are asked to end', async () => {
  // The root ends at once, so the new process does not descend from it.
  const stubborn = "trap 'sleep 60 & echo $!' TERM; echo ready; for n in $(seq 600); do sleep 0.1; done";
  const root = spawn('sh', ['-c', 'sh -c "$0" & wait', stubborn], { stdio: ['ignore', 'pipe', 'ignore'] });
  const lines = createInterface(root.stdout);
  await once(lines, 'line');
  const started = once(lines, 'line') as Promise<[string]>;
  await endTree(root.pid ?? NaN, 3000);
  const [late] = await started;
  expect(processId(Number(late))).toBeUndefined();
});
