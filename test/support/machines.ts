/**
 * Machines with real systemd, packages and services, each a copy of this one: what is installed or written there changes nothing here.
 * They have a network of their own, from which nothing else can be reached.
 */
import { execFile, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { createServer, connect, isIPv6, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, dirname, join, relative, resolve as resolvePath } from 'node:path';
import { promisify } from 'node:util';
import { eventually } from './process-cluster.ts';
import { fasterRuby } from './ruby.ts';

const execute = promisify(execFile);
/** machine.sh mounts the files there. */
const ruby = fasterRuby('/run/tests');
/** The hierarchy that systemd uses: of version 2 on current systems, and otherwise of version 1. */
const controlGroups = existsSync('/sys/fs/cgroup/cgroup.controllers')
  ? '/sys/fs/cgroup'
  : '/sys/fs/cgroup/systemd';

/** Why this machine can have no others in it. */
export const missingForMachines = (): string | undefined => {
  if (process.getuid?.() !== 0) return 'the rights of root';
  if (!existsSync('/lib/systemd/systemd')) return 'systemd';
  if (!existsSync(controlGroups)) return `control groups of systemd in ${controlGroups}`;
  const asked = spawnSync('unshare', ['--mount', '--net', 'ip', 'link', 'add', 'test', 'type', 'bridge']);
  return asked.status === 0 ? undefined : `the right to make network devices: ${String(asked.stderr).trim()}`;
};

interface Ran {
  readonly code: number | null;
  /** Standard output and error. */
  readonly output: string;
}

export class Machine {
  readonly #directory: string;
  readonly #process: ChildProcess;
  readonly pid: number;

  constructor(directory: string, child: ChildProcess, pid: number) {
    this.#directory = directory;
    this.#process = child;
    this.pid = pid;
  }

  /** Runs a command as root on the machine. */
  async run(command: string, env: Readonly<Record<string, string>> = {}): Promise<Ran> {
    const into = ['--target', String(this.pid), '--all', '--root', '--wdns=/root'];
    const child = spawn('nsenter', [...into, '/bin/bash', '-c', command], {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { PATH: '/usr/sbin:/usr/bin:/sbin:/bin', HOME: '/root', LANG: 'C.UTF-8', ...ruby, ...env },
    });
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (data: Buffer) => (output += data.toString()));
    const [code] = (await once(child, 'close')) as [number | null];
    return { code, output };
  }

  /** What the command prints. Throws if it fails. */
  async ask(command: string): Promise<string> {
    const { code, output } = await this.run(command);
    if (code !== 0) throw new Error(`${command} ended with ${String(code)}: ${output.slice(-3_000)}`);
    return output.trim();
  }

  /** Where a file of the machine is for this process. */
  path(file: string): string {
    return join('/proc', String(this.pid), 'root', file);
  }

  /**
   * The files with this in their names that were written on the machine and are still there, except for temporary ones. `find` on the
   * machine itself would also see what other tests write at the same time on the one below.
   */
  written(name: string): readonly string[] {
    const changes = join(this.#directory, 'changes');
    return readdirSync(changes, { recursive: true, withFileTypes: true })
      .filter((entry) => !entry.isCharacterDevice() && entry.name.includes(name))
      .map((entry) => join('/', relative(changes, entry.parentPath), entry.name));
  }

  write(file: string, content: string | Uint8Array): void {
    // Node.js would try for ever to make a directory below that of a process that has ended.
    if (this.#isDown()) throw new Error(`the machine is down, so ${file} can not be written`);
    mkdirSync(dirname(this.path(file)), { recursive: true });
    writeFileSync(this.path(file), content);
  }

  /** It has gone down by itself, as with `systemctl reboot`. */
  async down(): Promise<void> {
    await eventually('the machine is down', async () => this.#isDown());
  }

  #isDown(): boolean {
    return this.#process.exitCode !== null || this.#process.signalCode !== null;
  }

  /** As if its plug was pulled. */
  async close(): Promise<void> {
    if (!this.#isDown()) {
      const ended = once(this.#process, 'exit');
      // unshare tries to pass the signal on to itself, and for SIGKILL prints "sigprocmask unblock failed".
      this.#process.stderr?.destroy();
      process.kill(this.pid, 'SIGKILL');
      await ended;
    }
    // systemd mirrors its group in the unified hierarchy, and does not boot again under this name if only one of them is left.
    for (const hierarchy of [controlGroups, '/sys/fs/cgroup/unified']) {
      const group = join(hierarchy, basename(this.#directory));
      if (existsSync(group))
        await execute('find', [group, '-depth', '-type', 'd', '-delete']).catch(() => undefined);
    }
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

/** `process`: in the network of the machine. */
interface Forwarder {
  readonly name: string;
  readonly port: number;
  readonly toPort: number;
  readonly process: ChildProcess;
  readonly listener: Server;
}

export class Machines {
  readonly #directory: string;
  readonly #switch: ChildProcess;
  readonly #names: readonly string[];
  readonly #isDualStack: boolean;
  readonly #machines = new Map<string, Machine>();
  readonly #forwarders: Forwarder[] = [];

  private constructor(
    directory: string,
    center: ChildProcess,
    names: readonly string[],
    isDualStack: boolean,
  ) {
    this.#isDualStack = isDualStack;
    this.#directory = directory;
    this.#switch = center;
    this.#names = names;
  }

  /** `names`: all that there will be. Each knows the addresses of the others: with `isDualStack`, IPv6 first and then IPv4. */
  static async start(names: readonly string[], { isDualStack = false } = {}): Promise<Machines> {
    const directory = mkdtempSync(join(tmpdir(), 'futurestore-machines-'));
    const setUp =
      'ip link add center type bridge && ip link set center up && echo ready && exec sleep infinity';
    const center = spawn('unshare', ['--net', 'sh', '-c', setUp], { stdio: ['ignore', 'pipe', 'inherit'] });
    await once(center.stdout, 'data');
    return new Machines(directory, center, names, isDualStack);
  }

  #addresses(name: string): readonly string[] {
    const number = this.#names.indexOf(name) + 1;
    return [...(this.#isDualStack ? [`2001:db8::${number}`] : []), `10.77.0.${number}`];
  }

  /** Starts a machine again that has gone down, with its disk as it was. */
  async bootAgain(name: string): Promise<Machine> {
    const own = this.#forwarders.filter((one) => one.name === name);
    for (const forwarder of own) {
      this.#stop(forwarder);
      this.#forwarders.splice(this.#forwarders.indexOf(forwarder), 1);
    }
    const machine = await this.add(name);
    for (const { port, toPort } of own) await this.forward(name, port, toPort);
    return machine;
  }

  #stop({ process: child, listener }: Forwarder): void {
    child.kill();
    listener.close();
  }

  async add(name: string): Promise<Machine> {
    const short = name.split('.')[0] ?? name;
    const directory = join(this.#directory, `futurestore-${short}-${process.pid}`);
    mkdirSync(directory, { recursive: true });
    const namespaces = ['--mount', '--pid', '--fork', '--kill-child', '--ipc', '--uts', '--net'];
    const script = resolvePath('test', 'support', 'machine.sh');
    const child = spawn('unshare', [...namespaces, script, directory, short, controlGroups], {
      stdio: ['ignore', 'inherit', 'pipe'],
    });
    child.stderr.on('data', (data: Buffer) => process.stderr.write(data));
    const children = `/proc/${child.pid}/task/${child.pid}/children`;
    await eventually(`${name} begins`, async () => readFileSync(children, 'utf8').trim() !== '');
    const machine = new Machine(directory, child, Number(readFileSync(children, 'utf8')));
    this.#machines.set(name, machine);
    const port = `port${this.#names.indexOf(name)}`;
    const inCenter = (...args: string[]) =>
      execute('nsenter', ['--target', String(this.#switch.pid), '--net', 'ip', ...args]);
    // That of an earlier boot stays as long as anything uses its network, such as a socket that is still open.
    await inCenter('link', 'delete', port).catch(() => undefined);
    await inCenter('link', 'add', port, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', String(machine.pid));
    await inCenter('link', 'set', port, 'master', 'center', 'up');
    const own = (...args: string[]) =>
      execute('nsenter', ['--target', String(machine.pid), '--net', 'ip', ...args]);
    await own('link', 'set', 'lo', 'up');
    for (const address of this.#addresses(name))
      await own(
        'address',
        'add',
        'dev',
        'eth0',
        ...(isIPv6(address) ? [`${address}/64`, 'nodad'] : [`${address}/24`]),
      );
    await own('link', 'set', 'eth0', 'up');
    await eventually(`${name} runs`, async () =>
      /running|degraded/.test((await machine.run('systemctl is-system-running')).output),
    );
    const hosts = this.#names
      .flatMap((one) => this.#addresses(one).map((address) => `${address} ${one} ${one.split('.')[0]}\n`))
      .join('');
    machine.write('/etc/hosts', `127.0.0.1 localhost\n${hosts}`);
    return machine;
  }

  /** Whoever connects to the port on the machine reaches a port on the loopback interface of this one. */
  async forward(name: string, port: number, toPort: number): Promise<void> {
    const socket = join(this.#directory, `${name}-${port}`);
    const listener = createServer((connection) => {
      const there = connect(toPort, '127.0.0.1');
      connection.pipe(there).pipe(connection);
      for (const one of [connection, there])
        one.on('error', () => [connection, there].forEach((end) => end.destroy()));
    });
    await new Promise<void>((done) => listener.listen(socket, done));
    const program = `require('net').createServer((one) => {
      const there = require('net').connect(${JSON.stringify(socket)});
      one.pipe(there).pipe(one);
      for (const end of [one, there]) end.on('error', () => { one.destroy(); there.destroy(); });
    }).listen(${port}, () => console.log('ready'));`;
    const pid = String(this.#machines.get(name)?.pid);
    const child = spawn('nsenter', ['--target', pid, '--net', process.execPath, '-e', program], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    this.#forwarders.push({ name, port, toPort, process: child, listener });
    await once(child.stdout, 'data');
  }

  async close(): Promise<void> {
    for (const forwarder of this.#forwarders) this.#stop(forwarder);
    await Promise.all([...this.#machines.values()].map((machine) => machine.close()));
    this.#switch.kill();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
