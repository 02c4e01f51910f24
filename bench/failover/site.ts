/** A cluster with default settings on three machines, optionally behind HAProxy, and its clients. */
import { readFileSync, writeFileSync } from 'node:fs';
import { get } from 'node:http';
import process from 'node:process';
import { json } from 'node:stream/consumers';
import { parse, stringify } from 'yaml';
import type { FuturesClient } from '../../src/cli/command/environment.ts';
import { RelayClient } from '../../src/cli/command/relay-client.ts';
import { connect, loadProfile, type Client, type ConnectOptions } from '../../src/client/index.ts';
import { issueLeaf, type Credentials } from '../../src/lib/issuing/index.ts';
import { prepareFleet } from '../../test/agents/fleet.ts';
import type { Network } from '../../test/chaos/network.ts';
import { haproxyConfiguration } from '../../test/support/haproxy.ts';
import { command, eventually, ProcessCluster } from '../../test/support/process-cluster.ts';
import { endProgram, startProgram } from '../systems/programs.ts';
import { ids, mountDisk, type Cleanup, type Machine } from './machines.ts';

export interface SiteOptions {
  readonly isBalanced: boolean;
  /** Undefined: the defaults of the library and the relay. */
  readonly sessionGraceMs: number | undefined;
}

export interface Connection {
  readonly name: string;
  readonly client: FuturesClient;
  /** The name of the server that it is connected to. */
  server(): Promise<string | undefined>;
}

const relayServer = (socketPath: string): Promise<string | undefined> =>
  new Promise<unknown>((resolve, reject) => {
    get({ socketPath, path: '/v1/status' }, (response) => resolve(json(response))).on('error', reject);
  }).then(
    (status) => (status as { readonly server: string | null }).server ?? undefined,
    () => undefined,
  );

export class Site {
  readonly cluster: ProcessCluster;
  readonly machines = new Map<number, Machine>();
  /** Keeps the logs after a violation. */
  keepsFiles = false;
  readonly #options: SiteOptions;
  readonly #balancerPort: number;

  private constructor(cluster: ProcessCluster, options: SiteOptions) {
    this.cluster = cluster;
    this.#options = options;
    this.#balancerPort = cluster.port + ids.length;
  }

  static async start(network: Network, options: SiteOptions, cleanup: Cleanup): Promise<Site> {
    const cluster = await ProcessCluster.create({
      hosts: network.hosts,
      names: ['127.0.0.1'],
      settings: { gateway: { workers: 'auto' } },
    });
    const site = new Site(cluster, options);
    cleanup.add(() => (site.keepsFiles ? cluster.stop() : cluster.close()));
    for (const id of ids) {
      const prefix = network.prefix(id);
      site.machines.set(id, {
        disk: await mountDisk(cluster.serverPath(id, 'data'), cleanup),
        prefix,
        peerPorts: ids.map((peer) => cluster.port + 9 + peer),
        start: () => void cluster.startServer(id, { prefix }),
        kill: () => cluster.kill(id),
        pause: (signal) => cluster.pause(id, signal),
      });
    }
    if (options.isBalanced) site.#startBalancer(network.clientsHost, cleanup);
    for (const machine of site.machines.values()) machine.start();
    return site;
  }

  #startBalancer(source: string, cleanup: Cleanup): void {
    const { cluster } = this;
    for (const id of ids) {
      const settings = parse(readFileSync(cluster.configuration(id), 'utf8')) as { readonly agents: object };
      const agents = {
        ...settings.agents,
        advertise: this.#endpoints(ids),
        proxy_protocol: { trusted: [source] },
      };
      writeFileSync(cluster.configuration(id), stringify({ ...settings, agents }));
    }
    const file = cluster.path('haproxy.cfg');
    writeFileSync(file, haproxyConfiguration(cluster, this.#balancerPort, source));
    const balancer = startProgram('haproxy', ['-db', '-f', file], cluster.path('haproxy.log'));
    cleanup.add(() => endProgram(balancer, 'SIGKILL'));
  }

  #endpoints(servers: readonly number[]): readonly string[] {
    if (this.#options.isBalanced) return [`wss://127.0.0.1:${this.#balancerPort}`];
    return servers.map((id) => `wss://${this.cluster.host(id)}:${this.cluster.port + id - 1}`);
  }

  /** Waits until all servers can get agents. */
  async ready(): Promise<void> {
    await this.cluster.ready();
    if (!this.#options.isBalanced) return;
    await eventually('HAProxy uses all servers', async () => {
      const log = readFileSync(this.cluster.path('haproxy.log'), 'utf8');
      return ids.every(
        (id) => log.lastIndexOf(`/server-${id} is UP`) >= log.lastIndexOf(`/server-${id} is DOWN`),
      );
    });
  }

  /** The policies of `init` limit each of its certificates to its own keys and the shared ones. */
  #authority(): Credentials {
    return { certificate: this.#caFile('agents.pem'), privateKey: this.#caFile('agents.key') };
  }

  #caFile(name: string): string {
    return readFileSync(this.cluster.path('ca', name), 'utf8');
  }

  async #relayProfile(name: string, id: number): Promise<string> {
    const { cluster } = this;
    const [cert, key, file] = [`${name}.pem`, `${name}.key`, cluster.path(`${name}.yaml`)];
    const subject = { commonName: name, hosts: [], server: false, client: true };
    const leaf = await issueLeaf(this.#authority(), subject, Date.now());
    writeFileSync(cluster.path(cert), leaf.certificate);
    writeFileSync(cluster.path(key), leaf.privateKey, { mode: 0o600 });
    writeFileSync(file, stringify({ endpoints: this.#endpoints([id]), ca: 'ca/servers.pem', cert, key }));
    return file;
  }

  /** Connects one agent after the other. */
  async connectFleet(agents: number, cleanup: Cleanup): Promise<Connection[]> {
    const [endpoints, ca, authority] = [this.#endpoints(ids), this.#caFile('servers.pem'), this.#authority()];
    const connections: Connection[] = [];
    for (const member of await prepareFleet({ first: 0, end: agents, endpoints, ca, authority }))
      connections.push(
        await this.#connected(member.plan.name, member.connect(this.#clientOptions()), cleanup),
      );
    return connections;
  }

  connectAdmin(cleanup: Cleanup): Promise<Connection> {
    const client = connect({ ...loadProfile(this.cluster.path('admin.yaml')), ...this.#clientOptions() });
    return this.#connected('admin', client, cleanup);
  }

  #clientOptions(): Partial<ConnectOptions> {
    const { sessionGraceMs } = this.#options;
    return { endpoints: this.#endpoints(ids), ...(sessionGraceMs !== undefined && { sessionGraceMs }) };
  }

  async #connected(name: string, client: Client, cleanup: Cleanup): Promise<Connection> {
    cleanup.add(() => client.close());
    const server = async (): Promise<string | undefined> =>
      client.state.kind === 'connected' ? client.state.server.serverName : undefined;
    await eventually(`${name} connects`, async () => (await server()) !== undefined);
    return { name, client, server };
  }

  /** Unless the balancer decides, the relay starts on this server, and learns of the others there. */
  async startRelay(name: string, id: number, cleanup: Cleanup): Promise<Connection> {
    const { sessionGraceMs } = this.#options;
    const base = this.cluster.path(name);
    const socket = `${base}.sock`;
    const args = [
      '--profile',
      await this.#relayProfile(name, id),
      '--socket',
      socket,
      '--state',
      `${base}.state`,
    ];
    if (sessionGraceMs !== undefined) args.push('--session-grace', `${sessionGraceMs}ms`);
    const relay = startProgram(process.execPath, [command, 'relay', ...args], `${base}.log`);
    cleanup.add(() => endProgram(relay, 'SIGKILL'));
    await eventually(`${name} connects`, async () => (await relayServer(socket)) !== undefined);
    return { name, client: new RelayClient(socket), server: () => relayServer(socket) };
  }
}
