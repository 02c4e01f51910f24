import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test } from 'vitest';
import { createLogger, limitedPerProducer } from '../../src/cli/daemons/logger.ts';

test('a log line shows no value, and has nothing that a terminal acts on', () => {
  const lines: string[] = [];
  const logger = createLogger({ level: 'info' }, { write: (line) => void lines.push(line) });
  const reason = 'a\u009b2J\u007f\u202eb';
  logger.warn({ reason, value: 'hunter2', future: { value: 'hunter2' } }, `closed: ${reason}`);
  expect(lines).toHaveLength(1);
  expect(lines[0]).toMatch(/^[\x20-\x7e]+\n$/);
  expect(lines[0]).not.toContain('hunter2');
  expect(JSON.parse(lines[0] ?? '')).toMatchObject({ reason, msg: `closed: ${reason}` });
});

test('the stack of an error names the sources of a bundle', () => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-log-'));
  const chunk = join(directory, 'dist', 'chunk.js');
  mkdirSync(join(directory, 'dist'));
  writeFileSync(chunk, '// src/relay/one.ts\nconst one = 1;\n// src/relay/two.ts\n\nthrow new Error();\n');
  const lines: string[] = [];
  const logger = createLogger({ level: 'info' }, { write: (line) => void lines.push(line) });
  const error = new Error('broken');
  const url = pathToFileURL(chunk).href;
  error.stack = `Error: broken\n    at two (${url}:5:7)\n    at ${url}:2:1\n    at old (${url}x.js:1:1)`;
  logger.error({ err: error }, 'it broke');
  rmSync(directory, { recursive: true });
  const { err } = JSON.parse(lines[0] ?? '') as { readonly err: { readonly stack: string } };
  expect(err).toMatchObject({ type: 'Error', message: 'broken' });
  expect(err.stack.split('\n')).toEqual([
    'Error: broken',
    `    at two (src/relay/two.ts in ${url}:5:7)`,
    `    at src/relay/one.ts in ${url}:2:1`,
    `    at old (${url}x.js:1:1)`,
  ]);
});

test("the lines about one producer's futures are limited, and no others", () => {
  const lines: unknown[] = [];
  let nowMs = 0;
  const output = { write: (line: string) => void lines.push(JSON.parse(line)) };
  const logger = limitedPerProducer(createLogger({ level: 'info' }, output), () => nowMs);
  for (let count = 0; count < 100; count += 1) logger.warn({ producer: 'puppet:web1' }, 'ignoring a record');
  logger.warn({ producer: 'puppet:web2' }, 'ignoring a record');
  logger.info({}, 'something else');
  nowMs += 1000;
  logger.warn({ producer: 'puppet:web1' }, 'ignoring a record');
  expect(lines.slice(20)).toMatchObject([
    { producer: 'puppet:web2' },
    { msg: 'something else' },
    { producer: 'puppet:web1', suppressed: 80 },
  ]);
});
