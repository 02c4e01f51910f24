import { readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';

const folder = dirname(fileURLToPath(import.meta.url));

test('the checker imports nothing from src/store or any other code outside its folder, not even a type', () => {
  const files = new Set([join(folder, 'index.ts')]);
  const outside: string[] = [];
  for (const file of files) {
    for (const [, name = ''] of readFileSync(file, 'utf8').matchAll(/\b(?:from|import) ?\(?'([^']+)'/g)) {
      const imported = join(dirname(file), name);
      if (name.startsWith('.') && !relative(folder, imported).startsWith('..')) files.add(imported);
      else if (!name.startsWith('node:')) outside.push(`${relative(folder, file)}: ${name}`);
    }
  }
  expect(outside).toEqual([]);
  expect(files).toContain(join(folder, 'rules', 'mirrors.ts'));
});
