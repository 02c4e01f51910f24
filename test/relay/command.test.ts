import { Readable } from 'node:stream';
import { join } from 'node:path';
import { rmSync, writeFileSync } from 'node:fs';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { RelayClient } from '../../src/cli/command/relay-client.ts';
import { currentAnswer, type ReadAnswer } from '../../src/cli/command/relay-reads.ts';
import { quickRead } from '../../src/cli/futures/quick-read.ts';
import { run } from '../../src/cli/index.ts';
import type { CommandEnvironment } from '../../src/cli/index.ts';
import { Client, FuturestoreError, relayOfProfile } from '../../src/client/index.ts';
import { certificateKey } from '../../src/protocol/keys/index.ts';
import { Site, eventually } from './support/site.ts';
import type { RunningRelay } from './support/site.ts';

let site: Site;
let relay: RunningRelay;

beforeEach(async () => {
  site = await Site.start();
  relay = await site.relay();
  await relay.connected();
});
afterEach(() => site.close());

interface Ran {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

type Way = 'relay' | 'direct';

const command = async (
  way: Way,
  args: readonly string[],
  more: {
    readonly input?: string;
    readonly interruption?: AbortSignal;
    readonly onOutput?: (text: string) => void;
    readonly onError?: (text: string) => void;
  } = {},
): Promise<Ran> => {
  const profile = join(site.directory, 'profile.yaml');
  writeFileSync(profile, way === 'relay' ? 'relay: relay.sock\n' : '{}');
  let stdout = '';
  let stderr = '';
  const environment: CommandEnvironment = {
    stdout: {
      write: (data) => {
        stdout += Buffer.from(data).toString();
        more.onOutput?.(stdout);
      },
    },
    stderr: {
      write: (data) => {
        stderr += String(data);
        more.onError?.(stderr);
      },
    },
    stdin: Readable.from(more.input === undefined ? [] : [Buffer.from(more.input)]),
    variables: { FUTURESTORE_PROFILE: profile },
    workingDirectory: site.directory,
    now: () => Date.now(),
    pause: () => Promise.resolve(),
    connect: () => Promise.resolve(site.connect()),
    onHangup: () => undefined,
    relayOf: (file) => Promise.resolve(relayOfProfile(file)),
    connectToRelay: (socket) => Promise.resolve(new RelayClient(socket)),
    interruption: () => more.interruption ?? new AbortController().signal,
  };
  const code = await run(args, environment);
  return { code, stdout, stderr };
};

/** Removes times, which differ between two runs. */
const comparable = ({ code, stdout, stderr }: Ran): Ran => ({
  code,
  stdout: stdout
    .replace(/"(changed|expires|deadline)At":"[^"]*"/g, '"$1At":…')
    .replace(/"validForMs":\d+,"validUntil":"[^"]*"/g, '"valid":…')
    .replace(/ +\d+s /g, ' 0s '),
  stderr,
});

/** Runs the same commands with and without the relay, each on a new cluster. */
const both = async (script: (key: string) => readonly (readonly string[])[]): Promise<void> => {
  const ran: Record<Way, Ran[]> = { relay: [], direct: [] };
  for (const way of ['direct', 'relay'] as const) {
    const key = 'nodes/k';
    for (const args of script(key)) ran[way].push(comparable(await command(way, args)));
    // A new cluster, so that revisions and generations are the same.
    await site.close();
    site = await Site.start();
    relay = await site.relay();
    await relay.connected();
  }
  expect(ran.relay).toEqual(ran.direct);
  expect(ran.relay.length).toBeGreaterThan(0);
};

describe('a command prints the same through the relay as without it, with the same exit code', () => {
  // Promise: relay-access
  test('on success', async () => {
    await both((key) => [
      ['declare', key, '--deadline', '1h'],
      ['resolve', key, 'one', '--ttl', '1h'],
      ['resolve', key, 'one', '--json'],
      ['get', key],
      ['get', key, '--json'],
      ['await', key],
      ['await', key, '--json'],
      ['resolve', 'nodes/l', 'two'],
      ['await', key, 'nodes/l'],
      ['await', '--any', key, 'nodes/never', '--json'],
      ['await', '--at-least', '2', key, 'nodes/never', 'nodes/l'],
      ['await', '--at-least', '2', 'nodes/*', '--json'],
      ['claim', 'nodes/primary', '--ttl', '1h'],
      ['claim', 'nodes/primary', '--json'],
      ['claim', 'nodes/primary', '--as', 'another'],
      ['touch', key, '--ttl', '2h', '--json'],
      ['reject', 'nodes/m', '--code', 'NO_CA', '--message', 'none', '--json'],
      ['touch', 'nodes/m', '--ttl', '2h', '--json'],
      ['list', 'nodes/**', '--values'],
      ['list', 'nodes/**', '--json', '--limit', '2'],
      ['delete', 'nodes/m'],
      ['delete', 'nodes/l', '--json'],
    ]);
  });

  test('of a sealed value', async () => {
    const certificate = certificateKey('web1');
    await both((key) => [
      ['resolve', certificate, site.agent.cert],
      ['resolve', '--sealed-for', 'web1', key, 'a secret'],
      ['resolve', '--sealed-for', 'web1', key, 'a secret', '--json'],
      ['resolve', '--sealed-for', 'web1', key, 'another'],
      ['get', key],
      ['get', key, '--json'],
      ['await', key],
      ['await', key, 'nodes/*', '--at-least', '1'],
      ['list', 'nodes/*', '--values'],
      ['resolve', '--sealed-for', 'web1,web2', key, 'a secret'],
      ['resolve', '--sealed-for', '', key, 'a secret'],
      ['resolve', '--sealed-for', 'role=web', key, 'a secret'],
    ]);
  });

  test('on failure', async () => {
    await both((key) => [
      ['get', key],
      ['get', 'other/a'],
      ['get', 'no//key'],
      ['await', key, '--timeout', '1s'],
      ['reject', key, '--code', 'NO_CA', '--message', 'none'],
      ['get', key],
      ['await', key],
      ['await', key, '--json'],
      ['await', '--at-least', '2', key, 'nodes/never'],
      ['await', '--at-least', '2', 'nodes/*', '--timeout', '1s'],
      ['await', '--at-least', '2', '**'],
      ['claim', 'other/a'],
      ['resolve', key, 'one'],
      ['resolve', key, 'two'],
      ['resolve', key, 'two', '--if-revision', '77'],
      ['touch', 'nodes/none', '--ttl', '1h'],
      ['delete', 'nodes/none'],
      ['list', '**'],
      ['watch', '**'],
    ]);
  });
});

describe('through the relay', () => {
  test('a value is standard input byte for byte', async () => {
    const input = 'ä\u0000\n\r\n';
    expect(await command('relay', ['resolve', 'nodes/a', '-'], { input })).toMatchObject({ code: 0 });
    expect(await command('relay', ['get', 'nodes/a'])).toMatchObject({ stdout: input });
  });

  test('status shows the servers', async () => {
    const { code, stdout } = await command('relay', ['status']);
    expect(code).toBe(0);
    expect(stdout).toContain('leader server-1');
    const [json] = (await command('relay', ['status', '--json'])).stdout.split('\n');
    const [direct] = (await command('direct', ['status', '--json'])).stdout.split('\n');
    expect(Object.keys(JSON.parse(json ?? '') as object)).toEqual(
      Object.keys(JSON.parse(direct ?? '') as object),
    );
  });

  test('a watch runs until it is interrupted', async () => {
    await command('relay', ['resolve', 'nodes/a', 'one']);
    const interruption = new AbortController();
    const watched = command('relay', ['watch', 'nodes/**'], {
      interruption: interruption.signal,
      onOutput: (text) => {
        if (text.includes('nodes/b')) interruption.abort();
      },
    });
    await eventually('it watches', () => site.server.status().subscriptions === 1);
    await command('relay', ['resolve', 'nodes/b', 'two']);
    expect(await watched).toEqual({
      code: 0,
      stdout: '1\tnodes/a\tresolved\tone\n2\tnodes/b\tresolved\ttwo\n',
      stderr: '',
    });
  });

  test('waits shows who waits at the servers, the same as without it', async () => {
    const waiting = command('direct', ['await', 'nodes/a', 'nodes/b']);
    await eventually('somebody waits', () => site.server.status().waits === 1);
    const { code, stdout } = await command('relay', ['waits', 'nodes/a', '--json']);
    expect(code).toBe(0);
    expect(JSON.parse(stdout)).toMatchObject({
      missing: [{ key: 'nodes/a', waiters: [{ sets: [['nodes/a', 'nodes/b']] }] }, { key: 'nodes/b' }],
      silentServers: [],
    });
    expect(stdout).toBe((await command('direct', ['waits', 'nodes/a', '--json'])).stdout);
    for (const key of ['nodes/a', 'nodes/b']) await command('relay', ['resolve', key, 'v']);
    await waiting;
  });

  test('waits says for whom a value was sealed, and who has to run again', async () => {
    const [key, client] = ['nodes/db1/out/password', site.connect()];
    await client.resolve(certificateKey('web9'), (await site.certificateOf('web9')).cert);
    const sealed = { sealedFor: ['web9'], supersede: true };
    await client.resolve(key, 'a secret', sealed);
    const waiting = command('direct', ['await', key]);
    await eventually('somebody waits for the next generation', () => site.server.status().waits === 1);
    for (const way of ['relay', 'direct'] as const)
      expect((await command(way, ['waits'])).stdout).toContain(
        `${key} is sealed for web9; db1 must run again to add readers or their new keys\n`,
      );
    await client.resolve(certificateKey('web1'), site.agent.cert);
    await client.resolve(key, 'a secret', { ...sealed, sealedFor: ['web1', 'web9'] });
    expect(await waiting).toEqual({ code: 0, stdout: 'a secret', stderr: '' });
  });

  test('an await that times out also ends at the servers', async () => {
    expect((await command('relay', ['await', 'nodes/a', '--timeout', '10ms'])).code).toBe(4);
    await eventually('nobody waits', () => site.server.status().waits === 0);
  });

  test('while no server can be reached, stale values come from the cache, and writes say that they are queued', async () => {
    await command('relay', ['resolve', 'nodes/a', 'one']);
    await command('relay', ['get', 'nodes/a']);
    await site.away();
    await relay.connected(false);
    expect(await command('relay', ['get', 'nodes/a', '--stale'])).toMatchObject({ code: 0, stdout: 'one' });
    expect((await command('relay', ['get', 'nodes/b', '--timeout', '20ms'])).code).toBe(6);
    const queued = await command('relay', ['resolve', 'nodes/b', 'two', '--timeout', '20ms']);
    expect(queued.code).toBe(4);
    expect(queued.stderr).toMatch(/queued as 2 and will still be sent/);
    expect((await command('relay', ['watch', 'nodes/**', '--timeout', '20ms'])).code).toBe(6);
  });

  test('a watch says so when the relay stops', async () => {
    const watched = command('relay', ['watch', 'nodes/**']);
    await eventually('it watches', () => site.server.status().subscriptions === 1);
    await relay.close();
    expect(await watched).toMatchObject({
      code: 6,
      stderr: expect.stringContaining('closed the watch') as unknown,
    });
  });

  test('a write says that it may still happen when the relay stops before the answer', async () => {
    await site.away();
    const written = command('relay', ['resolve', 'nodes/a', 'one']);
    await eventually('it is queued', async () => (await relay.status()).queue.entries === 1);
    await relay.close();
    expect(await written).toMatchObject({
      code: 6,
      stderr: expect.stringContaining('may still be sent') as unknown,
    });
  });

  test('without a running relay, the error says what to do', async () => {
    await relay.close();
    const { code, stderr } = await command('relay', ['get', 'nodes/a']);
    expect(code).toBe(6);
    expect(stderr).toMatch(/relay\.sock cannot be reached \(ENOENT\)/);
  });
});

test('turn waits for a relay that is not running yet, and then for its first connection', async () => {
  await relay.close();
  await site.away();
  rmSync(join(site.directory, 'state'), { recursive: true });
  let said = '';
  const line = ['turn', 't', '--relay-patience', '1h', '--timeout', '1h', '--if-kept', '--', 'false'];
  const ran = command('relay', line, { onError: (text) => (said = text) });
  await eventually('it misses the relay', () => said.includes('cannot be reached'));
  relay = await site.relay();
  await eventually('it misses the servers', () => said.includes('the relay has not reached a server yet'));
  await site.back();
  expect(await ran).toMatchObject({ code: 0 });
});

// Promise: relay-cache
describe('a cached value', () => {
  const reads = [['get'], ['await'], ['await', '--any', 'nodes/b'], ['await', '--at-least', '1', 'nodes/b']];
  const isQuick = (verb: string): Promise<boolean> =>
    quickRead([verb, 'nodes/a'], relay.socket, { stdout: { write: () => true } });
  const startOutage = async (): Promise<void> => {
    await site.away();
    await relay.connected(false);
    expect((await relay.ask('/v1/futures/nodes/a')).body).toMatchObject({ from: 'cache' });
  };

  beforeEach(async () => {
    await command('relay', ['resolve', 'nodes/a', 'one']);
    await command('relay', ['get', 'nodes/a']);
  });

  test('of a followed key stays on the fast path while the relay is connected', async () => {
    await relay.ask('/v1/prefetch', { body: { keys: ['nodes/a'] } });
    await eventually('the cache answers', async () => {
      const { body } = await relay.ask('/v1/await', { body: { keys: ['nodes/a'] } });
      return (body as { from?: string }).from === 'cache';
    });
    await eventually('the fast path answers', () => isQuick('await'));
  });

  test('is printed in an outage only with --stale', async () => {
    await startOutage();
    for (const words of reads) {
      expect(await command('relay', [...words, 'nodes/a', '--timeout', '1ms'])).toMatchObject({
        code: 6,
        stdout: '',
        stderr: expect.stringContaining('--stale') as unknown,
      });
      const { stdout, ...rest } = await command('relay', [...words, 'nodes/a', '--stale', '--json']);
      expect(rest).toEqual({ code: 0, stderr: '' });
      expect([JSON.parse(stdout)].flat()).toMatchObject([{ key: 'nodes/a', value: 'one', from: 'cache' }]);
    }
    expect([await isQuick('get'), await isQuick('await')]).toEqual([false, false]);
  });

  test('is not what a read returns that has waited for the end of an outage', async () => {
    await site.connect().resolve('nodes/a', 'two', { supersede: true });
    await startOutage();
    const asked = vi.spyOn(RelayClient.prototype, 'relayStatus');
    const ran = reads.map((words) => command('relay', [...words, 'nodes/a', '--timeout', '1h']));
    await eventually('all have found the outage', () => new Set(asked.mock.contexts).size === reads.length);
    await site.back();
    for (const one of await Promise.all(ran))
      expect(one).toMatchObject({ code: 0, stdout: expect.stringMatching(/two\n?$/) as unknown });
  });

  test('of a followed key is current while the relay is connected', async () => {
    await relay.post('/v1/available', { alternatives: [['nodes/a']] });
    expect((await relay.post('/v1/await', { keys: ['nodes/a'] })).body).toMatchObject({ from: 'cache' });
    const line = ['await', 'nodes/a', '--json'];
    expect(await command('relay', line)).toEqual(await command('direct', line));
  });

  test('is discarded if the relay has reconnected since its answer', async () => {
    const answers: ReadAnswer[] = [{ from: 'cache' }, { from: 'cache' }, { futures: [] }];
    let since = 0;
    const answer = await currentAnswer(
      () => Promise.resolve(answers.shift() ?? expect.unreachable()),
      () => Promise.resolve({ connected: true, since: String((since += 1)) }),
      {},
    );
    expect(answer).toEqual({ futures: [] });
  });
});

// Promise: claims
describe.each(['relay', 'direct'] as const)('claim (%s)', (way) => {
  const key = 'nodes/primary';
  const claim = (...words: string[]): Promise<Ran> => command(way, ['claim', key, ...words]);

  test.each([[[]], [['--ttl', '1h']]])(
    'without --as has one winner, until the key is deleted: %j',
    async (ttl) => {
      const codes = (await Promise.all([claim(...ttl), claim(...ttl), claim(...ttl)])).map(
        ({ code }) => code,
      );
      expect(codes.toSorted((one, other) => one - other)).toEqual([0, 7, 7]);
      for (const words of [ttl, ['--as', 'web1']])
        expect(await claim(...words)).toEqual({
          code: 7,
          stdout: 'web1\n',
          stderr: expect.stringContaining('the same --as') as unknown,
        });
      expect(await site.connect().claim(key)).toEqual({ won: false, winner: 'web1' });
      await command(way, ['delete', key]);
      expect(await claim(...ttl)).toEqual({ code: 0, stdout: 'web1\n', stderr: '' });
    },
  );

  test('with --as is renewed by the same name, and not taken by a call without it', async () => {
    for (const _ of [1, 2])
      expect(JSON.parse((await claim('--as', 'web1', '--ttl', '1h', '--json')).stdout)).toMatchObject({
        won: true,
        generation: 1,
      });
    expect(await claim()).toMatchObject({ code: 7 });
  });

  test('recognises its own write, whose outcome was unknown', async () => {
    const { prototype } = way === 'relay' ? RelayClient : Client;
    const writer: Pick<RelayClient, 'batch'> = prototype;
    const batch = vi.spyOn(writer, 'batch');
    batch.mockImplementationOnce(async function (this: typeof writer, operations, options) {
      await this.batch(operations, options);
      throw new FuturestoreError('OUTCOME_UNKNOWN', 'the answer was lost');
    });
    expect(await claim('--ttl', '1h')).toEqual({ code: 0, stdout: 'web1\n', stderr: '' });
    expect(batch).toHaveBeenCalledTimes(3);
  });
});

// Promise: claims
test.each(['relay', 'direct'] as const)(
  'claim --json has the fencing number and the validity (%s)',
  async (way) => {
    const { stdout } = await command(way, ['claim', 'nodes/primary', '--ttl', '1h', '--json']);
    const { validForMs, validUntil, ...rest } = JSON.parse(stdout) as {
      validForMs: number;
      validUntil: string;
    };
    expect(rest).toEqual({ key: 'nodes/primary', won: true, winner: 'web1', generation: 1 });
    expect(validForMs).toBeGreaterThan(3_500_000);
    expect(Date.parse(validUntil)).toBeLessThan(Date.now() + 3_600_000);
  },
);

test('a watch that its user ends is cancelled, with and without the relay', async () => {
  for (const client of [new RelayClient(join(site.directory, 'relay.sock')), site.connect()]) {
    const over = new AbortController();
    const watch = async (): Promise<void> => {
      const options = { from: 'present', signal: over.signal } as const;
      for await (const _ of client.subscribe(['nodes/**'], options)) over.abort();
    };
    await expect(watch()).rejects.toMatchObject({ code: 'CANCELLED' });
  }
});

test('a time limit that is too long for a timer does not end a request at once', async () => {
  // Node.js warns of such a timer, and fires it after 1 ms.
  const warnings: string[] = [];
  const note = ({ name }: Error): void => void warnings.push(name);
  process.on('warning', note);
  onTestFinished(() => void process.off('warning', note));
  const long = (...words: string[]): Promise<Ran> => command('relay', [...words, '--timeout', '30d']);
  const awaited = long('await', 'nodes/a');
  await site.away();
  await relay.connected(false);
  const written = long('resolve', 'nodes/a', 'one');
  await eventually('it is queued', async () => (await relay.status()).queue.entries === 1);
  await site.back();
  expect(await written).toMatchObject({ code: 0, stderr: '' });
  expect(await awaited).toMatchObject({ code: 0, stdout: 'one' });
  for (const words of [['get', 'nodes/a'], ['list', 'nodes/*'], ['claim', 'nodes/b'], ['status']])
    expect(await long(...words)).toMatchObject({ code: 0 });
  expect(warnings).not.toContain('TimeoutOverflowWarning');
});
