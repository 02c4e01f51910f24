import process from 'node:process';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { collectGarbage } from '../../src/cli/collect-garbage.ts';
import { TouchedMemory } from '../../src/cli/touched-memory.ts';

const mebibyte = 1024 * 1024;
const memory = new TouchedMemory(new URL('../../dist/cli/touching-thread.js', import.meta.url));

afterEach(() => memory.rest());

describe('memory that a thread has touched', () => {
  test('is prepared while many pieces are needed, and each is given out once', async () => {
    const taken = new Set<SharedArrayBuffer>();
    for (let piece = 0; piece < 4; piece += 1) taken.add(memory.take(mebibyte));
    await vi.waitFor(() => expect(memory.prepared).toBe(8), 10_000);
    for (let piece = 0; piece < 20; piece += 1) {
      const next = memory.take(mebibyte);
      expect(next.byteLength).toBe(mebibyte);
      expect(new Uint8Array(next).every((byte) => byte === 0)).toBe(true);
      new Uint8Array(next).fill(1);
      taken.add(next);
    }
    expect(taken.size).toBe(24);
    await memory.rest();
    expect(memory.prepared).toBe(0);
  });

  test('is given back when nobody uses it any more, also while the thread goes on', async () => {
    const megabytes = (): number => process.memoryUsage().arrayBuffers / mebibyte;
    collectGarbage();
    const before = megabytes();
    for (let piece = 0; piece < 200; piece += 1) {
      memory.take(mebibyte);
      await vi.waitFor(() => expect(piece < 4 || memory.prepared > 0).toBe(true), 10_000);
    }
    await vi.waitFor(() => {
      // Otherwise the thread would end, and give everything back.
      memory.take(mebibyte);
      collectGarbage();
      expect(megabytes() - before).toBeLessThan(40);
    }, 3000);
  });

  test('is new if there can be no thread', async () => {
    const alone = new TouchedMemory(new URL('file:///nowhere/thread.js'));
    for (let piece = 0; piece < 50; piece += 1) {
      expect(alone.take(mebibyte).byteLength).toBe(mebibyte);
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
    expect(alone.prepared).toBe(0);
    await alone.rest();
  });

  test('is not prepared for a few pieces, or for other sizes', async () => {
    for (let piece = 0; piece < 3; piece += 1) memory.take(mebibyte);
    for (let piece = 0; piece < 20; piece += 1) expect(memory.take(5000).byteLength).toBe(5000);
    await new Promise((resolve) => setTimeout(resolve, 300));
    expect(memory.prepared).toBe(0);
  });
});
