import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

test('all methods that `npm run bench -- cost --hops` watches exist', () => {
  const preload = readFileSync('bench/cost/hops-preload.ts', 'utf8');
  const watched = [...preload.matchAll(/^await wrap\(\s*'([^']+)\.js',\s*'(\w+)',\s*'(\w+)'/gm)];
  expect(watched).toHaveLength(5);
  for (const [, file = '', name = '', method = ''] of watched) {
    const source = readFileSync(`src/${file}.ts`, 'utf8');
    expect(source).toContain(`export class ${name} `);
    expect(source).toMatch(new RegExp(`^  (async )?${method}\\(`, 'm'));
  }
});
