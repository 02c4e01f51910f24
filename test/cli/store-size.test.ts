import { expect, test, vi } from 'vitest';
import { defaultStoreBytes } from '../../src/cli/configuration/store-size.ts';

const mebibyte = 2 ** 20;

test.each([
  { memory: 256, store: 32 },
  { memory: 1024, store: 213 },
  { memory: 65_536, store: 4096 },
])('with $memory MiB of memory and a heap of 4 GiB, the store may have $store MiB', ({ memory, store }) => {
  expect(Math.floor(defaultStoreBytes(memory * mebibyte, 4096 * mebibyte) / mebibyte)).toBe(store);
});

test("a container's limit applies instead of the machine's memory", () => {
  const constrained = vi.spyOn(process, 'constrainedMemory').mockReturnValue(684 * mebibyte);
  expect(defaultStoreBytes()).toBe(100 * mebibyte);
  constrained.mockReturnValue(0);
  expect(defaultStoreBytes()).toBeGreaterThan(100 * mebibyte);
  constrained.mockRestore();
});
