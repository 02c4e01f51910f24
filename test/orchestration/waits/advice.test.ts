import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { adviceFor } from '../../../src/orchestration/waits/advice.ts';
import type { RootCause } from '../../../src/orchestration/waits/index.ts';

const manual = readFileSync(new URL('../../../docs/guides/waits.md', import.meta.url), 'utf8');
const producer = 'puppet:db1';
const idle = { producer, node: 'db1', idleSinceMs: 0, atMs: 0 };

const endings: readonly RootCause[] = [
  { kind: 'unannounced', idleSinceMs: 0, node: 'db1' },
  { kind: 'unannounced', idleSinceMs: 0, node: 'db1', awaySinceMs: 0 },
  { kind: 'gone', producer, sinceMs: 0, lostAtMs: 0 },
  { kind: 'abandoned', producer, node: 'db1', idleSinceMs: 0 },
  { kind: 'expired', ...idle },
  { kind: 'rejected', ...idle, code: '', message: '' },
  { kind: 'earlier', ...idle, generation: 1, leastGeneration: 2 },
  { kind: 'earlier', ...idle, generation: 1, leastGeneration: 2, sealedFor: ['web1'] },
  { kind: 'deadlock' },
];

describe('The manual agrees with the program about', () => {
  test.each(endings.map((ending) => [ending.kind, ending] as const))('%s', (_, ending) => {
    expect(manual).toContain(`| ${adviceFor(ending, () => true)}`);
  });
});

test('A key that the reader may not know is not named', () => {
  const ending: RootCause = {
    kind: 'unannounced',
    idleSinceMs: 0,
    node: 'db1',
    nearest: 'nodes/db1/out/secret',
  };
  expect(adviceFor(ending, () => true)).toContain('If you meant nodes/db1/out/secret, correct the key.');
  expect(adviceFor(ending, () => false)).not.toContain('secret');
});
