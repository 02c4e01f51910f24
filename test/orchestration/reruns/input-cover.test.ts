import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { inputCoverOf } from '../../../src/orchestration/reruns/index.ts';
import { matches, parsePattern } from '../../../src/protocol/scopes/index.ts';
import { names } from './support/sites.ts';

test('many inputs are covered by one pattern for all nodes, or for each folder', () => {
  const ports = names('web', 300).map((node) => `nodes/${node}/out/port`);
  expect([...inputCoverOf([...ports, 'shared/a']).patterns]).toEqual(['nodes/*/out/port', 'shared/a']);
  const values = names('value', 300).map((name) => `shared/app/${name}`);
  expect([...inputCoverOf([...values, 'shared/a']).patterns]).toEqual(['shared/app/**', 'shared/a']);
});

test('the patterns are few, and match every key that an input matches', async () => {
  const segment = fc.oneof(fc.constantFrom('nodes', 'out', '*'), fc.nat(400).map(String));
  const input = fc
    .tuple(fc.array(segment, { minLength: 1, maxLength: 6 }), fc.constantFrom('', '', '/**'))
    .map(([segments, tail]) => segments.join('/') + tail);
  await fc.assert(
    fc.property(fc.array(input, { maxLength: 600, size: 'max' }), (inputs) => {
      const patterns = [...inputCoverOf(inputs).patterns].map((text) => parsePattern(text));
      expect(patterns.length).toBeLessThanOrEqual(200);
      expect(patterns.filter(({ ok }) => !ok)).toEqual([]);
      const keys = inputs.map((text) => text.replace('**', 'a/b').replaceAll('*', 'c'));
      expect(keys.filter((key) => !patterns.some((one) => one.ok && matches(one.pattern, key)))).toEqual([]);
    }),
    { numRuns: 20 },
  );
});
