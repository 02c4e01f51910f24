/** The example of service discovery, as a user runs it, on three real servers. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, symlinkSync } from 'node:fs';
import { get } from 'node:http';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster, sleep } from '../support/process-cluster.ts';

const { scripts } = JSON.parse(readFileSync('package.json', 'utf8')) as { scripts: Record<string, string> };

async function startExample(name: string, cwd: string) {
  const [, script = '', ...args] = scripts[`example:${name}`]?.split(' ') ?? [];
  const child = spawn(process.execPath, [resolve(script), ...args], {
    cwd,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  const lines: string[] = [];
  const reader = createInterface(child.stdout).on('line', (line) => lines.push(line));
  await Promise.race([once(reader, 'line'), once(child, 'exit').then(() => expect.unreachable(name))]);
  return { child, lines, address: lines[0]?.split(' ').at(-1) ?? '' };
}

/** On a new connection. Returns the body, or the error. */
const request = (url: string): Promise<string> =>
  new Promise((settle) => {
    const fail = (error: unknown): void => settle(String(error));
    get(url, { agent: false }, (response) => void text(response).then(settle, fail)).on('error', fail);
  });

test('the proxy loses no request when the leader is killed, all servers are down for three TTLs, or a backend ends', async () => {
  const cluster = await ProcessCluster.start();
  onTestFinished(() => cluster.close());
  symlinkSync(cluster.path(), join(cluster.directory, '.futurestore'));
  const start = (name: string) => startExample(name, cluster.directory);
  const [stopped, killed, last] = [await start('backend'), await start('backend'), await start('backend')];
  const backends = [stopped, killed, last];
  const proxy = await start('proxy');
  const listed = (): string | undefined => proxy.lines.at(-1);
  await expect.poll(listed).toBe('backends: 3');

  const answers = new Set<string>();
  const traffic = new AbortController();
  onTestFinished(() => traffic.abort());
  const sending = (async () => {
    for (; !traffic.signal.aborted; await sleep(20)) answers.add(await request(proxy.address));
  })();

  let admin = await cluster.connect();
  const registry = async () => (await admin.list('nodes/web1/out/backends/*')).futures;
  const allRenew = async (): Promise<void> => {
    const sinceMs = await admin.clock();
    const renewed = async () =>
      (await registry()).filter(({ state, changedAtMs }) => state === 'resolved' && changedAtMs > sinceMs);
    await expect.poll(renewed, { interval: 250 }).toHaveLength(3);
  };
  const { expiresAtMs = NaN, changedAtMs } = (await registry())[0] ?? expect.unreachable();

  await cluster.kill(await cluster.someLeader());
  await allRenew();

  await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
  await sleep(3 * (expiresAtMs - changedAtMs));
  // The worst order: the proxy reconnects first, and finds that every registration has expired.
  for (const { child } of backends) child.kill('SIGSTOP');
  for (const id of cluster.ids) cluster.startServer(id);
  await cluster.ready();
  admin = await cluster.connect();
  const linesBefore = proxy.lines.length;
  await admin.resolve('nodes/web1/out/backends/extra', `http://${last.address}`);
  await expect.poll(listed).not.toBe('backends: 3');
  for (const { child } of backends) child.kill('SIGCONT');
  await allRenew();
  await admin.delete('nodes/web1/out/backends/extra');
  await expect.poll(listed).toBe('backends: 3');
  expect(proxy.lines.slice(linesBefore).filter((line) => !/ [34]$/.test(line))).toEqual([]);
  traffic.abort();
  await sending;
  expect(answers).toEqual(new Set(backends.map(({ address }) => `hello from ${address}\n`)));

  stopped.child.kill('SIGTERM');
  expect(await once(stopped.child, 'exit')).toEqual([0, null]);
  expect(await registry()).toHaveLength(2);
  killed.child.kill('SIGKILL');
  await once(killed.child, 'exit');
  for (let count = 0; count < 3; count += 1)
    expect(await request(proxy.address)).toBe(`hello from ${last.address}\n`);
  await expect.poll(listed).toBe('backends: 1');
});
