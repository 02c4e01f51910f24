import { createHash } from 'node:crypto';
import { expect, test } from 'vitest';
import { Updates } from '../../src/relay/orders/updates.ts';

const prepared = async (timeoutMs: number, isCancelled: boolean): Promise<string> => {
  const value = Buffer.from('the new version');
  const digest = createHash('sha256').update(value).digest('hex');
  let isWanted = true;
  const versions = {
    running: undefined,
    trialMs: 0,
    install: () => Promise.resolve(void (isWanted = !isCancelled)),
    choose: () => undefined,
    keep: () => undefined,
  };
  const client = { get: () => Promise.resolve({ value }) };
  const updates = new Updates({ uplink: { client }, versions, version: '1.0.0' });
  const limits = { stopping: new AbortController().signal, timeoutMs, isWanted: () => isWanted };
  const ended = await updates.prepare({ version: '2.0.0', digest, parts: 1 }, false, limits);
  return ended?.outcome ?? 'ready to restart';
};

test('an update that was cancelled during the installation ends without a restart', async () => {
  expect(await prepared(60_000, true)).toBe('cancelled');
});

test('an update may take longer than the longest timer', async () => {
  expect(await prepared(2 ** 33, false)).toBe('ready to restart');
});
