/** A relay that replaces itself by another version, started again by a supervisor as systemd does it. */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import {
  appendFileSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { makeOperatorKey } from '../../src/orchestration/work/index.ts';
import { buildOf, lastOfSeries03, type OtherBuild } from '../support/other-build.ts';
import { command, ProcessCluster, run } from '../support/process-cluster.ts';

let cluster: ProcessCluster;
let client: Client;
const relays = new Map<string, ChildProcess>();
let old: OtherBuild | string = 'not looked for';
let isOver = false;

const supervise = (node: string, program: string): void => {
  if (isOver) return;
  const places = ['--socket', cluster.path(`${node}.sock`), '--state', cluster.path(`${node}.state`)];
  const profile = ['--profile', cluster.path('agents', `${node}.yaml`)];
  const relay = spawn(process.execPath, [program, 'relay', ...profile, ...places], { stdio: 'ignore' });
  relays.set(node, relay);
  relay.once('exit', () => supervise(node, program));
};

const addNode = async (node: string, take: string, program: string): Promise<void> => {
  await run(['cert', node, '--dir', cluster.path()]);
  appendFileSync(
    cluster.path('agents', `${node}.yaml`),
    `orders: { take: [${take}], keys: { ops: ops.pub } }\n`,
  );
  supervise(node, program);
  await client.await(`nodes/${node}/relay`);
};

beforeAll(async () => {
  cluster = await ProcessCluster.create({ servers: 1 });
  cluster.startServer(1);
  await cluster.ready();
  const { privateKey, publicKey } = makeOperatorKey();
  writeFileSync(cluster.path('ops.key'), privateKey);
  writeFileSync(cluster.path('agents', 'ops.pub'), publicKey);
  client = await cluster.connect();
  await addNode('web1', 'update', command);
});

afterAll(async () => {
  isOver = true;
  for (const relay of relays.values()) if (relay.kill()) await once(relay, 'exit');
  if (typeof old !== 'string') old.close();
  await client?.close();
  await cluster?.close();
});

/** This version under another number, as somebody else would have installed it. */
const install = (version: string): string => {
  const directory = cluster.path(version);
  mkdirSync(directory);
  for (const part of ['dist', 'proto', 'puppet']) cpSync(part, join(directory, part), { recursive: true });
  symlinkSync(resolve('node_modules'), join(directory, 'node_modules'));
  const manifest = JSON.parse(readFileSync('package.json', 'utf8')) as object;
  writeFileSync(join(directory, 'package.json'), JSON.stringify({ ...manifest, version }));
  return directory;
};

/** Runs the command of that version. */
const update = (directory: string): Promise<{ readonly code: number; readonly stdout: string }> => {
  const options = ['--key', cluster.path('ops.key'), '--profile', cluster.path('admin.yaml')];
  const script = join(directory, 'dist', 'cli', 'futurestore.js');
  const child = spawn(process.execPath, [script, 'update', 'web1', ...options], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  let stdout = '';
  child.stdout.on('data', (data: Buffer) => (stdout += data.toString()));
  return new Promise((done) => child.once('close', (code) => done({ code: code ?? -1, stdout })));
};

const runningVersion = async (): Promise<unknown> => {
  const { value } = await client.await('nodes/web1/relay');
  return (JSON.parse(Buffer.from(value ?? []).toString()) as { version: unknown }).version;
};

test('the relay runs the version of the command, and stays with it if the next one does not last', async () => {
  const good = await update(install('97.0.0'));
  expect(good).toMatchObject({ code: 0, stdout: expect.stringContaining('web1: now runs 97.0.0') as string });
  expect(good.stdout).not.toContain('noop');
  expect(await runningVersion()).toBe('97.0.0');
  // It connects, tells its version, and dies.
  const broken = install('98.0.0');
  const parts = join(broken, 'dist', 'chunks');
  for (const part of readdirSync(parts)) {
    const text = readFileSync(join(parts, part), 'utf8');
    if (text.includes('// src/relay/orders/node-record.ts'))
      writeFileSync(join(parts, part), text.replace('await write(operation);', '$& process.exit(1);'));
  }
  const { code, stdout } = await update(broken);
  expect(stdout).toContain('98.0.0 failed to start or to stay connected, so the relay rolled back to 97.0.0');
  expect(code).toBe(3);
  await expect.poll(runningVersion).toBe('97.0.0');
});

// Promise: mixed-versions
test(
  'a relay of 0.3 is refused all work with advice, until it is updated',
  { timeout: 1_200_000 },
  async ({ skip }) => {
    old = await buildOf(lastOfSeries03);
    const build = typeof old === 'string' ? skip(old) : old;
    const operate = (line: string): ReturnType<typeof run> =>
      run([...line.split(' '), '--profile', cluster.path('admin.yaml')], { cwd: cluster.path() });
    writeFileSync(cluster.path('check.yaml'), 'steps: [{ name: check, command: id, targets: old1 }]');
    writeFileSync(cluster.path('check.sh'), '#!/bin/sh\n');
    // Both are stored before the old relay reports. The leader compiles them at each start, also one from the console.
    const fit = { version: '1', takes: ['command'], variables: {}, start: '1' };
    await client.resolve('nodes/old1/relay', { json: fit });
    for (const line of ['plan publish ./check.yaml', 'schedule add later ./check.yaml --at 2099-01-01T03:00'])
      expect(await operate(line)).toMatchObject({ code: 0 });
    await client.delete('nodes/old1/relay');
    await addNode('old1', 'update, command, script', build.command);

    for (const line of [
      'run old1',
      'script run ./check.sh --nodes old1',
      'task run unknown::task --nodes old1',
      'plan run ./check.yaml',
      'plan start check',
      'schedule run later',
    ]) {
      const { code, stderr } = await operate(line);
      expect(stderr, line).toMatch(/the relay on old1 runs a release before 0\.5.*futurestore update/);
      expect(code, line).toBe(2);
    }
    expect((await client.list('nodes/old1/orders/**')).futures).toEqual([]);

    const updated = await operate('update old1 --key ops.key');
    expect(updated).toMatchObject({ code: 0, stdout: expect.stringContaining('old1: now runs') as string });
    expect(await operate('plan start check')).toMatchObject({ code: 0 });
  },
);
