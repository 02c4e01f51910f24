import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { nameOfCase, planOf, type Case } from '../modes.ts';
import type { Mutation } from '../mutations/mutation.ts';
import { Counts, Totals } from '../statistics.ts';
import { rareBranches, reachProblem, type Branch } from './branches.ts';
import { readSlice, writeSlice } from './cases.ts';
import { casesForMutations, findSlice } from './find.ts';

const countsWith = (names: readonly string[]): Counts => {
  const counts = new Counts();
  for (const name of names) counts.add(name);
  return counts;
};

test('a count of zero fails the slice, with the branch and the command that finds new seeds', () => {
  const names = rareBranches.map(({ name }) => name);
  expect(new Totals().verdict([], reachProblem(countsWith(names), false)).ok).toBe(true);
  const counts = countsWith(names.filter((name) => name !== 'snapshot installed'));
  const { ok, text } = new Totals().verdict([], reachProblem(counts, false));
  expect(ok).toBe(false);
  expect(text).toMatch(/"snapshot installed" .* npm run simulate -- --find-slice/);
});

test('the search adds only seeds that reach a missing branch, and gives up on one that none reaches', async () => {
  const branches = ['common', 'rare', 'gone'].map((name): Branch => ({ name, kind: 'liveness', needs: [] }));
  const runs: string[] = [];
  const { cases, counts } = await findSlice([{ seed: 9, mode: {} }], branches, async (one) => {
    runs.push(nameOfCase(one));
    return countsWith(one.seed >= 4 && one.mode.liveness === true ? ['common', 'rare'] : ['common']);
  });
  expect(cases.map(nameOfCase)).toEqual(['--seed 9', '--liveness --seed 4']);
  expect(counts.toObject()).toEqual({ common: 2, rare: 1 });
  expect(new Set(runs).size).toBe(runs.length);
});

test('mutations bring their likely seeds, and share scenarios with what they need', () => {
  const bug: Mutation = { name: '', rule: '', file: '', find: '', replace: '' };
  const needing: Mutation = { ...bug, needs: ['slow-apply'] };
  const cases = casesForMutations([bug, needing, needing, { ...bug, liveness: true, likelySeed: 77 }]);
  expect(cases).toHaveLength(2);
  expect(cases.map(nameOfCase)).toContain('--liveness --seed 77');
  expect(cases.map(({ seed, mode }) => planOf(seed, mode).theme)).toContain('slow-apply');
});

test('the file keeps the mode of each seed, and a line that is not understood is an error', () => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-slice-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'seeds.txt');
  const cases: Case[] = [
    { seed: 3, mode: { relays: true } },
    { seed: 3, mode: {} },
    { seed: 10, mode: {} },
  ];
  writeSlice(cases, file);
  expect(readSlice(file)).toEqual(cases);
  writeFileSync(file, 'default 1-5\n');
  expect(() => readSlice(file)).toThrow('"default 1-5" must be');
});
