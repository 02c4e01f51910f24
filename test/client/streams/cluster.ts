/** Three servers in this process, with real TLS between them and to their clients, and memory for disks. */
import { connect } from '../../../src/client/index.ts';
import type { Client, ConnectOptions, StreamHandler } from '../../../src/client/index.ts';
import type { RoutedPacket } from '../../../src/protocol/index.ts';
import { compilePolicies, roleRules } from '../../../src/protocol/scopes/index.ts';
import type { PolicyDocument } from '../../../src/protocol/scopes/index.ts';
import { MemoryDisk, openMemoryStorage } from '../../../src/store/disk/index.ts';
import { createGateway } from '../../../src/store/gateway/index.ts';
import type { GatewayLimits, LocalGateway } from '../../../src/store/gateway/index.ts';
import { createTlsTransport } from '../../../src/store/peers/index.ts';
import type { TlsTransport } from '../../../src/store/peers/index.ts';
import { nodeEnvironment, noMetrics, silentLogger, startServer } from '../../../src/store/server/index.ts';
import type { GatewayEvent, Server } from '../../../src/store/server/index.ts';
import { eventually } from '../../relay/support/site.ts';
import { token, tokenKey, tokenRealm } from '../../store/gateway/token-issuer.ts';
import type { TokenKey } from '../../store/gateway/token-issuer.ts';
import { certificateOf, freePort, nameOf, peersCa } from '../../store/peers/cluster.ts';
import { issue, makeCa } from '../../support/certificates.ts';
import type { IssuedCertificate, TestCa } from '../../support/certificates.ts';

export const order = 'nodes/web1/orders/r1/step.1';

const clusterId = 'c'.repeat(32);

export interface TestServer {
  readonly server: Server;
  readonly gateway: LocalGateway;
  readonly transport: TlsTransport;
  readonly endpoint: string;
}

interface Authorities {
  readonly servers: TestCa;
  readonly agents: TestCa;
  readonly tokens: TokenKey;
}

export class StreamCluster {
  readonly servers: TestServer[] = [];
  /** What the servers do to each packet on its way to a client. */
  change: (packet: RoutedPacket) => readonly RoutedPacket[] = (packet) => [packet];
  readonly #authorities: Authorities;
  readonly #certificates = new Map<string, IssuedCertificate>();
  readonly #clients: Client[] = [];

  private constructor(authorities: Authorities) {
    this.#authorities = authorities;
  }

  static async start(limits: Partial<GatewayLimits> = {}): Promise<StreamCluster> {
    const [servers, agents, tokens] = await Promise.all([makeCa('servers'), makeCa('agents'), tokenKey()]);
    const cluster = new StreamCluster({ servers, agents, tokens });
    const ports = await Promise.all([freePort(), freePort(), freePort()]);
    for (const id of [1, 2, 3]) cluster.servers.push(await cluster.#startServer(id, ports, limits));
    await eventually('the servers are ready', () =>
      cluster.servers.every(({ server }) => server.readiness().ready),
    );
    const admin = await cluster.connect('admin');
    await eventually('the servers know each other', async () =>
      (await admin.members()).members.every(({ reachable }) => reachable),
    );
    return cluster;
  }

  /** As `init` and `user add` write them. */
  policies(admins: readonly string[] = ['admin', 'alice']): PolicyDocument {
    const { agents, tokens } = this.#authorities;
    return {
      realms: {
        agents: { tls: { issuer: agents.cert, identity: 'cn' }, vars: { node: 'cn' } },
        ci: tokenRealm([tokens.jwk]),
      },
      policies: {
        ...roleRules,
        agent: [
          { allow: ['get', 'await', 'list', 'subscribe'], on: ['nodes/${node}/**'] },
          {
            allow: ['declare', 'resolve'],
            on: ['nodes/${node}/relay', 'nodes/${node}/relay/*', 'nodes/${node}/orders/*/*/result'],
          },
        ],
      },
      bindings: [
        { realm: 'agents', policies: ['agent'] },
        ...admins.map((principal) => ({ realm: 'agents', principal, policies: ['admin'] })),
        { realm: 'agents', principal: 'bob', policies: ['viewer'] },
        { realm: 'ci', principal: 'build-7', policies: ['admin'] },
      ],
    };
  }

  /** The streams that all servers have open. */
  get streams(): number {
    return this.servers.reduce((sum, { server }) => sum + server.status().streams, 0);
  }

  at(place: number): TestServer {
    const server = this.servers[place];
    if (server === undefined) throw new Error(`there is no server ${place}`);
    return server;
  }

  /** `places`: the servers that the client may use. */
  async connect(name: string, places: readonly number[] = [0]): Promise<Client> {
    return this.#connect(places, await this.certificate(name));
  }

  async connectWithToken(sub: string, places: readonly number[] = [0]): Promise<Client> {
    return this.#connect(places, {
      token: await token({ key: this.#authorities.tokens.key, claims: { sub } }),
    });
  }

  async certificate(cn: string): Promise<IssuedCertificate> {
    const issued =
      this.#certificates.get(cn) ?? (await issue(this.#authorities.agents, { cn, client: true }));
    this.#certificates.set(cn, issued);
    return issued;
  }

  /** web1, which serves every kind of stream with this handler. */
  async node(handler: StreamHandler, caller?: Client, places: readonly number[] = [1]): Promise<Client> {
    const client = await this.connect('web1', places);
    client.acceptStreams({ handlerOf: () => handler, callerKey: async () => caller?.callerKey() });
    await client.resolve('nodes/web1/relay/certificate', (await this.certificate('web1')).cert);
    return client;
  }

  async closeClients(): Promise<void> {
    await Promise.all(this.#clients.splice(0).map((client) => client.close({ graceMs: 0 })));
  }

  async stop(): Promise<void> {
    await this.closeClients();
    await Promise.all(this.servers.map(({ gateway }) => gateway.close()));
    await Promise.all(this.servers.map(({ server }) => server.stop()));
  }

  #connect(places: readonly number[], identity: Partial<ConnectOptions>): Client {
    const { servers, agents } = this.#authorities;
    const endpoints = places.map((place) => this.at(place).endpoint);
    const client = connect({ endpoints, ca: servers.cert, readersCa: agents.cert, ...identity });
    this.#clients.push(client);
    return client;
  }

  async #startServer(
    id: number,
    ports: readonly number[],
    limits: Partial<GatewayLimits>,
  ): Promise<TestServer> {
    const describe = (member: number) => ({
      id: member,
      name: nameOf(member),
      peersAddress: `127.0.0.1:${ports[member - 1]}`,
      agentsUrl: `wss://server${member}.invalid`,
    });
    const self = describe(id);
    const storage = await openMemoryStorage({ identity: { clusterId, member: id }, disk: new MemoryDisk() });
    const tls = { ca: (await peersCa()).cert, ...(await certificateOf(self.name)) };
    let transport: TlsTransport | undefined;
    const server = await startServer({
      clusterId,
      self,
      members: [1, 2, 3].map(describe),
      version: 'test',
      electionTimeoutMs: 400,
      heartbeatIntervalMs: 50,
      logRetainBytes: 64 * 1024 * 1024,
      environment: nodeEnvironment,
      logger: silentLogger,
      metrics: noMetrics,
      onFatal: (error) => {
        throw error;
      },
      storage,
      transport: (acceptPeer, incarnation, status, lineage) =>
        (transport = createTlsTransport({
          ...tls,
          memberId: id,
          memberName: self.name,
          address: self.peersAddress,
          clusterId,
          incarnation,
          status,
          lineage,
          diskId: storage.recovered.diskId,
          members: [],
          listen: { host: '127.0.0.1', port: ports[id - 1] ?? 0 },
          acceptPeer,
          random: Math.random,
        })),
    });
    const changed = (event: GatewayEvent): readonly GatewayEvent[] =>
      event.kind === 'stream' ? this.change(event.packet).map((packet) => ({ ...event, packet })) : [event];
    const gateway: LocalGateway = createGateway({
      listen: { host: '127.0.0.1', port: 0 },
      ...(await issue(this.#authorities.servers, { cn: self.name, server: ['127.0.0.1'] })),
      policies: compilePolicies(this.policies()),
      limits,
      port: server.attachGateway({
        deliver: (events) => gateway.deliver(events.flatMap(changed)),
        connections: 0,
      }),
    });
    if (transport === undefined) throw new Error('the server has made no transport');
    return { server, gateway, transport, endpoint: `wss://127.0.0.1:${(await gateway.listen()).port}` };
  }
}
