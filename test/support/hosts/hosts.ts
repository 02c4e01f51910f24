/**
 * Hosts with a minimal Debian that boot systemd to multi-user.target, and come back after a reboot. Unlike those of `machines.ts`, they
 * have none of this machine's programs, and have logind, D-Bus, cron and sshd.
 *
 * A reboot cannot reach this machine. Commands get to a host only over SSH, with a pinned host key, on a network that has nothing but the
 * hosts. There, the kernel turns a reboot into the end of the host's PID namespace.
 */
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { missingForMachines } from '../machines.ts';
import { eventually, sleep } from '../process-cluster.ts';
import { hasPrograms } from '../requirements.ts';

const execute = promisify(execFile);
const rebootExitCode = 133;

/** The hierarchies of control groups that systemd uses: the one of version 2, or those of version 1. */
const hierarchies = existsSync('/sys/fs/cgroup/cgroup.controllers')
  ? ['/sys/fs/cgroup']
  : ['/sys/fs/cgroup/systemd', '/sys/fs/cgroup/unified'].filter((path) => existsSync(path));

/** Why this machine cannot boot hosts. */
export const missingForHosts = (): string | undefined =>
  hasPrograms('mmdebstrap', 'systemd-nspawn', 'ssh')
    ? missingForMachines()
    : 'mmdebstrap, systemd-container and openssh-client';

interface Ran {
  readonly code: number | null;
  /** Standard output and error. */
  readonly output: string;
}

interface Network {
  /** It has the hosts' disks and the SSH key. */
  readonly directory: string;
  readonly debian: string;
  /** A process in the namespace of the bridge. */
  readonly switchPid: string;
  readonly names: readonly string[];
}

const addressOf = ({ names }: Network, name: string): string => `192.0.2.${names.indexOf(name) + 1}`;

/** Its input ends with the process that has started it. */
const switchScript = `ip link add switch up type bridge && ip address add 192.0.2.254/24 dev switch && echo ready && exec cat`;

const sshOptions = `BatchMode yes
ConnectTimeout 20
ServerAliveInterval 20
# The default takes a tenth of a second.
KexAlgorithms curve25519-sha256
`;

export class Host {
  readonly name: string;
  /** How often it has been started. */
  boots = 0;
  readonly #network: Network;
  readonly #disk: string;
  readonly #groups: readonly string[];
  readonly #poweredOff: Promise<void>;
  #process: ChildProcess | undefined;
  #isOn = true;
  #console = '';

  constructor(network: Network, name: string) {
    this.name = name;
    this.#network = network;
    this.#disk = join(network.directory, name);
    this.#groups = hierarchies.map((path) => join(path, `${basename(network.directory)}-${name}`));
    this.#prepareDisk();
    this.#poweredOff = this.#keepBooting();
  }

  #prepareDisk(): void {
    const { directory, names } = this.#network;
    const others = names.filter((name) => name !== this.name);
    const files = {
      'etc/hostname': `${this.name}\n`,
      // As Debian's installer writes it, the host's own name is on the loopback interface.
      'etc/hosts': [
        '127.0.0.1 localhost\n',
        `127.0.1.1 ${this.name}.example.com ${this.name}\n`,
        ...others.map((name) => `${addressOf(this.#network, name)} ${name}.example.com ${name}\n`),
      ].join(''),
      'root/.ssh/config': sshOptions,
      'root/.ssh/id_ed25519': readFileSync(join(directory, 'key')),
      'root/.ssh/authorized_keys': readFileSync(join(directory, 'key.pub')),
      'root/.ssh/known_hosts': readFileSync(join(directory, 'known_hosts')),
    };
    for (const [name, content] of Object.entries(files)) {
      const path = join(this.#disk, 'changes', name);
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, content, { mode: name.startsWith('root/') ? 0o600 : 0o644 });
    }
    for (const name of ['work', 'root']) mkdirSync(join(this.#disk, name));
  }

  async #keepBooting(): Promise<void> {
    const { debian, switchPid, names } = this.#network;
    const script = join(import.meta.dirname, 'boot.sh');
    const number = String(names.indexOf(this.name) + 1);
    while (this.#isOn) {
      this.boots += 1;
      const child = spawn(
        'unshare',
        ['--mount', '--net', script, debian, this.#disk, number, switchPid, ...this.#groups],
        { stdio: ['ignore', 'pipe', 'pipe'], detached: true },
      );
      this.#process = child;
      for (const stream of [child.stdout, child.stderr])
        stream.on(
          'data',
          (data: Buffer) => (this.#console = (this.#console + data.toString()).slice(-5_000)),
        );
      const [code] = (await once(child, 'close')) as [number | null];
      this.#process = undefined;
      await this.#removeGroups();
      if (code !== rebootExitCode) this.#isOn = false;
    }
  }

  /** A group cannot be removed until its last process has exited. */
  async #removeGroups(): Promise<void> {
    for (const group of this.#groups)
      await eventually(`${group} is removed`, async () => {
        await execute('find', [group, '-depth', '-type', 'd', '-delete']).catch(() => undefined);
        return !existsSync(group);
      });
  }

  /** Runs a script with bash, in an SSH session of root. The exit code is 255 if the host cannot be reached. */
  async run(script: string, input: string | Uint8Array = ''): Promise<Ran> {
    const { directory, switchPid } = this.#network;
    const ssh = ['ssh', '-F', join(directory, 'config'), `root@${addressOf(this.#network, this.name)}`];
    const child = spawn('nsenter', ['--target', switchPid, '--net', ...ssh, script]);
    // A script need not read its input.
    child.stdin.on('error', () => undefined).end(input);
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding('utf8').on('data', (text: string) => (output += text));
    const [code] = (await once(child, 'close')) as [number | null];
    return { code, output: output.trim() };
  }

  /** What the script prints. Throws if it fails. */
  async ask(script: string, input?: string | Uint8Array): Promise<string> {
    const { code, output } = await this.run(script, input);
    if (code !== 0)
      throw new Error(`on ${this.name}, this exited with ${String(code)}:\n${script}\n${output}`);
    return output;
  }

  /** Waits until sshd answers in that boot, which may still be in progress. The first is number 1. */
  async reachable(boot: number): Promise<void> {
    await eventually(`${this.name} is reachable in boot ${boot}`, async () => {
      await sleep(500);
      if (!this.#isOn) return true;
      return this.boots >= boot && (await this.run('true')).code === 0;
    });
    if (!this.#isOn) throw new Error(`${this.name} is off. Its console:\n${this.#console}`);
  }

  /** Pulls the plug. The host's first process, and so all others, end with nspawn. */
  async close(): Promise<void> {
    this.#isOn = false;
    const pid = this.#process?.pid;
    if (pid !== undefined) process.kill(-pid, 'SIGKILL');
    await this.#poweredOff;
  }
}

export class Hosts {
  readonly all: readonly Host[];
  readonly #directory: string;
  readonly #switch: ChildProcess;

  private constructor(network: Network, switchProcess: ChildProcess) {
    this.#directory = network.directory;
    this.#switch = switchProcess;
    this.all = network.names.map((name) => new Host(network, name));
  }

  /** Switches on up to nine hosts. Each knows the others as NAME.example.com, and may log in there as root. */
  static async start(names: readonly string[]): Promise<Hosts> {
    const debian = (await execute(join(import.meta.dirname, 'debian.sh'))).stdout.trim();
    const directory = mkdtempSync(join(tmpdir(), 'futurestore-hosts-'));
    const [key, knownHosts] = [join(directory, 'key'), join(directory, 'known_hosts')];
    await execute('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', key]);
    writeFileSync(knownHosts, `* ${readFileSync(join(debian, 'etc/ssh/ssh_host_ed25519_key.pub'), 'utf8')}`);
    writeFileSync(
      join(directory, 'config'),
      `${sshOptions}IdentityFile ${key}\nIdentityAgent none\nUserKnownHostsFile ${knownHosts}\nGlobalKnownHostsFile /dev/null\nStrictHostKeyChecking yes\n`,
    );
    const switchProcess = spawn('unshare', ['--net', 'sh', '-c', switchScript], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    await once(switchProcess.stdout, 'data');
    return new Hosts({ directory, debian, switchPid: String(switchProcess.pid), names }, switchProcess);
  }

  get(name: string): Host {
    const host = this.all.find((one) => one.name === name);
    if (host === undefined) throw new Error(`there is no host ${name}`);
    return host;
  }

  async close(): Promise<void> {
    await Promise.all(this.all.map((host) => host.close()));
    this.#switch.kill();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
