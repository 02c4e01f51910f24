/** Simple writes need neither the client library nor the parser. They behave as with them, also when a server fails. */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { parse } from 'yaml';
import { loadProfile, textOf, type Client } from '../../src/client/index.ts';
import { command, eventually, ProcessCluster, run } from '../support/process-cluster.ts';

let cluster: ProcessCluster;
let client: Client;
let relay: ChildProcess;

const endpointOf = (id: number): string => `wss://127.0.0.1:${cluster.port + id - 1}`;

/** The administrator's profile, with one endpoint. */
const profileWith = (endpoint: string): string => {
  const file = cluster.path(`only-${new URL(endpoint).port}.yaml`);
  const own = readFileSync(cluster.path('admin.yaml'), 'utf8');
  writeFileSync(file, own.replace(/(?: {2}- wss:.*\n)+/, `  - ${endpoint}\n`));
  return file;
};

beforeAll(async () => {
  cluster = await ProcessCluster.start();
  client = await cluster.connect();
  const places = ['--socket', cluster.path('relay.sock'), '--state', cluster.path('relay')];
  relay = spawn(process.execPath, [command, 'relay', '--profile', cluster.path('admin.yaml'), ...places], {
    stdio: 'ignore',
  });
  writeFileSync(cluster.path('relayed.yaml'), 'relay: relay.sock\n');
  const asks = ['resolve', 'ready', 'yes', '--profile', cluster.path('relayed.yaml')];
  await eventually('the relay answers', async () => (await run(asks)).code === 0);
});
afterAll(async () => {
  relay?.kill();
  await cluster?.close();
});

/** A command line for one key, its exit code, and its standard input. */
type Step = readonly [line: string, code: number, input?: string];

const steps: readonly Step[] = [
  ['touch KEY --ttl 1h', 8],
  ['declare KEY --deadline 1h', 0],
  ['resolve KEY ünï --ttl 2h --content-type text/x-test', 0],
  ['resolve KEY other', 7],
  ['resolve KEY other --supersede --if-revision 1', 7],
  ['resolve KEY other --ttl secret', 2],
  ['resolve KEY//secret other', 2],
  ['resolve --supersede KEY - --json', 0, 'one\r\n\0two\n'],
  ['resolve KEY -', 0, 'one\r\n\0two\n'],
  ['resolve KEY - --supersede', 0, 'x'.repeat(32 * 1024)],
  ['resolve KEY - --supersede', 0, 'y'.repeat(100_000)],
  ['resolve KEY - --supersede', 0, ''],
  ['touch KEY --ttl 3h', 0],
  ['declare KEY --renew', 0],
  ['reject KEY --message why --code lower', 2],
  ['reject KEY --message "why" --code BROKEN --ttl 1h', 0],
  ['resolve KEY secret --sensitive', 0],
  ['delete KEY', 0],
  ['delete KEY', 8],
];

/** What the command prints and stores, without what differs between two keys. */
const effectOf = async (key: string, [line, , input]: Step, more: readonly string[]) => {
  const words = line.replace('KEY', key).split(' ');
  const { code, stdout, stderr } = await run([...words, ...more], input === undefined ? {} : { input });
  const future = await client.get(key);
  const { state, value, contentType, sensitive, rejection, expiresAtMs, deadlineAtMs } = future ?? {};
  const hours = (atMs?: number) => atMs && Math.round((atMs - Date.now()) / 3_600_000);
  const printed = [stdout, stderr].map((text) =>
    text
      .replaceAll(key, 'KEY')
      .replaceAll(new RegExp(`(generation\\W+)${future?.generation}\\b`, 'g'), '$1STORED')
      .replaceAll(new RegExp(`(revision\\W+)${future?.revision ?? '\\d+'}\\b`, 'g'), '$1STORED'),
  );
  const ends = [hours(expiresAtMs), hours(deadlineAtMs)];
  const bytes = value && Buffer.from(value).toString('latin1');
  return { line, code, printed, state, bytes, contentType, sensitive, rejection, ends };
};

test.each(['admin', 'relayed'])('prints and stores the same as the full program: %s.yaml', async (name) => {
  const profile = ['--profile', cluster.path(`${name}.yaml`)];
  for (const step of steps) {
    const quick = await effectOf(`${name}/quick`, step, profile);
    expect(quick).toMatchObject({ line: step[0], code: step[1] });
    // The fast path does not know this option.
    expect(quick).toEqual(await effectOf(`${name}/full`, step, [...profile, '--timeout', '30s']));
  }
});

test.each([
  ['resolve a', "missing required argument 'value'"],
  ['resolve a b c', 'too many arguments'],
  ['reject a', "required option '--message <text>'"],
  ['touch a --ttl', 'argument missing'],
  ['delete a --ttl 1h', "unknown option '--ttl'"],
])('leaves a wrong command line to the full program: %s', async (line, problem) => {
  const env = { FUTURESTORE_PROFILE: cluster.path('admin.yaml') };
  expect(await run(line.split(' '), { env })).toMatchObject({
    code: 2,
    stderr: expect.stringContaining(problem) as string,
  });
});

/** Gets the server's side of the connection. Unless it returns 'stay silent', the connection is then lost. */
type Fault = (server: WebSocket) => Promise<'stay silent' | void> | void;

/**
 * A profile whose address passes the fast path's connection to server 1, until a message contains `trigger`. That message is lost.
 * The client library's connections go to server 2.
 */
const faultyProfile = async (trigger: RegExp, fault: Fault = () => undefined) => {
  const { agents } = parse(readFileSync(cluster.configuration(1), 'utf8')) as {
    agents: { cert: string; key: string };
  };
  const [cert, key] = [agents.cert, agents.key].map((file) => readFileSync(cluster.serverPath(1, file)));
  const front = createServer({ cert, key }).listen(0, '127.0.0.1');
  const admin = loadProfile(cluster.path('admin.yaml'));
  const seen: string[] = [];
  const sockets: WebSocket[] = [];
  new WebSocketServer({ server: front }).on('connection', (agent) => {
    const isQuick = agent.protocol.endsWith('json');
    const credentials = { ca: admin.ca, cert: admin.cert, key: admin.key };
    const server = new WebSocket(endpointOf(isQuick ? 1 : 2), agent.protocol, credentials);
    sockets.push(agent, server);
    agent.pause();
    server.on('open', () => agent.resume());
    let hasFailed = false;
    const fail = async (): Promise<void> => {
      hasFailed = true;
      if ((await fault(server)) !== 'stay silent') agent.terminate();
    };
    for (const [from, to] of [
      [agent, server],
      [server, agent],
    ] as const) {
      from.on('error', () => undefined).on('close', () => to.terminate());
      from.on('message', (data: Buffer, binary) => {
        if (hasFailed) return;
        if (isQuick) seen.push(data.toString());
        if (isQuick && trigger.test(data.toString())) void fail();
        else to.send(data, { binary });
      });
    }
  });
  await once(front, 'listening');
  onTestFinished(() => {
    for (const socket of sockets) socket.terminate();
    front.close();
  });
  return { file: profileWith(`wss://127.0.0.1:${(front.address() as AddressInfo).port}`), seen };
};

describe('a quick write whose server fails', () => {
  const writeAnswer = /"answers".*"write"/;

  const writeWith = async (key: string, trigger: RegExp, fault?: Fault) => {
    const { file, seen } = await faultyProfile(trigger, fault);
    const ran = await run(['resolve', key, '-', '--supersede', '--profile', file], { input: 'mine' });
    expect(seen.at(-1)).toMatch(trigger);
    const future = await client.get(key);
    return { ...ran, value: future && textOf(future) };
  };

  const written = (key: string) => ({
    code: 0,
    stdout: expect.stringMatching(`^${key} is resolved \\(generation \\d+, revision \\d+\\)\n$`) as string,
    stderr: '',
  });

  test.each(['openSession', 'sessionOpened', 'operations', 'closeSession'])(
    'is applied if the message with %s is lost',
    async (word) => {
      const key = `lost/${word}`;
      expect(await writeWith(key, new RegExp(word))).toEqual({ ...written(key), value: 'mine' });
    },
  );

  test.each(['lost', 'silent'])(
    'is not applied again after a later write: the connection is %s',
    async (how) => {
      const key = `once/${how}`;
      const ran = await writeWith(key, writeAnswer, async () => {
        await client.resolve(key, 'later', { supersede: true });
        return how === 'silent' ? 'stay silent' : undefined;
      });
      expect(ran).toEqual({ ...written(key), value: 'later' });
    },
  );

  test('reports an unknown outcome if its session is gone', async () => {
    const ran = await writeWith('once/gone', writeAnswer, async (server) => {
      await client.resolve('once/gone', 'later', { supersede: true });
      server.send(JSON.stringify({ requests: [{ id: 9, closeSession: {} }] }));
      await once(server, 'message');
    });
    expect(ran).toEqual({
      code: 1,
      stdout: '',
      stderr: expect.stringContaining('it is unknown whether the write took effect') as string,
      value: 'later',
    });
  });
});

test('a quick write closes its session', async () => {
  const { file, seen } = await faultyProfile(/never/);
  expect(await run(['resolve', 'closed', 'yes', '--profile', file])).toMatchObject({ code: 0 });
  expect(seen.at(-1)).toContain('sessionClosed');
});

// Last, because it kills a server.
test('a quick write learns the other servers, so that the next write can fail over', async () => {
  const env = { FUTURESTORE_PROFILE: profileWith(endpointOf(3)), XDG_CACHE_HOME: cluster.path('cache') };
  mkdirSync(env.XDG_CACHE_HOME);
  expect(await run(['resolve', 'learned/before', 'yes'], { env })).toMatchObject({ code: 0 });
  await cluster.kill(3);
  expect(await run(['resolve', 'learned/after', 'yes'], { env })).toMatchObject({ code: 0 });
});
