import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  closeCodes,
  errorDefinitions,
  failureFromMessage,
  failureToMessage,
  formatDuration,
  FuturestoreError,
  futureFromMessage,
  futureToMessage,
  isErrorCode,
  limits,
  mayReconnect,
  messages,
  operationFromMessage,
  operationToMessage,
  parseDuration,
} from '../../src/protocol/index.ts';
import { failure, future, operation } from './arbitraries.ts';

const root = join(import.meta.dirname, '..', '..');

function sourceFiles(directory: string): string[] {
  return readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (entry.isDirectory()) return entry.name === 'generated' ? [] : sourceFiles(path);
    return entry.name.endsWith('.ts') ? [path] : [];
  });
}

describe('the registry of errors', () => {
  test('has no code that is never used', () => {
    const files = sourceFiles(join(root, 'src')).filter(
      (path) => !path.endsWith(join('protocol', 'errors.ts')),
    );
    expect(files.length).toBeGreaterThan(20);
    const source = files.map((path) => readFileSync(path, 'utf8')).join('\n');
    expect(Object.keys(errorDefinitions).filter((code) => !new RegExp(`'${code}[':]`).test(source))).toEqual(
      [],
    );
  });

  test('has a meaning for every code, and does not take inherited names for codes', () => {
    for (const { meaning } of Object.values(errorDefinitions)) expect(meaning).toMatch(/^[A-Z].*\.$/);
    expect(['constructor', '__proto__', 'toString', ''].some(isErrorCode)).toBe(false);
  });

  test('says whether an error is retryable', () => {
    expect(new FuturestoreError('UNAVAILABLE', 'x').retryable).toBe(true);
    expect(new FuturestoreError('NOT_FOUND', 'x').retryable).toBe(false);
  });

  // Promise: clear-failures
  test('a client may reconnect only after close codes below 4500', () => {
    expect(mayReconnect(closeCodes.draining)).toBe(true);
    expect(mayReconnect(closeCodes.revoked)).toBe(false);
    expect(new Set(Object.values(closeCodes)).size).toBe(Object.keys(closeCodes).length);
  });
});

describe('proto/README.md', () => {
  const page = readFileSync(join(root, 'proto', 'README.md'), 'utf8');

  test('lists every close code of the protocol', () => {
    const listed = [...page.matchAll(/^\| (4\d{3}) \|/gm)].map(([, code]) => Number(code));
    expect(listed).toEqual(Object.values(closeCodes).sort((one, other) => one - other));
  });
});

describe('messages that the log contains', () => {
  test('operations, futures and failures are decoded as they were encoded, with copies of their values', async () => {
    await fc.assert(
      fc.property(operation, future, failure, (one, state, fault) => {
        const { agent } = messages;
        const operationBytes = agent.Operation.encode(operationToMessage(one)).finish();
        const futureBytes = agent.Future.encode(futureToMessage(state)).finish();
        const backOperation = operationFromMessage(agent.Operation.decode(operationBytes));
        const backFuture = futureFromMessage(agent.Future.decode(futureBytes));
        operationBytes.fill(0);
        futureBytes.fill(0);
        expect(backOperation).toStrictEqual(one);
        expect(backFuture).toStrictEqual(state);
        expect(failureFromMessage(failureToMessage(fault))).toStrictEqual(fault);
      }),
    );
  });

  test('a number above 2^53-1 is refused', () => {
    expect(() =>
      futureFromMessage({ key: 'a', state: messages.agent.FutureState.PENDING, generation: 2 ** 53 }),
    ).toThrow(/generation/);
    expect(() => operationFromMessage({ key: 'a', touch: { ttlMs: 2 ** 60 } })).toThrow(/touch\.ttl_ms/);
    expect(() => failureFromMessage({ code: 'NO_SUCH_CODE' })).toThrow(/registry/);
  });
});

describe('durations', () => {
  test.each([
    ['500ms', 500],
    ['30s', 30_000],
    ['5m', 300_000],
    ['24h', 86_400_000],
    ['7d', 604_800_000],
    ['0s', 0],
    ['', undefined],
    ['5', undefined],
    ['-5s', undefined],
    ['1.5h', undefined],
    ['5 minutes', undefined],
    ['9999999d', undefined],
  ])('%j is %s ms', (text, milliseconds) => {
    expect(parseDuration(text)).toBe(milliseconds);
  });

  test('a formatted duration is parsed back', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: limits.durationMsMax }), (milliseconds) => {
        expect(parseDuration(formatDuration(milliseconds))).toBe(milliseconds);
      }),
    );
    expect(formatDuration(90_000)).toBe('90s');
  });
});
