import { spawnSync } from 'node:child_process';
import process from 'node:process';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { TransientMap } from '../../src/lib/collections/index.ts';
import { shortOrLong } from '../support/length.ts';
import { shippedImport } from '../support/shipped.ts';

const key = fc.integer({ min: 0, max: 40 });
const step = fc.oneof(
  { weight: 4, arbitrary: fc.record({ do: fc.constant('set' as const), key }) },
  { weight: 4, arbitrary: fc.record({ do: fc.constant('delete' as const), key }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('clear' as const), key }) },
);

test('has what a normal map has, in the same order', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 300, size: 'max' }), (steps) => {
      const map = new TransientMap<number, number>();
      const model = new Map<number, number>();
      for (const [value, { do: what, key: of }] of steps.entries()) {
        if (what === 'set') {
          map.set(of, value);
          model.set(of, value);
        } else if (what === 'delete') expect(map.delete(of)).toBe(model.delete(of));
        else {
          map.clear();
          model.clear();
        }
        expect(map.size).toBe(model.size);
        expect(map.get(of)).toBe(model.get(of));
        expect(map.has(of)).toBe(model.has(of));
      }
      expect([...map]).toEqual([...model]);
      expect([...map.keys()]).toEqual([...model.keys()]);
      expect([...map.values()]).toEqual([...model.values()]);
    }),
    { seed: 1, numRuns: shortOrLong(50, 2000) },
  );
});

test('entries may be deleted during an iteration, and are not seen then', () => {
  const map = new TransientMap<number, string>();
  for (const number of [1, 2, 3]) map.set(number, '');
  const seen: number[] = [];
  for (const [number] of map) {
    seen.push(number);
    map.delete(2);
  }
  expect(seen).toEqual([1, 3]);
});

/** Prints how many full collections there are while two million entries come and go, after a few have lived long. */
const program = `
  import { PerformanceObserver, constants } from 'node:perf_hooks';
  ${shippedImport('TransientMap')}
  let full = 0;
  new PerformanceObserver((list) => {
    for (const { detail } of list.getEntries()) if (detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR) full += 1;
  }).observe({ entryTypes: ['gc'] });
  const map = new TransientMap();
  for (let number = -50; number < 0; number += 1) map.set(number, {});
  gc({ type: 'minor' });
  gc({ type: 'minor' });
  for (let number = 0; number < 2_000_000; number += 1) {
    map.set(number, { number, more: [number, number, number] });
    map.delete(number - 50);
  }
  await new Promise((resolve) => setTimeout(resolve, 50));
  console.log(full);`;

// With a normal Map there are seven.
test('entries that are gone do not make V8 collect its old generation', () => {
  const args = ['--expose-gc', '--input-type=module', '--eval', program];
  const { stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' });
  expect(stderr).toBe('');
  expect(stdout).toBe('0\n');
});
