/** Whole servers (loop, raft, store, feed, storage) in one process under virtual time, with scripted faults. */
import type { PeerPresence } from '../../../../src/store/peers/index.ts';
import type { AnswerBody, Member, MemberList, Operation } from '../../../../src/protocol/index.ts';
import {
  noMetrics,
  silentLogger,
  startServer,
  type FoundWith,
  type Gateway,
  type GatewayEvent,
  type GatewayPort,
  type GatewayRequest,
  type MemberDescription,
  type OpenedSession,
  type Server,
  type LocalStatus,
  type ServerStatus,
  type StartServerOptions,
  type Subject,
} from '../../../../src/store/server/index.ts';
import type { PolicyDocument } from '../../../../src/protocol/scopes/index.ts';
import { MemoryDisk, openMemoryStorage } from '../../../../src/store/disk/index.ts';
import { FakeAgentAdmission } from './agent-admission.ts';
import { VirtualNetwork } from './virtual-network.ts';
import { VirtualTime, type ProcessClock } from './virtual-time.ts';

const clusterId = 'c'.repeat(32);

/** Without what the agent fills in: its numbers, and itself as the requester. */
type AsGiven<Request> = Request extends { readonly by: Subject }
  ? Omit<Request, 'connection' | 'request' | 'by'> & { readonly by?: Subject }
  : Omit<Request, 'connection' | 'request'>;
export type AgentRequest = AsGiven<GatewayRequest>;
type Push = Extract<GatewayEvent, { readonly kind: 'push' }>;

/** An agent's connection to one server, without the wire protocol. */
export class Agent {
  readonly connection: number;
  readonly session: string;
  readonly pushes: Push[] = [];
  /** All events, and how many of them came before each change of policies or revocations. */
  readonly log: GatewayEvent[] = [];
  readonly accessAt: number[] = [];
  subject: Subject = {
    principal: { realm: 'agents', name: 'test' },
    credential: { realm: 'agents', name: 'test' },
  };
  /** What a gateway adds to writes of plan runs and schedules. */
  author: string | undefined;
  onAnswer: ((body: AnswerBody) => void) | undefined;
  readonly #gateway: TestGateway;
  readonly #answers = new Map<number, AnswerBody>();
  #lastRequest = 0;
  #sequence = 0;

  constructor(gateway: TestGateway, connection: number, session: string) {
    this.#gateway = gateway;
    this.connection = connection;
    this.session = session;
  }

  get port(): GatewayPort {
    return this.#gateway.port;
  }

  /** Returns the request's number. */
  send(request: AgentRequest): number {
    this.#lastRequest += 1;
    const numbers = { connection: this.connection, request: this.#lastRequest };
    const whole = { by: this.subject, ...request, ...numbers };
    this.#gateway.port.submit([whole]);
    return this.#lastRequest;
  }

  open(resume = false, graceMs = 5000): number {
    return this.send({
      kind: 'session_open',
      session: this.session,
      principal: this.#principal,
      graceMs,
      resume,
      subject: this.subject,
    });
  }

  write(operations: readonly Operation[], sequence = (this.#sequence += 1)): number {
    const { session } = this;
    return this.send({
      kind: 'write',
      session,
      principal: this.#principal,
      sequence,
      answeredBelow: 1,
      operations,
      ...(this.author !== undefined && { author: this.author }),
    });
  }

  get #principal(): string {
    return `${this.subject.principal.realm}:${this.subject.principal.name}`;
  }

  answer(request: number): AnswerBody | undefined {
    return this.#answers.get(request);
  }

  close(): void {
    this.#gateway.port.notify([{ kind: 'closed', connection: this.connection, session: this.session }]);
  }

  received(event: GatewayEvent): void {
    this.log.push(event);
    if (event.kind === 'answer') {
      if (this.#answers.has(event.request)) throw new Error(`request ${event.request} was answered twice`);
      this.#answers.set(event.request, event.body);
      this.onAnswer?.(event.body);
    } else if (event.kind === 'push') {
      this.pushes.push(event);
      this.#gateway.port.notify([{ kind: 'delivered', connection: this.connection, bytes: event.bytes }]);
    }
  }
}

type AccessEvent = Extract<GatewayEvent, { readonly kind: 'access' }>;

class TestGateway implements Gateway {
  readonly access: AccessEvent[] = [];
  readonly agents = new Map<number, Agent>();
  readonly port: GatewayPort;
  readonly ticketKeys: Uint8Array[] = [];
  status: LocalStatus;
  readonly sessionsOpened: OpenedSession[] = [];

  constructor(server: Server) {
    this.port = server.attachGateway(this);
    this.status = this.port.status;
  }

  get connections(): number {
    return this.agents.size;
  }

  #name(question: number, connections: readonly number[]): void {
    const agents = connections
      .filter((connection) => this.agents.has(connection))
      .map((connection) => ({ connection, principal: 'agents:test', clientName: `test-${connection}` }));
    this.port.notify([{ kind: 'named', question, agents }]);
  }

  deliver(events: readonly GatewayEvent[]): void {
    for (const event of events) {
      if (event.kind === 'access') {
        this.access.push(event);
        for (const agent of this.agents.values()) agent.accessAt.push(agent.log.length);
      } else if (event.kind === 'ticket_keys') this.ticketKeys.push(event.keys);
      else if (event.kind === 'status') {
        this.status = event.status;
      } else if (event.kind === 'progress') {
        for (const connection of event.connections) this.agents.get(connection)?.received(event);
      } else if (event.kind === 'sessions_opened') this.sessionsOpened.push(...event.sessions);
      else if (event.kind === 'names_wanted') this.#name(event.question, event.connections);
      else this.agents.get(event.connection)?.received(event);
    }
  }
}

interface Running {
  readonly server: Server;
  readonly gateway: TestGateway;
  readonly presence: PeerPresence;
  readonly admission: FakeAgentAdmission;
}

export interface StartOptions {
  /** With an empty disk, the server waits until it is added. */
  readonly join?: boolean;
  readonly foundWith?: FoundWith;
  readonly catchUpTime?: boolean;
  readonly filePolicies?: () => PolicyDocument;
  /** The members in its configuration file. Default: the first members of the cluster, and the server itself. */
  readonly file?: readonly number[];
}

export const describeMember = (id: number, name = `server-${id}`): MemberDescription => ({
  id,
  name,
  peersAddress: `s${id}:7422`,
  agentsUrl: `wss://s${id}`,
});

export interface ServerClusterOptions {
  /** The release that each server reports, by its id. */
  readonly releases?: Readonly<Record<number, string>>;
  readonly servers: number;
  readonly seed?: number;
  readonly electionTimeoutMs?: number;
  readonly logRetainBytes?: number;
  readonly diskCheckEveryMs?: number;
  readonly storeBytesMax?: (id: number) => number | undefined;
  readonly fileLimits?: StartServerOptions['fileLimits'];
  readonly sharesCaWithClients?: boolean;
  /** What the operators of a server should see to. */
  readonly warnings?: (id: number) => readonly string[];
  /** How a server answers when it is asked about new policies. Default: it can use them. */
  readonly tryPolicies?: (id: number, done: (problem: string | undefined) => void) => void;
  /** Called for each log line of level `info`. */
  readonly onInfo?: (id: number, fields: Readonly<Record<string, unknown>>) => void;
}

export class ServerCluster {
  readonly time: VirtualTime;
  readonly network: VirtualNetwork;
  readonly ids: readonly number[];
  readonly disks = new Map<number, MemoryDisk>();
  readonly clocks = new Map<number, ProcessClock>();
  /** The servers that were notified that they have been removed. */
  readonly removed = new Set<number>();
  readonly loggedWarnings: { readonly id: number; readonly message: string; readonly byMs?: number }[] = [];
  readonly fatal: { readonly id: number; readonly error: unknown }[] = [];
  readonly #running = new Map<number, Running>();
  readonly #options: ServerClusterOptions;
  #lastConnection = 0;

  constructor(options: ServerClusterOptions) {
    this.#options = options;
    this.time = new VirtualTime(options.seed ?? 1);
    this.network = new VirtualNetwork(this.time);
    this.ids = Array.from({ length: options.servers }, (_, index) => index + 1);
  }

  static async start(options: ServerClusterOptions): Promise<ServerCluster> {
    const cluster = new ServerCluster(options);
    for (const id of cluster.ids) await cluster.start(id);
    await cluster.time.until('there is a leader', () => cluster.leader !== undefined);
    return cluster;
  }

  async start(
    id: number,
    { join = false, foundWith = 'majority', file, filePolicies, catchUpTime }: StartOptions = {},
  ): Promise<void> {
    const disk = this.disks.get(id) ?? new MemoryDisk();
    this.disks.set(id, disk);
    const clock = this.clocks.get(id) ?? { wallOffsetMs: 0, stoppedUntilMs: 0 };
    this.clocks.set(id, clock);
    const named = new Set(file ?? this.ids).add(id);
    const storage = await openMemoryStorage({ identity: { clusterId, member: id }, disk });
    const { diskId } = storage.recovered;
    const admission = new FakeAgentAdmission();
    let presence: PeerPresence | undefined;
    const { name, peersAddress: address } = describeMember(id);
    const server = await startServer({
      clusterId,
      self: describeMember(id),
      members: [...named].map((member) => describeMember(member)),
      join,
      foundWith,
      catchUpTime,
      ...(filePolicies && { filePolicies }),
      sharesCaWithClients: () => this.#options.sharesCaWithClients === true,
      version: this.#options.releases?.[id] ?? 'test',
      electionTimeoutMs: this.#options.electionTimeoutMs ?? 1000,
      heartbeatIntervalMs: 100,
      logRetainBytes: this.#options.logRetainBytes ?? 64 * 1024 * 1024,
      diskCheckEveryMs: this.#options.diskCheckEveryMs,
      storeBytesMax: this.#options.storeBytesMax?.(id),
      fileLimits: this.#options.fileLimits,
      warnings: () => this.#options.warnings?.(id) ?? [],
      tryPolicies: (_trial, _applied, done) =>
        (this.#options.tryPolicies ?? (() => done(undefined)))(id, done),
      environment: this.time.environment(clock),
      logger: {
        ...silentLogger,
        warn: ({ byMs }: { readonly byMs?: number }, message: string) =>
          this.loggedWarnings.push({ id, message, ...(byMs !== undefined && { byMs }) }),
        info: (fields: object) => this.#options.onInfo?.(id, { ...fields }),
      },
      metrics: noMetrics,
      onFatal: (error) => {
        this.fatal.push({ id, error });
        this.network.crash(id);
        this.#running.delete(id);
      },
      onRemoved: () => this.removed.add(id),
      agentAdmission: admission,
      storage,
      transport: (acceptPeer, incarnation, status, lineage) => {
        presence = {
          incarnation,
          diskId,
          get status() {
            return status();
          },
          lineage,
          introduction: { name, address },
        };
        const takesUp = (work: () => void): void => this.time.takeUp(clock, work);
        return this.network.transport(id, { presence, acceptPeer, takesUp });
      },
    });
    if (presence === undefined) throw new Error(`server ${id} has made no transport`);
    const gateway = new TestGateway(server);
    this.#running.set(id, { server, gateway, presence, admission });
  }

  status(id: number): ServerStatus {
    return this.#get(id).server.status();
  }

  /** What a server tells its peers when it opens a link. */
  presence(id: number): PeerPresence {
    return this.#get(id).presence;
  }

  /** The server's standing as its gateway knows it. */
  localStatus(id: number): LocalStatus {
    return this.#get(id).gateway.status;
  }

  /** The ticket keys that the server has sent to its gateway, in order. */
  ticketKeys(id: number): readonly Uint8Array[] {
    return this.#get(id).gateway.ticketKeys;
  }

  #get(id: number): Running {
    const running = this.#running.get(id);
    if (!running) throw new Error(`server ${id} is not running`);
    return running;
  }

  get running(): readonly number[] {
    return [...this.#running.keys()];
  }

  /** Stops the process in order. */
  async stop(id: number): Promise<void> {
    const { server } = this.#get(id);
    let stopped = false;
    const stopping = server.stop().then(() => {
      stopped = true;
    });
    await this.time.until(`server ${id} has stopped`, () => stopped);
    await stopping;
    this.#running.delete(id);
  }

  /** Kills the process, and loses what is not synced. `withMachine`: its machine is gone too, so nobody refuses connections. */
  crash(id: number, withMachine = false): void {
    this.network.crash(id, withMachine);
    this.disks.get(id)?.crash();
    this.#running.delete(id);
  }

  /** From now on, each of the server's synced writes takes as long as `syncMs` returns. */
  slowDisk(id: number, syncMs: () => number): void {
    const disk = this.disks.get(id) as MemoryDisk;
    disk.manual = true;
    disk.onPending = (_bytes, sync) => this.time.after(sync ? syncMs() : 0, () => disk.completeNext());
  }

  server(id: number): Server {
    return this.#get(id).server;
  }

  /** What the server has told its gateways to do with the agents. */
  admission(id: number): FakeAgentAdmission {
    return this.#get(id).admission;
  }

  /** The policies and revocations that the gateway received, in order. */
  access(id: number): readonly AccessEvent[] {
    return this.#get(id).gateway.access;
  }

  /** The sessions of other servers that the gateway received, in order. */
  sessionsOpened(id: number): readonly OpenedSession[] {
    return this.#get(id).gateway.sessionsOpened;
  }

  agent(id: number, session = `${this.#lastConnection + 1}`.padStart(32, '0')): Agent {
    const running = this.#get(id);
    this.#lastConnection += 1;
    const agent = new Agent(running.gateway, this.#lastConnection, session);
    running.gateway.agents.set(agent.connection, agent);
    return agent;
  }

  /** An agent of the principal `agents:NAME`, with an open session. */
  async node(id: number, name: string): Promise<Agent> {
    const agent = this.agent(id);
    const principal = { realm: 'agents', name };
    agent.subject = { principal, credential: principal };
    await this.answer(agent, agent.open());
    return agent;
  }

  // ---- members ----

  /** The list of members, as one server answers it. */
  async list(at: number): Promise<MemberList> {
    const agent = this.agent(at);
    const body = await this.answer(agent, agent.send({ kind: 'member_list' }));
    if (body.kind !== 'members') throw new Error(`the list of members was answered ${JSON.stringify(body)}`);
    return body.list;
  }

  async member(at: number, id: number): Promise<Member | undefined> {
    return (await this.list(at)).members.find((member) => member.id === id);
  }

  /** Asks for a change until it is in the log, and returns the member's id. Throws if the change is refused. */
  async change(at: number, request: AgentRequest): Promise<number> {
    const agent = this.agent(at);
    const body = await this.answer(agent, agent.send(request));
    if (body.kind === 'failed') throw new Error(`${body.failure.code}: ${body.failure.message}`);
    if (body.kind !== 'member_changed') throw new Error(`a change was answered ${JSON.stringify(body)}`);
    return body.member;
  }

  add(at: number, id: number, replaces?: number): Promise<number> {
    const { name, peersAddress, agentsUrl } = describeMember(id);
    return this.change(at, {
      kind: 'member_add',
      name,
      peersAddress,
      agentsUrl,
      ...(replaces !== undefined && { replaces }),
    });
  }

  promote(at: number, member: number): Promise<number> {
    return this.change(at, { kind: 'member_promote', member });
  }

  remove(at: number, member: number): Promise<number> {
    return this.change(at, { kind: 'member_remove', member });
  }

  /** Waits until this server knows that all wanted changes are carried out. */
  async settled(at: number, withinMs = 10_000): Promise<MemberList> {
    const endMs = this.time.nowMs + withinMs;
    for (;;) {
      const list = await this.list(at);
      if (!list.changePending) return list;
      if (this.time.nowMs >= endMs)
        throw new Error(`the change was not carried out within ${withinMs} ms: ${JSON.stringify(list)}`);
      await this.time.run(20);
    }
  }

  /** Adds a server with an empty disk and makes it a voter. */
  async grow(at: number, id: number): Promise<void> {
    const given = await this.add(at, id);
    if (given !== id) throw new Error(`the new member is ${given} instead of ${id}`);
    await this.start(id, { join: true });
    await this.settled(at);
    for (let patience = 0; ; patience += 1) {
      const member = await this.member(at, id);
      if (member?.reachable === true && member.standing === 'learner' && member.lag < 100) break;
      if (patience > 500) throw new Error(`member ${id} does not catch up: ${JSON.stringify(member)}`);
      await this.time.run(20);
    }
    await this.promote(at, id);
    await this.settled(at);
  }

  /** The leader that a majority follows. */
  get leader(): number | undefined {
    for (const [id, { server }] of this.#running) {
      if (server.status().role !== 'leader') continue;
      const { term } = server.status();
      const followers = [...this.#running.values()].filter(
        (other) => other.server.status().leader === id && other.server.status().term === term,
      );
      if (followers.length * 2 > this.ids.length) return id;
    }
    return undefined;
  }

  /** The leader of the newest term, with or without followers. undefined if there is none. */
  get leads(): number | undefined {
    const leaders = [...this.#running]
      .map(([id, { server }]) => ({ id, ...server.status() }))
      .filter(({ role }) => role === 'leader')
      .sort((a, b) => b.term - a.term);
    return leaders[0]?.id;
  }

  get followers(): number[] {
    const { leader } = this;
    return this.ids.filter((id) => id !== leader && this.#running.has(id));
  }

  async newLeader(): Promise<number> {
    await this.time.until('there is a leader', () => this.leader !== undefined);
    return this.leader as number;
  }

  /** Waits for a request's answer. */
  async answer(agent: Agent, request: number, withinMs?: number): Promise<AnswerBody> {
    await this.time.until(
      `request ${request} is answered`,
      () => agent.answer(request) !== undefined,
      withinMs,
    );
    return agent.answer(request) as AnswerBody;
  }

  /** Waits until all running servers have applied the same entries, and compares their states. */
  async converged(): Promise<void> {
    const digests = (): Set<string> =>
      new Set([...this.#running.values()].map(({ server }) => server.stateDigest()));
    const applied = (): Set<number> =>
      new Set([...this.#running.values()].map(({ server }) => server.status().appliedIndex));
    await this.time.until('all servers have applied the same', () => applied().size === 1);
    if (digests().size !== 1) throw new Error('servers that have applied the same log have different states');
  }
}

type Resolve = Extract<Operation, { readonly kind: 'resolve' }>;

export const resolveOperation = (key: string, value: string, more: Partial<Resolve> = {}): Operation => ({
  kind: 'resolve',
  key,
  preconditions: {},
  value: Buffer.from(value),
  contentType: 'text/plain; charset=utf-8',
  sensitive: false,
  supersede: false,
  ...more,
});
