/** The scripts of docs/guides/recipes.md with a real relay, and examples/agent.py with real servers. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { loadProfile, textOf } from '../../src/client/index.ts';
import type { Client } from '../../src/client/index.ts';
import { ask } from '../relay/support/site.ts';
import { command, freeBasePort, ProcessCluster, run } from '../support/process-cluster.ts';

const works = (program: string, ...args: string[]): boolean => spawnSync(program, args).status === 0;
const python = ['python3', '/usr/bin/python3'].find((program) => works(program, '-c', 'import websockets'));
if (python === undefined)
  console.warn('SKIPPED: there is no Python with websockets on this machine (Debian: python3-websockets)');

let cluster: ProcessCluster;
let admin: Client;
beforeAll(async () => {
  cluster = await ProcessCluster.start();
  admin = await cluster.connect();
  expect(await run(['cert', 'web1', '--dir', cluster.path()])).toMatchObject({ code: 0 });
});
afterAll(() => cluster?.close());

const start = (
  program: string,
  args: readonly string[],
  variables: Readonly<Record<string, string>> = {},
) => {
  const child = spawn(program, args, {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, ...variables },
  });
  const started = { child, stdout: '', stderr: '', exited: once(child, 'close').then(() => child.exitCode) };
  child.stdout.setEncoding('utf8').on('data', (text: string) => (started.stdout += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (started.stderr += text));
  onTestFinished(() => void child.kill('SIGKILL'));
  return started;
};

describe.each([
  ['bash', 'bash', '-c'],
  ['python', 'python3', '-c'],
  ['ruby', 'ruby', '-e'],
])('the recipe in %s', (language, program, flag) => {
  const script =
    readFileSync('docs/guides/recipes.md', 'utf8').split(`\`\`\`${language}\n`)[1]?.split('```')[0] ?? '';
  const isMissing = !works(program, '--version');
  if (isMissing) console.warn(`SKIPPED: there is no ${program} on this machine`);

  test.skipIf(isMissing)('awaits, resolves and watches, and fails with the reason', async () => {
    const socket = cluster.path(`${language}.sock`);
    const options = [
      '--profile',
      cluster.path('agents', 'web1.yaml'),
      '--socket',
      socket,
      '--state',
      cluster.path(language),
    ];
    const relay = start(process.execPath, [command, 'relay', ...options]);
    const startScript = () => start(program, [flag, script], { FUTURESTORE_SOCKET: socket });
    await admin.reject('nodes/web1/in/db', { message: 'no database', supersede: true });
    await expect.poll(() => ask(socket, '/v1/status')).toMatchObject({ body: { connected: true } });

    const rejected = startScript();
    expect(await rejected.exited).not.toBe(0);
    expect(rejected.stderr).toMatch(/FUTURE_REJECTED: .*no database/);

    await admin.delete('nodes/web1/in/db');
    await admin.resolve('nodes/web1/config/a', language);
    const running = startScript();
    const db = `${language} é "$(id)" \\ '\n*`;
    await admin.resolve('nodes/web1/in/db', db);
    await expect
      .poll(() => running.stdout || running.stderr)
      .toBe(`nodes/web1/config/a is now "${language}"\n`);
    expect(textOf(await admin.await('nodes/web1/out/status'))).toBe(`using ${db}`);
    await admin.resolve('nodes/web1/config/a', 'two\nlines', { supersede: true });
    await expect.poll(() => running.stdout).toContain('nodes/web1/config/a is now "two\\nlines"\n');
    await admin.delete('nodes/web1/config/a');
    await expect.poll(() => running.stdout).toContain('nodes/web1/config/a is now null\n');

    relay.child.kill('SIGTERM');
    expect(await running.exited).not.toBe(0);
    await relay.exited;
  });
});

describe.skipIf(python === undefined)('the Python agent', () => {
  const startAgent = (pattern: string, endpoints = loadProfile(cluster.path('admin.yaml')).endpoints) =>
    start(python ?? '', ['examples/agent.py', cluster.path('agents', 'web1'), pattern, ...endpoints]);

  test('prints whole batches, and survives the loss of its server, twice', async () => {
    const publish = (value: string) =>
      admin.batch((batch) =>
        batch
          .resolve('nodes/web1/tls/cert', value, { supersede: true })
          .resolve('nodes/web1/tls/key', value, { supersede: true }),
      );
    const agent = startAgent('nodes/web1/tls/*');
    const expected: object[] = [];
    const expectNext = async (state: object): Promise<void> => {
      expected.push(state);
      await expect
        .poll(() =>
          agent.stdout
            .trim()
            .split('\n')
            .map((line) => JSON.parse(line) as unknown),
        )
        .toEqual(expected);
    };
    await expectNext({});
    await publish('');
    await expectNext({ 'nodes/web1/tls/cert': '', 'nodes/web1/tls/key': '' });
    for (const value of ['1', '2']) {
      const server = Number([...agent.stderr.matchAll(/connected to server-(\d)/g)].at(-1)?.[1]);
      expect(
        await cluster.kill(server).then(() => cluster.ids.filter((id) => cluster.isRunning(id))),
      ).toHaveLength(2);
      await publish(value);
      await expectNext({ 'nodes/web1/tls/cert': value, 'nodes/web1/tls/key': value });
      cluster.startServer(server);
      await cluster.ready();
    }
    await admin.batch((batch) =>
      batch.delete('nodes/web1/tls/cert').reject('nodes/web1/tls/key', { supersede: true }),
    );
    await expectNext({});
  });

  test('prints its usage if an argument is missing', async () => {
    const agent = startAgent('nodes/web1/tls/*', []);
    expect(await agent.exited).toBe(1);
    expect(agent.stderr).toMatch(/^usage: agent.py IDENTITY PATTERN SERVER/);
  });

  test('exits at its start only if no server answers', async () => {
    const dead = `wss://127.0.0.1:${await freeBasePort()}`;
    const agent = startAgent('nodes/web1/none', [dead]);
    expect(await agent.exited).toBe(1);
    expect(agent.stderr).toContain(`no server answers at ${dead}`);
    const served = startAgent('nodes/web1/none', [dead, `wss://127.0.0.1:${cluster.port}`]);
    await expect.poll(() => served.stdout).toBe('{}\n');
  });

  test('exits with the reason if its pattern is not allowed', async () => {
    const agent = startAgent('nodes/db1/**');
    expect(await agent.exited).toBe(1);
    expect(agent.stderr).toContain('may not subscribe');
  });
});
