import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { benchmarks } from '../../bench/benchmarks.ts';
import { columnsOf } from '../../bench/columns.ts';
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

test('no benchmark computes a p99 past the check of its number of samples', () => {
  const computing = readdirSync('bench', { recursive: true, encoding: 'utf8' }).filter(
    (file) => file.endsWith('.ts') && /\b0\.99\d*\)/.test(readFileSync(`bench/${file}`, 'utf8')),
  );
  expect(computing).toEqual(['statistics.ts']);
});

test('another build that does not run is refused, and not left out of the comparison', () => {
  const wanted = { mainNode: process.execPath, build: 'docs', parts: false, others: 'none' } as const;
  expect(() => columnsOf(wanted)).toThrow(
    /^--build: .* does not run\. Run npm install and npm run build in docs$/,
  );
});
