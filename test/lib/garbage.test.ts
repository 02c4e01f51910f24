import { spawnSync } from 'node:child_process';
import process from 'node:process';
import { expect, test } from 'vitest';
import type * as garbage from '../../src/lib/garbage/index.ts';
import { importShipped, shippedImport } from '../support/shipped.ts';

const { countStreamedBytes, onBulkStreaming } = await importShipped<typeof garbage>(
  'countStreamedBytes',
  'onBulkStreaming',
);

const mebibyte = 1024 * 1024;

test('the buffers of a transfer are freed long before V8 would collect them', () => {
  const sizes = Array.from({ length: 128 }, () => {
    countStreamedBytes(Buffer.allocUnsafe(mebibyte).length);
    return process.memoryUsage().arrayBuffers / mebibyte;
  });
  // The first sizes include the garbage of earlier tests.
  const growths = sizes.map((size, at) => size - Math.min(...sizes.slice(0, at + 1)));
  expect(Math.max(...growths)).toBeLessThan(16);
});

test('a few records of output do not count as bulk streaming', () => {
  let calls = 0;
  countStreamedBytes(100 * mebibyte);
  onBulkStreaming(() => (calls += 1));
  countStreamedBytes(mebibyte);
  expect(calls).toBe(0);
  countStreamedBytes(2 * mebibyte);
  expect(calls).toBe(1);
});

/** In a process of its own, with these flags. */
const callsUntilOptimised = (...purposes: Parameters<typeof garbage.setV8Flags>[0][]): number => {
  const script = `${shippedImport('setV8Flags')}
    ${JSON.stringify(purposes)}.forEach(setV8Flags);
    const hot = new Function('point', 'return point.x * point.x + point.y * point.y');
    const isOptimised = () => %ActiveTierIsTurbofan(hot);
    const count = () => { let calls = 0; while (!isOptimised()) hot({ x: (calls += 1) % 9, y: 2 }); return calls; };
    %NeverOptimizeFunction(count);
    console.log(count());`;
  const options = ['--allow-natives-syntax', '--no-concurrent-recompilation', '--input-type=module'];
  const { stdout, stderr } = spawnSync(process.execPath, [...options, '--eval', script], {
    encoding: 'utf8',
  });
  // V8 only prints a complaint about a flag that it does not know.
  expect(stderr).toBe('');
  return Number.parseInt(stdout, 10);
};

test("this Node.js knows a server's flags, and optimises after less than half the calls with them", () => {
  const early = callsUntilOptimised('serverNoIdleCollections', 'serverEarlyOptimisation');
  expect(early).toBeLessThan(callsUntilOptimised() / 2);
});
