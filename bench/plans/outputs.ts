/** A command on many simulated nodes, as somebody types it. Each prints lines of its own, so that none are folded. */
import { spawn } from 'node:child_process';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../src/client/index.ts';
import { orderResultKey, parsePlanOrOrderKey } from '../../src/protocol/keys/index.ts';
import { writeOrderResult } from '../../src/orchestration/plans/records/index.ts';
import { command } from '../../test/support/process-cluster.ts';
import { registerNodes } from './register-nodes.ts';

const linesEach = 10;

const outputOf = (node: string): string =>
  Array.from({ length: linesEach }, (_, line) => `${node} says line ${line + 1} of ${linesEach}\n`).join('');

/** Gives how long after the end of the last node everything is there, in milliseconds. */
export const measureOutputs = async (
  client: Client,
  profile: string,
  nodes: readonly string[],
  workMs: number,
): Promise<number> => {
  await registerNodes(client, nodes);
  let lastMs = 0;
  const carryOut = async (key: string): Promise<void> => {
    await sleep(Math.random() * workMs);
    const text = outputOf(key.split('/')[1] ?? '');
    const result = {
      outcome: 'changed',
      runs: [],
      output: { text, bytes: text.length },
      exitCode: 0,
    } as const;
    await client.resolve(orderResultKey(key), writeOrderResult(result));
    lastMs = performance.now();
  };
  const stopped = new AbortController();
  const working = (async () => {
    for await (const event of client.subscribe('nodes/*/orders/*/*', { from: 'new', signal: stopped.signal }))
      if (event.kind === 'future' && parsePlanOrOrderKey(event.key)?.kind === 'order')
        void carryOut(event.key);
  })().catch((error: unknown) => {
    if (!stopped.signal.aborted) throw error;
  });
  const line = ['command', 'run', 'uptime', '--nodes', '*', '--profile', profile];
  const child = spawn(process.execPath, [command, ...line], { stdio: ['ignore', 'pipe', 'inherit'] });
  let lines = 0;
  let shownMs = 0;
  child.stdout.on('data', (data: Buffer) => {
    lines += data.toString().split('\n').length - 1;
    shownMs = performance.now();
  });
  await new Promise((resolve) => child.once('close', resolve));
  stopped.abort();
  await working;
  if (lines < nodes.length * linesEach) throw new Error(`only ${lines} lines were shown`);
  return shownMs - lastMs;
};
