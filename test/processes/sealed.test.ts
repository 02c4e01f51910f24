/** A secret is nowhere on a server while it is in use: neither in memory, nor on its disk, nor in a snapshot. */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { closeSync, openSync, readdirSync, readFileSync, readSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ProcessCluster, command, eventually, run } from '../support/process-cluster.ts';

let cluster: ProcessCluster;
const relays: ChildProcess[] = [];

const profileOf = (name: string): string =>
  name === 'admin' ? cluster.path('admin.yaml') : cluster.path('agents', `${name}.yaml`);

const futurestore = async (who: string, args: readonly string[], input?: string): Promise<string> => {
  const result = await run([...args, '--profile', profileOf(who)], input === undefined ? {} : { input });
  expect(result).toMatchObject({ code: 0, stderr: '' });
  return result.stdout;
};

const throughRelay = async (name: string, args: readonly string[], input = ''): Promise<string> => {
  const result = await run(args, { input, env: { FUTURESTORE_SOCKET: cluster.path(`${name}.sock`) } });
  expect(result).toMatchObject({ code: 0, stderr: '' });
  return result.stdout;
};

const startRelay = (name: string): void => {
  const log = openSync(cluster.path(`${name}.log`), 'a');
  const own = ['--socket', cluster.path(`${name}.sock`), '--state', cluster.path(`${name}.state`)];
  const args = [command, 'relay', '--profile', profileOf(name), ...own];
  relays.push(spawn(process.execPath, args, { stdio: ['ignore', log, log] }));
  closeSync(log);
};

beforeAll(async () => {
  cluster = await ProcessCluster.start({ servers: 1 });
  expect(await run(['cert', 'web1', '--dir', cluster.path()])).toMatchObject({ code: 0 });
  for (const name of ['web1', 'admin']) startRelay(name);
  await eventually('the relays have told their certificates', async () => {
    const listed = await futurestore('admin', ['list', 'nodes/*/relay/certificate']);
    return listed.includes('web1') && listed.includes('admin');
  });
});
afterAll(async () => {
  for (const relay of relays) relay.kill('SIGKILL');
  await cluster?.close();
});

const chunkBytes = 16 * 1024 * 1024;

/** Whether the memory of a process that this test has started contains the bytes. */
const memoryHas = (pid: number, wanted: Buffer): boolean => {
  const areas = readFileSync(`/proc/${pid}/maps`, 'utf8').matchAll(/^([0-9a-f]+)-([0-9a-f]+) rw/gm);
  const memory = openSync(`/proc/${pid}/mem`, 'r');
  try {
    for (const [, from = '', to = ''] of areas) {
      const end = Number.parseInt(to, 16);
      for (let at = Number.parseInt(from, 16); at < end; at += chunkBytes) {
        // What lies across the end of a chunk is in both.
        const chunk = Buffer.alloc(Math.min(chunkBytes + wanted.length, end - at));
        try {
          readSync(memory, chunk, 0, chunk.length, at);
        } catch {
          // The kernel's own areas can't be read.
          continue;
        }
        if (chunk.includes(wanted)) return true;
      }
    }
    return false;
  } finally {
    closeSync(memory);
  }
};

const filesHave = (path: string, wanted: Buffer): boolean =>
  statSync(path).isDirectory()
    ? readdirSync(path).some((name) => filesHave(join(path, name), wanted))
    : readFileSync(path).includes(wanted);

/** As it would stand in JSON, text or base64. */
const formsOf = (secret: string): readonly Buffer[] => [
  Buffer.from(secret),
  Buffer.from(secret, 'utf16le'),
  // Without the ends, which depend on what stands around it.
  ...[0, 1, 2].map((shift) =>
    Buffer.from(
      Buffer.from(`${' '.repeat(shift)}${secret}`)
        .toString('base64')
        .slice(4, -4),
    ),
  ),
];

// Promise: sealed-values
test('a sealed value is plain for its reader, and nowhere on the server or on the disks of relays', async () => {
  const [plain = '', direct = '', relayed = ''] = ['plain', 'direct', 'relayed'].map(
    (what) => `${what}-${randomBytes(24).toString('hex')}`,
  );
  await throughRelay('admin', ['resolve', 'nodes/web1/in/plain', '-'], plain);
  const keys = ['nodes/web1/in/direct', 'nodes/web1/in/relayed'] as const;
  const waiting = futurestore('web1', ['await', keys[0]]);
  const sealed = ['resolve', '--sealed-for', 'web1'];
  expect(await futurestore('admin', [...sealed, keys[0], '-'], direct)).toMatch(
    /^nodes\/web1\/in\/direct is resolved \(generation 1, revision \d+\), sealed for web1\n$/,
  );
  expect(await waiting).toBe(direct);
  expect(await throughRelay('admin', [...sealed, keys[1], '-'], relayed)).toContain('sealed for web1');
  expect(await throughRelay('web1', ['await', keys[1]])).toBe(relayed);
  expect(await futurestore('web1', ['get', ...keys])).toBe(`${keys[0]}\t${direct}\n${keys[1]}\t${relayed}\n`);

  const snapshot = cluster.path('snapshot');
  await futurestore('admin', ['snapshot', 'save', snapshot]);
  const places = (wanted: Buffer): Record<string, boolean> => ({
    memory: memoryHas(cluster.processId(1), wanted),
    disk: filesHave(cluster.serverPath(1), wanted),
    snapshot: filesHave(snapshot, wanted),
    relays: ['admin', 'web1'].some((name) => filesHave(cluster.path(`${name}.state`), wanted)),
  });
  // The search finds what is there. A relay has written it to its queue.
  expect(places(Buffer.from(plain))).toMatchObject({ memory: true, disk: true, snapshot: true });
  for (const form of [direct, relayed].flatMap(formsOf))
    expect(places(form)).toEqual({ memory: false, disk: false, snapshot: false, relays: false });
  // Others cannot read it, and are given the reason.
  expect(await run(['get', keys[0], '--profile', profileOf('admin')])).toMatchObject({
    code: 5,
    stdout: '',
    stderr: expect.stringContaining(`${keys[0]} is sealed for web1, and not for admin`) as string,
  });
});
