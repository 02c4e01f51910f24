import { execFileSync } from 'node:child_process';
import { setImmediate } from 'node:timers/promises';
import { GCProfiler } from 'node:v8';
import { expect, test, vi } from 'vitest';
import * as serverMemory from '../../src/cli/daemons/server-memory.ts';
import { allocateLongLived, takeMemoryFrom } from '../../src/protocol/index.ts';
import { importShipped, shippedImport } from '../support/shipped.ts';

const { collectGarbageOfLoading } = await importShipped<typeof serverMemory>('collectGarbageOfLoading');

test('the garbage of a start is collected at once, unless there was little to load', async () => {
  const garbage = new WeakRef({});
  // An object that a WeakRef was made for stays until the next turn.
  await setImmediate();
  collectGarbageOfLoading(1_000_000);
  expect(garbage.deref()).toBeUndefined();
  const collections = new GCProfiler();
  collections.start();
  collectGarbageOfLoading(100);
  expect(collections.stop().statistics.map(({ gcType }) => gcType)).not.toContain('MarkSweepCompact');
});

test('small buffers come from blocks that malloc does not map to fresh pages', () => {
  const before = Buffer.poolSize;
  Buffer.poolSize = 64 * 1024;
  try {
    serverMemory.useSmallBufferPool();
    const blocks = Array.from({ length: 100 }, () => Buffer.allocUnsafe(1024).buffer);
    const threshold = Number(serverMemory.serverMemoryVariables['MALLOC_MMAP_THRESHOLD_']);
    expect(blocks.at(-1)?.byteLength).toBeLessThan(threshold);
  } finally {
    Buffer.poolSize = before;
  }
});

test("the main thread's young generation is limited, and other threads keep their own limits", () => {
  const limit = "process.getBuiltinModule('v8').getHeapStatistics().heap_size_limit / 2 ** 20";
  const script = `${shippedImport('respectThreadLimits')}
    import { Worker } from 'node:worker_threads';
    respectThreadLimits();
    console.log(${limit});
    const resourceLimits = { maxYoungGenerationSizeMb: 12 };
    new Worker("console.log(${limit})", { eval: true, execArgv: [], resourceLimits });`;
  const args = ['--max-old-space-size=100', '--input-type=module', '--eval', script];
  const env = { ...process.env, ...serverMemory.serverMemoryVariables };
  // V8 counts three semi-spaces towards the limit.
  expect(execFileSync(process.execPath, args, { env, encoding: 'utf8' })).toBe('124\n112\n');
});

test('a process that cannot measure its memory continues', () => {
  vi.useFakeTimers();
  const measure = vi.spyOn(process, 'memoryUsage').mockImplementation(() => {
    throw Object.assign(new Error('too many open files'), { code: 'EMFILE' });
  });
  try {
    serverMemory.storeValuesInSharedBuffers();
    vi.advanceTimersByTime(2_000);
    expect(measure, 'without new values there is nothing to measure').not.toHaveBeenCalled();
    allocateLongLived(32 * 1024 * 1024);
    vi.advanceTimersByTime(2_000);
    expect(measure).toHaveBeenCalled();
  } finally {
    takeMemoryFrom((bytes) => new ArrayBuffer(bytes));
    vi.useRealTimers();
  }
});
