/** Several Puppet agents on this machine, each with directories, a certificate and a relay of its own, at one cluster. */
import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import {
  appendFileSync,
  chmodSync,
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { request } from 'node:http';
import { join, resolve as resolvePath } from 'node:path';
import { parse, stringify } from 'yaml';
import { command, eventually, run, type ProcessCluster } from './process-cluster.ts';
import { fasterRuby } from './ruby.ts';
import type { SitePuppetServer } from './site-puppet-server.ts';

const ruby = fasterRuby(resolvePath('.'));
// Every Puppet that this process starts inherits these, also those that relays start.
process.env['RUBYLIB'] = [ruby.RUBYLIB, process.env['RUBYLIB']]
  .filter((path) => path !== undefined)
  .join(':');
process.env['RUBYOPT'] = `${process.env['RUBYOPT'] ?? ''} ${ruby.RUBYOPT} -rwithout_metadata_services`;

/** Undefined: there is none on this machine. */
export const puppetVersion = spawnSync('puppet', ['--version'], { encoding: 'utf8' }).stdout?.trim();

interface Applied {
  readonly code: number | null;
  /** Standard output and error, in the order in which they came. */
  readonly output: string;
}

export interface Application {
  readonly ended: Promise<Applied>;
  /** What it has said so far. */
  readonly output: () => string;
  readonly pid: number;
}

export interface ApplyOptions {
  /** More arguments of `puppet apply`. */
  readonly args?: readonly string[];
  /** An administrator's own choice. */
  readonly preprocess?: boolean;
  readonly env?: Readonly<Record<string, string>>;
}

/**
 * Facter writes this again and again in a container that may not look at the first process. The rest of the line may be
 * something else, because standard output and error come over two pipes.
 */
const noise =
  /(?:Error: Facter: |Warning: Facter: Unable to getenv for pid 1, ')Permission denied @ rb_sysopen - \/proc\/1\/environ'?\n?/g;

const clean = (text: string): string => text.replaceAll(noise, '');

/** One request to a relay; undefined: nobody answers. */
const askRelay = (socketPath: string, path: string): Promise<unknown> =>
  new Promise((resolve) => {
    const asked = request({ socketPath, path }, (response) => {
      let text = '';
      response.on('data', (data: Buffer) => (text += data.toString()));
      response.on('end', () => resolve(JSON.parse(text)));
    });
    asked.on('error', () => resolve(undefined));
    asked.end();
  });

type EnvironmentOf = (name: string) => Readonly<Record<string, string>>;

export class PuppetAgents {
  readonly #cluster: ProcessCluster;
  readonly #environmentOf: EnvironmentOf;
  readonly #modules: string;
  readonly #relays = new Map<string, ChildProcess>();
  readonly #applications = new Set<ChildProcess>();

  /** `environmentOf`: more variables for the relay of an agent. */
  constructor(cluster: ProcessCluster, environmentOf: EnvironmentOf = () => ({})) {
    this.#cluster = cluster;
    this.#environmentOf = environmentOf;
    this.#modules = cluster.path('modules');
    mkdirSync(this.#modules);
    symlinkSync(resolvePath('puppet'), join(this.#modules, 'futurestore'));
    symlinkSync(resolvePath('test', 'support', 'puppet-types'), join(this.#modules, 'tested'));
  }

  /** Of an agent's own directory. */
  path(name: string, ...parts: string[]): string {
    return this.#cluster.path(`agent-${name}`, ...parts);
  }

  /** Where Puppet finds the module. */
  get modules(): string {
    return this.#modules;
  }

  socket(name: string): string {
    return this.path(name, 'relay.sock');
  }

  /** With a certificate, directories, and a relay that is connected. `profile`: more lines for the relay's profile. `program`: another build's command. */
  async add(name: string, settings = '', profile = '', program = command): Promise<void> {
    const made = await run(['cert', name, '--dir', this.#cluster.path()], { command: program });
    if (made.code !== 0) throw new Error(`no certificate for ${name}: ${made.stderr}`);
    appendFileSync(this.#cluster.path('agents', `${name}.yaml`), profile);
    this.#prepare(name, settings);
    this.startRelay(name, undefined, [], program);
    await this.connected(name);
  }

  /**
   * One that has a Puppet server: the certificate that this one signs for it is its identity at the cluster, too. `orders`: which ones
   * its relay takes. `settings`: more lines for its puppet.conf.
   */
  async addServed(name: string, serverPort: number, orders?: object, settings?: string): Promise<void> {
    await this.addWithoutRelay(name, serverPort, settings);
    const taken = orders && { orders: { puppet: this.#program(name), ...orders } };
    await this.#startWith(name, this.path(name, 'ssl'), taken);
  }

  /** An agent with a certificate from its Puppet server, and nothing of ours. */
  async addWithoutRelay(name: string, serverPort: number, settings?: string): Promise<void> {
    this.#prepare(name, '');
    this.configure(name, serverPort, settings);
    const { code, output } = await this.#start(['ssl', 'bootstrap', ...this.#confdir(name)]).ended;
    if (code !== 0) throw new Error(`no certificate for ${name}: ${output}`);
  }

  /** The relay on the Puppet server itself, with the server's certificate. The server's own user may ask it. */
  async addPuppetServer(site: SitePuppetServer): Promise<void> {
    mkdirSync(this.path(site.certname));
    for (const directory of [this.#cluster.path(), this.#cluster.path('..')]) chmodSync(directory, 0o711);
    const isRoot = process.getuid?.() === 0;
    await this.#startWith(site.certname, site.path('ssl'), {}, isRoot ? ['--group', 'puppet'] : []);
  }

  /** A relay with a certificate of Puppet. */
  async #startWith(
    name: string,
    ssl: string,
    settings: object = {},
    options: readonly string[] = [],
  ): Promise<void> {
    const profile = this.path(name, 'profile.yaml');
    const made = parse(readFileSync(this.#cluster.path('admin.yaml'), 'utf8')) as object;
    const cert = join(ssl, 'certs', `${name}.pem`);
    const key = join(ssl, 'private_keys', `${name}.pem`);
    const ca = this.#cluster.path('ca', 'servers.pem');
    writeFileSync(profile, stringify({ ...made, ca, cert, key, ...settings }));
    this.startRelay(name, profile, options);
    await this.connected(name);
  }

  /** Writes the puppet.conf of an agent with a server. `more`: lines that an administrator has added. */
  configure(name: string, serverPort: number, more = ''): void {
    const settings = {
      ...this.#directories(name),
      ssldir: this.path(name, 'ssl'),
      certname: name,
      server: 'localhost',
      serverport: serverPort,
      keylength: 2048,
      // After any failed request for its certificate, an agent is silent for this long. The default is two minutes.
      waitforcert: 1,
    };
    const lines = Object.entries(settings).map(([setting, value]) => `${setting} = ${value}`);
    writeFileSync(this.path(name, 'conf', 'puppet.conf'), `[main]\n${lines.join('\n')}\n${more}\n`);
  }

  /** Puppet creates these when it starts, and fails if another Puppet creates one at the same moment. So no two agents share any. */
  #directories(name: string): Readonly<Record<string, string>> {
    const parts = ['var', 'public', 'run', 'log'];
    return Object.fromEntries(parts.map((part) => [`${part}dir`, this.path(name, part)]));
  }

  /** A Puppet that is this agent's. */
  #program(name: string): string {
    const file = this.path(name, 'work', 'puppet');
    writeFileSync(file, `#!/bin/sh\nexec puppet "$@" ${this.#confdir(name).join(' ')}\n`, { mode: 0o755 });
    return file;
  }

  #prepare(name: string, settings: string): void {
    for (const part of ['conf', 'var', 'work']) mkdirSync(this.path(name, part), { recursive: true });
    writeFileSync(this.path(name, 'conf', 'futurestore.yaml'), `socket: ${this.socket(name)}\n${settings}`);
  }

  startRelay(
    name: string,
    profile = this.#cluster.path('agents', `${name}.yaml`),
    options: readonly string[] = [],
    program = command,
  ): void {
    const log = openSync(this.path(name, 'relay.log'), 'a');
    const args = [
      '--profile',
      profile,
      '--socket',
      this.socket(name),
      '--state',
      this.path(name, 'state'),
      ...options,
    ];
    const env = { ...process.env, ...this.#environmentOf(name) };
    const child = spawn(process.execPath, [program, 'relay', ...args], { stdio: ['ignore', log, log], env });
    closeSync(log);
    this.#relays.set(name, child);
  }

  relayProcessId(name: string): number {
    const pid = this.#relays.get(name)?.pid;
    if (pid === undefined) throw new Error(`the relay of ${name} does not run`);
    return pid;
  }

  async stopRelay(name: string, signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
    const child = this.#relays.get(name);
    this.#relays.delete(name);
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const ended = new Promise<void>((resolve) => child.once('exit', () => resolve()));
    child.kill(signal);
    await ended;
  }

  async connected(name: string, wanted = true): Promise<void> {
    await eventually(`the relay of ${name} is ${wanted ? '' : 'dis'}connected`, async () => {
      const status = (await askRelay(this.socket(name), '/v1/status')) as { connected?: boolean } | undefined;
      return status?.connected === wanted;
    });
  }

  #confdir(name: string): string[] {
    return ['--confdir', this.path(name, 'conf')];
  }

  /** One run of `puppet agent`, with the server's catalog. */
  runServed(name: string, { args = [], env }: ApplyOptions = {}): Application {
    const own = ['agent', '--onetime', '--no-daemonize', '--verbose', '--detailed-exitcodes'];
    return this.#start([...own, ...args, ...this.#confdir(name)], env);
  }

  /** Where `puppet apply` finds its things. */
  #places(name: string): string[] {
    return [
      '--modulepath',
      this.#modules,
      '--confdir',
      this.path(name, 'conf'),
      ...Object.entries(this.#directories(name)).flatMap(([setting, path]) => [`--${setting}`, path]),
      '--certname',
      name,
    ];
  }

  /** Applies a manifest, or a compiled catalog where `args` say so, as this agent. */
  apply(name: string, manifest: string, options: ApplyOptions = {}): Application {
    const file = this.path(name, 'site.pp');
    writeFileSync(file, manifest);
    const { preprocess } = options;
    const chosen = preprocess === undefined ? [] : [`--${preprocess ? '' : 'no-'}preprocess_deferred`];
    const what = options.args?.includes('--catalog') === true ? [] : [file];
    const args = [
      'apply',
      ...chosen,
      '--detailed-exitcodes',
      ...this.#places(name),
      ...(options.args ?? []),
      ...what,
    ];
    return this.#start(args, options.env);
  }

  /** `puppet resource`, as this agent. */
  resource(name: string, ...args: string[]): Application {
    return this.#start(['resource', ...args, ...this.#places(name)]);
  }

  /** Compiles a manifest to a catalog file, as a server would. */
  async compile(name: string, manifest: string): Promise<string> {
    const file = this.path(name, 'site.pp');
    writeFileSync(file, manifest);
    const compiled = this.#start([
      'catalog',
      'compile',
      name,
      '--render-as',
      'rich_data_json',
      '--manifest',
      file,
      ...this.#places(name),
    ]);
    const { output } = await compiled.ended;
    const catalog = this.path(name, 'catalog.json');
    writeFileSync(catalog, output.slice(/^\{/m.exec(output)?.index ?? 0));
    return catalog;
  }

  #start(args: readonly string[], env: Readonly<Record<string, string>> = {}): Application {
    const child = spawn('puppet', [...args, '--color', 'false'], {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...process.env, ...env },
    });
    this.#applications.add(child);
    let text = '';
    const take = (data: Buffer): void => {
      text += data.toString();
    };
    child.stdout.on('data', take);
    child.stderr.on('data', take);
    const ended = new Promise<Applied>((resolve) =>
      child.once('close', (code) => {
        this.#applications.delete(child);
        resolve({ code, output: clean(text) });
      }),
    );
    return { ended, output: () => clean(text), pid: child.pid ?? 0 };
  }

  /** The text of the report of the agent's last run. */
  report(name: string): string {
    const file = this.path(name, 'var', 'state', 'last_run_report.yaml');
    return existsSync(file) ? readFileSync(file, 'utf8') : '';
  }

  async close(): Promise<void> {
    for (const child of this.#applications) child.kill('SIGKILL');
    await Promise.all([...this.#relays.keys()].map((name) => this.stopRelay(name)));
  }
}
