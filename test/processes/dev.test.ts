import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { command, eventually, freeBasePort, run } from '../support/process-cluster.ts';

const directory = mkdtempSync(join(tmpdir(), 'futurestore-dev-'));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const isAlive = (pid: number): boolean => {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
};

test('dev makes a cluster, runs its servers, says what to try, and stops them all', async () => {
  const home = join(directory, 'cluster');
  const port = await freeBasePort();
  const child = spawn(process.execPath, [command, 'dev', '--dir', home, '--port', `${port}`], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  let output = '';
  child.stdout.on('data', (data: Buffer) => (output += data.toString()));
  try {
    await eventually('dev says what to try', async () => output.includes('Ctrl-C'));
    const servers = output.split('\n').filter((line) => /^server-[123] /.test(line));
    expect(servers).toHaveLength(3);
    expect(servers.filter((line) => line.includes('leader'))).toHaveLength(1);
    expect(output).toMatch(/^ {2}http:\/\/127\.0\.0\.1:\d+\/#link=\S{43}$/m);
    for (const offset of [0, 1, 2]) expect(output).toContain(`wss://127.0.0.1:${port + offset}`);
    const pasted = /^ {2}futurestore (resolve .*)/m.exec(output)?.[1]?.split(' ') ?? [];
    expect(await run(pasted)).toMatchObject({ code: 0 });
    const pids = servers.map((line) => Number(line.split(/ +/)[4]));
    expect(pids.every(isAlive)).toBe(true);
    const ended = once(child, 'exit');
    child.kill('SIGINT');
    expect(await ended).toEqual([0, null]);
    expect(pids.some(isAlive)).toBe(false);
    for (const number of [1, 2, 3]) {
      expect(readFileSync(join(home, `server-${number}`, 'server.log'), 'utf8')).toMatch(/"stopped"/);
    }
  } finally {
    if (child.exitCode === null) child.kill('SIGKILL');
  }
  expect(existsSync(join(home, 'admin.yaml'))).toBe(true);
});

test('dev runs the others where one has been removed, before or meanwhile', async () => {
  const home = join(directory, 'smaller');
  const port = await freeBasePort();
  const profile = join(home, 'admin.yaml');
  for (const removes of [true, false]) {
    const child = spawn(process.execPath, [command, 'dev', '--dir', home, '--port', `${port}`], {
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let output = '';
    let errors = '';
    child.stdout.on('data', (data: Buffer) => (output += data.toString()));
    child.stderr.on('data', (data: Buffer) => (errors += data.toString()));
    try {
      await eventually('dev says what to try', async () => output.includes('Ctrl-C'));
      if (removes) {
        const removed = await run(['member', 'remove', '3', '--profile', profile]);
        expect(removed).toMatchObject({ code: 0 });
      }
      const said = `server-3 (server 3) is no longer a member of the cluster: ${join(home, 'server-3')} is no longer used`;
      await eventually('dev says who is no member', async () => errors.includes(said));
      expect(await run(['resolve', `dev/${removes}`, 'value', '--profile', profile])).toMatchObject({
        code: 0,
      });
      const ended = once(child, 'exit');
      child.kill('SIGINT');
      expect(await ended).toEqual([0, null]);
    } finally {
      if (child.exitCode === null) child.kill('SIGKILL');
    }
  }
});

describe('dev --nodes 3', () => {
  const home = join(directory, "the user's demo");
  const admin = ['--profile', join(home, 'admin.yaml')];
  let port: number;
  let child: ChildProcess;
  let output: string;

  const start = async (): Promise<void> => {
    child = spawn(process.execPath, [command, 'dev', '--dir', home, '--port', `${port}`, '--nodes', '3'], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    output = '';
    child.stdout?.on('data', (data: Buffer) => (output += data.toString()));
    await eventually('dev says what to try', async () => output.includes('Ctrl-C'));
  };

  /** Runs a printed command in a shell, approves the plan's question, and returns what the command printed. */
  const paste = async (plan: string): Promise<string> => {
    const line = output.split('\n').find((printed) => printed.includes(`/${plan}.yaml`)) ?? '';
    const setup = /^ {2}export PATH=.*/m.exec(output)?.[0] ?? '';
    const shell = spawn('sh', ['-c', `${setup}\n${line}`]);
    let printed = '';
    for (const stream of [shell.stdout, shell.stderr])
      stream.on('data', (data: Buffer) => (printed += data.toString()));
    const ended = once(shell, 'close');
    await expect
      .poll(() => (shell.exitCode === null ? printed : `Restart the web servers? ${printed}`), {
        timeout: 250_000,
      })
      .toContain('Restart the web servers?');
    expect(printed).not.toContain('restart: demo-web');
    expect(await run(['plan', 'approve', plan, ...admin]), printed).toMatchObject({ code: 0 });
    expect(await ended, printed).toEqual([0, null]);
    return printed;
  };

  beforeAll(async () => {
    port = await freeBasePort();
    await start();
  });
  afterAll(() => void child.kill('SIGKILL'));

  test('prints a plan in which nodes wait for a value, and restart one at a time after an approval', async () => {
    const printed = await paste('demo');
    expect(printed.match(/^restart: demo-web\d \w+/gm)).toEqual([
      'restart: demo-web1 working',
      'restart: demo-web1 changed',
      'restart: demo-web2 working',
      'restart: demo-web2 changed',
    ]);
    expect(await run(['get', 'nodes/demo-db/out/port', ...admin])).toMatchObject({ stdout: '5432' });
  });

  test('stops its relays, and keeps an edited plan and the policies at the next start', async () => {
    const [plan, policy] = [join(home, 'demo', 'demo.yaml'), join(home, 'policy.yaml')];
    appendFileSync(plan, '# edited\n');
    const before = readFileSync(policy, 'utf8');
    const stop = async (): Promise<void> => {
      const ended = once(child, 'exit');
      child.kill('SIGINT');
      expect(await ended).toEqual([0, null]);
    };
    await stop();
    expect(readFileSync(join(home, 'demo', 'demo-db', 'relay.log'), 'utf8')).toContain('"stopped"');
    await start();
    expect(await run(['command', 'run', 'true', '--nodes', 'demo-*', ...admin])).toMatchObject({ code: 0 });
    await stop();
    expect(readFileSync(plan, 'utf8')).toContain('# edited');
    expect(readFileSync(policy, 'utf8')).toBe(before);
  });
});
