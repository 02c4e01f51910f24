import { fc, test } from '@fast-check/vitest';
import { expect } from 'vitest';
import { KeySet } from '../../src/dashboard/server/facts/key-set.ts';

const keys = fc.constantFrom('a', 'a/result', 'a/result/result', 'b/result', 'result', 'aresult');
const histories = fc.array(fc.tuple(fc.constantFrom('add', 'delete'), keys));

test.prop([histories])('a set of keys has the same keys as a plain set', (changes) => {
  const [compact, plain] = [new KeySet(), new Set<string>()];
  for (const [change, key] of changes) for (const set of [compact, plain]) set[change](key);
  expect([...compact].toSorted()).toEqual([...plain].toSorted());
});
