/** Simple writes through a relay need neither the client library nor the parser, and behave as with them. */
import { spawn, type ChildProcess } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Client } from '../../src/client/index.ts';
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
  const env = { FUTURESTORE_PROFILE: cluster.path('relayed.yaml') };
  expect(await run(line.split(' '), { env })).toMatchObject({
    code: 2,
    stderr: expect.stringContaining(problem) as string,
  });
});

test.each(['resolve a b --ttl 1m', 'resolve a b --ttl=1m', 'get ready'])(
  'a profile that lacks the heading of its endpoints is refused: %s',
  async (line) => {
    const file = cluster.path('damaged.yaml');
    writeFileSync(file, readFileSync(cluster.path('admin.yaml'), 'utf8').replace('endpoints:\n', ''));
    const { stdout, stderr } = await run([...line.split(' '), '--profile', file]);
    expect([stdout, stderr]).toEqual(['', expect.stringContaining('not valid YAML')]);
  },
);

// Last, because it kills a server.
test('a write learns the other servers, so that the next write can fail over', async () => {
  const env = { FUTURESTORE_PROFILE: profileWith(endpointOf(3)), XDG_CACHE_HOME: cluster.path('cache') };
  mkdirSync(env.XDG_CACHE_HOME);
  expect(await run(['resolve', 'learned/before', 'yes'], { env })).toMatchObject({ code: 0 });
  await cluster.kill(3);
  expect(await run(['resolve', 'learned/after', 'yes'], { env })).toMatchObject({ code: 0 });
});
