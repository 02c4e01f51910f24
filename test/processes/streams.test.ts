/** Output and sensitive results with the real command, orchestrator and relay. Each server serves its clients on two threads. */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  renameSync,
  rmSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { makeOperatorKey } from '../../src/orchestration/work/index.ts';
import { OrderNodes } from '../support/order-nodes.ts';
import { command, ProcessCluster, run } from '../support/process-cluster.ts';

let cluster: ProcessCluster;
let nodes: OrderNodes;
let client: Client;

const as = (user: string, ...line: readonly string[]) =>
  run([...line, '--profile', cluster.path(`${user}.yaml`)], { cwd: cluster.path() });

beforeAll(async () => {
  cluster = await ProcessCluster.start({ settings: { gateway: { workers: 2 } } });
  nodes = new OrderNodes(cluster);
  client = await cluster.connect();
  const { privateKey, publicKey } = makeOperatorKey();
  writeFileSync(cluster.path('ops.key'), privateKey);
  writeFileSync(cluster.path('ops.pub'), publicKey);
  mkdirSync(cluster.path('modules/shop/tasks'), { recursive: true });
  writeFileSync(
    cluster.path('modules/shop/tasks/init.sh'),
    `#!/bin/sh\necho '{"id":7,"_sensitive":"secret-'$((6 * 7))'"}'`,
  );
  const orders = { take: ['command', 'script', 'task'], keys: { ops: cluster.path('ops.pub') } };
  await nodes.add('web1', client, { orders });
  for (const [name, role] of [
    ['alice', 'admin'],
    ['bob', 'viewer'],
  ] as const) {
    const added = await run(['user', 'add', name, '--role', role, '--dir', cluster.path()], {
      cwd: cluster.path(),
    });
    expect(added.code, added.stderr).toBe(0);
  }
});

afterAll(async () => {
  await nodes?.close();
  await cluster?.close();
});

interface Report {
  readonly run: string;
  readonly steps: readonly { readonly targets: readonly object[] }[];
}

const reportOf = ({ stdout }: { readonly stdout: string }): Report => JSON.parse(stdout) as Report;
const targetOf = (result: { readonly stdout: string }): object | undefined =>
  reportOf(result).steps[0]?.targets[0];

// Promise: streams-follow-policies
test('a viewer, who may write nothing, reads all of a large output', async () => {
  const { run: id } = reportOf(
    await as('admin', 'command', 'run', 'seq 100000', '--nodes', 'web1', '--json'),
  );
  const { code, stdout } = await as('bob', 'output', id);
  expect([code, stdout]).toEqual([0, `${Array.from({ length: 100_000 }, (_, at) => at + 1).join('\n')}\n`]);
});

// Promise: private-streams
test.each([
  ['unsigned', []],
  ['signed', ['--key', 'ops.key']],
])("an %s task's _sensitive reaches its caller, and no other user, server or log", async (_, more) => {
  const shown = await as('admin', 'task', 'run', 'shop', '--nodes', 'web1', '--show-sensitive', ...more);
  expect(targetOf(shown)).toMatchObject({ value: { id: 7, _sensitive: 'secret-42' } });
  const status = ['plan', 'status', reportOf(shown).run];
  const [later, plain, other] = await Promise.all([
    as('admin', ...status, '--show-sensitive'),
    as('admin', ...status, '--json'),
    as('alice', ...status, '--show-sensitive'),
  ]);
  expect([later, plain, other].map(targetOf)).toMatchObject([
    { value: { _sensitive: 'secret-42' } },
    { value: { id: 7, _sensitive: 'Sensitive [value redacted]' } },
    { valueProblem: expect.stringContaining('only the client that gave the order') },
  ]);
  const stored = (await client.list('**', { values: true, limit: 1000 })).futures.map(({ value }) =>
    Buffer.from(value ?? []),
  );
  const files = cluster.ids
    .flatMap((id) =>
      readdirSync(cluster.serverPath(id), { recursive: true, encoding: 'utf8' }).map((name) =>
        cluster.serverPath(id, name),
      ),
    )
    .filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile());
  expect(Buffer.concat([...stored, ...files.map((path) => readFileSync(path))]).includes('secret-42')).toBe(
    false,
  );
});

test.each(['as it is', 'from a copy'])(
  'followed output is complete if the relay restarts with its state directory %s',
  async (how) => {
    const file = (name: string): string => cluster.path(`${name} ${how}`);
    const gate = (name: string): string => `until [ -e '${file(name)}' ]; do sleep 0.1; done`;
    const open = (name: string): void => writeFileSync(file(name), '');
    onTestFinished(() => ['stopped', 'restarted'].forEach(open));
    const script = `echo 1; ${gate('stopped')}; echo 2; touch '${file('printed')}'; ${gate('restarted')}; echo 3`;
    const line = [
      'command',
      'run',
      script,
      '--nodes',
      'web1',
      '--follow',
      '--profile',
      cluster.path('admin.yaml'),
    ];
    const child = spawn(process.execPath, [command, ...line]);
    const closed = once(child, 'close');
    let printed = '';
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk: Buffer) => (printed += chunk.toString()));
    await expect.poll(() => printed).toBe('web1: 1\n');
    await nodes.kill('web1');
    const state = cluster.path('web1.state');
    execFileSync('cp', ['-a', state, file('copy')]);
    open('stopped');
    await expect.poll(() => existsSync(file('printed'))).toBe(true);
    if (how === 'from a copy') {
      rmSync(state, { recursive: true });
      renameSync(file('copy'), state);
    }
    nodes.start('web1');
    open('restarted');
    expect(await closed).toEqual([0, null]);
    expect(printed).toMatch(/^web1: 1\nweb1: 2\nweb1: 3\n.* succeeded .*\n$/);
  },
);

test('programs get /etc/environment, also as another user, unless the order sets the variable', async ({
  onTestFinished,
  skip,
}) => {
  const proxy = createServer((_, response) => response.end('proxy')).listen(0, '127.0.0.1');
  const service = createServer((_, response) => response.end('service')).listen(0, '127.0.0.1');
  onTestFinished(() => [proxy, service].forEach((server) => server.close()));
  await Promise.all([once(proxy, 'listening'), once(service, 'listening')]);
  const [proxyPort, port] = [proxy, service].map((server) => (server.address() as AddressInfo).port);
  writeFileSync(
    cluster.path('environment'),
    `SITE_A=site\nSITE_B=site\nPATH="/opt/site:/usr/bin"\nhttp_proxy=http://127.0.0.1:${proxyPort}\n`,
  );
  const mounted = [
    '-m',
    'sh',
    '-c',
    'mount --bind "$0" /etc/environment && exec "$@"',
    cluster.path('environment'),
  ];
  if (spawnSync('unshare', [...mounted, 'true']).status !== 0) skip('no mount namespace is available');
  await nodes.kill('web1');
  nodes.start('web1', ['unshare', ...mounted, 'env', '-i', 'PATH=/usr/bin:/bin']);
  // The proxy is not asked for the node itself.
  const command = `echo $SITE_A $SITE_B \${PATH%%:*} $(curl -s localhost:${port} 127.0.0.1:${port} site.invalid)`;
  const line = ['command', 'run', command, '--nodes', 'web1', '--env-var', 'SITE_B=order'];
  for (const user of [[], ['--run-as', 'nobody']])
    expect((await as('admin', ...line, ...user)).stdout).toMatch(
      /^web1: site order \/opt\/site serviceserviceproxy\n/,
    );
});
