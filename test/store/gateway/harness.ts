/**
 * For tests of the gateway: a real gateway on loopback, agents that connect with wss, a server that the test plays,
 * and a clock that the test sets.
 */
import { WebSocket } from 'ws';
import type { RawData } from 'ws';
import { createGateway, gatewayLimits } from '../../../src/store/gateway/index.ts';
import type {
  LocalGateway,
  GatewayClock,
  GatewayLimits,
  GatewayOptions,
} from '../../../src/store/gateway/index.ts';
import { protobufCodec } from '../../../src/protocol/index.ts';
import type {
  AnswerBody,
  ClientFrame,
  FrameCodec,
  ReceivedServerFrame,
  Request,
  RequestBody,
} from '../../../src/protocol/index.ts';
import { compilePolicies } from '../../../src/protocol/scopes/index.ts';
import type { PolicyDocument } from '../../../src/protocol/scopes/index.ts';
import type {
  GatewayEvent,
  GatewayNotice,
  GatewayPort,
  GatewayRequest,
} from '../../../src/store/server/index.ts';
import { issue, makeAuthority } from './certificates.ts';
import type { Authority, Credentials } from './certificates.ts';

export const hello = { clientName: 'test', clientVersion: '1' };

/** Promises that resolve when a condition holds. It is checked after every change. */
class Waiters {
  readonly #waiting = new Set<() => void>();

  changed(): void {
    for (const check of this.#waiting) check();
  }

  until(holds: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      const check = (): void => {
        if (!holds()) return;
        this.#waiting.delete(check);
        resolve();
      };
      this.#waiting.add(check);
      check();
    });
  }
}

export class FakePort implements GatewayPort {
  readonly identity = {
    clusterId: 'c0ffee',
    epoch: 3,
    serverId: 2,
    serverName: 'server-2',
    endpoints: ['wss://one:7421', 'wss://two:7421'],
  };
  readonly submissions: (readonly GatewayRequest[])[] = [];
  readonly notices: GatewayNotice[] = [];
  readonly notifications: (readonly GatewayNotice[])[] = [];
  readonly #waiters = new Waiters();
  /** The revision that the server reports for subscriptions; undefined if they are behind. */
  served: number | undefined = undefined;
  /** Whether the gateway's own reads, with which it confirms a revocation, are answered. */
  isCurrent = true;
  /** Sends events to the gateway. */
  deliver: (events: readonly GatewayEvent[]) => void = () => undefined;
  /** Called for each batch of requests, after it was recorded. */
  onSubmit: (requests: readonly GatewayRequest[]) => void = () => undefined;

  get requests(): GatewayRequest[] {
    return this.submissions.flat();
  }

  submit(requests: readonly GatewayRequest[]): void {
    this.submissions.push(requests);
    this.onSubmit(requests);
    for (const submitted of requests) {
      const { kind, connection, request } = submitted;
      if (kind === 'write' && submitted.refusal !== undefined) {
        const body = { kind: 'failed', failure: submitted.refusal } as const;
        setImmediate(() => this.deliver([{ kind: 'answer', connection, request, body }]));
      }
      if (kind !== 'clock' || request !== 0 || !this.isCurrent) continue;
      const body = { kind: 'clock', clusterTimeMs: 0 } as const;
      setImmediate(() => this.deliver([{ kind: 'answer', connection, request, body }]));
    }
    this.#waiters.changed();
  }

  notify(notices: readonly GatewayNotice[]): void {
    this.notifications.push(notices);
    this.notices.push(...notices);
    for (const notice of notices) {
      const { served } = this;
      if (notice.kind !== 'progress_wanted' || served === undefined) continue;
      const { connections } = notice;
      setImmediate(() => this.deliver([{ kind: 'progress', connections, revision: served }]));
    }
    this.#waiters.changed();
  }

  readonly status = { identity: this.identity, revision: 41 };

  /** The server reports why its agents should move, or that they need not. */
  redirect(redirectReason?: string): void {
    this.deliver([{ kind: 'status', status: { ...this.status, ...(redirectReason && { redirectReason }) } }]);
  }

  until(holds: (port: this) => boolean): Promise<void> {
    return this.#waiters.until(() => holds(this));
  }

  /** The bytes of pushes that the gateway has reported as taken. */
  delivered(connection?: number): number {
    let sum = 0;
    for (const notice of this.notices) {
      if (notice.kind === 'delivered' && (connection === undefined || notice.connection === connection))
        sum += notice.bytes;
    }
    return sum;
  }
}

export class ManualClock implements GatewayClock {
  readonly #timers = new Set<{ readonly intervalMs: number; readonly callback: () => void; dueMs: number }>();
  #nowMs = 1_000;
  readonly #wallStartMs = Date.now();
  wallAheadMs = 0;

  nowMs(): number {
    return this.#nowMs;
  }

  wallMs(): number {
    return this.#wallStartMs + this.#nowMs + this.wallAheadMs;
  }

  every(intervalMs: number, callback: () => void): () => void {
    const timer = { intervalMs, callback, dueMs: this.#nowMs + intervalMs };
    this.#timers.add(timer);
    return () => this.#timers.delete(timer);
  }

  advance(ms: number): void {
    const endMs = this.#nowMs + ms;
    for (;;) {
      const next = [...this.#timers].reduce<
        { callback: () => void; dueMs: number; intervalMs: number } | undefined
      >((best, timer) => (best === undefined || timer.dueMs < best.dueMs ? timer : best), undefined);
      if (next === undefined || next.dueMs > endMs) break;
      this.#nowMs = next.dueMs;
      next.dueMs += next.intervalMs;
      next.callback();
    }
    this.#nowMs = endMs;
  }
}

interface LogLine {
  readonly level: string;
  readonly fields: Readonly<Record<string, unknown>>;
  readonly message: string;
}

export class LogBook {
  readonly lines: LogLine[] = [];
  readonly #waiters = new Waiters();

  debug = this.#at('debug');
  info = this.#at('info');
  warn = this.#at('warn');
  error = this.#at('error');

  until(holds: (lines: readonly LogLine[]) => boolean): Promise<void> {
    return this.#waiters.until(() => holds(this.lines));
  }

  #at(level: string): (fields: object, message: string) => void {
    return (fields, message) => {
      this.lines.push({ level, fields: { ...fields }, message });
      this.#waiters.changed();
    };
  }
}

class Counts {
  readonly all: string[] = [];
  refused(code: string): void {
    this.all.push(`refused ${code}`);
  }
  connectionClosed(code: number): void {
    this.all.push(`closed ${code}`);
  }
  connectionRefused(stage: string): void {
    this.all.push(`turned away ${stage}`);
  }
}

/** Has the realms puppet and lab. The test may add others. */
export const policyDocument = ({ puppet, lab }: World, realms: PolicyDocument['realms']): PolicyDocument => ({
  realms: {
    puppet: { tls: { issuer: puppet.pem, identity: 'cn' }, vars: { node: 'cn' } },
    lab: { tls: { issuer: lab.pem, identity: 'cn' }, vars: { node: 'cn' } },
    ...realms,
  },
  policies: {
    agent: [
      { allow: ['get', 'await', 'list', 'subscribe'], on: ['nodes/${node}/**', 'shared/**'] },
      { deny: ['list', 'subscribe'], on: 'shared/secret/**' },
      { allow: ['declare', 'resolve', 'reject', 'delete', 'touch'], on: 'nodes/${node}/out/**' },
      { allow: ['resolve'], on: 'nodes/${node}/small/**', value_max: '16B' },
    ],
    operator: [
      { allow: ['cluster.status', 'cluster.drain', 'cluster.rebalance'] },
      { allow: ['member.list', 'member.change', 'snapshot.save'] },
    ],
    onlooker: [{ allow: ['*'], on: '**' }, { allow: ['member.list'] }],
  },
  bindings: [
    { realm: 'puppet', policies: ['agent'] },
    { realm: 'puppet', principal: 'admin', policies: ['operator'] },
    { realm: 'puppet', principal: 'onlooker', policies: ['onlooker'] },
    { realm: 'lab', policies: ['agent'] },
    ...Object.keys(realms)
      .filter((realm) => realm !== 'puppet' && realm !== 'lab')
      .map((realm) => ({ realm, policies: ['agent'] })),
  ],
});

export interface World {
  readonly puppet: Authority;
  readonly lab: Authority;
  readonly stranger: Authority;
  readonly server: Credentials;
  readonly serverAuthority: Authority;
  readonly web1: Credentials;
}

let world: Promise<World> | undefined;

const makeWorld = async (): Promise<World> => {
  const [puppet, lab, stranger, serverAuthority] = await Promise.all([
    makeAuthority('CN=Puppet CA'),
    // It has the same name as the other realm's authority, so only the key tells them apart.
    makeAuthority('CN=Puppet CA'),
    makeAuthority('CN=Stranger'),
    makeAuthority('CN=Servers'),
  ]);
  const [server, web1] = await Promise.all([
    issue(serverAuthority, { subject: 'CN=server-2', server: true }),
    issue(puppet, { subject: 'CN=web1' }),
  ]);
  return { puppet, lab, stranger, server, serverAuthority, web1 };
};

/** Made once for each test file. */
export const theWorld = (): Promise<World> => (world ??= makeWorld());

export interface Rig {
  readonly world: World;
  readonly gateway: LocalGateway;
  readonly port: FakePort;
  readonly tcpPort: number;
  readonly clock: ManualClock;
  readonly log: LogBook;
  readonly counts: Counts;
  /** Connects without a hello, as puppet:web1 by default. */
  agent(how?: AgentHow): Promise<TestAgent>;
  /** Connects and says hello. */
  greeted(how?: AgentHow): Promise<TestAgent>;
  close(): Promise<void>;
}

interface AgentHow {
  /** 'none' means without a certificate. */
  readonly credentials?: Credentials | 'none';
  readonly token?: string;
  readonly codec?: FrameCodec;
  /** Offered beside the subprotocol. */
  readonly offers?: readonly string[];
}

export const startGateway = async (
  limits: Partial<GatewayLimits> = {},
  more: Partial<GatewayOptions> = {},
  realms: PolicyDocument['realms'] = {},
): Promise<Rig> => {
  const made = await theWorld();
  const port = new FakePort();
  const clock = new ManualClock();
  const log = new LogBook();
  const counts = new Counts();
  const gateway = createGateway({
    listen: { host: '127.0.0.1', port: 0 },
    ...made.server,
    policies: compilePolicies(policyDocument(made, realms)),
    port,
    limits: { ...gatewayLimits, closeMs: 300, ...limits },
    clock,
    logger: log,
    metrics: counts,
    ...more,
  });
  port.deliver = (events) => gateway.deliver(events);
  const { port: tcpPort } = await gateway.listen();
  const agents: TestAgent[] = [];
  const agent = async (how: AgentHow = {}): Promise<TestAgent> => {
    const codec = how.codec ?? protobufCodec;
    const ws = new WebSocket(`wss://127.0.0.1:${tcpPort}/`, [codec.subprotocol, ...(how.offers ?? [])], {
      ca: made.serverAuthority.pem,
      ...(how.credentials === 'none' ? {} : (how.credentials ?? made.web1)),
      perMessageDeflate: false,
    });
    const connected = new TestAgent(ws, codec);
    agents.push(connected);
    await connected.opened;
    return connected;
  };
  return {
    world: made,
    gateway,
    port,
    tcpPort,
    clock,
    log,
    counts,
    agent,
    greeted: async (how) => {
      const connected = await agent(how);
      const { token } = how ?? {};
      connected.send({ hello: { ...hello, ...(token !== undefined && { token }) }, requests: [] });
      await connected.frame();
      return connected;
    },
    close: async () => {
      for (const each of agents) each.ws.terminate();
      await gateway.close();
    },
  };
};

export interface Closed {
  readonly code: number;
  readonly reason: string;
}

export class TestAgent {
  readonly ws: WebSocket;
  readonly codec: FrameCodec;
  readonly opened: Promise<void>;
  readonly closed: Promise<Closed>;
  readonly frames: ReceivedServerFrame[] = [];
  readonly #waiters = new Waiters();
  #read = 0;
  #lastRequest = 0;

  constructor(ws: WebSocket, codec: FrameCodec) {
    this.ws = ws;
    this.codec = codec;
    this.opened = new Promise((resolve, reject) => {
      ws.once('open', resolve);
      ws.once('error', reject);
    });
    this.closed = new Promise((resolve) => {
      ws.once('close', (code, reason) => resolve({ code, reason: reason.toString() }));
    });
    ws.on('error', () => undefined);
    ws.on('message', (data: RawData, isBinary) => {
      if (isBinary !== codec.binary) throw new Error('the kind of message does not fit the subprotocol');
      this.frames.push(codec.decodeServerFrame(data as Buffer));
      this.#waiters.changed();
    });
  }

  send(frame: ClientFrame): void {
    this.sendRaw(this.codec.encodeClientFrame(frame));
  }

  sendRaw(bytes: Uint8Array | string, binary = this.codec.binary): void {
    this.ws.send(bytes, { binary });
  }

  /** Sends one request. Returns its id. */
  request(body: RequestBody, id = ++this.#lastRequest): number {
    this.#lastRequest = Math.max(id, this.#lastRequest);
    const request: Request = { id, body };
    this.send({ requests: [request] });
    return id;
  }

  /** The next frame, in order. */
  async frame(): Promise<ReceivedServerFrame> {
    await this.#waiters.until(() => this.frames.length > this.#read);
    const frame = this.frames[this.#read];
    if (frame === undefined) throw new Error('there is a frame');
    this.#read += 1;
    return frame;
  }

  async until(holds: (frames: readonly ReceivedServerFrame[]) => boolean): Promise<void> {
    await this.#waiters.until(() => holds(this.frames));
  }

  /** The answer to the request, in whichever frame it comes. */
  async answer(id: number): Promise<AnswerBody> {
    const find = (): AnswerBody | undefined =>
      this.frames.flatMap((frame) => frame.answers).findLast((answer) => answer.id === id)?.body;
    await this.#waiters.until(() => find() !== undefined);
    const body = find();
    if (body === undefined) throw new Error('there is an answer');
    return body;
  }

  async failure(id: number): Promise<{ readonly code: string; readonly message: string }> {
    const body = await this.answer(id);
    if (body.kind !== 'failed') throw new Error(`request ${id} was answered with ${body.kind}`);
    return body.failure;
  }
}

/** Starts with the present state. */
export const subscribe = (...patterns: string[]): RequestBody => ({
  kind: 'subscribe',
  patterns,
  start: { kind: 'present_state' },
});

export const session = '00112233445566778899aabbccddeeff';

export const openSession: RequestBody = { kind: 'open_session', session, graceMs: 5_000, resume: false };
