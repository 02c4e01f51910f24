/**
 * The connection of one agent (any client). It owns the WebSocket and these helpers, which call back through their `Owner` interfaces:
 *
 * - `Authentication` verifies the certificate or token. The agent is then identified, and admitted if it fits its connection limit.
 * - `Inbox` checks and decodes each message.
 * - `Greeting` handles the first message, the hello. The agent is then greeted.
 * - `Requests` and `ConnectionStreams` check what the agent sends against its scope (its permissions), and pass it to the server.
 * - `Outbox` queues answers and pushes (changes for subscriptions) until the socket has room.
 * - `FlowControl` pauses reading under backpressure, and detects a stalled or silent agent.
 *
 * A connection ends in one of two ways. `close` sends a close frame, after the data that is already in the socket's buffer. `#destroy`
 * discards that data, which is necessary if the agent has lost the permission to read it.
 */
import type { RawData } from 'ws';
import { closeCodes, reasonWithRetryAfter } from '../../../protocol/index.ts';
import type { Failure, FrameCodec, Goaway, ReceivedClientFrame } from '../../../protocol/index.ts';
import { readsLess } from '../../../protocol/scopes/index.ts';
import type { Scope } from '../../../protocol/scopes/index.ts';
import type { ConnectionEvent, ConnectionId, LocalStatus, StreamMessage } from '../../server/index.ts';
import type { AccessInForce } from '../access/access.ts';
import type { SessionStatus } from './agent-session.ts';
import { Audit } from '../access/audit.ts';
import { closeReason } from './close-reason.ts';
import { Authentication } from '../identity/authentication.ts';
import type { AuthenticationOwner } from '../identity/authentication.ts';
import type { AgentStream, AgentWebSocket, Identify, IdentityJudge } from '../sockets/listener.ts';
import type { Identity } from '../identity/identity.ts';
import { FlowControl } from './flow-control.ts';
import type { FlowOwner } from './flow-control.ts';
import { Greeting } from './greeting.ts';
import type { GreetingOwner } from './greeting.ts';
import { Inbox } from './inbox.ts';
import { Outbox } from './outbox.ts';
import type { OutboxOwner } from './outbox.ts';
import { Requests } from './requests.ts';
import type { RequestsOwner } from './requests.ts';
import { ConnectionStreams } from './streams.ts';
import { HeldMemory } from '../quotas/held-memory.ts';
import type { PrincipalMemory } from '../quotas/principal-memory.ts';
import { IdentityRefusal } from '../sockets/identity-refusal.ts';
import { answerForLevel, firstLevelWithEndpointUpdates, goawayForLevel } from './client-levels.ts';
import type { ConnectionLimits } from './welcome.ts';
import type { GatewaySetup } from '../setup.ts';

const internalErrorCloseCode = 1011;

/** What a connection needs from its gateway. */
export interface ConnectionOwner extends RequestsOwner {
  saidHello(connection: AgentConnection): void;
  /** What the server last reported about itself. */
  readonly status: LocalStatus;
  /** The agent has been identified. The gateway then calls `setIdentity`, or closes the connection. */
  identified(connection: AgentConnection, identity: Identity): void;
  /** Much is unsent, or reading is paused. The connection must be checked every second, until `congestionEnded`. */
  congested(connection: AgentConnection): void;
  congestionEnded(connection: AgentConnection): void;
  ended(connection: AgentConnection): void;
  /**
   * The connection was closed properly, but its socket still holds data. If access changes before `socketClosed`, the
   * gateway calls `recheckUnsent`.
   */
  closedWithUnsent(connection: AgentConnection): void;
  socketClosed(connection: AgentConnection): void;
}

export interface ConnectionParts {
  readonly id: ConnectionId;
  readonly ws: AgentWebSocket;
  readonly socket: AgentStream;
  readonly codec: FrameCodec;
  readonly remote: string | undefined;
  readonly level: number;
  readonly judge: IdentityJudge;
  readonly identify: Identify | undefined;
  readonly setup: GatewaySetup;
  readonly owner: ConnectionOwner;
}

export class AgentConnection implements OutboxOwner, AuthenticationOwner, GreetingOwner, FlowOwner {
  readonly id: ConnectionId;
  readonly acceptedAtMs: number;
  /** The level of the protocol that the client understands. */
  readonly level: number;
  readonly #ws: AgentWebSocket;
  readonly #socket: AgentStream;
  readonly #authentication: Authentication;
  /** The policies and revocations by which the agent's rights were decided. Undefined until it is identified. */
  #appliedAccess: AccessInForce | undefined;
  #admitted = false;
  readonly #setup: GatewaySetup;
  readonly #owner: ConnectionOwner;
  readonly #audit: Audit;
  /** Reports a refusal of this connection to the log and the metrics. */
  readonly #identityRefusal: IdentityRefusal;
  readonly #memory: HeldMemory;
  readonly #outbox: Outbox;
  readonly #requests: Requests;
  readonly #greeting: Greeting;
  readonly #flow: FlowControl;
  readonly #inbox: Inbox;
  /** Created when the first stream packet arrives. */
  #streams: ConnectionStreams | undefined;
  #ended = false;
  #wasAskedToLeave = false;
  /** The deadline that `goaway` gave the agent for reconnecting. */
  #leavesByMs = -Infinity;

  constructor(parts: ConnectionParts) {
    const { id, ws, socket, codec, remote, level, judge, identify, setup, owner } = parts;
    this.id = id;
    this.level = level;
    this.acceptedAtMs = setup.clock.nowMs();
    this.#ws = ws;
    this.#socket = socket;
    this.#authentication = new Authentication(setup, judge, identify, this);
    this.#setup = setup;
    this.#owner = owner;
    this.#audit = new Audit(setup, id);
    this.#identityRefusal = new IdentityRefusal(setup, this, remote);
    this.#memory = new HeldMemory(setup.limits.bytesPerPrincipalMax);
    this.#outbox = new Outbox({ ws, codec, limits: setup.limits, memory: this.#memory, owner: this, level });
    this.#requests = new Requests({
      connection: id,
      setup,
      owner,
      authentication: this.#authentication,
      audit: this.#audit,
      outbox: this.#outbox,
      memory: this.#memory,
    });
    this.#greeting = new Greeting({
      setup,
      ws,
      socket,
      remote,
      authentication: this.#authentication,
      outbox: this.#outbox,
      owner: this,
    });
    this.#flow = new FlowControl({ ws, setup, outbox: this.#outbox, requests: this.#requests, owner: this });
    this.#inbox = new Inbox({ codec, greeting: this.#greeting, flow: this.#flow, owner: this });
    this.#addSocketListeners();
  }

  get ended(): boolean {
    return this.#ended;
  }

  get greeted(): boolean {
    return this.#greeting.isDone;
  }

  /** Whether it counts among the connections of its principal. */
  get admitted(): boolean {
    return this.#admitted;
  }

  get identity(): Identity | undefined {
    return this.#authentication.identity;
  }

  /** 'realm:name', or 'nobody' before the agent is identified. */
  get principal(): string {
    return this.#authentication.principal;
  }

  /** From the hello; '' before it. */
  get clientName(): string {
    return this.#greeting.clientName;
  }

  get status(): SessionStatus {
    return this.#requests.sessionStatus;
  }

  /** Whether the socket's buffer has data that is not sent yet. */
  get unsent(): boolean {
    return this.#outbox.hasUnsentBytes;
  }

  // Receiving from the agent.

  #addSocketListeners(): void {
    this.#ws.on('message', (data, isBinary) => {
      try {
        this.#handleMessage(data, isBinary);
      } catch (error) {
        this.#closeAfterBug(error);
      }
    });
    const heard = (): void => this.#flow.heard();
    this.#ws.on('pong', heard);
    // During a slow upload, the agent's pongs wait behind its data, but its pings are spread through it.
    this.#ws.on('ping', heard);
    this.#ws.on('close', (code) => {
      this.#end(code);
      this.#owner.socketClosed(this);
    });
    this.#ws.on('error', (error) => {
      // Only log it: ws closes the connection itself.
      this.#setup.principalLog.connectionEvent(
        { connection: this.id, principal: this.principal, problem: error.message },
        'a connection violated the WebSocket protocol or was lost',
      );
    });
    this.#socket.on('drain', () => this.flush());
    this.#greeting.listen();
  }

  #handleMessage(data: RawData, isBinary: boolean): void {
    if (!this.recheckAccess()) return;
    const frame = this.#inbox.read(data, isBinary);
    if (frame === undefined) return;
    this.handle(frame);
    this.flush();
  }

  handle(frame: ReceivedClientFrame): void {
    this.#requests.handle(frame);
    if (frame.streams === undefined) return;
    for (const packet of frame.streams) {
      if (this.ended) return;
      this.#streams ??= this.#makeStreams();
      this.#streams.fromClient(packet);
    }
  }

  #makeStreams(): ConnectionStreams {
    const { identity } = this;
    const { scope } = this.#requests;
    if (identity === undefined || scope === undefined)
      throw new Error('a packet was handled before its agent was identified');
    return new ConnectionStreams({
      connection: this,
      gateway: this.#owner,
      setup: this.#setup,
      audit: this.#audit,
      outbox: this.#outbox,
      memory: this.#memory,
      name: identity.principal.name,
      scope,
    });
  }

  // Sending to the agent.

  /** Takes an answer, a change or a stream packet from the server. `flush` sends it. */
  handleServerEvent(event: ConnectionEvent | StreamMessage): void {
    if (!this.recheckAccess()) return;
    if (event.kind === 'stream') return this.#streams?.fromServer(event.packet);
    if (event.kind !== 'answer') return this.#requests.handleServerEvent(event);
    // Remove the fields that an older client does not know. The event is copied only if that changes the answer.
    const body = answerForLevel(event.body, this.level);
    this.#requests.handleServerEvent(body === event.body ? event : { ...event, body });
  }

  /** Queues the message that all subscriptions have received everything up to this revision. */
  queueProgress(revision: number): void {
    if (this.recheckAccess() && this.#requests.subscriptions.size > 0)
      this.#outbox.add({ kind: 'progress', revision });
  }

  /** Sends what the socket has room for, and pauses or resumes reading. */
  flush(): void {
    if (!this.recheckAccess()) return;
    try {
      this.#outbox.flush();
      // Pages of `list` answers count against the principal's budget until the socket's buffer has drained.
      if (!this.#outbox.congested) this.#requests.releaseSentPages();
      this.#streams?.flush();
      this.#flow.update();
    } catch (error) {
      this.#closeAfterBug(error);
    }
  }

  /** Runs work that was waiting for a promise, then flushes. Does nothing if the connection has ended. */
  runIfOpen(work: () => void): void {
    if (this.ended) return;
    try {
      work();
      this.flush();
    } catch (error) {
      this.#closeAfterBug(error);
    }
  }

  // Identity and permissions.

  /** Sets the agent's identity and rights, the first time and whenever they change. */
  setIdentity(identity: Identity, scope: Scope): void {
    const identityBefore = this.identity;
    const scopeBefore = this.#requests.scope;
    this.#authentication.setIdentity(identity);
    this.#audit.principal = this.principal;
    this.#requests.setScope(scope);
    this.#appliedAccess = this.#owner.access;
    if (identityBefore === undefined) return;
    this.#requests.accessChanged(identityBefore, identity, scope);
    // If the agent has lost read permissions, the socket's buffer may hold data that it must not get. 1006 means abnormal closure.
    if (this.#outbox.hasUnsentBytes && scopeBefore !== undefined && readsLess(scopeBefore, scope))
      this.#destroy(1006);
    if (!this.ended) this.#streams?.updateScope(scope);
  }

  /** Holds back the agent's frames until `admit`, while the gateway finds out whether the principal may have one more connection. */
  awaitAdmission(): void {
    this.#greeting.awaitAdmission();
  }

  /** Called after `setIdentity`. `memory` counts the memory that the principal uses. */
  admit(memory: PrincipalMemory): void {
    this.#memory.chargeTo(memory);
    this.#admitted = true;
    const wasHoldingFrames = this.#greeting.markAdmitted();
    if (wasHoldingFrames) this.runIfOpen(() => this.#greeting.releaseHeldFrames());
  }

  /**
   * Call it before sending or receiving anything. It applies changed policies, revocations and realms, and returns whether the
   * connection is still open.
   */
  recheckAccess(): boolean {
    if (this.ended) return false;
    // This ends the connection if the agent's credential is no longer accepted.
    this.#authentication.recheck();
    if (this.ended) return false;
    const { identity } = this;
    const hasAccessChanged = this.#appliedAccess !== this.#owner.access;
    // The gateway responds by calling `setIdentity` with a new scope, or by closing the connection.
    if (identity !== undefined && hasAccessChanged) this.#owner.identified(this, identity);
    return !this.ended;
  }

  /**
   * For a closed connection whose socket still holds data: destroys the socket if the agent may no longer read that data. Returns
   * whether data remains, in which case the gateway calls this again at the next change of access.
   */
  recheckUnsent(): boolean {
    const { scope } = this.#requests;
    // An agent without a scope was never identified, so it was sent no data.
    if (!this.unsent || scope === undefined) return false;
    // Undefined if the identity has lost its rights since the connection was closed.
    const identity = this.#authentication.identityNow;
    const { policies, revocations } = this.#owner.access;
    const mayRead =
      identity !== undefined &&
      revocations.find(identity.credential) === undefined &&
      !readsLess(scope, policies.scopeFor(identity.principal));
    if (mayRead) return true;
    this.#setup.principalLog.connectionEvent(
      { connection: this.id, principal: this.principal },
      'dropped a closing connection: its agent is no longer allowed to read the unsent data',
    );
    this.#ws.terminate();
    return false;
  }

  // Periodic checks, which the gateway calls.

  checkHello(nowMs: number): void {
    this.#greeting.checkTimeout(nowMs, this.acceptedAtMs);
  }

  /** Called once a second while the connection is congested. */
  checkStalled(nowMs: number): void {
    this.flush();
    this.#flow.checkStalled(nowMs);
  }

  /** Checks for expiry and silence, and pings the agent. Returns whether to ask the server for the progress of its subscriptions. */
  heartbeat(nowMs: number, wallMs: number): boolean {
    if (!this.recheckAccess()) return false;
    this.#authentication.checkExpiry(wallMs);
    // The checks above may have ended requests or subscriptions. Report that now, since nothing else may flush for a long time.
    this.flush();
    if (this.ended || !this.#flow.checkSilence(nowMs)) return false;
    if (this.#outbox.congested) return false;
    this.ping();
    return this.#requests.subscriptions.size > 0;
  }

  ping(): void {
    try {
      this.#ws.ping();
    } catch (error) {
      this.#closeAfterBug(error);
    }
  }

  // Asking the agent to reconnect.

  /** Replaces the addresses of the welcome. An older client gets them with its next welcome. */
  sendEndpoints(endpoints: readonly string[]): void {
    if (this.ended || !this.greeted || this.level < firstLevelWithEndpointUpdates) return;
    this.#outbox.sendNow({ answers: [], pushes: [], endpoints });
  }

  /** Asks the agent to reconnect within `graceMs`. `endpoints` suggests servers, and `here` allows this one. Older clients get neither. */
  goaway(graceMs: number, reason: string, where: Pick<Goaway, 'endpoints' | 'here'> = {}): void {
    if (this.ended || !this.greeted) return;
    this.#wasAskedToLeave = true;
    this.#leavesByMs = this.#setup.clock.nowMs() + graceMs;
    const goaway = goawayForLevel({ graceMs, reason }, where, this.level);
    this.#outbox.sendNow({ answers: [], pushes: [], goaway });
  }

  /** Whether `goaway` has asked the agent to reconnect. */
  get sentAway(): boolean {
    return this.#wasAskedToLeave;
  }

  /** Whether the grace period of a `goaway` is still running. */
  isLeaving(nowMs: number): boolean {
    return nowMs < this.#leavesByMs;
  }

  /** Whether the agent has a `rebalance` request in flight. If it were asked to reconnect now, it would repeat that request. */
  get asksToRebalance(): boolean {
    return this.#requests.asksToRebalance;
  }

  // Ending the connection.

  /** Closes the connection with a close frame. Messages that are still queued in the outbox are dropped. */
  close(code: number, reason: string): void {
    if (this.ended) return;
    this.#setup.principalLog.connectionEvent(
      { connection: this.id, principal: this.principal, code, reason },
      'closing a connection',
    );
    // Check before closing, so that the close frame does not count as unsent data.
    const { unsent } = this;
    // Reading may be paused, but the closing handshake needs the agent's close frame.
    this.#ws.resume();
    this.#ws.close(code, closeReason(reason));
    this.#end(code);
    if (unsent) this.#owner.closedWithUnsent(this);
  }

  /** Ends the connection without a close frame (1006: abnormal closure). */
  terminate(): void {
    this.#destroy(1006);
  }

  /** Destroys the socket, and discards the data in its buffer. */
  #destroy(code: number): void {
    this.#end(code);
    this.#ws.terminate();
  }

  #end(code: number): void {
    if (this.ended) return;
    this.#ended = true;
    this.#greeting.clear();
    this.#outbox.clear();
    this.#requests.clear();
    this.#streams?.clear();
    this.#memory.end();
    this.#audit.ended();
    if (this.greeted) {
      this.#setup.metrics.connectionClosed(code);
      if (code === closeCodes.secondCluster)
        this.#owner.notify({ kind: 'knows_other_cluster', connection: this.id });
      this.#owner.notify({ kind: 'closed', connection: this.id, session: this.#requests.sessionToDetach });
    } else if (!this.#identityRefusal.wasRefused) {
      // It ended before its hello was accepted, and has not been counted as refused for another reason.
      this.#setup.metrics.connectionRefused('hello');
    }
    this.#setup.principalLog.connectionEvent(
      { connection: this.id, principal: this.principal, code },
      'a connection ended',
    );
    this.#owner.ended(this);
  }

  /** Ends the connection because its credential is no longer valid. The agent gets no further data. */
  revoke(code: number, problem: string): void {
    if (this.ended) return;
    this.#identityRefusal.report(code, problem);
    if (this.#outbox.hasUnsentBytes) this.#destroy(code);
    else this.close(code, problem);
  }

  /** Closes the connection because of its identity. `principal`: 'realm:name', if that much was verified. */
  closeForIdentity(code: number, problem: string, principal?: string): void {
    if (this.ended) return;
    this.#identityRefusal.report(code, problem, principal);
    this.close(code, problem);
  }

  /** Closes the connection because its principal has reached the connection limit. */
  closeForConnectionLimit(problem: string): void {
    const code = closeCodes.tooManyConnections;
    this.#identityRefusal.refuse('capacity', code, problem, this.principal);
    this.close(code, reasonWithRetryAfter(this.#setup.limits.retryAfterMs, problem));
  }

  /** The log has marked `session` as disconnected. If this connection uses it, closing makes the client reconnect and resume it. */
  sessionDetached(session: string): void {
    const { status } = this;
    // A session that is still being opened needs nothing, because opening attaches it again.
    if (status.kind === 'opened' && status.session === session)
      this.close(
        closeCodes.sessionDetached,
        'another connection has detached the session: reconnect and resume it',
      );
  }

  /** Closes the connection because the agent has violated the protocol. */
  violated(problem: string): void {
    this.#setup.metrics.refused('PROTOCOL_ERROR');
    this.#audit.refused({ failure: { code: 'PROTOCOL_ERROR', message: problem }, verb: 'frame' });
    this.close(closeCodes.protocolError, problem);
  }

  /** An exception is a bug. It must not end more than this connection. */
  #closeAfterBug(error: unknown): void {
    this.#setup.logger.error(
      { connection: this.id, principal: this.principal, err: error },
      'internal error while handling a connection',
    );
    this.close(internalErrorCloseCode, 'INTERNAL: a bug in the server, please report it');
  }

  // Callbacks of the greeting.

  get localStatus(): LocalStatus {
    return this.#owner.status;
  }

  get limits(): ConnectionLimits {
    // `Requests` holds the limits that the agent's policies set.
    return this.#requests;
  }

  saidHello(): void {
    this.#owner.saidHello(this);
  }

  // Callbacks of the outbox.

  answerSent(request: number): void {
    this.#requests.answerSent(request);
  }

  pushSent(subscription: number, revision: number): void {
    this.#requests.subscriptions.sent(subscription, revision);
  }

  progressSent(revision: number): void {
    this.#requests.subscriptions.markHeartbeatSent(revision);
  }

  /** Flow control: tells the server that it may send this many more bytes of pushes. */
  pushesTaken(bytes: number): void {
    this.#owner.notify({ kind: 'delivered', connection: this.id, bytes });
  }

  // Callbacks of the flow control.

  congestionChanged(isCongested: boolean): void {
    if (isCongested) this.#owner.congested(this);
    else this.#owner.congestionEnded(this);
  }

  // Callbacks of the authentication.

  identified(identity: Identity): void {
    this.#owner.identified(this, identity);
  }

  warnOfExpiry(remainingMs: number): void {
    this.#outbox.sendNow({ answers: [], pushes: [], authExpiring: { remainingMs } });
  }

  renewed(request: number, expiresInMs: number): void {
    this.#setup.principalLog.connectionEvent(
      { connection: this.id, principal: this.principal },
      'a token was renewed',
    );
    this.#outbox.add({ kind: 'own_answer', request, body: { kind: 'authenticated', expiresInMs } });
  }

  refuseRenewal(request: number, failure: Failure): void {
    this.#requests.refuse(request, failure, 'authenticate');
  }
}
