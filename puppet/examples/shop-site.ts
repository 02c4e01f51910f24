/** The machines of the `shop` example. Public modules manage real services, so each node is a disposable copy of this machine. */
import { copyFileSync, cpSync, mkdirSync, readdirSync, realpathSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Machines, type Machine } from '../../test/support/machines.ts';
import { ProcessCluster } from '../../test/support/process-cluster.ts';
import type { PublicModules } from '../../test/support/public-modules.ts';
import { PuppetAgents } from '../../test/support/puppet-agents.ts';
import type { SitePuppetServer } from '../../test/support/site-puppet-server.ts';

export const nodes: readonly string[] = ['db1', 'app1', 'app2', 'lb1'];
const folder = resolve('puppet', 'examples', 'shop');
const localEnvironment = '/etc/puppet/code/environments/stack';

const deploy = (environment: string, modules: PublicModules['found']): void => {
  for (const [name, directory] of new Map([...modules, ['shop', folder]]))
    cpSync(realpathSync(directory), join(environment, 'modules', name), { recursive: true });
  cpSync(join(folder, 'site.pp'), join(environment, 'manifests', 'site.pp'));
};

/** The relays run beside the server, and only their sockets are on the machines. */
class Relays extends PuppetAgents {
  readonly sockets = new Map<string, string>();

  override socket(name: string): string {
    return this.sockets.get(name) ?? super.socket(name);
  }
}

export class ShopSite {
  readonly cluster: ProcessCluster;
  readonly #network: Machines;
  readonly #relays: Relays;
  readonly #server: SitePuppetServer | undefined;
  readonly #machines = new Map<string, Machine>();

  private constructor(cluster: ProcessCluster, network: Machines, server: SitePuppetServer | undefined) {
    this.cluster = cluster;
    this.#network = network;
    this.#relays = new Relays(cluster);
    this.#server = server;
  }

  /** Without a Puppet server, the nodes use `puppet apply`. */
  static async start(modules: PublicModules, server?: SitePuppetServer): Promise<ShopSite> {
    const cluster = await ProcessCluster.create({ servers: 1 });
    const site = new ShopSite(cluster, await Machines.start(nodes), server);
    try {
      copyFileSync(join(folder, 'policy.yaml'), cluster.path('policy.yaml'));
      cluster.startServer(1);
      await cluster.ready();
      if (server !== undefined) deploy(server.environment('stack'), modules.found);
      for (const name of nodes) await site.#add(name, modules);
    } catch (error) {
      await site.close();
      throw error;
    }
    return site;
  }

  async #add(name: string, modules: PublicModules): Promise<void> {
    const machine = await this.#network.add(name);
    this.#machines.set(name, machine);
    const settings = [`certname = ${name}`, 'environment = stack', 'basemodulepath =', 'server = localhost'];
    machine.write(
      '/etc/puppet/puppet.conf',
      ['[main]', ...settings, 'ssldir = /run/puppet-ssl', 'keylength = 2048', ''].join('\n'),
    );
    // By default, the load balancer would give a producer that has already failed two minutes to run again.
    machine.write('/etc/puppet/futurestore.yaml', 'producer_patience: 1s\n');
    // An older module does not know which version a newer Debian has.
    const version = Math.max(...readdirSync('/usr/lib/postgresql').map(Number));
    machine.write('/etc/facter/facts.d/shop.txt', `installed_postgresql=${version}\n`);
    if (this.#server === undefined)
      deploy(machine.path(localEnvironment), new Map([...modules.found, ['futurestore', resolve('puppet')]]));
    else await this.#network.forward(name, 8140, this.#server.port);
    mkdirSync(machine.path('/run/futurestore-relay'));
    this.#relays.sockets.set(name, machine.path('/run/futurestore-relay/relay.sock'));
    await this.#relays.add(name);
  }

  machine(name: string): Machine {
    const machine = this.#machines.get(name);
    if (machine === undefined) throw new Error(`the shop has no node ${name}`);
    return machine;
  }

  /** One Puppet run. Returns its log, and throws unless its detailed exit code is one of `codes`. */
  async puppet(name: string, ...codes: readonly number[]): Promise<string> {
    const command = this.#server === undefined ? `apply ${localEnvironment}/manifests` : 'agent';
    const { code, output } = await this.machine(name).run(`puppet ${command} --test --color false`);
    if (code !== null && codes.includes(code)) return output;
    throw new Error(
      `Puppet on ${name} exited with ${code}, not ${codes.join(' or ')}:\n${output.slice(-6_000)}`,
    );
  }

  /** Starts all nodes at once. The error has the logs of all that failed, because the first to finish is rarely the cause. */
  async puppetOnAll(code: number): Promise<string[]> {
    const runs = nodes.map((name) => this.puppet(name, code));
    const failures = (await Promise.allSettled(runs)).filter((run) => run.status === 'rejected');
    if (failures.length > 0) throw new Error(failures.map(({ reason }) => String(reason)).join('\n'));
    return Promise.all(runs);
  }

  /** Two requests through HAProxy, which alternates between its servers. */
  async pages(): Promise<string[]> {
    const text = await this.machine('lb1').ask('curl -sSf http://127.0.0.1/ http://127.0.0.1/');
    return text.split('\n').toSorted();
  }

  /** As if the node was rebuilt with a fault: its value is gone, and Puppet cannot write its configuration. */
  async breakApplication(name: string): Promise<void> {
    const admin = await this.cluster.connect();
    await admin.delete(`nodes/${name}/out/serving`);
    await this.machine(name).ask('rm /etc/shop.ini && mkdir /etc/shop.ini');
  }

  balancerConfiguration(): Promise<string> {
    return this.machine('lb1').ask('cat /etc/haproxy/haproxy.cfg');
  }

  async close(): Promise<void> {
    await this.#relays.close();
    await this.#network.close();
    await this.cluster.close();
  }
}
