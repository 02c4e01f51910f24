/**
 * A test site: one real server in this process, with a real gateway that can go away and come back, and relays. The
 * test moves cluster time and the machine's clocks.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { request as httpRequest } from 'node:http';
import type { IncomingMessage } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { futureAsJson } from '../../../src/cli/command/output.ts';
import { connect } from '../../../src/client/index.ts';
import type { Client, ConnectOptions } from '../../../src/client/index.ts';
import { hasErrorCode } from '../../../src/protocol/index.ts';
import { createGateway } from '../../../src/store/gateway/index.ts';
import type { LocalGateway } from '../../../src/store/gateway/index.ts';
import { startRelay } from '../../../src/relay/index.ts';
import type { MachineClock, Relay, RelayOptions } from '../../../src/relay/index.ts';
import { compilePolicies } from '../../../src/protocol/scopes/index.ts';
import {
  nodeEnvironment,
  noMetrics,
  restoreInto,
  silentLogger,
  startServer,
} from '../../../src/store/server/index.ts';
import type { Gateway, Server } from '../../../src/store/server/index.ts';
import { MemoryDisk, openMemoryStorage, type SnapshotFileReader } from '../../../src/store/disk/index.ts';
import { issue, makeCa } from '../../support/certificates.ts';
import type { IssuedCertificate, IssueOptions, TestCa } from '../../support/certificates.ts';

/** `issuer`: the certificate (PEM) of the agents' authority. */
const policies = (issuer: string): Parameters<typeof compilePolicies>[0] => ({
  realms: { agents: { tls: { issuer, identity: 'cn' }, vars: { node: 'cn' } } },
  policies: {
    agent: [
      { allow: ['get', 'await', 'list', 'subscribe'], on: ['nodes/**', 'shared/**'] },
      { allow: ['declare', 'resolve', 'reject', 'touch', 'delete'], on: ['nodes/**', 'shared/**'] },
      { allow: ['get', 'await', 'list', 'subscribe', 'declare', 'resolve', 'delete'], on: 'plans/**' },
      { allow: ['await'], on: 'awaited/**' },
      { allow: ['resolve', 'declare', 'delete'], on: 'awaited/**' },
      { allow: ['cluster.status'] },
      // Orders must end also where policies are this strict.
      { deny: ['get'], on: 'nodes/*/runs/*' },
    ],
  },
  bindings: [{ realm: 'agents', policies: ['agent'] }],
});

/** The clocks of the relays' machine: shifted from the real ones by the test. */
export class Machine implements MachineClock {
  bootId = 'boot-1';
  aheadMs = 0;
  wallWrongMs = 0;

  sinceBootMs(): number {
    return performance.now() + this.aheadMs;
  }

  wallMs(): number {
    return Date.now() + this.aheadMs + this.wallWrongMs;
  }
}

export interface Reply {
  readonly status: number;
  readonly headers: IncomingMessage['headers'];
  /** Parsed if it is JSON, else the text. */
  readonly body: unknown;
}

export interface AskOptions {
  readonly method?: string;
  /** An object is sent as JSON, a string as it is. */
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal;
  readonly readOnly?: boolean;
}

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** Only for what will never come: on a busy machine everything takes long. */
const patienceMs = 50_000;

/** Checks again and again until `holds` is true. */
export const eventually = async (what: string, holds: () => Promise<boolean> | boolean): Promise<void> => {
  const endMs = performance.now() + patienceMs;
  for (;;) {
    if (await holds()) return;
    if (performance.now() > endMs) throw new Error(`${what}: not within ${patienceMs} ms`);
    await sleep(5);
  }
};

/** Sends one request over a Unix socket. */
export const ask = (socketPath: string, path: string, options: AskOptions = {}): Promise<Reply> =>
  new Promise((resolve, reject) => {
    const { body, signal } = options;
    const text = body === undefined ? undefined : typeof body === 'string' ? body : JSON.stringify(body);
    const request = httpRequest(
      {
        socketPath,
        path,
        method: options.method ?? (text === undefined ? 'GET' : 'POST'),
        agent: false,
        headers: { ...options.headers },
        ...(signal === undefined ? {} : { signal }),
      },
      (response) => {
        const chunks: Buffer[] = [];
        response.on('data', (chunk: Buffer) => chunks.push(chunk));
        response.on('end', () => {
          const said = Buffer.concat(chunks).toString();
          const isJson = said !== '' && response.headers['content-type'] === 'application/json';
          const { statusCode: status = 0, headers } = response;
          resolve({ status, headers, body: isJson ? (JSON.parse(said) as unknown) : said });
        });
      },
    );
    request.once('error', reject);
    request.end(text);
  });

interface Certificates {
  readonly server: { readonly cert: string; readonly key: string };
  readonly agent: { readonly cert: string; readonly key: string };
  readonly serverCa: string;
  readonly agentCa: TestCa;
}

let made: Promise<Certificates> | undefined;

const certificates = (): Promise<Certificates> => {
  made ??= (async () => {
    const [serverCa, agentCa] = await Promise.all([makeCa('servers'), makeCa('agents')]);
    return {
      server: await issue(serverCa, { cn: 'server-1', server: ['127.0.0.1'] }),
      agent: await issue(agentCa, { cn: 'web1', client: true }),
      serverCa: serverCa.cert,
      agentCa,
    };
  })();
  return made;
};

/** A running relay, used like a local program does. */
export class RunningRelay {
  readonly socket: string;
  readonly readOnlySocket: string;
  readonly #relay: Relay;
  readonly #clients: readonly Client[];

  constructor(relay: Relay, socket: string, readOnlySocket: string, clients: readonly Client[]) {
    this.#relay = relay;
    this.socket = socket;
    this.readOnlySocket = readOnlySocket;
    this.#clients = clients;
  }

  /** The clients it has made so far. */
  get clients(): readonly Client[] {
    return this.#clients;
  }

  ask(path: string, options: AskOptions = {}): Promise<Reply> {
    return ask(options.readOnly === true ? this.readOnlySocket : this.socket, path, options);
  }

  post(path: string, body: unknown, options: AskOptions = {}): Promise<Reply> {
    return this.ask(path, { ...options, body });
  }

  async status(): Promise<{ readonly connected: boolean; readonly queue: { readonly entries: number } }> {
    const { body } = await this.ask('/v1/status');
    return body as { connected: boolean; queue: { entries: number } };
  }

  connected(is = true): Promise<void> {
    return eventually(`the relay is connected: ${is}`, async () => (await this.status()).connected === is);
  }

  close(): Promise<void> {
    return this.#relay.close();
  }
}

interface ServerData {
  readonly clusterId: string;
  readonly disk: MemoryDisk;
}

const serverOn = async (
  { clusterId, disk }: ServerData,
  clock: { readonly aheadMs: number },
): Promise<Server> => {
  const storage = await openMemoryStorage({ identity: { clusterId, member: 1 }, disk });
  const description = { id: 1, name: 'server-1', peersAddress: 's1:7431', agentsUrl: 'wss://s1' };
  return startServer({
    clusterId,
    self: description,
    members: [description],
    version: 'test',
    electionTimeoutMs: 100,
    heartbeatIntervalMs: 25,
    logRetainBytes: 64 * 1024 * 1024,
    environment: {
      ...nodeEnvironment,
      monotonicMs: () => performance.now() + clock.aheadMs,
      wallMs: () => Date.now() + clock.aheadMs,
    },
    logger: silentLogger,
    metrics: noMetrics,
    onFatal: (error) => {
      throw error;
    },
    storage,
    // There are no others.
    transport: () => ({
      start: () => Promise.resolve(),
      setMembers: () => undefined,
      send: () => false,
      resetLinks: () => undefined,
      sendSnapshot: () => Promise.reject(new Error('nobody needs a snapshot')),
      sendStream: () => false,
      closeStreams: () => undefined,
      close: () => Promise.resolve(),
    }),
  });
};

/** Replaces the site's usual rules. */
export type Access = Partial<Pick<ReturnType<typeof policies>, 'policies' | 'bindings'>>;

export class Site {
  readonly machine = new Machine();
  readonly directory = mkdtempSync(join(tmpdir(), 'futurestore-relay-'));
  readonly #certificates: Certificates;
  server: Server;
  #data: ServerData;
  readonly #clock: { aheadMs: number };
  #gateway: LocalGateway | undefined;
  #access: Access = {};
  #port = 0;
  #relays: RunningRelay[] = [];
  #clients: Client[] = [];

  private constructor(
    certificatesOf: Certificates,
    server: Server,
    data: ServerData,
    clock: { aheadMs: number },
  ) {
    this.#data = data;
    this.#certificates = certificatesOf;
    this.server = server;
    this.#clock = clock;
  }

  static async start({
    clusterId = 'c'.repeat(32),
    access = {},
  }: { readonly clusterId?: string; readonly access?: Access } = {}): Promise<Site> {
    const clock = { aheadMs: 0 };
    const disk = new MemoryDisk();
    const server = await serverOn({ clusterId, disk }, clock);
    const site = new Site(await certificates(), server, { clusterId, disk }, clock);
    site.#access = access;
    await site.back();
    await eventually('the server leads', () => server.readiness().ready);
    return site;
  }

  /** The server can no longer be reached. Agents' sessions continue. */
  async away(): Promise<void> {
    await this.#gateway?.close();
    this.#gateway = undefined;
  }

  async back(document = this.policies): Promise<void> {
    const forward: Gateway = {
      deliver: (events) => gateway.deliver(events),
      get connections() {
        return gateway.connections;
      },
    };
    const gateway: LocalGateway = createGateway({
      listen: { host: '127.0.0.1', port: this.#port },
      ...this.#certificates.server,
      policies: compilePolicies(document),
      port: this.server.attachGateway(forward),
    });
    this.#gateway = gateway;
    this.#port = (await gateway.listen()).port;
  }

  /** Returns a function that replaces the server by one that is restored from the backup, at the same address. */
  async backUp(kind: 'snapshot' | 'cold backup'): Promise<() => Promise<void>> {
    // A copy from before the cluster's founding is on disk would found a second cluster. This write changes nothing, and follows it.
    if (kind === 'cold backup') {
      const client = this.connect();
      await client.delete('shared/never-written').catch((error: unknown) => {
        if (!hasErrorCode(error, 'NOT_FOUND')) throw error;
      });
      await client.close();
    }
    const data =
      kind === 'snapshot' ? await this.#restoredSnapshot() : { ...this.#data, disk: this.#data.disk.copy() };
    return async () => {
      await this.away();
      await this.server.stop();
      this.#data = data;
      this.server = await serverOn(data, this.#clock);
      await eventually('the server leads', () => this.server.readiness().ready);
      await this.back();
    };
  }

  async #restoredSnapshot(): Promise<ServerData> {
    const parts = [];
    for await (const part of this.connect().readSnapshot()) parts.push({ ...part, number: part.part });
    const left = [...parts];
    const reader = {
      info: parts[0],
      next: () => Promise.resolve(left.shift()),
    } as unknown as SnapshotFileReader;
    const identity = { clusterId: 'd'.repeat(32), member: 1 };
    const disk = new MemoryDisk();
    const storage = await openMemoryStorage({ identity, disk });
    await restoreInto(storage, reader, { file: 'snapshot', identity, members: [1] });
    await storage.close();
    return { clusterId: identity.clusterId, disk };
  }

  /** Moves the clocks of cluster and machine forward. */
  passes(ms: number): void {
    this.#clock.aheadMs += ms;
    this.machine.aheadMs += ms;
  }

  /** Moves the clocks forward until all sessions have ended. No client may be connected. */
  sessionsEnd(): Promise<void> {
    return eventually('all sessions have ended', () => {
      this.passes(60_000);
      return this.server.status().sessions === 0;
    });
  }

  /** The number of connected agents. */
  get connections(): number {
    return this.#gateway?.connections ?? 0;
  }

  /** For another agent than web1. */
  certificateOf(cn: string, options: Partial<IssueOptions> = {}): Promise<IssuedCertificate> {
    return issue(this.#certificates.agentCa, { cn, client: true, ...options });
  }

  /** The certificate of web1, as which relays and clients connect. */
  get agent(): IssuedCertificate {
    return this.#certificates.agent;
  }

  get policies(): ReturnType<typeof policies> {
    return { ...policies(this.#certificates.agentCa.cert), ...this.#access };
  }

  /** The authority of the agents. */
  get agentCa(): TestCa {
    return this.#certificates.agentCa;
  }

  /** Connects as the agent web1, unless another certificate is given. */
  connect(options: Partial<ConnectOptions> = {}): Client {
    const { agent, agentCa, serverCa } = this.#certificates;
    const client = connect({
      endpoints: [`wss://127.0.0.1:${this.#port}`],
      ca: serverCa,
      readersCa: agentCa.cert,
      ...agent,
      ...options,
    });
    this.#clients.push(client);
    return client;
  }

  async relay(options: Partial<RelayOptions> = {}): Promise<RunningRelay> {
    const socket = join(this.directory, 'relay.sock');
    const readOnlySocket = join(this.directory, 'read-only.sock');
    const clients: Client[] = [];
    const relay = await startRelay({
      socket,
      readOnlySocket,
      stateDirectory: join(this.directory, 'state'),
      makeClient: (clientOptions) => {
        const client = this.connect(clientOptions);
        clients.push(client);
        return client;
      },
      sessionGraceMs: 60_000,
      formatFuture: futureAsJson,
      version: 'test',
      logger: silentLogger,
      onFatal: (error) => {
        throw error;
      },
      clock: this.machine,
      ...options,
      // An outage starts at once, unless the test is about the time before it.
      limits: { reconnectMsMax: 0, ...options.limits },
    });
    const running = new RunningRelay(relay, socket, readOnlySocket, clients);
    this.#relays.push(running);
    return running;
  }

  /** Stops the relay, and starts the next one in its place. */
  async replaceRelay(options: Partial<RelayOptions>): Promise<RunningRelay> {
    await this.stopRelay();
    return this.relay(options);
  }

  async stopRelay(): Promise<void> {
    await this.#relays.at(-1)?.close();
  }

  async close(): Promise<void> {
    for (const relay of this.#relays) await relay.close().catch(() => undefined);
    await Promise.all(this.#clients.map((client) => client.close({ graceMs: 0 })));
    await this.away();
    await this.server.stop();
    rmSync(this.directory, { recursive: true, force: true });
  }
}
