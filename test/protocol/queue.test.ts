import { fc, test as property } from '@fast-check/vitest';
import { expect, test } from 'vitest';
import { Queue } from '../../src/lib/collections/index.ts';

property.prop([fc.array(fc.oneof(fc.nat(), fc.constant('shift'), fc.constant('clear')), { maxLength: 200 })])(
  'a queue is first in, first out',
  (steps) => {
    const queue = new Queue<number>();
    const model: number[] = [];
    for (const step of steps) {
      if (step === 'clear') {
        queue.clear();
        model.length = 0;
      } else if (step === 'shift') {
        expect(queue.peek()).toBe(model[0]);
        expect(queue.shift()).toBe(model.shift());
      } else if (typeof step === 'number') {
        queue.push(step);
        model.push(step);
      }
      expect(queue.length).toBe(model.length);
    }
  },
);

test('a long queue keeps its order when its array is cut', () => {
  const queue = new Queue<number>();
  for (let index = 0; index < 5_000; index += 1) queue.push(index);
  for (let index = 0; index < 5_000; index += 1) expect(queue.shift()).toBe(index);
  expect(queue.shift()).toBeUndefined();
});
