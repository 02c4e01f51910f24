/** A relay that replaces itself by another version, started again by a supervisor as systemd does it. */
import { spawn, type ChildProcess } from 'node:child_process';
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
import { command, ProcessCluster, run } from '../support/process-cluster.ts';

let cluster: ProcessCluster;
let client: Client;
let relay: ChildProcess;
let isOver = false;

const startAgain = (): void => {
  if (isOver) return;
  const places = ['--socket', cluster.path('relay.sock'), '--state', cluster.path('state')];
  const profile = ['--profile', cluster.path('agents', 'web1.yaml')];
  relay = spawn(process.execPath, [command, 'relay', ...profile, ...places], { stdio: 'ignore' });
  relay.once('exit', startAgain);
};

beforeAll(async () => {
  cluster = await ProcessCluster.create({ servers: 1 });
  cluster.startServer(1);
  await cluster.ready();
  const { privateKey, publicKey } = makeOperatorKey();
  writeFileSync(cluster.path('ops.key'), privateKey);
  writeFileSync(cluster.path('agents', 'ops.pub'), publicKey);
  await run(['cert', 'web1', '--dir', cluster.path()]);
  appendFileSync(cluster.path('agents', 'web1.yaml'), 'orders: { take: [update], keys: { ops: ops.pub } }\n');
  startAgain();
  client = await cluster.connect();
  await client.await('nodes/web1/relay');
});

afterAll(async () => {
  isOver = true;
  const ended = new Promise((done) => relay?.once('exit', done));
  if (relay?.kill()) await ended;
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
