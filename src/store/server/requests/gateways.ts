/**
 * The server's side of its gateways. It takes their requests, passes each to the part of the server that can answer it,
 * watches the timeouts, and delivers answers and changes at the end of an iteration.
 *
 * A gateway holds agents' connections. An iteration is one pass of the server's loop.
 *
 * `#dispatch` sends a request one of three ways:
 * - A change becomes a command for the log, and `answerCommand` answers it once that is applied.
 * - A read waits in `reads` until this server's state is confirmed to be current, and then in `#localReads`, which answers it.
 *   A stale read skips the first wait.
 * - Other requests, such as a drain, go to their own components, which call `answerLater`.
 */
import assert from 'node:assert/strict';
import { Counts } from '../../../lib/collections/index.ts';
import { FuturestoreError } from '../../../protocol/index.ts';
import type { AnswerBody, Failure } from '../../../protocol/index.ts';
import type { LogIndex } from '../../raft/index.ts';
import type { Command, CommandBody, CommandResult, TicketKeys } from '../../state/index.ts';
import type { AccessChangeRequest } from './access-requests.ts';
import type { AgentsRequests } from '../agents/agents-requests.ts';
import type { Overload } from '../agents/overload.ts';
import { connectionIdOf, connectionNumber, gatewaysMax } from './connection-numbers.ts';
import { SessionAttachments } from './session-attachments.ts';
import { LocalReads, type LocalReadsOptions } from './local-reads.ts';
import type { ServerMetrics } from '../environment.ts';
import type { Leadership } from '../members/leadership.ts';
import type {
  ConnectionId,
  Gateway,
  GatewayEvent,
  GatewayNotice,
  GatewayPort,
  GatewayRequest,
  OpenedSession,
  ServerIdentity,
  LocalStatus,
} from '../port.ts';
import type { PolicyChecks } from './policy-checks.ts';
import { Requests, type InFlight } from './in-flight.ts';
import type { StreamRouter } from '../stream-router.ts';
import type { OwnAwaits } from './own-awaits.ts';
import type { WaitsRequests } from './waits-requests.ts';
import { GatewayStatus } from './gateway-status.ts';
import { RequestTimeouts } from './request-timeouts.ts';
import { Writes, type WritesOptions } from './writes.ts';

export interface GatewaysOptions extends LocalReadsOptions, WritesOptions {
  readonly self: number;
  readonly metrics: ServerMetrics;
  readonly identity: () => ServerIdentity;
  readonly policyChecks: PolicyChecks;
  readonly leadership: Leadership;
  /** Handles drains and rebalancing. */
  readonly agentsRequests: AgentsRequests;
  /** Lists the open awaits on this server. `waits` collects those lists from all servers. */
  readonly ownAwaits: OwnAwaits;
  readonly waits: WaitsRequests;
  readonly streams: StreamRouter;
  readonly overload: Overload;
  readonly redirectReason: () => LocalStatus['redirectReason'];
  /** Returns undefined unless this server is the leader. */
  readonly leading: () => LocalStatus['leading'];
  /** Runs the work of a gateway or a timer. An exception in it ends the server. */
  readonly guard: (work: () => void) => void;
}

interface GatewayState {
  readonly gateway: Gateway;
  events: GatewayEvent[];
  /** The keys for TLS session tickets that were last sent to the gateway. */
  ticketKeys: TicketKeys | undefined;
  /** The connections for which the gateway wants to know up to which revision their subscriptions are complete. */
  progressWanted: ConnectionId[];
  /** The last `sessions_opened` event in `events`. More sessions are appended to it until another event follows. */
  lastOpenedEvent: { readonly kind: 'sessions_opened'; readonly sessions: OpenedSession[] } | undefined;
}

export class Gateways {
  readonly sessions: SessionAttachments;
  readonly #options: GatewaysOptions;
  readonly #requests = new Requests();
  /** The gateways, by their numbers. */
  readonly #attached: GatewayState[] = [];
  readonly #statuses: GatewayStatus;
  readonly #timeouts: RequestTimeouts;
  readonly #removingEndedEarly = new WeakSet<InFlight>();
  readonly #localReads: LocalReads;
  readonly #writes: Writes;
  #deferredAnswers: { readonly inFlight: InFlight; readonly body: AnswerBody }[] = [];

  constructor(options: GatewaysOptions) {
    this.#options = options;
    this.sessions = new SessionAttachments(this.#requests, {
      ...options,
      submitCommand: (command, waiter) => this.#submitCommand(command, waiter),
    });
    this.#writes = new Writes(options, {
      subjectOf: ({ gateway, request }) => this.#requests.session(gateway, request.connection)?.subject,
      submitCommand: (command, waiter) => this.#submitCommand(command, waiter),
      dispatch: (inFlight) => this.#dispatch(inFlight),
    });
    this.#statuses = new GatewayStatus(options);
    this.#localReads = new LocalReads(options, this.#requests, {
      answer: (inFlight, body) => this.#answer(inFlight, body),
      stateIsCurrent: (inFlight, write) => this.#writes.stateIsCurrent(inFlight, write),
    });
    this.#timeouts = new RequestTimeouts(options, this.#requests, (inFlight, failure) =>
      this.#failLater(inFlight, failure),
    );
  }

  attach(gateway: Gateway): GatewayPort {
    assert(this.#attached.length < gatewaysMax, `a server has at most ${gatewaysMax} gateways`);
    const { guard, access, schedule } = this.#options;
    const number = this.#requests.addGateway();
    const accessEvent = access.gatewayEvent();
    this.#attached.push({
      gateway,
      events: accessEvent === undefined ? [] : [accessEvent],
      ticketKeys: undefined,
      progressWanted: [],
      lastOpenedEvent: undefined,
    });
    schedule();
    return {
      submit: (requests) => guard(() => this.#submit(number, requests)),
      notify: (notices) => guard(() => this.#notify(number, notices)),
      status: this.#statuses.now(),
    };
  }

  get connections(): number {
    return this.#attached.reduce((sum, { gateway }) => sum + gateway.connections, 0);
  }

  stop(): void {
    this.#timeouts.stop();
  }

  // ---- requests from the gateways

  #submit(gateway: number, requests: readonly GatewayRequest[]): void {
    const nowMs = this.#options.environment.monotonicMs();
    const counts = new Counts<string>();
    for (const request of requests) {
      counts.add(request.kind);
      this.#dispatch(this.#requests.add(gateway, request, nowMs));
    }
    for (const [kind, count] of counts) this.#options.metrics.requests(kind, count);
    this.#options.schedule();
  }

  #dispatch(inFlight: InFlight): void {
    const { request } = inFlight;
    const { reads } = this.#options;
    if ('session' in request && this.#writes.holdsBack(inFlight, request.session)) return;
    switch (request.kind) {
      case 'session_open':
        this.sessions.open(inFlight, request);
        return;
      case 'session_close':
        this.sessions.close(inFlight, request);
        return;
      case 'write':
        this.#writes.add(inFlight, request);
        return;
      case 'get':
      case 'list':
        if (request.stale) this.#localReads.add(inFlight);
        else reads.add(inFlight);
        return;
      case 'await':
      case 'subscribe':
      // The clock is confirmed like any read, because a server that is cut off may have a wrong estimate of cluster time.
      case 'clock':
      case 'acl_get':
        reads.add(inFlight);
        return;
      case 'acl_apply': {
        const { document, author } = request;
        this.#options.policyChecks.start(inFlight, { document, ...(author && { author }) }, (failure) => {
          if (failure === undefined) this.#changeAccess(inFlight, request);
          else this.#failLater(inFlight, failure);
        });
        return;
      }
      case 'acl_revoke':
      case 'acl_restore':
        this.#changeAccess(inFlight, request);
        return;
      case 'status':
      case 'member_list':
        this.#localReads.add(inFlight);
        return;
      case 'member_add':
      case 'member_promote':
      case 'member_remove': {
        const checked = this.#options.members.check(request);
        if ('failure' in checked) this.#failLater(inFlight, checked.failure);
        else this.#submitCommand(checked.command, inFlight);
        return;
      }
      case 'transfer_leader':
        this.#options.leadership.request(inFlight, request.member);
        return;
      case 'waits':
        this.#options.waits.request(inFlight, request);
        return;
      case 'drain_server':
      case 'rebalance':
        this.#options.agentsRequests.request(inFlight, request);
        return;
      case 'snapshot_read': {
        // `views` serves the parts of an open snapshot itself. A new one must include all acknowledged writes, so it waits like a read.
        const isNewSnapshot = this.#options.views.read(inFlight, request);
        if (isNewSnapshot) reads.add(inFlight);
        return;
      }
      default:
        request satisfies never;
    }
  }

  #changeAccess(inFlight: InFlight, request: AccessChangeRequest): void {
    const checked = this.#options.access.check(request);
    if (this.#options.access.removesEndedEarly(request)) this.#removingEndedEarly.add(inFlight);
    if ('failure' in checked) this.#failLater(inFlight, checked.failure);
    else this.#submitCommand(checked.command, inFlight);
  }

  /** A command that cannot be encoded is a bug. It fails only its own request. */
  #submitCommand(command: CommandBody, waiter?: InFlight): void {
    try {
      this.#options.commands.submit(command, waiter);
    } catch (error) {
      if (!(error instanceof FuturestoreError)) throw error;
      const { code, message } = error;
      if (waiter !== undefined) this.#failLater(waiter, { code, message });
    }
  }

  // ---- notices from the gateways

  #notify(gateway: number, notices: readonly GatewayNotice[]): void {
    const { feed, commands, streams } = this.#options;
    for (const notice of notices) {
      if (notice.kind === 'progress_wanted') {
        this.#attached[gateway]?.progressWanted.push(...notice.connections);
        continue;
      }
      if (notice.kind === 'overloaded') {
        this.#options.overload.reported();
        continue;
      }
      // The gateway's reply when `ownAwaits` has asked who is behind some connections.
      if (notice.kind === 'named') {
        this.#options.ownAwaits.receiveNames(gateway, notice.question, notice.agents);
        continue;
      }
      const { connection } = notice;
      switch (notice.kind) {
        case 'cancel': {
          const inFlight = this.#requests.find(gateway, connection, notice.request);
          if (inFlight) this.#abandon(inFlight);
          feed.cancel(gateway, connection, notice.request);
          break;
        }
        case 'delivered':
          feed.delivered(gateway, connection, notice.bytes);
          break;
        case 'identified':
          this.sessions.credentialRenewed(gateway, connection, notice.subject);
          break;
        // The connection is a node's relay, and accepts streams.
        case 'listening':
          streams.listening(gateway, connection, notice.node);
          break;
        case 'stream':
          streams.fromConnection(gateway, connection, notice.packet);
          break;
        case 'knows_other_cluster':
          this.#options.onOtherHistory?.('refuses it, because it knows an earlier cluster with the same id');
          break;
        case 'closed':
          streams.connectionClosed(gateway, connection);
          for (const inFlight of this.#requests.close(gateway, connection)) this.#abandon(inFlight);
          feed.closed(gateway, connection);
          if (notice.session !== undefined) {
            const number = connectionNumber(gateway, connection);
            commands.submit({ kind: 'session_detach', session: notice.session, connection: number });
          }
          break;
        default:
          notice satisfies never;
      }
    }
    this.#options.schedule();
  }

  /** Gives up a request that nobody waits for. Its command may still take effect if it has been sent, but is not repeated. */
  #abandon(inFlight: InFlight): void {
    this.#requests.finish(inFlight);
    if (inFlight.commandNumber !== undefined) this.#options.commands.abandon(inFlight.commandNumber);
  }

  // ---- events about sessions

  /**
   * Tells the gateways that a session was opened at another server. Call it in the order of the log, before the results that
   * follow there.
   */
  sessionOpened(opened: OpenedSession): void {
    // Notify even gateways that seem to have no connections: a gateway thread's count can be a second old.
    for (const attached of this.#attached) {
      const { events, lastOpenedEvent } = attached;
      if (lastOpenedEvent !== undefined && events.at(-1) === lastOpenedEvent) {
        lastOpenedEvent.sessions.push(opened);
      } else {
        attached.lastOpenedEvent = { kind: 'sessions_opened', sessions: [opened] };
        events.push(attached.lastOpenedEvent);
      }
    }
    this.#options.schedule();
  }

  /** Tells a gateway that a principal has a newer session at another server, so that the gateway can close the older one. */
  sessionReplaced(gateway: number, newer: OpenedSession): void {
    this.#emit(gateway, { kind: 'sessions_opened', sessions: [newer] });
    this.#options.schedule();
  }

  /** Notifies a gateway that the log has detached a connection's session. */
  sessionDetached(gateway: number, numberInLog: number, session: string): void {
    this.#emit(gateway, { kind: 'session_detached', connection: connectionIdOf(numberInLog), session });
    this.#options.schedule();
  }

  // ---- answers and events for the gateways

  /** Answers a request whose command has been applied. */
  answerCommand(waiter: InFlight, command: Command, result: CommandResult): void {
    const { request } = waiter;
    switch (result.kind) {
      case 'written':
      case 'failed': {
        const isRefusal =
          request.kind === 'write' && command.kind === 'write' && command.refusal !== undefined;
        this.#answer(waiter, isRefusal ? this.#writes.answerOfRefused(request, result) : result);
        return;
      }
      case 'member':
        this.#answer(waiter, { kind: 'member_changed', member: result.member });
        return;
      case 'access':
        this.#answer(waiter, {
          kind: 'access_changed',
          revision: result.revision,
          unchanged: result.unchanged && !this.#removingEndedEarly.has(waiter),
        });
        return;
      case 'done':
        // Of the commands that come from requests, only those for sessions have this result.
        this.#answer(waiter, {
          kind: command.kind === 'session_close' ? 'session_closed' : 'session_opened',
        });
        return;
      default:
        result satisfies never;
    }
  }

  /** Answers at the end of this iteration or of the next one. */
  answerLater(inFlight: InFlight, body: AnswerBody): void {
    this.#deferredAnswers.push({ inFlight, body });
    this.#options.schedule();
  }

  #failLater(inFlight: InFlight, failure: Failure): void {
    this.answerLater(inFlight, { kind: 'failed', failure });
  }

  #answer(inFlight: InFlight, body: AnswerBody): void {
    if (inFlight.isFinished) return;
    this.#requests.finish(inFlight);
    const { connection, request } = inFlight.request;
    this.#emit(inFlight.gateway, { kind: 'answer', connection, request, body });
  }

  /** Queues an event, which the gateway gets at the end of the iteration. */
  queueEvent(gateway: number, event: GatewayEvent): void {
    this.#emit(gateway, event);
  }

  #emit(gateway: number, event: GatewayEvent): void {
    this.#attached[gateway]?.events.push(event);
  }

  /** Tells the gateways that policies or revocations have changed. Call it before the results of the same log entry. */
  accessChanged(agoMs: number): void {
    const event = this.#options.access.gatewayEvent();
    if (event !== undefined) for (const { events } of this.#attached) events.push({ ...event, agoMs });
    this.#options.schedule();
  }

  /** Called at each tick of the server. */
  tick(): void {
    if (this.#options.access.takeClockChange()) this.accessChanged(0);
    const status = this.#statuses.takeChanged();
    if (status === undefined) return;
    for (const { events } of this.#attached) events.push({ kind: 'status', status });
    this.#options.schedule();
  }

  // ---- the end of an iteration

  /** Ends an iteration: answers the reads that are ready, and delivers all events. */
  endIteration(appliedIndex: LogIndex, clusterMs: number): void {
    for (const { inFlight, body } of this.#deferredAnswers) this.#answer(inFlight, body);
    this.#deferredAnswers = [];
    // A restored state lacks the restore's own changes, such as cancelled runs, until its first entry is applied.
    if (!this.#options.store().isRenumberingDue)
      for (const inFlight of this.#options.reads.release(appliedIndex)) this.#localReads.add(inFlight);
    this.#localReads.run(clusterMs);
    this.#writes.advance();
    this.#options.ownAwaits.advanceSearch();
    // The feed's events keep their extra `gateway` field: copying them without it would make a delivery 3 % more expensive.
    for (const event of this.#options.feed.take(clusterMs)) this.#emit(event.gateway, event);
    this.#emitProgress();
    this.#emitTicketKeys();
    for (const attached of this.#attached) {
      if (attached.events.length === 0) continue;
      const events = attached.events;
      attached.events = [];
      attached.lastOpenedEvent = undefined;
      attached.gateway.deliver(events);
    }
    this.#timeouts.armTimer();
  }

  /** Reports the revision up to which subscriptions are complete. It must follow the pushes that it covers. */
  #emitProgress(): void {
    const { feed } = this.#options;
    for (const [gateway, attached] of this.#attached.entries()) {
      if (attached.progressWanted.length === 0) continue;
      const connections: ConnectionId[] = [];
      let revision = 0;
      for (const connection of attached.progressWanted) {
        const completeUpTo = feed.progress(gateway, connection);
        if (completeUpTo === undefined) continue;
        connections.push(connection);
        // All connections that have caught up are at the same revision.
        revision = completeUpTo;
      }
      attached.progressWanted = [];
      if (connections.length > 0) attached.events.push({ kind: 'progress', connections, revision });
    }
  }

  #emitTicketKeys(): void {
    const { ticketKeys } = this.#options.store();
    if (ticketKeys === undefined) return;
    for (const attached of this.#attached) {
      if (attached.ticketKeys === ticketKeys) continue;
      attached.ticketKeys = ticketKeys;
      attached.events.push({ kind: 'ticket_keys', keys: ticketKeys.keys });
    }
  }

  /** Whether reads are left for the next iteration. */
  get hasWorkLeft(): boolean {
    return this.#localReads.hasReads || this.#options.ownAwaits.hasWorkLeft;
  }
}
