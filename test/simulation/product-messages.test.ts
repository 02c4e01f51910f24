import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { productMessages } from './product-messages.ts';

const commentLine = /^\s*(?:\/\/|\/?\*)/;

test.each(Object.values(productMessages))('$directory still has the message $text', ({ text, directory }) => {
  const root = join(import.meta.dirname, '../../src', directory);
  const lines = readdirSync(root, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .flatMap((name) => readFileSync(join(root, name), 'utf8').split('\n'));
  expect(lines.filter((line) => line.includes(text) && !commentLine.test(line))).not.toEqual([]);
});
