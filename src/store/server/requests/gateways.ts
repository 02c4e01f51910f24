/**
 * The server's side of its gateways. It takes their requests, passes each to the part of the server that can answer it,
 * watches the timeouts, and delivers answers and changes at the end of an iteration.
 *
 * A gateway holds agents' connections. An iteration is one pass of the server's loop.
 *
 * `#dispatch` sends a request one of three ways:
 * - A change becomes a command for the log, and `answerCommand` answers it once that is applied.
 * - A read waits in `reads` until this server's state is confirmed to be current, and then in `#dueReads` until `#read` answers it.
 *   A stale read skips the first wait. `#read` passes awaits and subscriptions on to the feed.
 * - Other requests, such as a drain, go to their own components, which call `answerLater`.
 */
import assert from 'node:assert/strict';
import { isAhead, type Feed } from '../../feed/index.ts';
import { Counts } from '../../../lib/collections/index.ts';
import { FuturestoreError, limits } from '../../../protocol/index.ts';
import type { AnswerBody, ClusterStatus, Failure, RequestOf, RequestWith } from '../../../protocol/index.ts';
import type { LogIndex } from '../../raft/index.ts';
import { parsePattern } from '../../../protocol/scopes/index.ts';
import type { Command, CommandBody, CommandResult, TicketKeys } from '../../state/index.ts';
import type { AccessChangeRequest } from './access-requests.ts';
import type { AgentsRequests } from '../agents/agents-requests.ts';
import type { Overload } from '../agents/overload.ts';
import { connectionIdOf, connectionNumber, gatewaysMax } from './connection-numbers.ts';
import { SessionAttachments } from './session-attachments.ts';
import { DueReads } from './due-reads.ts';
import type { ServerOptions } from '../options.ts';
import type { Environment, ServerMetrics } from '../environment.ts';
import type { Leadership } from '../members/leadership.ts';
import type { MemberRequests } from './member-requests.ts';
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
import type { SnapshotViews } from '../state/snapshot-views.ts';
import type { StreamRouter } from '../stream-router.ts';
import type { OwnAwaits } from './own-awaits.ts';
import type { WaitsRequests } from './waits-requests.ts';
import { GatewayStatus } from './gateway-status.ts';
import { RequestTimeouts } from './request-timeouts.ts';
import { withoutDoubtfulValues } from './unknown-time.ts';
import { Writes, type WritesOptions } from './writes.ts';

type GatewayRequestOf<Kind extends GatewayRequest['kind']> = Extract<GatewayRequest, { readonly kind: Kind }>;

/** The requests that `#read` must handle: all reads except `waits`, which has its own component. */
type LocalRead = Exclude<RequestWith<'read'>, RequestOf<'waits'>>;

export interface GatewaysOptions extends WritesOptions {
  readonly self: number;
  readonly environment: Environment;
  readonly metrics: ServerMetrics;
  readonly feed: Feed;
  readonly knowsClusterTime: () => boolean;
  readonly identity: () => ServerIdentity;
  readonly clusterStatus: () => ClusterStatus;
  readonly members: MemberRequests;
  /** Called if a client has seen a revision that this server does not have, which suggests that the cluster has lost data. */
  readonly onOtherHistory?: ServerOptions['onOtherHistory'];
  readonly policyChecks: PolicyChecks;
  readonly leadership: Leadership;
  /** Handles drains and rebalancing. */
  readonly agentsRequests: AgentsRequests;
  /** Lists the open awaits on this server. `waits` collects those lists from all servers. */
  readonly ownAwaits: OwnAwaits;
  readonly waits: WaitsRequests;
  /** Serves snapshots to clients. */
  readonly views: SnapshotViews;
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
  readonly #dueReads: DueReads;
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
      answerLater: (inFlight, body) => this.answerLater(inFlight, body),
    });
    this.#statuses = new GatewayStatus(options);
    this.#dueReads = new DueReads(options.environment);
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
        if (request.stale) this.#readLater(inFlight);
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
        this.#readLater(inFlight);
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

  // ---- reads

  /** Queues the request for `#read`, which runs at the end of an iteration. */
  #readLater(inFlight: InFlight): void {
    this.#dueReads.add(connectionNumber(inFlight.gateway, inFlight.request.connection), inFlight);
  }

  /** Answers from the present state. */
  #read(inFlight: InFlight, clusterMs: number): void {
    const { request, gateway } = inFlight;
    const store = this.#options.store();
    const { feed } = this.#options;
    switch (request.kind) {
      case 'get': {
        const future = store.get(request.key);
        // Hide a value whose TTL has passed, even if its expiry is not in the log yet.
        const fresh = future && store.fresh(future, clusterMs);
        this.#answerRead(inFlight, {
          kind: 'got',
          revision: store.revision,
          future: fresh && store.withProducerLossTimes(fresh),
        });
        return;
      }
      case 'list':
        this.#list(inFlight, request, clusterMs);
        return;
      case 'await': {
        const waiting = feed.await({ ...request, gateway }, clusterMs);
        // The feed sends the answer, at once if `waiting` is undefined. Otherwise this class still watches the await's deadline.
        if (waiting === undefined) this.#requests.finish(inFlight);
        else this.#requests.handToFeed(inFlight, waiting);
        return;
      }
      case 'subscribe': {
        const { connection, request: requestId, patterns, within, start } = request;
        // This server's state is confirmed to be current, so no client should have seen a later revision.
        if (start.kind === 'after' && isAhead(start.position, store))
          this.#options.onOtherHistory?.(
            `had already seen revision ${start.position.revision} when the cluster was at ${store.revision}`,
          );
        feed.subscribe({ gateway, connection, request: requestId, patterns, within, start });
        this.#requests.finish(inFlight);
        return;
      }
      case 'write':
        this.#writes.stateIsCurrent(inFlight, request);
        return;
      case 'clock':
        this.#answer(inFlight, { kind: 'clock', clusterTimeMs: clusterMs, revision: store.revision });
        return;
      case 'status':
        this.#answer(inFlight, { kind: 'status', status: this.#options.clusterStatus() });
        return;
      case 'member_list': {
        const { members } = this.#options;
        const failure = members.problemWithList;
        if (failure === undefined) this.#answer(inFlight, { kind: 'members', list: members.list() });
        else this.#answer(inFlight, { kind: 'failed', failure });
        return;
      }
      case 'acl_get':
        this.#answer(inFlight, { kind: 'access', access: this.#options.access.state() });
        return;
      case 'snapshot_read':
        this.#options.views.startQueued(inFlight);
        return;
      default:
        request satisfies Exclude<GatewayRequest, LocalRead>;
        throw new Error(`a ${request.kind} is not a read`);
    }
  }

  #list(inFlight: InFlight, request: GatewayRequestOf<'list'>, clusterMs: number): void {
    const store = this.#options.store();
    const { pattern: patternText, within, after, limit, values } = request;
    const parsed = parsePattern(patternText);
    assert(parsed.ok, `a gateway let the pattern ${patternText} pass`);
    const bytesMax = limits.listPageBytesMax;
    const parsedWithin = within === undefined ? undefined : parsePattern(within);
    const { resumeAfter, futures, next } = store.list({
      pattern: parsed.pattern,
      within: parsedWithin?.ok === true ? parsedWithin.pattern : undefined,
      after: inFlight.resumeAfter ?? after,
      limit,
      values,
      bytesMax,
      nowMs: clusterMs,
    });
    // `resumeAfter` is set if the search reached its work limit without a match. It then continues after other reads.
    inFlight.resumeAfter = resumeAfter;
    if (resumeAfter !== undefined) return this.#readLater(inFlight);
    const withLossTimes = futures.map((future) => store.withProducerLossTimes(future));
    this.#answerRead(inFlight, { kind: 'listed', revision: store.revision, futures: withLossTimes, next });
  }

  #answerRead(inFlight: InFlight, body: Extract<AnswerBody, { readonly kind: 'got' | 'listed' }>): void {
    this.#answer(inFlight, this.#options.knowsClusterTime() ? body : withoutDoubtfulValues(body));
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
          unchanged: result.unchanged,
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
      for (const inFlight of this.#options.reads.release(appliedIndex)) this.#readLater(inFlight);
    this.#dueReads.run((inFlight) => this.#read(inFlight, clusterMs));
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
    return this.#dueReads.hasReads || this.#options.ownAwaits.hasWorkLeft;
  }
}
