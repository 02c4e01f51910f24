/** `futurestore sync` as a process: the guide's unit with a real HAProxy, and a crash. */
import { spawn, spawnSync } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { get } from 'node:https';
import type { AddressInfo } from 'node:net';
import { text as textOfStream } from 'node:stream/consumers';
import type { TLSSocket } from 'node:tls';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import type { Client } from '../../src/client/index.ts';
import type { PolicyDocument } from '../../src/protocol/scopes/index.ts';
import { issue, makeCa } from '../support/certificates.ts';
import { command, ProcessCluster, run } from '../support/process-cluster.ts';

const lacks = (program: string): boolean => spawnSync('sh', ['-c', 'command -v "$0"', program]).status !== 0;
for (const program of ['haproxy', 'systemd-analyze'].filter(lacks))
  console.warn(`SKIPPED: there is no ${program} on this machine`);

const guide = readFileSync('docs/guides/sync.md', 'utf8');
const blockOf = (language: string): string => guide.split(`\`\`\`${language}\n`)[1]?.split('```')[0] ?? '';
const unit = blockOf('ini');

let cluster: ProcessCluster;
let admin: Client;
beforeAll(async () => {
  cluster = await ProcessCluster.start();
  admin = await cluster.connect();
});
afterAll(() => cluster?.close());

const stop = async (child: ChildProcess, signal: NodeJS.Signals): Promise<number | null> => {
  if (child.kill(signal)) await once(child, 'exit');
  return child.exitCode;
};

const start = (args: readonly string[], variables: Readonly<Record<string, string>> = {}): ChildProcess => {
  const child = spawn(process.execPath, [command, ...args], {
    stdio: ['ignore', 'ignore', 'pipe'],
    env: { ...process.env, ...variables },
  });
  child.stderr.resume();
  onTestFinished(async () => void (await stop(child, 'SIGKILL')));
  return child;
};

const linesOf = (file: string): string[] =>
  existsSync(file) ? readFileSync(file, 'utf8').split('\n').slice(0, -1) : [];

test.skipIf(lacks('systemd-analyze'))("the guide's unit is valid", () => {
  const file = cluster.path('haproxy-sync.service');
  writeFileSync(file, unit);
  expect(spawnSync('systemd-analyze', ['verify', file], { encoding: 'utf8' })).toMatchObject({
    status: 0,
    stderr: '',
  });
});

// Promise: synced-files
test('a sync that is killed before its command has finished runs it after the restart, and only then', async () => {
  await admin.resolve('crash/a', '1');
  const runs = cluster.path('runs');
  const args = [
    'sync',
    'crash/*',
    '--file',
    cluster.path('crash.json'),
    '--profile',
    cluster.path('admin.yaml'),
  ];
  // The command outlives the sync, and must not keep its lock.
  const killed = start([...args, '--', 'sh', '-c', 'echo $$ >>"$0"; exec sleep 300', runs]);
  await expect.poll(() => linesOf(runs)).toHaveLength(1);
  onTestFinished(() => void process.kill(Number(linesOf(runs)[0])));
  await stop(killed, 'SIGKILL');
  const restart = () => run([...args, '--once', '--', 'echo', 'ran']);
  expect(await restart()).toEqual({ code: 0, stdout: 'ran\n', stderr: '' });
  expect(await restart()).toEqual({ code: 0, stdout: '', stderr: '' });
});

test.each(['file', 'directory'])(
  'a %s that does not fit on the disk leaves everything as it was',
  async (format) => {
    const parent = cluster.path(format);
    const args = [
      'sync',
      `${format}/*`,
      `--${format}`,
      `${parent}/live`,
      '--once',
      '--profile',
      cluster.path('admin.yaml'),
    ];
    const names = (): string[] => readdirSync(parent, { recursive: true, encoding: 'utf8' }).toSorted();
    await admin.resolve(`${format}/small`, '1');
    expect(await run(args)).toMatchObject({ code: 0 });
    const before = names();
    await admin.resolve(`${format}/large`, 'x'.repeat(100_000));
    const limited = spawnSync(
      'sh',
      ['-c', 'ulimit -f 8; exec "$@"', 'sh', process.execPath, command, ...args],
      { encoding: 'utf8' },
    );
    expect(limited).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('check the free space') as unknown,
    });
    expect(names()).toEqual(before);
  },
);

test('the group can enter the directories that sync creates, whatever the umask is', () => {
  const path = cluster.path('hardened/shop/config.json');
  const args = [
    'sync',
    'a/*',
    '--file',
    path,
    '--group',
    `${process.getgid?.()}`,
    '--once',
    '--profile',
    cluster.path('admin.yaml'),
  ];
  expect(
    spawnSync('sh', ['-c', 'umask 077; exec "$@"', 'sh', process.execPath, command, ...args]).status,
  ).toBe(0);
  for (const parent of ['hardened', 'hardened/shop'])
    expect(statSync(cluster.path(parent)).mode & 0o777).toBe(0o755);
});

/** The name in the certificate, and the backend's answer. */
const visit = (port: number, ca: string): Promise<string> =>
  new Promise((resolve, reject) => {
    get({ host: '127.0.0.1', port, ca, agent: false }, (response) => {
      const { subject } = (response.socket as TLSSocket).getPeerCertificate();
      textOfStream(response).then((body) => resolve(`${String(subject.CN)} ${body}`), reject);
    }).once('error', reject);
  });

/** Runs the unit's command for a HAProxy of its own. The stand-in for systemctl records the exit code of each reload. */
const startBalancer = (name: string, port: number, variables: Readonly<Record<string, string>>) => {
  const directory = cluster.path(name);
  mkdirSync(directory);
  const local = (text: string): string => text.replaceAll('/etc/haproxy', directory);
  const defaults =
    'global\n  nbthread 1\n  maxconn 100\ndefaults\n  mode http\n  timeout connect 30s\n  timeout client 30s\n  timeout server 30s\n';
  writeFileSync(
    `${directory}/haproxy.cfg`,
    defaults + local(blockOf('haproxy')).replace(':443', `127.0.0.1:${port}`),
  );
  const options = local(/`(-f \S+)` to `EXTRAOPTS`/.exec(guide)?.[1] ?? '');
  const reload = `cd ${directory}; haproxy -D -f haproxy.cfg ${options} -p pid -sf $(cat pid); code=$?; echo $code >>reloads; exit $code`;
  writeFileSync(`${directory}/systemctl`, `#!/bin/sh\n${reload}\n`, { mode: 0o755 });
  const line = /^ExecStart=\S+ futurestore (.*)$/m.exec(unit.replaceAll('\\\n', ' '))?.[1] ?? '';
  const args = [...local(line).matchAll(/'([^']*)'|\S+/g)].map(([word, quoted]) =>
    (quoted ?? word).split('$$').join('$'),
  );
  const sync = start(args, { ...variables, PATH: `${directory}:${process.env['PATH'] ?? ''}` });
  onTestFinished(async () => {
    await stop(sync, 'SIGTERM');
    for (const pid of linesOf(`${directory}/pid`)) process.kill(Number(pid));
  });
  let log = '';
  sync.stderr?.on('data', (data: Buffer) => (log += data.toString()));
  return { sync, port, directory, log: () => log, reloads: () => linesOf(`${directory}/reloads`) };
};

/** An ordinary agent that also has the guide's rule. */
const balancerProfile = async (): Promise<string> => {
  const file = cluster.path('policy.yaml');
  const policy = parse(readFileSync(file, 'utf8')) as PolicyDocument;
  const policies = { ...policy.policies, balancer: parse(blockOf('yaml')) as unknown };
  const bindings = [...policy.bindings, { realm: 'agents', principal: 'lb1', policies: ['balancer'] }];
  writeFileSync(file, stringify({ ...policy, policies, bindings }));
  expect(await run(['acl', 'apply', file, '--profile', cluster.path('admin.yaml')])).toMatchObject({
    code: 0,
  });
  const { stdout } = await run(['cert', 'lb1', '--dir', cluster.path(), '--json']);
  return (JSON.parse(stdout) as { profile: string }).profile;
};

test.skipIf(lacks('haproxy'))(
  "HAProxy's certificate and backends stay current through typos, killed servers and a killed relay, without one failed reload",
  async () => {
    const ca = await makeCa('sites');
    let version = 0;
    /** The certificate and its key are separate values here, so half of a batch would fail the reload. */
    const publish = async (): Promise<void> => {
      const name = `v${(version += 1)}`;
      const backend = createServer((_, response) => response.end(name)).listen(0, '127.0.0.1');
      onTestFinished(() => void backend.close());
      await once(backend, 'listening');
      const { cert, key } = await issue(ca, { cn: name, server: ['127.0.0.1'] });
      const backends = `backend app\n  server ${name} 127.0.0.1:${(backend.address() as AddressInfo).port}\n`;
      await admin.batch((batch) =>
        batch
          .resolve('haproxy/site.pem', cert, { supersede: true })
          // So large that the batch takes several reads of a socket.
          .resolve('haproxy/backends.cfg', `${backends}${'# padding\n'.repeat(30_000)}`, { supersede: true })
          .resolve('haproxy/site.pem.key', key, { supersede: true, sensitive: true }),
      );
    };
    await publish();

    const profile = await balancerProfile();
    const socket = cluster.path('relay.sock');
    const startRelay = () =>
      start(['relay', '--profile', profile, '--socket', socket, '--state', cluster.path('relay')]);
    const relay = startRelay();
    const balancers = [
      startBalancer('direct', cluster.port + 4, { FUTURESTORE_PROFILE: profile }),
      startBalancer('relayed', cluster.port + 5, { FUTURESTORE_SOCKET: socket }),
    ];
    const expectCurrent = async (): Promise<void> => {
      for (const { port } of balancers)
        await expect.poll(() => visit(port, ca.cert), { interval: 200 }).toBe(`v${version} v${version}`);
    };
    const publishDuring = async (fault: () => Promise<unknown>): Promise<void> => {
      await publish();
      await Promise.all([publish(), fault()]);
      await publish();
      await expectCurrent();
    };
    await expectCurrent();

    for (const name of ['backends.cfg', 'site.pem']) {
      const seen = balancers.map(({ log }) => log().length);
      await admin.resolve(`haproxy/${name}`, 'backend app\n  sever typo\n', { supersede: true });
      for (const [at, { log, directory }] of balancers.entries()) {
        await expect.poll(() => log().slice(seen[at])).toContain('the check of the new values exited');
        expect(readFileSync(`${directory}/live/${name}`, 'utf8')).not.toContain('typo');
      }
      await publish();
      await expectCurrent();
    }

    // Each server is killed as the leader, so each client also loses its own server.
    for (const id of cluster.ids) {
      if ((await cluster.someLeader()) !== id) await admin.transferLeader({ to: id });
      await publishDuring(() => cluster.kill(id));
      cluster.startServer(id);
      await cluster.ready();
    }
    await publishDuring(() => stop(relay, 'SIGKILL').then(startRelay));

    // The last server keeps its connections, but cannot know whether it is current.
    const [, ...others] = cluster.ids;
    const seen = balancers.map(({ log }) => log().length);
    for (const id of others) await cluster.kill(id);
    for (const [at, { log }] of balancers.entries())
      await expect.poll(() => log().slice(seen[at])).toContain('may be outdated');
    for (const id of others) cluster.startServer(id);
    await publish();
    await expectCurrent();

    for (const { sync, reloads } of balancers) {
      expect(await stop(sync, 'SIGTERM')).toBe(0);
      expect(new Set(reloads())).toEqual(new Set(['0']));
      expect(reloads().length).toBeLessThanOrEqual(version);
    }
  },
);
