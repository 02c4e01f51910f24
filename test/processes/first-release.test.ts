import { execFile, spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { resolve as resolvePath } from 'node:path';
import process from 'node:process';
import { promisify } from 'node:util';
import { brotliDecompressSync } from 'node:zlib';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ask } from '../relay/support/site.ts';
import { command, eventually, ProcessCluster, run } from '../support/process-cluster.ts';

/** Programs and commands as people wrote them for the first release. They must continue working, and get the same answers. */
let cluster: ProcessCluster;
beforeAll(async () => {
  cluster = await ProcessCluster.start();
  expect(await run(['cert', 'web1', '--dir', cluster.path()])).toMatchObject({ code: 0 });
});
afterAll(async () => {
  await cluster?.close();
});

// Promise: mixed-versions
test('a program with the client library of the first release', async () => {
  const files = resolvePath('test', 'first-release');
  const library = cluster.path('client-library.mjs');
  writeFileSync(library, brotliDecompressSync(readFileSync(`${files}/client-library.mjs.br`)));
  const { stdout } = await promisify(execFile)(process.execPath, [
    `${files}/program.mjs`,
    library,
    cluster.path('admin.yaml'),
  ]);
  expect(stdout.trim().split('\n')).toEqual([
    'awaited 5432',
    'again ALREADY_SETTLED',
    'generation 2',
    'rejected FUTURE_REJECTED',
    'list 5433',
    'subscribed library/cert,library/port',
    'listed library/cert rejected',
    'listed library/port resolved',
    'closed',
  ]);
});

/** Arguments, exit code, and what standard output or standard error begins with. */
const commands: readonly (readonly [string, number, string])[] = [
  ['declare cmd/port --deadline 1h', 0, 'cmd/port is pending (generation 1, revision '],
  ['resolve cmd/url http://web1:8080 --ttl 1h', 0, 'cmd/url is resolved (generation 1, revision '],
  ['resolve cmd/url http://web1:8080', 0, 'cmd/url was already resolved (generation 1, revision '],
  ['resolve cmd/url http://web1:9090', 7, 'futurestore: cmd/url is resolved in generation 1'],
  ['resolve cmd/url http://web1:9090 --supersede', 0, 'cmd/url is resolved (generation 2, revision '],
  ['await cmd/url --timeout 30s', 0, 'http://web1:9090'],
  ['get cmd/url', 0, 'http://web1:9090'],
  ['get cmd/url --json', 0, '{"key":"cmd/url","state":"resolved","generation":2,"revision":'],
  ['get cmd/none', 8, 'futurestore: there is no key cmd/none: '],
  ['get cmd/port', 8, 'futurestore: cmd/port is pending: '],
  ['resolve cmd/token t0p --sensitive', 0, 'cmd/token is resolved (generation 1, revision '],
  ['reject cmd/cert --code NO_CA --message broken', 0, 'cmd/cert is rejected (generation 1, revision '],
  ['await cmd/cert', 3, 'futurestore: cmd/cert was rejected with NO_CA: broken'],
  ['touch cmd/url --ttl 2h', 0, 'cmd/url is resolved (generation 2, revision '],
  ['list cmd/*', 0, 'KEY        STATE     GENERATION  REVISION  AGE'],
  ['delete cmd/url', 0, 'cmd/url is deleted (revision '],
  ['status', 0, 'cluster '],
  ['member list', 0, 'leader server-'],
];

// Promise: mixed-versions
test('commands with the flags and results of the first release', async () => {
  for (const [line, code, begin] of commands) {
    const result = await run([...line.split(' '), '--profile', cluster.path('admin.yaml')]);
    const text = result.code === 0 ? result.stdout : result.stderr;
    expect([line, result.code, text.slice(0, begin.length)]).toEqual([line, code, begin]);
  }
});

const value = { key: 'nodes/web1/out/api', state: 'resolved', generation: 1, value: 'http://web1:8080' };
const settled = { key: 'nodes/web1/out/port', generation: 1, unchanged: false };
/** A path, a body, and what the relay of the first release answered, without revisions and instants. */
const requests: readonly (readonly [string, object | undefined, object])[] = [
  [
    '/v1/resolve',
    { key: value.key, value: value.value, ttl_ms: 3_600_000 },
    { result: { key: value.key, generation: 1, state: 'resolved', unchanged: false } },
  ],
  [
    `/v1/futures/${value.key}`,
    undefined,
    { future: { ...value, producer: 'agents:web1', sensitive: false } },
  ],
  ['/v1/await', { keys: [value.key] }, { alternative: 0, futures: [value] }],
  ['/v1/prefetch', { keys: [value.key, 'nodes/web1/in/token'] }, {}],
  [
    '/v1/available',
    { alternatives: [[value.key], ['nodes/web1/in/token']], timeout_ms: 0 },
    { available: [0], rejected: [] },
  ],
  ['/v1/declare', { key: settled.key, deadline_ms: 3_600_000 }, { result: { ...settled, state: 'pending' } }],
  ['/v1/reject', { key: settled.key, code: 'BROKEN' }, { result: { ...settled, state: 'rejected' } }],
  ['/v1/await', { keys: ['nodes/db1/out/x'] }, { error: { code: 'PERMISSION_DENIED', retryable: false } }],
  ['/v1/queue', undefined, { entries: [] }],
  ['/v1/status', undefined, { connected: true, principal: 'agents:web1', queue: { entries: 0 } }],
];

// Promise: mixed-versions
test('requests to the relay with the answers of the first release', async () => {
  const socket = cluster.path('relay.sock');
  const profile = cluster.path('agents', 'web1.yaml');
  const args = ['relay', '--profile', profile, '--socket', socket, '--state', cluster.path('relay-state')];
  const relay = spawn(process.execPath, [command, ...args], { stdio: 'ignore' });
  try {
    await eventually('the relay is connected', async () => {
      const status = await ask(socket, '/v1/status').catch(() => undefined);
      return (status?.body as { readonly connected?: boolean } | undefined)?.connected === true;
    });
    for (const [path, body, answer] of requests)
      expect([path, (await ask(socket, path, body && { body })).body]).toMatchObject([path, answer]);
  } finally {
    relay.kill('SIGKILL');
  }
});
