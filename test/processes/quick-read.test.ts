/** `futurestore get KEY` and `await KEY` ask a relay without the client library where they can, and print the same as with it. */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { Socket } from 'node:net';
import { buffer, text } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { quickRead } from '../../src/cli/futures/quick-read.ts';
import { quickRoute } from '../../src/cli/futures/quick-route.ts';
import { command, eventually, ProcessCluster, run } from '../support/process-cluster.ts';

const values: Readonly<Record<string, string | Uint8Array>> = {
  text: 'http://web1:8080',
  empty: '',
  lines: 'one\r\n\r\ntwo\nü\n',
  bytes: Uint8Array.of(0, 255, 10, 13, 128),
  long: 'x'.repeat(40_000),
  largest: new Uint8Array(1024 * 1024).fill(7),
};

let cluster: ProcessCluster;
let relay: ChildProcess;
let relayed: string;

beforeAll(async () => {
  cluster = await ProcessCluster.start({ servers: 1 });
  const client = await cluster.connect();
  for (const [name, value] of Object.entries(values)) await client.resolve(`quick/${name}`, value);
  await client.declare('quick/pending');
  await client.reject('quick/rejected', { code: 'BROKEN', message: 'no disk' });
  const sealed = { contentType: 'application/vnd.futurestore.sealed+json' };
  await client.resolve('quick/sealed', '{}', sealed);
  const places = ['--socket', cluster.path('relay.sock'), '--state', cluster.path('relay')];
  relay = spawn(process.execPath, [command, 'relay', '--profile', cluster.path('admin.yaml'), ...places], {
    stdio: 'ignore',
  });
  relayed = cluster.path('relayed.yaml');
  writeFileSync(relayed, 'relay: relay.sock\norders: { take: [apply] }\n');
  const asks = ['get', 'quick/text', '--profile', relayed];
  await eventually('the relay answers', async () => (await run(asks)).code === 0);
});
afterAll(async () => {
  relay?.kill();
  await cluster?.close();
});

/** What it prints. Undefined if it leaves the question to the program. */
const printed = async (
  commandLine: readonly string[],
  variables: Readonly<Record<string, string>> = {},
): Promise<Buffer | undefined> => {
  const written: Uint8Array[] = [];
  const stdout = { write: (data: string | Uint8Array) => written.push(Buffer.from(data)) };
  const socket = quickRoute(commandLine, { variables, workingDirectory: cluster.path() });
  const isDone = socket !== undefined && (await quickRead(commandLine, socket, { stdout }));
  if (!isDone) expect(written).toEqual([]);
  return isDone ? Buffer.concat(written) : undefined;
};

/** On a busy machine, an answer may take longer than it waits. */
const printedAtLast = async (
  commandLine: readonly string[],
  variables?: Readonly<Record<string, string>>,
): Promise<Buffer | undefined> => {
  let found: Buffer | undefined;
  await eventually('it answers', async () => {
    found = await printed(commandLine, variables);
    return found !== undefined;
  });
  return found;
};

describe.each(['get', 'await'])('a quick %s', (verb) => {
  test.each(Object.entries(values))('prints the value: %s', async (name, value) => {
    // A busy relay needs over a second for the largest value in every attempt, and the quick read then rightly gives up.
    const neverIdle = vi.spyOn(Socket.prototype, 'setTimeout').mockReturnThis();
    onTestFinished(() => neverIdle.mockRestore());
    const found = await printedAtLast([verb, `quick/${name}`, '--profile', relayed]);
    expect(found?.equals(Buffer.from(value))).toBe(true);
  });

  test.each(['missing', 'pending', 'rejected', 'sealed'])('leaves %s to the program', async (name) => {
    expect(await printed([verb, `quick/${name}`, '--profile', relayed])).toBeUndefined();
  });
});

describe('a quick read', () => {
  test('finds the relay as the program does', async () => {
    const expected = Buffer.from(values['text'] ?? '');
    expect(await printedAtLast(['get', '--profile', relayed, 'quick/text'])).toEqual(expected);
    expect(await printedAtLast(['get', 'quick/text'], { FUTURESTORE_PROFILE: 'relayed.yaml' })).toEqual(
      expected,
    );
    expect(await printedAtLast(['get', 'quick/text'], { FUTURESTORE_SOCKET: 'relay.sock' })).toEqual(
      expected,
    );
  });

  test('leaves other options, and profiles that need more, to the program', async () => {
    for (const more of [['--json'], ['quick/empty'], ['--timeout', '5s'], ['--profile']])
      expect(await printed(['get', 'quick/text', '--profile', relayed, ...more])).toBeUndefined();
    const others = {
      'no relay': readFileSync(cluster.path('admin.yaml'), 'utf8'),
      'a relay twice': 'relay: relay.sock\nrelay: relay.sock\n',
      'nobody listens': 'relay: none.sock\n',
    };
    for (const [name, text] of Object.entries(others)) {
      writeFileSync(cluster.path('other.yaml'), text);
      expect([name, await printed(['get', 'quick/text', '--profile', cluster.path('other.yaml')])]).toEqual([
        name,
        undefined,
      ]);
    }
  });

  test('is what the command does first', async () => {
    const asked: (string | undefined)[] = [];
    const server = createServer((request, response) => {
      asked.push(request.headers.host);
      response.end('{"future":{"state":"resolved","value":"quick"}}\n');
    });
    const socket = cluster.path('played.sock');
    server.listen(socket);
    await once(server, 'listening');
    try {
      const { stdout } = await run(['get', 'quick/text'], { env: { FUTURESTORE_SOCKET: socket } });
      expect([stdout, asked[0]]).toEqual(['quick', 'relay']);
    } finally {
      server.close();
    }
  });

  test('trusts no other certificate, whatever the environment says', async () => {
    const own = readFileSync(cluster.path('admin.yaml'), 'utf8');
    const profile = cluster.path('mistrusting.yaml');
    writeFileSync(profile, own.replace('ca/servers.pem', 'ca/agents.pem'));
    const env = { NODE_TLS_REJECT_UNAUTHORIZED: '0' };
    const { code, stdout } = await run(['get', 'quick/text', '--profile', profile], { env });
    expect([code, stdout]).toEqual([5, '']);
  });

  test('does not change what a failure says', async () => {
    const file = cluster.path('admin.yaml');
    const { code, stderr } = await run(['get', 'quick/pending', '--profile', file]);
    expect([code, stderr]).toEqual([
      8,
      expect.stringContaining('quick/pending is pending: wait for its value'),
    ]);
  });
});

describe('the output of a command', () => {
  const commandLine = (...words: string[]): string[] => [command, ...words, '--profile', relayed];
  const exitCodeOf = async (child: ChildProcess): Promise<unknown> => (await once(child, 'exit'))[0];

  test.concurrent.each([[[]], [['--timeout', '1m']]])('is whole for a slow reader: get %j', async (more) => {
    const child = spawn(process.execPath, commandLine('get', 'quick/largest', ...more));
    const code = exitCodeOf(child);
    await once(child.stdout, 'readable');
    // Longer than a process lingers after its command.
    await pause(2000);
    expect([(await buffer(child.stdout)).length, await code]).toEqual([1024 * 1024, 0]);
  });

  test.each([
    [['get', 'quick/text'], 0],
    [['watch', 'quick/text'], 0],
    [['claim', 'quick/text'], 7],
    [['get', 'quick/rejected'], 3],
  ])('that nobody reads does not change the exit code: %j', async (words, code) => {
    const child = spawn(process.execPath, commandLine(...words));
    child.stdout.destroy();
    child.stderr.destroy();
    expect(await exitCodeOf(child)).toBe(code);
  });

  test('that nobody reads does not end a command before its result', async () => {
    const file = cluster.path('asks.yaml');
    writeFileSync(file, 'steps: [{ name: sure, approve: Go on }]');
    const child = spawn(process.execPath, commandLine('plan', 'run', file));
    const code = exitCodeOf(child);
    child.stdout.destroy();
    const ask = (verb: string) => run(['plan', verb, 'asks', '--profile', relayed]);
    await eventually('the run has begun', async () => (await ask('status')).code === 0);
    // Longer than a process lingers after its command.
    await pause(3000);
    await ask('cancel');
    expect(await code).toBe(10);
  });

  test('that cannot be written is a failure, reported in one line', async () => {
    const full = openSync('/dev/full', 'w');
    const child = spawn(process.execPath, commandLine('get', 'quick/text'), {
      stdio: ['ignore', full, 'pipe'],
    });
    closeSync(full);
    expect(await Promise.all([exitCodeOf(child), child.stderr && text(child.stderr)])).toEqual([
      1,
      expect.stringMatching(/^futurestore: cannot write to standard output: ENOSPC[^\n]*\n$/),
    ]);
  });
});

test('a directory as standard input is refused, not stored as an empty value', async () => {
  const directory = openSync(cluster.path(), 'r');
  const child = spawn(process.execPath, [command, 'resolve', 'quick/directory', '-', '--profile', relayed], {
    stdio: [directory, 'ignore', 'pipe'],
  });
  closeSync(directory);
  expect(await Promise.all([once(child, 'exit'), child.stderr && text(child.stderr)])).toEqual([
    [2, null],
    expect.stringContaining('standard input is a directory'),
  ]);
});

test('a working directory that was deleted is reported in one line', async () => {
  const script = 'mkdir gone && cd gone && rmdir ../gone && exec "$@"';
  const child = spawn('sh', ['-c', script, 'sh', process.execPath, command, 'list'], { cwd: cluster.path() });
  expect(await Promise.all([once(child, 'exit'), text(child.stderr)])).toEqual([
    [2, null],
    'futurestore: the working directory no longer exists (ENOENT): change to another one\n',
  ]);
});
