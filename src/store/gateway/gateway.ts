/**
 * All connections of one gateway: accepts them, passes on what the server delivers, and runs their timers.
 *
 * A connection passes these stages:
 * 1. Accepted: the listener has opened its WebSocket.
 * 2. Identified: its certificate or token is verified.
 * 3. Admitted: it fits its principal's connection limit. A gateway thread must ask the main thread, so this can be asynchronous.
 * 4. Greeted: its first message, the hello, is accepted.
 *
 * "Access" means the policies and revocations in force. When they or the realms change, every connection is rechecked.
 *
 * An agent is any client. A `goaway` message asks it to reconnect elsewhere. The server sends the gateway events, and gets notices back.
 */
import type {
  AgentName,
  AgentsMove,
  ConnectionId,
  GatewayEvent,
  GatewayNotice,
  LocalStatus,
} from '../server/index.ts';
import { closeCodes } from '../../protocol/index.ts';
import { revokedProblemOf, type RealmDocument, type Revocation } from '../../protocol/scopes/index.ts';
import { accessAfter, accessOfFile } from './access/access.ts';
import type { AccessInForce } from './access/access.ts';
import {
  RevocationChecks,
  revokedByClockProblem,
  unconfirmedRevocationProblem,
} from './access/revocation-checks.ts';
import { AgentConnection } from './connection/connection.ts';
import type { ConnectionOwner } from './connection/connection.ts';
import { advertisedEndpoints } from './connection/welcome.ts';
import { chooseMoves } from './balancing/rebalance-choice.ts';
import type {
  AcceptedSocket,
  CertificateAndKey,
  AgentListener,
  Listening,
  CreateListener,
  SharedSocket,
} from './sockets/listener.ts';
import { RedirectRounds } from './balancing/redirect-rounds.ts';
import { ConnectionAges } from './balancing/connection-ages.ts';
import { TlsListener } from './sockets/tls-listener.ts';
import { credentialsOf, type GatewayCredentials } from './identity/credentials-in-use.ts';
import type { Identity } from './identity/identity.ts';
import { PageBudget } from './quotas/page-budget.ts';
import { RequestRates } from './quotas/request-rates.ts';
import { GradualClosing } from './balancing/gradual-closing.ts';
import type { GatewayCoreOptions, GatewayOptions } from './settings.ts';
import { AccessRechecks } from './access-rechecks.ts';
import type { LocalGateway } from './agent-gateway.ts';
import { ConnectionAdmission } from './connection-admission.ts';
import { setupOf, type GatewaySetup } from './setup.ts';

export type { AgentGateway, LocalGateway } from './agent-gateway.ts';

/**
 * If the events include an access change, moves the stream packets to the end. Other messages are queued and checked again before they are
 * sent, but a stream packet is sent at once, so a revocation must be applied before it.
 */
const withStreamsAfterAccess = (events: readonly GatewayEvent[]): readonly GatewayEvent[] => {
  if (!events.some(({ kind }) => kind === 'access')) return events;
  return [
    ...events.filter(({ kind }) => kind !== 'stream'),
    ...events.filter(({ kind }) => kind === 'stream'),
  ];
};

/** A server that catches up also applies revocations from before a connection began, which may have been lifted since. */
const closeAsRevoked = (connection: AgentConnection, revocation: Revocation, revokedAtMs: number): void => {
  if (connection.acceptedAtMs <= revokedAtMs)
    connection.revoke(closeCodes.revoked, revokedProblemOf(revocation));
  else connection.revoke(closeCodes.inDoubt, unconfirmedRevocationProblem);
};

export const createGateway = (options: GatewayOptions): LocalGateway =>
  new SocketGateway(options, (setup, arrived, changed) => new TlsListener(options, setup, arrived, changed));

/** A gateway whose sockets the caller provides: the simulation has neither TLS nor a network. */
export const createGatewayWithListener = (
  createListener: CreateListener,
  options: GatewayCoreOptions,
): LocalGateway => new SocketGateway(options, createListener);

/** The precision of all deadlines. */
const tickMs = 1000;

const drainReason = 'the server is being drained: connect to another one';

const moveReason = 'the server has more agents than others: connect to another one';

class SocketGateway implements LocalGateway, ConnectionOwner {
  readonly #setup: GatewaySetup;
  #access: AccessInForce;
  #status: LocalStatus;
  readonly #admission: ConnectionAdmission;
  readonly #rechecks: AccessRechecks;
  readonly #revocationChecks: RevocationChecks;
  readonly #rates = new RequestRates();
  /** Limits the pages of listings that one principal has in progress. */
  readonly pageBudget: PageBudget;
  readonly #listener: AgentListener;
  readonly #connections = new Map<ConnectionId, AgentConnection>();
  /** Connections without a hello, oldest first. */
  readonly #withoutHello = new Set<AgentConnection>();
  /** Connections whose agents do not read fast enough. Each tick checks whether they have stalled. */
  readonly #congested = new Set<AgentConnection>();
  /** Spreads the heartbeats over time: connections are divided among these groups, and each tick serves the next group. */
  readonly #heartbeatGroups: readonly Set<AgentConnection>[];
  #listening: Listening | undefined;
  #ticks = 0;
  #lastId = 0;
  #greetedCount = 0;
  /** Set while the server delivers: notices are collected and sent together at the end. */
  #batchedNotices: GatewayNotice[] | undefined;
  readonly #redirectRounds = new RedirectRounds();
  /** Asks agents to reconnect when their connections reach the maximum age. */
  readonly #connectionAges: ConnectionAges;
  #stopTicking: (() => void) | undefined;
  #isAccepting = true;
  #draining = false;
  /** Spreads the closing of connections over a drain's grace period. */
  readonly #gradualClosing: GradualClosing;

  constructor(options: GatewayCoreOptions, createListener: CreateListener) {
    this.#setup = setupOf(options);
    this.#access = accessOfFile(options.policies);
    this.#revocationChecks = new RevocationChecks(this.#setup.port);
    this.#admission = new ConnectionAdmission(this.#setup, () => this.#access, this.#revocationChecks);
    this.#rechecks = new AccessRechecks(this.#setup.clock);
    this.#status = options.port.status;
    this.#connectionAges = new ConnectionAges(this.#setup.limits);
    this.pageBudget = new PageBudget(this.#setup.limits.listPagesPerPrincipalMax);
    this.#gradualClosing = new GradualClosing(this.#setup.clock, (count) => this.#closeDownTo(count));
    this.#listener = createListener(
      this.#setup,
      (arrival) => this.#addConnection(arrival),
      () => this.#identitiesChanged(),
    );
    const groupCount = Math.max(1, Math.round(this.#setup.limits.heartbeatMs / tickMs));
    this.#heartbeatGroups = Array.from({ length: groupCount }, () => new Set<AgentConnection>());
  }

  get connections(): number {
    return this.#greetedCount;
  }

  async listen(shared?: SharedSocket): Promise<Listening> {
    this.#listening = await this.#listener.listen(shared);
    this.#stopTicking = this.#setup.clock.every(tickMs, () => this.#tick());
    return this.#listening;
  }

  get listening(): Listening | undefined {
    return this.#listening;
  }

  stopAccepting(keepDescriptor = false): void {
    this.#isAccepting = false;
    this.#listener.stopAccepting(keepDescriptor);
  }

  deliver(events: readonly GatewayEvent[]): void {
    const notices: GatewayNotice[] = [];
    this.#batchedNotices = notices;
    const toFlush = new Set<AgentConnection>();
    for (const event of withStreamsAfterAccess(events)) {
      switch (event.kind) {
        case 'access':
          this.#accessChanged(event);
          break;
        case 'ticket_keys':
          this.#listener.replaceTicketKeys(event.keys);
          break;
        case 'status':
          this.#statusChanged(event.status);
          break;
        case 'sessions_opened':
          this.#admission.closeReplacedBy(event.sessions);
          break;
        case 'session_detached':
          this.#connections.get(event.connection)?.sessionDetached(event.session);
          break;
        case 'progress':
          for (const id of event.connections) {
            const connection = this.#connections.get(id);
            if (connection === undefined) continue;
            connection.queueProgress(event.revision);
            toFlush.add(connection);
          }
          break;
        case 'names_wanted':
          // The server asks who is behind these connections. `question` matches the reply to its request.
          notices.push({ kind: 'named', question: event.question, agents: this.#namesOf(event.connections) });
          break;
        case 'stream':
        case 'answer':
        case 'push':
        case 'ended': {
          const connection = this.#connections.get(event.connection);
          if (connection === undefined || this.#revocationChecks.takeAnswer(connection, event)) break;
          connection.handleServerEvent(event);
          toFlush.add(connection);
          break;
        }
        default:
          event satisfies never;
      }
    }
    for (const connection of toFlush) connection.flush();
    this.#batchedNotices = undefined;
    if (notices.length > 0) this.#setup.port.notify(notices);
  }

  async drain(graceMs: number): Promise<void> {
    this.#draining = true;
    this.stopAccepting();
    for (const connection of this.#withoutHello) connection.close(closeCodes.draining, drainReason);
    for (const connection of this.#connections.values()) connection.goaway(graceMs, drainReason);
    if (this.#connections.size > 0) await this.#gradualClosing.begin(this.#connections.size, graceMs);
  }

  /** Ends a drain, and listens again. */
  async admit(shared?: SharedSocket): Promise<void> {
    if (this.#isAccepting) return;
    this.#listening = await this.#listener.listen(shared);
    this.#isAccepting = true;
    this.cancelDrain();
  }

  cancelDrain(): void {
    this.#draining = false;
    this.#gradualClosing.finish();
  }

  sendAway(moves: readonly AgentsMove[], graceMs: number): Promise<number> {
    const nowMs = this.#setup.clock.nowMs();
    const greeted = [...this.#connections.values()].filter((connection) => connection.greeted);
    const leaving = greeted.filter((connection) => connection.isLeaving(nowMs)).length;
    const chosen = chooseMoves(greeted, leaving, moves);
    for (const { connection, endpoint } of chosen) {
      // An empty endpoint means any other server.
      connection.goaway(graceMs, moveReason, { endpoints: endpoint === '' ? [] : [endpoint] });
    }
    return Promise.resolve(leaving + chosen.length);
  }

  async close(): Promise<void> {
    this.#stopTicking?.();
    this.#stopTicking = undefined;
    this.#rechecks.stop();
    for (const connection of this.#connections.values()) connection.terminate();
    await this.#listener.close();
    this.#setup.principalLog.reportSuppressed();
  }

  replaceCertificate(certificate: CertificateAndKey): void {
    this.#listener.replaceCertificate(certificate);
  }

  async replaceFileRealms(realms: Readonly<Record<string, RealmDocument>>): Promise<void> {
    // Once the cluster has its own policies, the file's realms are ignored.
    if (!this.#access.replicated) await this.#listener.replaceRealms(realms);
  }

  lookForLists(): Promise<void> {
    return this.#listener.reloadRevocationLists();
  }

  credentials(): Promise<GatewayCredentials> {
    const { revocationLists = [] } = this.#listener.judge;
    return Promise.resolve(
      credentialsOf(this.#connections.values(), revocationLists, this.#setup.clock.wallMs()),
    );
  }

  closeIfReplaced(principal: string, newerAgeMs: number): void {
    this.#admission.closeIfReplaced(principal, newerAgeMs);
  }

  // The remaining public members implement `ConnectionOwner`: the connections call them.

  get status(): LocalStatus {
    return this.#status;
  }

  get access(): AccessInForce {
    return this.#access;
  }

  /** Counts a request against this gateway's share of the principal's rate limit, or returns how long it must wait. */
  rateWaitMs(principal: string, perSecond: number): number {
    const share = this.#setup.principals.rateShareOf(principal);
    return this.#rates.takeOrWaitMs(principal, perSecond * share, this.#setup.clock.nowMs());
  }

  notify(notice: GatewayNotice): void {
    if (this.#batchedNotices === undefined) this.#setup.port.notify([notice]);
    else this.#batchedNotices.push(notice);
  }

  saidHello(connection: AgentConnection): void {
    this.#withoutHello.delete(connection);
    this.#greetedCount += 1;
    this.#connectionAges.add(connection);
  }

  congested(connection: AgentConnection): void {
    this.#congested.add(connection);
  }

  congestionEnded(connection: AgentConnection): void {
    this.#congested.delete(connection);
  }

  ended(connection: AgentConnection): void {
    this.#connections.delete(connection.id);
    this.#admission.release(connection);
    this.#withoutHello.delete(connection);
    this.#rechecks.remove(connection);
    this.#congested.delete(connection);
    this.#connectionAges.remove(connection);
    this.#heartbeatGroupOf(connection.id).delete(connection);
    if (connection.greeted) this.#greetedCount -= 1;
    if (this.#connections.size === 0) this.#gradualClosing.finish();
  }

  closedWithUnsent(connection: AgentConnection): void {
    this.#rechecks.watchClosed(connection);
  }

  socketClosed(connection: AgentConnection): void {
    this.#rechecks.unwatchClosed(connection);
  }

  identified(connection: AgentConnection, identity: Identity): void {
    // This applies the current access, so a pending recheck is no longer needed.
    this.#rechecks.remove(connection);
    this.#admission.applyAccess(connection, identity);
  }

  #addConnection({ ws, socket, codec, remote, level, identity, identify }: AcceptedSocket): void {
    this.#lastId += 1;
    const id = this.#lastId;
    const connection = new AgentConnection({
      id,
      ws,
      socket,
      codec,
      remote,
      level,
      judge: this.#listener.judge,
      identify,
      setup: this.#setup,
      owner: this,
    });
    this.#connections.set(id, connection);
    this.#withoutHello.add(connection);
    this.#heartbeatGroupOf(id).add(connection);
    // Its handshake was under way when the drain began.
    if (this.#draining) connection.close(closeCodes.draining, drainReason);
    else if (identity !== undefined) this.identified(connection, identity);
  }

  #namesOf(connections: readonly ConnectionId[]): readonly AgentName[] {
    return connections.flatMap((id) => {
      const connection = this.#connections.get(id);
      if (connection === undefined) return [];
      const { principal, clientName } = connection;
      return [{ connection: id, principal, clientName }];
    });
  }

  #statusChanged(status: LocalStatus): void {
    const before = advertisedEndpoints(this.#setup, this.#status);
    const endpoints = advertisedEndpoints(this.#setup, status);
    this.#status = status;
    // A connection can outlast all servers that its welcome named.
    if (endpoints.length > 0 && endpoints.join() !== before.join())
      for (const connection of this.#connections.values()) connection.sendEndpoints(endpoints);
    this.#redirectIfStalled();
  }

  /** Closes revoked connections at once, which takes one look-up each, and schedules a recheck of all others. */
  #accessChanged(event: Extract<GatewayEvent, { readonly kind: 'access' }>): void {
    const before = this.#access;
    this.#access = accessAfter(before, event);
    const { policies, revocations, certainRevocations, replicated, revision } = this.#access;
    if (replicated && policies !== before.policies) {
      this.#setup.logger.info(
        { revision },
        "the cluster's policies are in effect, and the policy file is ignored",
      );
      this.#listener.replaceRealms(policies.document.realms).catch((error: unknown) => {
        this.#setup.logger.error(
          { err: error },
          'the realms of the new policies cannot be used: the previous realms stay in effect',
        );
      });
    }
    this.#revocationChecks.accessChanged();
    const changedAtMs = this.#setup.clock.nowMs() - (event.agoMs ?? 0);
    for (const connection of this.#connections.values()) {
      const { identity } = connection;
      if (identity === undefined) continue;
      if (revocations.find(identity.credential) === undefined) {
        this.#rechecks.add(connection);
        continue;
      }
      const certain = certainRevocations.find(identity.credential);
      if (certain === undefined) connection.revoke(closeCodes.unauthenticated, revokedByClockProblem);
      else closeAsRevoked(connection, certain, changedAtMs);
    }
    this.#rechecks.start();
  }

  /** Revocation lists, authorities or keys have changed. Checking a connection again takes a few microseconds. */
  #identitiesChanged(): void {
    for (const connection of this.#connections.values())
      if (connection.identity !== undefined) this.#rechecks.add(connection);
    this.#rechecks.start();
  }

  /** The group that a connection id belongs to, or that is due at a tick. */
  #heartbeatGroupOf(idOrTick: number): Set<AgentConnection> {
    const group = this.#heartbeatGroups[idOrTick % this.#heartbeatGroups.length];
    if (group === undefined) throw new Error(`there is no heartbeat group for connection ${idOrTick}`);
    return group;
  }

  #tick(): void {
    const nowMs = this.#setup.clock.nowMs();
    const wallMs = this.#setup.clock.wallMs();
    for (const connection of this.#withoutHello) connection.checkHello(nowMs);
    for (const connection of this.#congested) connection.checkStalled(nowMs);
    this.#ticks += 1;
    this.#sendHeartbeats(this.#heartbeatGroupOf(this.#ticks), nowMs, wallMs);
    // In a drain all agents have already been asked to leave, and none can reconnect here.
    const mayAskToReconnect = !this.#draining;
    this.#connectionAges.tick(nowMs, mayAskToReconnect);
    this.#setup.principalLog.reportSuppressed();
    this.#redirectIfStalled();
  }

  /** Pings the agents, and asks the server which revision their subscriptions have reached. It replies with a `progress` event. */
  #sendHeartbeats(group: ReadonlySet<AgentConnection>, nowMs: number, wallMs: number): void {
    const subscribers: ConnectionId[] = [];
    for (const connection of group) {
      if (!connection.greeted) continue;
      const wantsProgress = connection.heartbeat(nowMs, wallMs);
      if (wantsProgress) subscribers.push(connection.id);
    }
    if (subscribers.length > 0)
      this.#setup.port.notify([{ kind: 'progress_wanted', connections: subscribers }]);
  }

  #redirectIfStalled(): void {
    const problem = this.#status.redirectReason;
    const rounds = this.#redirectRounds;
    if (problem === undefined) return rounds.reset();
    const nowMs = this.#setup.clock.nowMs();
    if (this.#draining || !rounds.isDue(nowMs)) return;
    // The first round includes agents that were asked for another reason, which may have left them more time.
    const staying = [...this.#connections.values()].filter(
      ({ greeted, sentAway }) => greeted && !(sentAway && rounds.hasStarted),
    );
    // Allow time for the agents of all gateway threads, which redirect at the same moment.
    const graceMs = rounds.start(nowMs, staying.length * this.#setup.sockets.gateways);
    if (staying.length === 0) return;
    this.#setup.logger.warn(
      { agents: staying.length, graceMs, problem },
      'redirecting agents to other servers',
    );
    for (const connection of staying)
      connection.goaway(graceMs, `the server ${problem}: connect to another one`);
  }

  #closeDownTo(count: number): void {
    // Deleting from a Map while iterating over it is safe.
    for (const connection of this.#connections.values()) {
      if (this.#connections.size <= count) return;
      connection.close(closeCodes.draining, drainReason);
    }
  }
}
