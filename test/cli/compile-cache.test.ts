import { chownSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { useCompileCache } from '../../src/cli/command/compile-cache.ts';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'futurestore-cache-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

const keptFor = (command: string | undefined, cache = directory): readonly string[] => {
  const kept: string[] = [];
  useCompileCache(command, { XDG_CACHE_HOME: cache }, (place) => kept.push(place));
  return kept;
};

test('short commands keep their compiled code, and programs that run for months do not', () => {
  expect(keptFor('get')).toEqual([join(directory, 'futurestore')]);
  expect(keptFor('relay')).toEqual([]);
  expect(keptFor('get', join(directory, 'missing'))).toEqual([]);
});

test("the check that Puppet runs on every node leaves nothing in root's home", () => {
  expect(keptFor('check-config')).toEqual([]);
});

test.skipIf(process.getuid?.() !== 0)('no code is taken from the directory of another user', () => {
  chownSync(directory, 65534, 65534);
  expect(keptFor('get')).toEqual([]);
});
