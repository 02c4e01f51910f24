import { FutureRejectedError } from '../../src/client/index.ts';
import { describe, expect, test, vi } from 'vitest';
import { checkStatus } from '../../src/cli/doctor/cluster.ts';
import { failed, warning } from '../../src/cli/doctor/findings.ts';
import { unavailableErrorFor } from '../../src/cli/command/command-options.ts';
import type { FuturesClient } from '../../src/cli/command/environment.ts';
import { IdentityUnavailableError } from '../../src/client/base/errors.ts';
import type { SubscriptionEvent } from '../../src/cli/command/environment.ts';
import type { CommandClient } from '../../src/cli/index.ts';
import type { ClusterStatus, Future } from '../../src/protocol/index.ts';
import { FuturestoreError } from '../../src/protocol/index.ts';
import { future, nowMs, runCommand } from './support/command.ts';

const answering = (found: Future | undefined) => ({ get: () => Promise.resolve(found) });
const binary = Uint8Array.from([0, 255, 10, 13, 128]);

describe('get', () => {
  test('prints the bare bytes of the value, with nothing added', async () => {
    const outcome = await runCommand(['get', 'a/b'], { client: answering(future('a/b', { value: binary })) });
    expect(outcome.code).toBe(0);
    expect([...outcome.stdoutBytes]).toEqual([...binary]);
    expect(outcome.calls).toEqual([['get', 'a/b', { timeoutMs: 30_000 }], ['close']]);
  });

  test('adds a newline on a terminal only', async () => {
    const client = answering(future('a/b', { value: Buffer.from('x') }));
    expect((await runCommand(['get', 'a/b'], { client, isTTY: true })).stdout).toBe('x\n');
    expect((await runCommand(['get', 'a/b'], { client })).stdout).toBe('x');
  });

  test('shows a sensitive value: it was asked for by its key', async () => {
    const secret = future('a/b', { sensitive: true, value: Buffer.from('hunter2') });
    expect((await runCommand(['get', 'a/b'], { client: answering(secret) })).stdout).toBe('hunter2');
  });

  test.each([
    ['no key', undefined, 8, 'there is no key a/b'],
    ['a pending future', future('a/b', { state: 'pending' }), 8, 'a/b is pending'],
    ['an expired value', future('a/b', { state: 'expired' }), 8, 'the value of a/b has expired'],
    [
      'a rejection',
      future('a/b', { state: 'rejected', rejection: { code: 'NO_DISK', message: 'the disk\nis full' } }),
      3,
      'a/b was rejected with NO_DISK: the disk is full',
    ],
  ])('the exit code tells of %s', async (_what, found, code, message) => {
    const outcome = await runCommand(['get', 'a/b'], { client: answering(found) });
    expect(outcome.code).toBe(code);
    expect(outcome.stdout).toBe('');
    expect(outcome.stderr).toContain(message);
  });

  test('several keys are asked for at once, and those with a value printed as lines', async () => {
    const found = new Map([
      ['a', future('a', { value: Buffer.from('1\n2') })],
      ['b', future('b', { state: 'pending' })],
      ['c', future('c', { value: Buffer.from('3') })],
    ]);
    const client = { get: (key: string) => Promise.resolve(found.get(key)) };
    const all = await runCommand(['get', 'a', 'c', 'a'], { client });
    expect(all).toMatchObject({ code: 0, stdout: 'a\t1\\n2\nc\t3\n', stderr: '' });
    expect(all.calls.map(([name]) => name)).toEqual(['get', 'get', 'close']);
    const some = await runCommand(['get', 'a', 'b', 'none', 'c'], { client });
    expect(some).toMatchObject({ code: 8, stdout: 'a\t1\\n2\nc\t3\n' });
    expect(some.stderr).toContain('b is pending');
    const json = await runCommand(['get', 'none', 'b', 'c', '--json'], { client });
    expect(json.code).toBe(8);
    expect((JSON.parse(json.stdout) as { key: string }[]).map(({ key }) => key)).toEqual(['b', 'c']);
  });

  test('--json prints the future, also where it has no value', async () => {
    const settled = await runCommand(['get', 'a/b', '--json'], {
      client: answering(future('a/b', { expiresAtMs: nowMs })),
    });
    expect(JSON.parse(settled.stdout)).toEqual({
      key: 'a/b',
      state: 'resolved',
      generation: 1,
      revision: 7,
      value: 'value of a/b',
      contentType: 'text/plain; charset=utf-8',
      sensitive: false,
      producer: 'agents:web1',
      changedAt: '2026-01-02T03:02:35.000Z',
      expiresAt: '2026-01-02T03:04:05.000Z',
    });
    const pending = await runCommand(['get', 'a/b', '--json'], {
      client: answering(future('a/b', { state: 'pending' })),
    });
    expect(JSON.parse(pending.stdout)).toMatchObject({ state: 'pending' });
    expect(pending.code).toBe(8);
  });

  test('--json prints bytes that are not UTF-8 as base64', async () => {
    const outcome = await runCommand(['get', 'a/b', '--json'], {
      client: answering(future('a/b', { value: binary })),
    });
    const printed = JSON.parse(outcome.stdout) as Record<string, unknown>;
    expect(printed).not.toHaveProperty('value');
    expect(printed['valueBase64']).toBe(Buffer.from(binary).toString('base64'));
  });

  test('--timeout is passed on in milliseconds', async () => {
    const outcome = await runCommand(['get', 'a/b', '--timeout', '1500ms'], {
      client: answering(future('a/b')),
    });
    expect(outcome.calls[0]).toEqual(['get', 'a/b', { timeoutMs: 1500 }]);
  });

  test('--stale asks one server alone', async () => {
    const outcome = await runCommand(['get', 'a/b', '--stale'], { client: answering(future('a/b')) });
    expect(outcome.calls[0]).toEqual(['get', 'a/b', { timeoutMs: 30_000, stale: true }]);
  });
});

describe('await', () => {
  const awaiting = (...futures: Future[]) => ({ await: () => Promise.resolve({ futures }) });

  test('has no time limit by default', async () => {
    const outcome = await runCommand(['await', 'a/b'], { client: awaiting(future('a/b')) });
    expect(outcome.calls[0]).toEqual(['await', { anyOf: [['a/b']] }, {}]);
    const limited = await runCommand(['await', 'a/b', '--timeout', '5m'], {
      client: awaiting(future('a/b')),
    });
    expect(limited.calls[0]).toEqual(['await', { anyOf: [['a/b']] }, { timeoutMs: 300_000 }]);
  });

  test('prints the bare bytes of the value of one key', async () => {
    const outcome = await runCommand(['await', 'a/b'], {
      client: awaiting(future('a/b', { value: binary })),
    });
    expect([...outcome.stdoutBytes]).toEqual([...binary]);
    expect(outcome.code).toBe(0);
  });

  test('several keys are all waited for, and printed as lines', async () => {
    const client = awaiting(
      future('a', { value: Buffer.from('1') }),
      future('b', { value: Buffer.from('2') }),
    );
    const outcome = await runCommand(['await', 'a', 'b', 'a'], { client });
    expect(outcome.calls[0]?.[1]).toEqual({ anyOf: [['a', 'b']] });
    expect(outcome.stdout).toBe('a\t1\nb\t2\n');
  });

  test('with several keys, no value can look like the line of another key', async () => {
    const value = (text: string | Uint8Array) => ({ value: Buffer.from(text) });
    const client = awaiting(
      future('a', value('1\nb\tforged')),
      future('b', value('x\u2028y\u009b2J')),
      future('c', value(binary)),
      future('d', value('C:\\dir\tcolumn é')),
      future('e', value('written by echo\n')),
    );
    const outcome = await runCommand(['await', 'a', 'b', 'c', 'd', 'e'], { client });
    expect(outcome.stdout).toBe(
      [
        String.raw`a	1\nb\tforged`,
        String.raw`b	x\u{2028}y\u{9b}2J`,
        `c\t(base64 ${Buffer.from(binary).toString('base64')})`,
        'd\tC:\\dir\tcolumn é',
        'e\twritten by echo',
        '',
      ].join('\n'),
    );
  });

  test('--any waits for one key, and prints which', async () => {
    const outcome = await runCommand(['await', 'a', 'b', '--any'], {
      client: awaiting(future('b', { value: Buffer.from('2') })),
    });
    expect(outcome.calls[0]?.[1]).toEqual({ anyOf: [['a'], ['b']] });
    expect(outcome.stdout).toBe('b\t2\n');
  });

  test('--any continues after a rejection until all keys are rejected, unless --fail-fast', async () => {
    const rejected = (key: string): Error => new FutureRejectedError(key, { code: 'NO', message: '' }, 1);
    const client = {
      await: ({ anyOf }: { readonly anyOf: readonly (readonly string[])[] }) => {
        const [key = ''] = anyOf.flat();
        return key === 'c' ? Promise.resolve({ futures: [future('c')] }) : Promise.reject(rejected(key));
      },
    };
    const found = await runCommand(['await', 'a', 'b', 'c', '--any'], { client });
    expect(found).toMatchObject({ code: 0, stdout: 'c\tvalue of c\n' });
    const none = await runCommand(['await', 'a', 'b', '--any'], { client });
    expect(none).toMatchObject({ code: 3, stderr: expect.stringContaining('b was rejected') as string });
    const first = await runCommand(['await', 'a', 'c', '--any', '--fail-fast'], { client });
    expect(first).toMatchObject({ code: 3, stderr: expect.stringContaining('a was rejected') as string });
  });

  test('--fail-fast counts with --blocking, too', async () => {
    const client = {
      clock: () => Promise.resolve(nowMs),
      await: () => Promise.reject(new FutureRejectedError('a', { code: 'NO', message: '' }, 1)),
    };
    const outcome = await runCommand(['await', 'a', 'c', '--any', '--fail-fast', '--owes', 'x'], { client });
    expect(outcome.code).toBe(3);
    expect(outcome.calls[0]).toMatchObject([
      'await',
      { anyOf: [['a'], ['c']] },
      { blocking: { owes: ['x'] } },
    ]);
  });

  test('--owes is refused through a relay, which would not pass it on', async () => {
    const client = { await: () => Promise.resolve({ futures: [future('a')] }) };
    const outcome = await runCommand(['await', 'a', '--owes', 'x'], { client, relay: '/run/relay.sock' });
    expect(outcome).toMatchObject({ code: 2, stdout: '' });
    expect(outcome.stderr).toContain('--owes needs a direct connection');
  });

  test('--at-least waits for some of the keys, and prints all that have values', async () => {
    const futures = [future('a'), future('c')];
    const client = { awaitMany: () => Promise.resolve(futures.map((one) => ({ futures: [one] }))) };
    const outcome = await runCommand(['await', 'a', 'b', 'c', '--at-least', '2'], {
      client: client as unknown as Partial<CommandClient>,
    });
    expect(outcome.calls[0]).toEqual(['awaitMany', { anyOf: ['a', 'b', 'c'] }, { atLeast: 2 }]);
    expect(outcome).toMatchObject({ code: 0, stdout: 'a\tvalue of a\nc\tvalue of c\n' });
  });

  test('--at-least takes a pattern, and prints its keys even if there is only one', async () => {
    const client = { awaitMany: () => Promise.resolve([future('n/web1/url')]) };
    const outcome = await runCommand(['await', 'n/*/url', '--at-least', '1', '--timeout', '1m'], {
      client: client as unknown as Partial<CommandClient>,
    });
    expect(outcome.calls[0]).toEqual(['awaitMany', 'n/*/url', { atLeast: 1, timeoutMs: 60_000 }]);
    expect(outcome.stdout).toBe('n/web1/url\tvalue of n/web1/url\n');
  });

  test.each([
    [['n/*'], 'needs --at-least'],
    [['n/*', 'a', '--at-least', '1'], 'one pattern or several keys'],
    [['a', 'b', '--any', '--at-least', '1'], 'cannot be combined'],
    [['a', '--at-least', '0'], '--at-least'],
  ])('%j is a usage error', async (args, reason) => {
    const outcome = await runCommand(['await', ...args], { client: {} });
    expect(outcome).toMatchObject({ code: 2, stderr: expect.stringContaining(reason) as string });
  });

  test('does not blame a missing majority if the servers cannot use their revocation list', async () => {
    const lastError = new IdentityUnavailableError('the list cannot be used');
    const timedOut = (): Promise<never> =>
      Promise.reject(new FuturestoreError('TIMED_OUT', lastError.message));
    const client = { state: { kind: 'waiting', lastError }, clock: timedOut } as unknown as FuturesClient;
    const error = await unavailableErrorFor(client, new FuturestoreError('TIMED_OUT', lastError.message));
    expect(error?.message).toMatch(
      /^the list cannot be used; install a valid revocation list on the servers.*acl recover/,
    );
  });

  test('after the time limit, says whether a value is missing or a majority of the servers', async () => {
    const late = new FuturestoreError('TIMED_OUT', 'await a was not answered within 5 ms');
    const waiting = { await: () => Promise.reject(late) };
    const well = { ...waiting, clock: () => Promise.resolve(1) };
    expect(await runCommand(['await', 'a'], { client: well })).toMatchObject({ code: 4 });
    const cutOff = { ...waiting, clock: () => Promise.reject(late) };
    expect(await runCommand(['await', 'a'], { client: cutOff })).toMatchObject({
      code: 6,
      stderr: expect.stringContaining('no majority of the servers is responding') as string,
    });
  });

  test.each([
    ['get', 'a'],
    ['list', 'n/*'],
    ['resolve', 'a', 'v'],
  ])('%s says so too if no majority of the servers answers', async (...args) => {
    const late = () => Promise.reject(new FuturestoreError('TIMED_OUT', 'it was not answered'));
    const client = { get: late, list: late, batch: late, clock: late };
    expect(await runCommand(args, { client })).toMatchObject({
      code: 6,
      stderr: expect.stringContaining('no majority of the servers is responding') as string,
    });
    expect(await runCommand(args, { client: { ...client, clock: () => Promise.resolve(1) } })).toMatchObject({
      code: 4,
    });
  });

  test('--json prints an object for one key and an array for several', async () => {
    const one = await runCommand(['await', 'a', '--json'], { client: awaiting(future('a')) });
    expect(JSON.parse(one.stdout)).toMatchObject({ key: 'a', value: 'value of a' });
    const two = await runCommand(['await', 'a', 'b', '--json'], {
      client: awaiting(future('a'), future('b')),
    });
    expect(JSON.parse(two.stdout)).toMatchObject([{ key: 'a' }, { key: 'b' }]);
  });

  test('--json also prints a rejection on standard output', async () => {
    const rejection = { code: 'NO_DISK', message: 'the disk is full' };
    const client = { await: () => Promise.reject(new FutureRejectedError('a', rejection, 2)) };
    const outcome = await runCommand(['await', 'a', '--json'], { client });
    expect(outcome.code).toBe(3);
    expect(JSON.parse(outcome.stdout)).toEqual({ key: 'a', state: 'rejected', generation: 2, rejection });
  });
});

describe('list', () => {
  const listing = (count: number, make: (index: number) => Future) => {
    const all = Array.from({ length: count }, (_, index) => make(index));
    return {
      list: (_pattern: string, options: { readonly after?: string; readonly limit?: number }) => {
        const start = options.after === '' ? 0 : all.findIndex(({ key }) => key === options.after) + 1;
        const futures = all.slice(start, start + Math.min(options.limit ?? 100, 3));
        const more = start + futures.length < all.length;
        return Promise.resolve({ futures, next: more ? futures.at(-1)?.key : undefined });
      },
    };
  };

  test('prints all pages', async () => {
    const outcome = await runCommand(['list', '**'], { client: listing(8, (index) => future(`k/${index}`)) });
    const lines = outcome.stdout.trimEnd().split('\n');
    expect(lines).toHaveLength(9);
    expect(lines[0]).toMatch(/^KEY +STATE +GENERATION +REVISION +AGE +ENDS$/);
    expect(lines[8]).toMatch(/^k\/7 +resolved +1 +7 +1m +-$/);
    expect(outcome.calls.filter(([method]) => method === 'list')).toHaveLength(3);
  });

  test('--limit is the number of keys in all, over pages', async () => {
    const client = listing(8, (index) => future(`k/${index}`));
    const outcome = await runCommand(['list', '**', '--limit', '4', '--json'], { client });
    expect(JSON.parse(outcome.stdout)).toHaveLength(4);
    const asked = outcome.calls.filter(([method]) => method === 'list').map(([, , options]) => options);
    expect(asked).toMatchObject([
      { limit: 4, after: '' },
      { limit: 1, after: 'k/2' },
    ]);
  });

  test('--json has a safe line for each key of each page, with its own time', async () => {
    const client = listing(4, (index) =>
      future(`k/${index}`, { changedAtMs: index >> 1, value: Buffer.from('\u202e') }),
    );
    const { stdout } = await runCommand(['list', '**', '--values', '--json'], { client });
    expect(stdout).toMatch(/^\[\n(\{[ -~]*\},\n){3}\{[ -~]*\}\n\]\n$/);
    expect(JSON.parse(stdout)).toMatchObject(
      [0, 0, 1, 1].map((ms) => ({ value: '\u202e', changedAt: new Date(ms).toISOString() })),
    );
  });

  test('without matches, prints an empty array or only the headings', async () => {
    const client = listing(0, () => future('x'));
    expect((await runCommand(['list', '**', '--json'], { client })).stdout).toBe('[]\n');
    expect((await runCommand(['list', '**'], { client })).stdout.split('\n')).toHaveLength(2);
  });

  // Promise: sensitive-values
  test('a sensitive value is never in a listing, even if a server sent it', async () => {
    const client = listing(1, () => future('k', { sensitive: true, value: Buffer.from('hunter2') }));
    const table = await runCommand(['list', '**', '--values'], { client });
    expect(table.stdout).toContain('(sensitive)');
    const json = await runCommand(['list', '**', '--values', '--json'], { client });
    expect(table.stdout + json.stdout).not.toContain('hunter2');
  });

  test('values are asked for only with --values, and shown in one safe line', async () => {
    const client = listing(1, () => future('k', { value: Buffer.from('a\nb\u001b[2J') }));
    expect((await runCommand(['list', '**'], { client })).calls[0]?.[2]).toMatchObject({ values: false });
    const outcome = await runCommand(['list', '**', '--values'], { client });
    expect(outcome.calls[0]?.[2]).toMatchObject({ values: true });
    expect(outcome.stdout).toContain('a\\nb\\u{1b}[2J\n');
  });

  test('says when a future ends', async () => {
    const ends = [
      future('a', { expiresAtMs: nowMs + 7_200_000 }),
      future('b', { state: 'pending', deadlineAtMs: nowMs + 5000 }),
      future('c', { state: 'expired', expiresAtMs: nowMs - 1 }),
      future('d', { expiresAtMs: nowMs - 1 }),
    ];
    const client = { list: () => Promise.resolve({ futures: ends, next: undefined }) };
    const lines = (await runCommand(['list', '**'], { client })).stdout.split('\n');
    expect(lines.slice(1, 5).map((line) => line.split(/ {2,}/).at(-1))).toEqual([
      'in 2h',
      'in 5s',
      'expired',
      'now',
    ]);
  });
});

describe('watch', () => {
  const watching = (events: readonly SubscriptionEvent[], end: 'hang' | Error = 'hang') => ({
    subscribe: async function* (_patterns: readonly string[], { signal }: { readonly signal: AbortSignal }) {
      yield* events;
      if (end !== 'hang') throw end;
      await new Promise<void>((_resolve, reject) => {
        const stop = () => reject(new FuturestoreError('CANCELLED', 'cancelled'));
        if (signal.aborted) stop();
        signal.addEventListener('abort', stop);
      });
    },
  });
  const events: SubscriptionEvent[] = [
    { kind: 'future', key: 'a', revision: 3, future: future('a', { revision: 3, value: Buffer.from('1') }) },
    {
      kind: 'future',
      key: 's',
      revision: 4,
      future: future('s', { revision: 4, sensitive: true, value: Buffer.from('hunter2') }),
    },
    { kind: 'caught_up' },
    { kind: 'deleted', key: 'a', revision: 5 },
    { kind: 'reset' },
  ];

  const untilInterrupted = (commandLine: readonly string[], lastText: string) => {
    const interruption = new AbortController();
    return runCommand(commandLine, {
      client: watching(events),
      interruption: interruption.signal,
      onOutput: (text) => {
        if (text.includes(lastText)) interruption.abort();
      },
    });
  };

  test('prints a line per change until it is interrupted, and ends with 0', async () => {
    const outcome = await untilInterrupted(['watch', '**'], 'reset');
    expect(outcome.stdout.split('\n').slice(0, 3)).toEqual([
      '3\ta\tresolved\t1',
      '4\ts\tresolved\t(sensitive)',
      '5\ta\tdeleted',
    ]);
    expect(outcome).toMatchObject({ code: 0, stderr: '' });
    expect(outcome.calls.map(([method]) => method)).toEqual(['subscribe', 'close']);
    expect(outcome.calls[0]?.[2]).toMatchObject({ from: 'present' });
  });

  test('--json prints an object per line', async () => {
    const outcome = await untilInterrupted(['watch', '**', '--json', '--from-now'], '"reset"');
    const lines = outcome.stdout
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as Record<string, unknown>);
    expect(lines.map(({ kind }) => kind)).toEqual(['future', 'future', 'caught_up', 'deleted', 'reset']);
    expect(outcome.stdout).not.toContain('hunter2');
    expect(outcome.calls[0]?.[2]).toMatchObject({ from: 'new' });
  });

  test('prints why a subscription has ended', async () => {
    const client = watching([], new FuturestoreError('PERMISSION_DENIED', 'subscribe on ** is not allowed'));
    const outcome = await runCommand(['watch', '**'], { client });
    expect(outcome.code).toBe(5);
    expect(outcome.stderr).toContain('subscribe on ** is not allowed');
  });

  test('a --timeout that is too long for a timer does not end it at once', async () => {
    const subscribe = async function* (_patterns: unknown, { signal }: { readonly signal: AbortSignal }) {
      await new Promise((resolve) => setTimeout(resolve, 20));
      signal.throwIfAborted();
      yield* events;
    };
    const outcome = await runCommand(['watch', '**', '--timeout', '30d'], { client: { subscribe } });
    expect(outcome).toMatchObject({ code: 0, stderr: '' });
  });

  const reachable = { kind: 'connected' };
  const unreachable = {
    kind: 'waiting',
    lastError: new FuturestoreError('UNAVAILABLE', 'connect ECONNREFUSED'),
  };
  test.each([
    ['nothing is heard', reachable, 4, 'no server responded within 3s'],
    ['no server is reached', unreachable, 6, 'connect ECONNREFUSED'],
  ])('--timeout limits the wait for the first answer: %s', async (_what, state, code, message) => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    try {
      const running = runCommand(['watch', '**', '--timeout', '3s'], { client: { ...watching([]), state } });
      await vi.waitFor(() => expect(vi.getTimerCount()).toBe(1), 50_000);
      vi.advanceTimersByTime(3000);
      const outcome = await running;
      expect(outcome).toMatchObject({ code, stdout: '' });
      expect(outcome.stderr).toContain(message);
    } finally {
      vi.useRealTimers();
    }
  });
});

describe('status', () => {
  const member = (id: number, role: string) => ({
    id,
    name: `server-${id}`,
    role,
    term: 4,
    commitIndex: 90,
    appliedIndex: 88,
    keys: 12,
    connections: 3,
    agentsUrl: `wss://127.0.0.1:742${id}`,
    version: '9.1.0',
    heardMsAgo: id === 3 ? 65_000 : 10,
    lag: 2,
  });
  const status: ClusterStatus = {
    clusterId: '00112233445566778899aabbccddeeff',
    epoch: 1,
    revision: 42,
    serverId: 2,
    members: [member(1, 'leader'), member(2, 'follower'), member(3, 'unreachable')],
  };
  const client = { status: () => Promise.resolve(status) };

  test('prints a table of the members and who leads', async () => {
    const lines = (await runCommand(['status'], { client })).stdout.split('\n');
    expect(lines[0]).toBe(
      'cluster 00112233445566778899aabbccddeeff  revision 42  leader server-1  answered by server-2',
    );
    expect(lines[1]).toMatch(
      /^NAME +ROLE +TERM +COMMIT +APPLIED +LAG +KEYS +CONNECTIONS +HEARD +VERSION +AGENTS$/,
    );
    expect(lines[4]).toMatch(
      /^server-3 +unreachable +4 +90 +88 +2 +12 +3 +1m ago +9\.1\.0 +wss:\/\/127\.0\.0\.1:7423$/,
    );
  });

  test.each([
    [['leader', 'follower', 'unreachable'], /^$/],
    [['follower', 'candidate', 'unreachable'], /^No leader: server-2 cannot serve/],
    [['unreachable', 'candidate', 'unreachable'], /^No majority: server-2 reaches 1 of 3 servers/],
    [['learner', 'candidate', 'unreachable'], /^No majority: server-2 reaches 1 of 2 servers/],
  ])('says in words if nothing can be served, and still exits with 0: %j', async (roles, words) => {
    const members = roles.map((role, at) => member(at + 1, role));
    const { code, stdout } = await runCommand(['status'], {
      client: { status: () => Promise.resolve({ ...status, members }) },
    });
    expect(code).toBe(0);
    expect(stdout.split('\n')[5]).toMatch(words);
  });

  test('of a server that is not ready is a failure for doctor, unlike another warning', () => {
    const warnings = ['not ready: it has fallen behind', 'a certificate expires'];
    expect(checkStatus({ ...status, members: [{ ...member(1, 'leader'), warnings }] }).slice(1)).toEqual([
      failed('server-1: not ready: it has fallen behind'),
      warning('server-1: a certificate expires'),
    ]);
  });

  test('--json prints the whole answer', async () => {
    expect(JSON.parse((await runCommand(['status', '--json'], { client })).stdout)).toEqual({
      ...status,
      members: status.members.map((one) => ({ ...one, warnings: [] })),
    });
  });

  test('says below the table what operators should see to', async () => {
    const warned = { ...member(2, 'leader'), warnings: ['the clock is wrong', 'a certificate\nends'] };
    const given = { client: { status: () => Promise.resolve({ ...status, members: [warned] }) } };
    const { stdout } = await runCommand(['status'], given);
    expect(stdout.split('\n').slice(3, -1)).toEqual([
      'server-2: the clock is wrong',
      'server-2: a certificate\\nends',
    ]);
  });

  test('names the servers that are behind another one, or behind the command', async () => {
    const printed = async (versions: readonly string[], ...options: string[]): Promise<string> => {
      const members = versions.map((version, index) => ({
        ...member(index + 1, index === 0 ? 'leader' : 'follower'),
        version,
      }));
      const given = { client: { status: () => Promise.resolve({ ...status, members }) } };
      return (await runCommand(['status', ...options], given)).stdout;
    };
    const mixed = ['9.1.10+ga', '9.1.9+gb', ''];
    expect((await printed(mixed)).split('\n').slice(5, -1)).toEqual([
      'server-2: version 9.1.9+gb is behind 9.1.10+ga',
    ]);
    const { members } = JSON.parse(await printed(mixed, '--json')) as { members: { behind?: true }[] };
    expect(members.map(({ behind }) => behind)).toEqual([undefined, true, undefined]);
    expect(await printed(['0.1.0'])).toContain("server-1: version 0.1.0 is behind this command's ");
  });

  test('says so if a member was never heard', async () => {
    const silent = { ...member(1, 'unreachable'), heardMsAgo: undefined };
    // An old version sends no number for itself.
    const answering = { ...member(2, 'follower'), heardMsAgo: undefined };
    const never: ClusterStatus = { ...status, members: [silent, answering] };
    const given = { client: { status: () => Promise.resolve(never) } };
    const lines = (await runCommand(['status'], given)).stdout.split('\n');
    expect(lines[2]).toMatch(/^server-1 +unreachable .* never +9\.1\.0/);
    expect(lines[3]).toMatch(/^server-2 +follower .* now +9\.1\.0/);
    const { members } = JSON.parse((await runCommand(['status', '--json'], given)).stdout) as ClusterStatus;
    expect(members[0]?.heardMsAgo).toBeNull();
  });
});
