/**
 * A whole site on loopback: real Puppet servers, PuppetDB, a cluster with the module's own policies, and agents with relays.
 *
 *     const site = await LoopbackSite.start();
 *     site.deploy('production', { 'manifests/site.pp': '…' }, ['haproxy', 'concat', 'stdlib']);
 *     await site.addNode('web1');
 *     await site.runAgent('web1');
 */
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import {
  closeSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  openSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { command, ProcessCluster, run, type ClusterOptions, type CommandResult } from './process-cluster.ts';
import { PuppetAgents } from './puppet-agents.ts';
import { RealPuppetDb } from './real-puppet-db.ts';
import { startPuppetServers, type StartingPuppetServers } from './site-puppet-server.ts';

interface SiteOptions {
  /** Default: one server. */
  readonly cluster?: ClusterOptions;
  readonly secondCompiler?: boolean;
  readonly jrubyInstances?: number;
  /** More parameters for the module's policy template. */
  readonly policy?: Readonly<Record<string, unknown>>;
}

interface NodeOptions {
  /** Default: production. */
  readonly environment?: string;
  /** An index into `puppetServers`. Default: 0. */
  readonly compiler?: number;
  /** Default: a relay that accepts `agent` and `apply` orders. */
  readonly relay?: false;
  /** More lines for puppet.conf. */
  readonly settings?: string;
}

export class LoopbackSite {
  readonly cluster: ProcessCluster;
  readonly agents: PuppetAgents;
  readonly #puppet: StartingPuppetServers;
  #puppetDb: RealPuppetDb | undefined;
  #service: ChildProcess | undefined;

  private constructor(cluster: ProcessCluster, puppet: StartingPuppetServers) {
    this.cluster = cluster;
    this.agents = new PuppetAgents(cluster);
    this.#puppet = puppet;
  }

  static async start(options: SiteOptions = {}): Promise<LoopbackSite> {
    const cluster = await ProcessCluster.create({ servers: 1, ...options.cluster });
    const site = new LoopbackSite(cluster, await startPuppetServers(options));
    try {
      // One after the other, because each JVM's start keeps a processor busy.
      await site.#puppet.ready();
      site.#puppetDb = await RealPuppetDb.start(site.puppetServers[0]);
      await site.writePolicy(options.policy);
      for (const id of cluster.ids) cluster.startServer(id);
      await cluster.ready();
      for (const server of site.puppetServers) {
        writeFileSync(
          server.path('conf', 'futurestore.yaml'),
          `socket: ${site.agents.socket(server.certname)}\n`,
        );
        await site.agents.addPuppetServer(server);
      }
    } catch (error) {
      await site.close();
      throw error;
    }
    return site;
  }

  /** The first is the CA and an administrator. */
  get puppetServers(): StartingPuppetServers['servers'] {
    return this.#puppet.servers;
  }

  get puppetServerPids(): readonly number[] {
    return this.#puppet.pids;
  }

  get puppetDb(): RealPuppetDb {
    if (this.#puppetDb === undefined) throw new Error('PuppetDB has not started');
    return this.#puppetDb;
  }

  /** Servers read it when they start. */
  async writePolicy(parameters: SiteOptions['policy']): Promise<void> {
    const { cluster } = this;
    const [primary] = this.puppetServers;
    copyFileSync(primary.authorities, cluster.path('puppet-ca.pem'));
    copyFileSync(primary.revocations, cluster.path('puppet-crl.pem'));
    const values = {
      administrators: [primary.certname],
      realms: { agents: { tls: { issuer: 'ca/agents.pem', identity: 'cn' } } },
      bindings: [{ realm: 'agents', principal: 'admin', policies: ['admin'] }],
      ...parameters,
    };
    writeFileSync(cluster.path('values.yaml'), JSON.stringify(values));
    const files = ['--values_file', cluster.path('values.yaml'), '--modulepath', this.agents.modules];
    const { stdout } = await promisify(execFile)('puppet', [
      'epp',
      'render',
      'futurestore/policy.yaml.epp',
      ...files,
    ]);
    writeFileSync(cluster.path('policy.yaml'), stdout);
  }

  /** Writes files into an environment that has our module. `modules`: names of Debian's Forge modules. */
  deploy(
    environment: string,
    files: Readonly<Record<string, string>>,
    modules: readonly string[] = [],
  ): void {
    const [primary] = this.puppetServers;
    const directory = primary.path('code', 'environments', environment);
    if (!existsSync(join(directory, 'modules', 'futurestore'))) primary.environment(environment);
    for (const name of modules) {
      const link = join(directory, 'modules', name);
      if (!existsSync(link)) symlinkSync(join('/usr/share/puppet/modules', name), link);
    }
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(directory, name)), { recursive: true });
      writeFileSync(join(directory, name), text);
    }
  }

  /** The node gets its certificate, but does not run Puppet yet. */
  async addNode(name: string, options: NodeOptions = {}): Promise<void> {
    const { environment = 'production', compiler = 0, settings = '' } = options;
    const port = this.puppetServers[compiler]?.port;
    if (port === undefined) throw new Error(`the site has no compiler ${compiler}`);
    const lines = `environment = ${environment}\nca_port = ${this.puppetServers[0].port}\n${settings}`;
    if (options.relay === false) await this.agents.addWithoutRelay(name, port, lines);
    else await this.agents.addServed(name, port, { take: ['agent', 'apply'], classes: 'server' }, lines);
  }

  /** A regular agent run. Returns its output, and throws if it fails. */
  async runAgent(name: string): Promise<string> {
    const args = ['--no-usecacheonfailure', '--waitforlock', '1'];
    const { code, output } = await this.agents.runServed(name, { args }).ended;
    if (code !== 0 && code !== 2)
      throw new Error(`Puppet on ${name} exited with ${code}: ${output.slice(-3_000)}`);
    return output;
  }

  /** Runs `futurestore` as an administrator. */
  command(...args: readonly string[]): Promise<CommandResult> {
    return run([...args, '--profile', this.cluster.path('admin.yaml')]);
  }

  /**
   * Does what `include futurestore` does for reruns, since that class would install packages on this machine. The last compiler publishes
   * the settings and runs the PuppetDB service. It replaces each environment's hiera.yaml.
   */
  async enableReruns(environments: readonly string[], settings: object = {}): Promise<void> {
    const secret = randomBytes(32).toString('hex');
    for (const environment of environments) {
      this.deploy(environment, {
        'hiera.yaml': 'version: 5\nhierarchy: [{ name: all, paths: [reruns.yaml, common.yaml] }]\n',
        'data/reruns.yaml': `futurestore::reruns: { mode: on, secret: '${secret}' }\n`,
        'manifests/01-reruns.pp': "futurestore::start_reruns('puppet')\n",
      });
    }
    const { certname } = this.puppetServers.at(-1) ?? this.puppetServers[0];
    const profile = this.agents.path(certname, 'profile.yaml');
    const client = await this.cluster.connect({ profile });
    await client.resolve('reruns/settings', { json: { mode: 'on', ...settings } }, { supersede: true });
    writeFileSync(this.cluster.path('secret'), secret, { mode: 0o600 });
    await this.stopPuppetDbService();
    this.#startPuppetDbService('--profile', profile, '--reruns-secret', this.cluster.path('secret'));
  }

  /** It logs to puppetdb-service.log in the cluster's directory. */
  #startPuppetDbService(...args: readonly string[]): void {
    const { url, tls } = this.puppetDb;
    const files = Object.entries<string>({ ...tls }).flatMap(([name, file]) => [`--${name}`, file]);
    const log = openSync(this.cluster.path('puppetdb-service.log'), 'a');
    this.#service = spawn(process.execPath, [command, 'puppetdb', '--url', url.href, ...files, ...args], {
      stdio: ['ignore', log, log],
    });
    closeSync(log);
  }

  async stopPuppetDbService(): Promise<void> {
    if (this.#service?.kill('SIGKILL') === true) await once(this.#service, 'exit');
  }

  async close(): Promise<void> {
    await this.stopPuppetDbService();
    await this.agents.close();
    await this.#puppetDb?.close();
    await this.#puppet.close();
    await this.cluster.close();
  }
}
