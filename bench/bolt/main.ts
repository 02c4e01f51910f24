/**
 * npm run bench -- bolt: what a Bolt task costs through a relay, and over SSH on loopback. It needs `bolt` in PATH, and OpenSSH's server.
 * One Bolt plan runs the same task on both in turn, so that other load affects them alike.
 */
import { execFile, execFileSync, spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { dirname, join } from 'node:path';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { stringify } from 'yaml';
import { command, eventually, freeBasePort, ProcessCluster } from '../../test/support/process-cluster.ts';
import { PuppetAgents } from '../../test/support/puppet-agents.ts';
import { median } from '../statistics.ts';

const rounds = 21;
/** A relay uses slower memory settings from its start until it has been idle once: see relay-memory.ts. */
const idleMs = 11_000;
const sshd = '/usr/sbin/sshd';

const plan = `plan bench (Integer $rounds) {
  return Integer[1, $rounds].map |$round| {
    ['relay', 'ssh'].map |$target| {
      $start = Timestamp()
      run_task('bench::echo', $target, text => 'hello')
      Float(Timestamp() - $start)
    }
  }
}`;

/** With its own keys and settings, and an empty home directory, so that no login script slows it down. */
const startSshd = async (directory: string, port: number): Promise<ChildProcess> => {
  mkdirSync(join(directory, 'home'), { recursive: true });
  for (const key of ['host', 'user'])
    execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(directory, key)]);
  const settings = [
    `ListenAddress 127.0.0.1:${port}`,
    `HostKey ${join(directory, 'host')}`,
    `AuthorizedKeysFile ${join(directory, 'user.pub')}`,
    `SetEnv HOME=${join(directory, 'home')}`,
    'PasswordAuthentication no',
    'KbdInteractiveAuthentication no',
    // As distributions set it. Only root can use PAM.
    `UsePAM ${process.getuid?.() === 0 ? 'yes' : 'no'}`,
    'StrictModes no',
    'PidFile none',
  ];
  writeFileSync(join(directory, 'config'), `${settings.join('\n')}\n`);
  // Its service would create this.
  if (process.getuid?.() === 0) mkdirSync('/run/sshd', { recursive: true });
  const server = spawn(sshd, ['-D', '-e', '-f', join(directory, 'config')], {
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let log = '';
  server.stderr.on('data', (data: Buffer) => (log += data.toString()));
  await eventually('sshd is listening', async () => {
    if (server.exitCode !== null) throw new Error(`sshd has exited: ${log}`);
    return log.includes('Server listening');
  });
  return server;
};

const writeProject = (cluster: ProcessCluster, port: number): string => {
  const standIn = join(dirname(command), 'futurestore-ssh');
  const profile = ['--profile', cluster.path('admin.yaml')];
  const relay = {
    'native-ssh': true,
    'ssh-command': [standIn, ...profile],
    'copy-command': [standIn, '--copy', ...profile],
    user: 'root',
  };
  // Bolt's built-in client opens one connection for a task. With native-ssh it would open six.
  const ssh = {
    port,
    user: userInfo().username,
    'private-key': cluster.path('sshd', 'user'),
    'host-key-check': false,
    'load-config': false,
  };
  const targets = [
    { name: 'relay', uri: 'web1', config: { ssh: relay } },
    { name: 'ssh', uri: '127.0.0.1', config: { ssh } },
  ];
  const files = {
    'bolt-project.yaml': stringify({ name: 'bench', analytics: false }),
    'inventory.yaml': stringify({ targets }, { aliasDuplicateObjects: false }),
    'plans/init.pp': plan,
    'tasks/echo.sh': '#!/bin/sh\ncat\n',
  };
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(cluster.path('project', name)), { recursive: true });
    writeFileSync(cluster.path('project', name), text);
  }
  return cluster.path('project');
};

try {
  execFileSync('sh', ['-c', 'command -v bolt']);
  if (!existsSync(sshd)) throw new Error('no sshd');
} catch {
  console.error(`This benchmark needs bolt in PATH, and ${sshd} (Debian: openssh-server).`);
  process.exit(2);
}

const cluster = await ProcessCluster.start();
const agents = new PuppetAgents(cluster, () => ({ HOME: cluster.path('sshd', 'home') }));
let server: ChildProcess | undefined;
try {
  const port = await freeBasePort();
  server = await startSshd(cluster.path('sshd'), port);
  await agents.add('web1', '', 'orders: { take: [script] }\n');
  await (await cluster.connect()).await(['nodes/web1/relay', 'nodes/web1/relay/certificate']);
  const env = { ...process.env, BOLT_DISABLE_ANALYTICS: 'true' };
  const options = { cwd: writeProject(cluster, port), env };
  const runBolt = async (count: number): Promise<number[][]> => {
    const args = ['plan', 'run', 'bench', `rounds=${count}`, '--format', 'json'];
    return JSON.parse((await promisify(execFile)('bolt', args, options)).stdout) as number[][];
  };
  const [firstEver = []] = await runBolt(1);
  await sleep(idleMs);
  const [first = [], ...later] = await runBolt(rounds);
  const medians = [0, 1].map((column) => median(later.map((round) => round[column] ?? Number.NaN)));
  const row = (title: string, cells: readonly string[]): void =>
    console.log(title.padEnd(36), ...cells.map((cell) => cell.padStart(10)));
  const inMs = (seconds: number): string => `${Math.round(seconds * 1000)} ms`;
  row('', ['relay', 'SSH']);
  row(`a task, median of ${later.length}`, medians.map(inMs));
  row('the first task of a Bolt process', first.map(inMs));
  row('the first task of a new cluster', firstEver.map(inMs));
  const isMet = (medians[0] ?? Infinity) <= (medians[1] ?? 0);
  console.log(`A task costs ${isMet ? 'no more' : 'MORE'} through a relay than over SSH.`);
  process.exitCode = isMet ? 0 : 1;
} finally {
  server?.kill();
  await agents.close();
  await cluster.close();
}
process.exit();
