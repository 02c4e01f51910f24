/** `test/processes/patch-with-apt.test.ts` cancels a real dpkg. */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, mkdtempSync, openSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { betweenTransactions } from '../../src/relay/orders/package-transactions.ts';
import { killSession } from '../../src/relay/orders/processes.ts';
import { hasProcFor } from '../support/requirements.ts';

const hasProc = hasProcFor('package transactions');

let directory: string;
let child: ChildProcess;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'futurestore-transaction-'));
  mkdirSync(join(directory, 'dpkg'));
});
afterEach(() => {
  child.kill();
  rmSync(directory, { recursive: true });
});

/** Starts a process that has the file open, and exits with 0 when its input ends. */
const holder = (file: string): number => {
  const open = openSync(join(directory, file), 'w');
  child = spawn('cat', { stdio: ['pipe', open, 'ignore'], detached: true });
  closeSync(open);
  return child.pid ?? 0;
};

const steps = async (
  pid: number,
  whileWaiting: () => void,
  waitMsMax?: number,
): Promise<readonly string[]> => {
  const seen: string[] = [];
  const onWait = async (): Promise<void> => {
    seen.push('waits');
    whileWaiting();
  };
  await betweenTransactions(() => [pid], { onWait, stop: async () => void seen.push('stops') }, waitMsMax);
  return seen;
};

test.skipIf(!hasProc).each([
  ['dpkg/lock', ['waits', 'stops']],
  ['.rpm.lock', ['waits', 'stops']],
  ['futurestore-uninterruptible', ['waits', 'stops']],
  ['lock', ['stops']],
])('for a process that has %s open, the relay: %j', async (file, expected) => {
  expect(await steps(holder(file), () => child.stdin?.end())).toEqual(expected);
});

test.skipIf(!hasProc)('a transaction that is stuck is stopped in the end', async () => {
  expect((await steps(holder('.rpm.lock'), () => undefined, 50)).at(-1)).toBe('stops');
  expect(child.exitCode).toBeNull();
});

test.skipIf(!hasProc)(
  'a transaction survives the death of the process that carries out its order',
  async () => {
    killSession(holder('dpkg/lock'), () => true);
    child.stdin?.end();
    expect(await once(child, 'exit')).toEqual([0, null]);
  },
);
