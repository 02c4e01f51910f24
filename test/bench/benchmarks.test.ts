import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { benchmarks } from '../../bench/benchmarks.ts';
import { workloads } from '../../bench/workloads/index.ts';

test('no benchmark hides a workload or another benchmark of the same name', () => {
  const names = [...benchmarks, ...workloads].map(({ name }) => name);
  expect(names.filter((name, at) => names.indexOf(name) !== at)).toEqual([]);
});

test('each alias in package.json names a benchmark', () => {
  const manifest = readFileSync(new URL('../../package.json', import.meta.url), 'utf8');
  const { scripts } = JSON.parse(manifest) as { readonly scripts: Record<string, string> };
  const aliases = Object.entries(scripts).filter(([name]) => /^(overload|agents)$/.test(name));
  const commands = new Set(benchmarks.map(({ name }) => `${scripts['bench']} ${name}`));
  expect(aliases).toHaveLength(2);
  expect(aliases.filter(([, command]) => !commands.has(command))).toEqual([]);
});
