import { describe, expect, test } from 'vitest';
import type { Operation, OperationResult } from '../../src/protocol/index.ts';
import { limits } from '../../src/protocol/index.ts';
import { runCommand, type RunOptions } from './support/command.ts';

const writing = (result: Partial<OperationResult> = {}) => ({
  batch: () =>
    Promise.resolve({
      revision: 9,
      results: [{ generation: 2, state: 'resolved' as const, revision: 9, unchanged: false, ...result }],
    }),
});

/** The operation that the command sent. */
const operationOf = async (commandLine: readonly string[], options: RunOptions = {}): Promise<Operation> => {
  const outcome = await runCommand(commandLine, { client: writing(), ...options });
  expect(outcome).toMatchObject({ code: 0, stderr: '' });
  const [method, operations, requestOptions] = outcome.calls[0] ?? [];
  expect(method).toBe('batch');
  expect(requestOptions).toEqual({ timeoutMs: 30_000 });
  const [operation] = operations as readonly Operation[];
  if (operation === undefined) throw new Error('no operation was sent');
  return operation;
};

describe('resolve', () => {
  test('sends the argument as UTF-8, with no options unless given', async () => {
    expect(await operationOf(['resolve', 'a/b', 'grüße'])).toEqual({
      kind: 'resolve',
      key: 'a/b',
      preconditions: {},
      value: Buffer.from('grüße'),
      contentType: 'text/plain; charset=utf-8',
      sensitive: false,
      supersede: false,
    });
  });

  test('passes all options on', async () => {
    const options = [
      '--ttl',
      '24h',
      '--sensitive',
      '--supersede',
      '--if-revision',
      '17',
      '--content-type',
      'text/csv',
    ];
    expect(await operationOf(['resolve', 'a/b', 'v', ...options])).toMatchObject({
      preconditions: { ifRevision: 17 },
      ttlMs: 24 * 3600 * 1000,
      sensitive: true,
      supersede: true,
      contentType: 'text/csv',
    });
  });

  test('with - the value is standard input byte for byte', async () => {
    const input = [Buffer.from('line\n'), Uint8Array.from([0, 255, 13, 10])];
    const operation = await operationOf(['resolve', 'a/b', '-'], { input });
    expect(operation).toMatchObject({ value: Buffer.concat(input), contentType: 'application/octet-stream' });
    expect(await operationOf(['resolve', 'a/b', '-'], { input: [] })).toMatchObject({
      value: Buffer.alloc(0),
    });
    expect(await operationOf(['resolve', 'a/b', ''])).toMatchObject({ value: Buffer.alloc(0) });
  });

  test('standard input that is too large is refused before it is read completely', async () => {
    const chunk = Buffer.alloc(1024 * 1024);
    const outcome = await runCommand(['resolve', 'a/b', '-'], {
      client: {},
      input: [chunk, chunk, chunk],
    });
    expect(outcome.code).toBe(1);
    expect(outcome.stderr).toContain(String(limits.valueBytesMax));
    expect(outcome.profiles).toEqual([]);
  });

  test('says what was changed, or that nothing was', async () => {
    const done = await runCommand(['resolve', 'a/b', 'v'], { client: writing() });
    expect(done.stdout).toBe('a/b is resolved (generation 2, revision 9)\n');
    const same = await runCommand(['resolve', 'a/b', 'v'], { client: writing({ unchanged: true }) });
    expect(same.stdout).toBe('a/b was already resolved (generation 2, revision 9)\n');
    const json = await runCommand(['resolve', 'a/b', 'v', '--json'], { client: writing() });
    expect(JSON.parse(json.stdout)).toEqual({
      key: 'a/b',
      state: 'resolved',
      generation: 2,
      revision: 9,
      unchanged: false,
    });
  });

  test.each(['-----BEGIN PRIVATE KEY-----\nMIIE', '-1', '-x', '--password=x', '---'])(
    'takes a value that begins with a dash: %j',
    async (value) => {
      const expected = { key: 'a/b', value: Buffer.from(value), sensitive: true, ttlMs: 3_000 };
      for (const words of [
        ['--sensitive', 'a/b', value, '--ttl', '3s'],
        ['a/b', value, '--ttl=3s', '--sensitive'],
        ['--sensitive', '--ttl', '3s', '--', 'a/b', value],
      ])
        expect(await operationOf(['resolve', ...words])).toMatchObject(expected);
    },
  );

  test('takes a value that looks like an option after --', async () => {
    expect(await operationOf(['resolve', 'a/b', '--', '--json'])).toMatchObject({
      value: Buffer.from('--json'),
    });
  });

  test('refuses an argument that was not UTF-8, which Node.js has changed', async () => {
    const outcome = await runCommand(['resolve', 'a/b', 'caf\ufffd'], { client: {} });
    expect(outcome).toMatchObject({ code: 2, calls: [] });
    expect(outcome.stderr).toContain('standard input');
  });

  test.each([
    ['an option misspelt', ['resolve', '--sensitiv', 'a/b', '-hunter2']],
    ['the arguments swapped', ['resolve', '--sensitive', '-hunter2\n', 'a/b']],
    ['the value in several words', ['resolve', 'a/b', 'my', 'hunter2']],
    ['an option without its text', ['resolve', 'a/b', '--ttl', 'hunter2', 'v']],
    ['another option without its text', ['resolve', 'a/b', '--if-revision', 'hunter2', 'v']],
    ['the time limit without its text', ['resolve', 'a/b', '--timeout', 'hunter2', 'v']],
    ['no command', ['--sensitive=hunter2']],
    ['the value in place of the command', ['hunter2']],
    ['another command', ['reject', 'a/b', '--message', 'm', '-hunter2']],
  ])('never shows a secret in an error: %s', async (_what, commandLine) => {
    const outcome = await runCommand(commandLine, { client: {} });
    expect(outcome.code).toBe(2);
    expect(outcome.stderr).toMatch(/^futurestore: .{10}/);
    expect(outcome.stdout + outcome.stderr).not.toContain('hunter2');
  });

  test('never shows the value', async () => {
    const outcome = await runCommand(['resolve', 'a/b', 'hunter2', '--sensitive', '--json'], {
      client: writing(),
    });
    expect(outcome.stdout + outcome.stderr).not.toContain('hunter2');
  });
});

describe('the other writes', () => {
  test('reject sends message and code', async () => {
    expect(
      await operationOf(['reject', 'a', '--message', 'no disk', '--code', 'NO_DISK', '--ttl', '5m']),
    ).toEqual({
      kind: 'reject',
      key: 'a',
      preconditions: {},
      rejection: { code: 'NO_DISK', message: 'no disk' },
      ttlMs: 300_000,
      supersede: false,
    });
    expect(await operationOf(['reject', 'a', '--message', 'm'])).toMatchObject({
      rejection: { code: 'REJECTED' },
    });
  });

  test('declare is not tied to the command, which ends at once', async () => {
    expect(await operationOf(['declare', 'a', '--deadline', '30s', '--renew'])).toEqual({
      kind: 'declare',
      key: 'a',
      preconditions: {},
      renew: true,
      deadlineMs: 30_000,
      tied: false,
    });
    expect(await operationOf(['declare', 'a'])).toMatchObject({ renew: false, tied: false });
  });

  test('touch and delete', async () => {
    expect(await operationOf(['touch', 'a', '--ttl', '500ms'])).toMatchObject({ kind: 'touch', ttlMs: 500 });
    expect(await operationOf(['delete', 'a', '--if-revision', '3'])).toEqual({
      kind: 'delete',
      key: 'a',
      preconditions: { ifRevision: 3 },
    });
  });
});

describe('claim', () => {
  test.each([
    [true, 0],
    [false, 7],
  ])('prints who has the key; if won is %s, the exit code is %i', async (won, code) => {
    const client = { claim: () => Promise.resolve({ won, winner: 'web1' }) };
    const plain = await runCommand(['claim', 'roles/primary', '--as', 'me'], { client });
    expect(plain).toMatchObject({ code, stdout: 'web1\n', stderr: '' });
    expect(plain.calls[0]).toEqual(['claim', 'roles/primary', { timeoutMs: 30_000, as: 'me' }]);
    const more = ['--as', 'web1', '--ttl', '5m', '--json'];
    const outcome = await runCommand(['claim', 'roles/primary', ...more], { client });
    expect(outcome.calls[0]?.[2]).toEqual({ timeoutMs: 30_000, ttlMs: 300_000, as: 'web1' });
    expect(JSON.parse(outcome.stdout)).toEqual({ key: 'roles/primary', won, winner: 'web1' });
  });
});
