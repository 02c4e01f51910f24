import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { openLevel } from '../../src/relay/state-database.ts';
import { StateDirectory } from '../../src/relay/state-directory.ts';

test('writes after the relay has stopped are ignored, and corrupt nothing', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-relay-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const fatal: unknown[] = [];
  const open = (): Promise<StateDirectory> => StateDirectory.open(directory, (error) => fatal.push(error));
  const state = await open();
  state.put('early', 1);
  const closed = state.close();
  state.put('meanwhile', 2);
  await closed;
  state.put('late', 3);
  await expect(state.synced()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  const next = await open();
  expect([await next.read('early'), await next.read('meanwhile'), await next.read('late')]).toEqual([
    1,
    2,
    undefined,
  ]);
  await next.close();
  expect(fatal).toEqual([]);
});

test('a sync without new changes reaches LevelDB if earlier writes are not synced', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-relay-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const database = await openLevel(directory);
  onTestFinished(() => database.close());
  const log = join(directory, readdirSync(directory).find((name) => name.endsWith('.log')) ?? '');
  const bytesOfSync = async (): Promise<number> => {
    const before = statSync(log).size;
    await database.write(new Map(), { sync: true });
    return statSync(log).size - before;
  };
  await database.write(new Map([['order', '1']]), { sync: false });
  expect(await bytesOfSync()).toBeGreaterThan(0);
  expect(await bytesOfSync()).toBe(0);
});
