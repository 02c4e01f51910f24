import { expect, test } from 'vitest';
import { nameOfCase, type Case } from '../modes.ts';
import { isFound, tryAsVerify } from './as-verify.ts';
import type { Mutation } from './mutation.ts';

const mutation: Mutation = {
  name: '',
  rule: '',
  file: 'store/raft/log.ts',
  find: '',
  replace: '',
  likelySeed: 9,
  needs: ['snapshot-races'],
};
const slice: Case[] = [...[8, 9].map((seed) => ({ seed, mode: {} })), { seed: 5, mode: { liveness: true } }];

test.each([
  ['--seed 9', ['--seed 9']],
  ['test/store/raft/', ['--seed 9', 'test/store/raft/']],
  ['nothing', ['--seed 9', 'test/store/raft/', '--seed 8']],
])('a mutation that %s finds is tried with %j', async (finder, expected) => {
  const tried: string[] = [];
  const finds = (name: string): boolean => tried.push(name) > 0 && name === finder;
  const verdict = await tryAsVerify(
    mutation,
    slice,
    {
      try: async (_mutation, seeds, mode) => {
        const seed = seeds.find((one) => finds(nameOfCase({ seed: one, mode: mode ?? {} })));
        return {
          seeds: seeds.length,
          unsound: [],
          ...(seed !== undefined && { failure: { seed, check: '', problem: '' } }),
        };
      },
    },
    () => ({ catcherOf: async (_mutation, directory) => (finds(directory) ? directory : undefined) }),
  );
  expect(tried).toEqual(expected);
  expect(isFound(verdict)).toBe(finder !== 'nothing');
});
