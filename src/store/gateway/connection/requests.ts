/**
 * The requests of one connection. Each one is either refused here or passed to the server, and is in flight until its
 * answer has been sent.
 *
 * - From the client: `handle` checks limits and permissions in `#admit`, and submits what `#toServerRequest` builds.
 * - From the server: `handleServerEvent` removes what the client may not see, and queues the rest in the outbox.
 *
 * Methods that build a server request return undefined if the gateway has answered by itself (`own_answer`).
 */
import { FuturestoreError, hasEffect } from '../../../protocol/index.ts';
import type {
  Failure,
  ReceivedClientFrame,
  Request,
  RequestOf,
  RequestWith,
} from '../../../protocol/index.ts';
import { canonicalJson, keepsAuthor } from '../../../protocol/scopes/index.ts';
import type { Scope, ScopeLimits } from '../../../protocol/scopes/index.ts';
import type {
  ConnectionEvent,
  ConnectionId,
  GatewayNotice,
  GatewayRequest,
  Subject,
} from '../../server/index.ts';
import { checkDocument, lostPolicyVerb, type AccessInForce, type CheckedDocument } from '../access/access.ts';
import { trialAuthorOf } from '../access/policy-trial.ts';
import { revocationRefusal } from '../access/revocation-refusals.ts';
import { rightsAnswer, rightsOfAnswer } from '../access/rights.ts';
import { AgentSession } from './agent-session.ts';
import type { SessionStatus } from './agent-session.ts';
import { searchWithin, subscribeWithin } from '../access/search-range.ts';
import type { Audit } from '../access/audit.ts';
import type { Authentication } from '../identity/authentication.ts';
import { refusalOf } from '../access/authorise.ts';
import { failures } from './request-failures.ts';
import { firstSessionTag, RequestsInFlight, requestTags } from './requests-in-flight.ts';
import { authorOf, type Identity } from '../identity/identity.ts';
import type { Outbox } from './outbox.ts';
import { requestBytes, requestOverheadBytes } from '../quotas/held-memory.ts';
import type { HeldMemory } from '../quotas/held-memory.ts';
import type { PageBudget } from '../quotas/page-budget.ts';
import { Subscriptions } from './subscriptions.ts';
import {
  sensitiveAnswerRefusal,
  sensitiveChangeRefusal,
  withVisibleChanges,
  withVisibleValues,
} from '../access/visible-values.ts';
import { withdraw } from '../access/withdrawal.ts';
import type { GatewaySetup } from '../setup.ts';

/** What the requests need from their gateway. */
export interface RequestsOwner {
  /** The policies and revocations that are in force. */
  readonly access: AccessInForce;
  notify(notice: GatewayNotice): void;
  /** Returns 0 if the principal may make one more request, and counts it. Otherwise returns the milliseconds to wait. */
  rateWaitMs(principal: string, perSecond: number): number;
  /** Limits the pages of lists that are prepared for a principal. */
  readonly pageBudget: PageBudget;
}

export interface RequestsParts {
  readonly connection: ConnectionId;
  readonly setup: GatewaySetup;
  readonly owner: RequestsOwner;
  readonly authentication: Authentication;
  readonly audit: Audit;
  readonly outbox: Outbox;
  readonly memory: HeldMemory;
}

/** The fields that every request to the server has. */
interface CommonFields {
  readonly connection: ConnectionId;
  readonly request: number;
  readonly timeoutMs?: number;
}

/** How many parts of a backup one connection may have in flight. Each holds about 256 KiB, or one large value, until it has been sent. */
const snapshotReadsMax = 2;

const notIdentifiedMessage = 'a request was handled before its agent was identified';

/** A subject is the part of an identity that the state machine needs to check policies and revocations. */
const subjectOf = ({ principal, credential }: Identity): Subject => ({ principal, credential });

export class Requests {
  readonly #connection: ConnectionId;
  readonly #setup: GatewaySetup;
  readonly #gateway: RequestsOwner;
  readonly #authentication: Authentication;
  readonly #audit: Audit;
  readonly #outbox: Outbox;
  readonly #memory: HeldMemory;
  /** Keeps a numeric tag for each request: that of its session if it needs one, and otherwise one of `requestTags`. */
  readonly #inFlight: RequestsInFlight;
  /** Writes need a session, by which the servers recognise retries after a reconnect. */
  readonly #session = new AgentSession();
  readonly #subscriptions: Subscriptions;
  /** The client's permissions. Undefined until it is identified. */
  #scope: Scope | undefined;
  #limits: ScopeLimits | undefined;
  /** The id of the client's `rebalance` request, until the answer has been sent. */
  #rebalanceRequestId: number | undefined;

  constructor({ connection, setup, owner, authentication, audit, outbox, memory }: RequestsParts) {
    this.#connection = connection;
    this.#setup = setup;
    this.#gateway = owner;
    this.#authentication = authentication;
    this.#audit = audit;
    this.#outbox = outbox;
    this.#memory = memory;
    this.#inFlight = new RequestsInFlight(memory);
    this.#subscriptions = new Subscriptions(outbox, memory);
  }

  get subscriptions(): Subscriptions {
    return this.#subscriptions;
  }

  /** The memory for writes without an answer. */
  get writeBytes(): number {
    return this.#inFlight.writeBytes;
  }

  /** The session to detach when the connection ends. */
  get sessionToDetach(): string | undefined {
    return this.#session.idToDetach;
  }

  get asksToRebalance(): boolean {
    return this.#rebalanceRequestId !== undefined;
  }

  get sessionStatus(): SessionStatus {
    return this.#session.status(this.#inFlight.isOpening);
  }

  get requestsInFlightMax(): number {
    return Math.min(this.#setup.limits.requestsInFlightMax, this.#limits?.requestsInFlight ?? Infinity);
  }

  get subscriptionsMax(): number {
    return Math.min(this.#setup.limits.subscriptionsMax, this.#limits?.subscriptions ?? Infinity);
  }

  /** What the client may do; undefined until it is identified. */
  get scope(): Scope | undefined {
    return this.#scope;
  }

  setScope(scope: Scope): void {
    this.#scope = scope;
    this.#limits = scope.limits;
  }

  /** The client's identity or rights have changed. Ends requests and subscriptions that are no longer allowed. */
  accessChanged(before: Identity, now: Identity, scope: Scope): void {
    const subject = subjectOf(now);
    // The servers check a session's writes against its recorded identity (its subject), so report a change.
    if (this.#session.id !== undefined && canonicalJson(subject) !== canonicalJson(subjectOf(before)))
      this.#gateway.notify({ kind: 'identified', connection: this.#connection, subject });
    withdraw({
      scope,
      connection: this.#connection,
      principal: this.#principal,
      inFlight: this.#inFlight,
      subscriptions: this.#subscriptions,
      outbox: this.#outbox,
      audit: this.#audit,
      owner: this.#gateway,
    });
  }

  /** Ends the request, so that its id can be used again. */
  answerSent(request: number): void {
    this.#inFlight.finish(request);
    if (request === this.#rebalanceRequestId) this.#rebalanceRequestId = undefined;
  }

  /** Frees the page budget that the pages already sent were using. Call it when the socket's buffer has drained. */
  releaseSentPages(): void {
    const pages = this.#inFlight.takePagesSent();
    if (pages > 0) this.#gateway.pageBudget.release(this.#principal, pages);
  }

  clear(): void {
    const { pages } = this.#inFlight;
    if (pages > 0) this.#gateway.pageBudget.release(this.#principal, pages);
    this.#inFlight.clear();
    this.#subscriptions.clear();
  }

  get #principal(): string {
    return this.#authentication.principal;
  }

  get #identity(): Identity {
    const { identity } = this.#authentication;
    if (identity === undefined) throw new Error(notIdentifiedMessage);
    return identity;
  }

  get #subject(): Subject {
    return subjectOf(this.#identity);
  }

  // ---- admitting requests ----

  handle({ requests }: ReceivedClientFrame): void {
    let admitted: GatewayRequest[] = [];
    let earlyCancels: { readonly id: number; readonly target: number }[] | undefined;
    for (const request of requests) {
      if ('refused' in request) {
        this.refuse(request.id, request.refused, 'malformed');
      } else if (request.body.kind === 'cancel') {
        const target = request.body.request;
        if (this.#isIdInUse(target)) {
          // A cancel makes room for the requests behind it. The server must get those before it first, since it may name one of them.
          if (admitted.length > 0) this.#setup.port.submit(admitted);
          admitted = [];
          this.#cancel(request.id, target);
        } else (earlyCancels ??= []).push({ id: request.id, target });
      } else if (request.body.kind === 'authenticate') {
        const { id, body } = request;
        if (this.#isIdInUse(id)) this.refuse(id, failures.idInUse(id), body.kind);
        else this.#authentication.renew(id, body.token);
      } else {
        const serverRequest = this.#admit(request);
        if (serverRequest !== undefined) admitted.push(serverRequest);
      }
    }
    if (admitted.length > 0) this.#setup.port.submit(admitted);
    // The protocol lets a cancel name a later request of its frame.
    if (earlyCancels !== undefined) for (const { id, target } of earlyCancels) this.#cancel(id, target);
  }

  /** Returns the request for the server; undefined if it was answered here. */
  #admit(request: Request): GatewayRequest | undefined {
    const { id, body } = request;
    if (this.#isIdInUse(id)) return this.refuse(id, failures.idInUse(id), body.kind);
    if (this.#inFlight.size >= this.requestsInFlightMax)
      return this.#refuseRetryable(id, failures.tooManyRequests(this.requestsInFlightMax), body.kind);
    const rateFailure = this.#rateRefusal();
    if (rateFailure !== undefined) return this.#refuseRetryable(id, rateFailure, body.kind);
    if (this.#scope === undefined) throw new Error(notIdentifiedMessage);
    const refusal = refusalOf(body, this.#scope, this.#principal);
    // The log must remember that a write was denied. Otherwise other policies could let its retry replace a later write.
    if (refusal !== undefined && (body.kind !== 'write' || this.#session.id === undefined))
      return this.refuse(id, refusal.failure, refusal.verb, refusal.key);
    const memoryFailure = this.#memoryRefusal(body);
    if (memoryFailure !== undefined) return this.refuse(id, memoryFailure, body.kind);
    const admitted = this.#toServerRequest(request);
    if (refusal === undefined || admitted?.kind !== 'write') return admitted;
    this.#audit.writeDenied(id, refusal);
    return { ...admitted, refusal: refusal.failure };
  }

  /** Answers with a failure, and audits it. Returns undefined, so that a method that builds a request can `return this.refuse(…)`. */
  refuse(id: number, failure: Failure, verb: string, key?: string): undefined {
    this.#setup.metrics.refused(failure.code);
    this.#audit.refused({ failure, verb, ...(key !== undefined && { key }) });
    this.#outbox.add({ kind: 'own_answer', request: id, body: { kind: 'failed', failure } });
  }

  #isIdInUse(request: number): boolean {
    return (
      this.#inFlight.has(request) ||
      this.#subscriptions.has(request) ||
      this.#authentication.isPendingRenewal(request)
    );
  }

  /** The failure for a request that exceeds the principal's memory budget. Requests without content pass: their number is limited. */
  #memoryRefusal(body: Request['body']): Failure | undefined {
    const bytes = requestBytes(body);
    if (bytes <= requestOverheadBytes || this.#memory.hasRoomFor(bytes)) return undefined;
    // Awaits and subscriptions may hold their memory for days, so it is no use to try again soon.
    const isLongLived = body.kind === 'await' || body.kind === 'subscribe';
    const code = isLongLived ? 'LIMIT_EXCEEDED' : 'TOO_MANY_REQUESTS';
    return this.#memory.refusal(code, `this request needs about ${bytes} bytes`);
  }

  /** Refuses a request that the client may retry. */
  #refuseRetryable(id: number, failure: Failure, kind: Request['body']['kind']): undefined {
    // The client may already have sent writes for this session. The mark makes their refusal retryable too.
    if (kind === 'open_session') this.#session.markOpenForRetry();
    return this.refuse(id, failure, kind);
  }

  #rateRefusal(): Failure | undefined {
    const perSecond = this.#limits?.requestsPerSecond ?? Infinity;
    if (perSecond === Infinity) return undefined;
    const retryAfterMs = this.#gateway.rateWaitMs(this.#principal, perSecond);
    if (retryAfterMs === 0) return undefined;
    return failures.rateLimited(this.#principal, perSecond, retryAfterMs);
  }

  // ---- building requests for the server ----

  #toServerRequest(request: Request): GatewayRequest | undefined {
    const { id, body, timeoutMs } = request;
    // Nearly all requests are writes and gets. For speed, they are built without the intermediate `common` object.
    if (body.kind === 'write') return this.#write(id, body, timeoutMs);
    if (body.kind === 'get') return this.#get(id, body, timeoutMs);
    const common = {
      connection: this.#connection,
      request: id,
      ...(timeoutMs !== undefined && { timeoutMs }),
    };
    switch (body.kind) {
      case 'open_session':
        return this.#openSession(common, body);
      case 'close_session':
        if (this.#session.id === undefined) return this.#refuseWithoutSession(id, body.kind);
        this.#inFlight.begin(id, this.#session.tag);
        return { ...common, kind: 'session_close', session: this.#session.id, principal: this.#principal };
      case 'subscribe':
        return this.#subscribe(id, body);
      case 'list':
        if (!this.#gateway.pageBudget.take(this.#principal)) return this.#refusePage(id);
        this.#inFlight.beginList(id, body);
        // `searchWithin` restricts the search to keys that the client may see, so that its duration reveals no others.
        return { ...common, ...body, ...searchWithin('list', body.pattern, this.#scope) };
      case 'await':
        this.#inFlight.beginRead(id, body);
        return body.pattern === undefined
          ? { ...common, ...body }
          : { ...common, ...body, ...searchWithin('await', body.pattern, this.#scope) };
      case 'waits':
        if (!this.#gateway.pageBudget.take(this.#principal)) return this.#refusePage(id);
        this.#inFlight.beginList(id, body);
        return { ...common, ...body };
      case 'snapshot_read':
        return this.#readSnapshot(common, body);
      case 'acl_apply':
        return this.#applyPolicies(common, body);
      case 'rights':
      case 'rights_of':
        return this.#answerRights(id, body);
      case 'cancel':
      case 'authenticate':
        throw new Error(`${body.kind} is handled elsewhere`);
      default:
        if (hasEffect(body, 'read')) {
          this.#inFlight.beginRead(id, body);
          return { ...common, ...body, ...('session' in body && { principal: this.#principal }) };
        }
        return this.#clusterRequest(common, body);
    }
  }

  /** Builds and audits an administrative request. Its effect is 'change' (of members or policies) or 'order' (such as a drain). */
  #clusterRequest(common: CommonFields, body: RequestWith<'change' | 'order'>): GatewayRequest | undefined {
    if (body.kind === 'acl_revoke') {
      const { document } = this.#gateway.access.policies;
      const refusal = revocationRefusal(body.revocation, document, this.#subject.credential);
      if (refusal !== undefined) return this.refuse(common.request, refusal, 'acl.change');
    }
    this.#audit.asked(common.request, body);
    this.#inFlight.begin(common.request, requestTags.plain);
    if (body.kind === 'rebalance') this.#rebalanceRequestId = common.request;
    return hasEffect(body, 'change') ? { ...common, ...body, by: this.#subject } : { ...common, ...body };
  }

  /** Reports the permissions of the client itself (`rights`), or of a named principal in its realm (`rights_of`). */
  #answerRights(id: number, requestBody: RequestOf<'rights' | 'rights_of'>): undefined {
    const { principal } = this.#identity;
    if (this.#scope === undefined) throw new Error(notIdentifiedMessage);
    const body =
      requestBody.kind === 'rights' || requestBody.name === principal.name
        ? rightsAnswer(principal, this.#scope, this.#gateway.access.policies.policyNamesOf(principal))
        : rightsOfAnswer(this.#gateway.access, principal.realm, requestBody);
    this.#outbox.add({ kind: 'own_answer', request: id, body });
    return undefined;
  }

  #refusePage(id: number): undefined {
    const { listPagesPerPrincipalMax } = this.#setup.limits;
    return this.refuse(id, failures.tooManyPages(this.#principal, listPagesPerPrincipalMax), 'list');
  }

  #get(id: number, body: RequestOf<'get'>, timeoutMs: number | undefined): GatewayRequest {
    this.#inFlight.beginRead(id, body);
    const { key, stale } = body;
    const connection = this.#connection;
    return timeoutMs === undefined
      ? { connection, request: id, kind: 'get', key, stale }
      : { connection, request: id, timeoutMs, kind: 'get', key, stale };
  }

  #write(id: number, body: RequestOf<'write'>, timeoutMs: number | undefined): GatewayRequest | undefined {
    const session = this.#session.id;
    if (session === undefined) return this.#refuseWithoutSession(id, 'write');
    this.#inFlight.beginWrite(id, this.#session.tag, body);
    this.#audit.writing(id, body.operations);
    const { sequence, answeredBelow, operations } = body;
    const principal = this.#principal;
    const connection = this.#connection;
    const write = { kind: 'write', session, principal, sequence, answeredBelow, operations } as const;
    const { identity } = this.#authentication;
    // Plan runs and schedules are stored with their writer's identity, so that the orchestrator can check that writer's permissions.
    if (identity !== undefined && operations.some(({ key }) => keepsAuthor(key)))
      return {
        connection,
        request: id,
        ...(timeoutMs !== undefined && { timeoutMs }),
        ...write,
        author: authorOf(identity, operations),
      };
    return timeoutMs === undefined
      ? { connection, request: id, ...write }
      : { connection, request: id, timeoutMs, ...write };
  }

  #applyPolicies(common: CommonFields, body: RequestOf<'acl_apply'>): GatewayRequest | undefined {
    const { document, ifRevision, force } = body;
    const identity = this.#identity;
    const inForce = this.#gateway.access.policies.document;
    let checked: CheckedDocument;
    try {
      checked = checkDocument(document, inForce, identity, this.#setup.clock.wallMs());
    } catch (error) {
      if (!(error instanceof FuturestoreError)) throw error;
      const { code, message } = error;
      return this.refuse(common.request, { code, message }, 'acl.change');
    }
    if (checked.wideBindings.length > 0 && !force)
      return this.refuse(common.request, failures.wideBindings(checked.wideBindings), 'acl.change');
    const lostVerb = lostPolicyVerb(this.#scope, checked.scope);
    if (lostVerb !== undefined && !force)
      return this.refuse(common.request, failures.selfLockout(this.#principal, lostVerb), 'acl.change');
    this.#audit.asked(common.request, body);
    this.#inFlight.beginWrite(common.request, requestTags.plain, body);
    // A second guard against a lockout: given an `author`, the servers check that the new revocation lists accept that certificate.
    const author = force ? undefined : trialAuthorOf(identity);
    return {
      ...common,
      kind: 'acl_apply',
      ...(author && { author }),
      by: subjectOf(identity),
      document: checked.document,
      ...(ifRevision !== undefined && { ifRevision }),
    };
  }

  #openSession(common: CommonFields, body: RequestOf<'open_session'>): GatewayRequest | undefined {
    const refusal = this.#session.refusalToOpen(body.session);
    if (refusal !== undefined)
      return this.refuse(common.request, { code: 'INVALID_ARGUMENT', message: refusal }, body.kind);
    const { session, graceMs, resume } = body;
    this.#session.open(session);
    this.#inFlight.begin(common.request, requestTags.opening);
    const principal = this.#principal;
    return { ...common, kind: 'session_open', session, principal, graceMs, resume, subject: this.#subject };
  }

  #readSnapshot(common: CommonFields, body: RequestOf<'snapshot_read'>): GatewayRequest | undefined {
    if (this.#inFlight.snapshotReads >= snapshotReadsMax)
      return this.refuse(common.request, failures.tooManySnapshotReads(snapshotReadsMax), body.kind);
    // Audit only the request for the first part, which names no snapshot yet.
    if (body.snapshot === undefined) this.#audit.asked(common.request, body);
    this.#inFlight.beginSnapshotRead(common.request, body);
    return { ...common, ...body };
  }

  #subscribe(id: number, body: RequestOf<'subscribe'>): GatewayRequest | undefined {
    if (this.#subscriptions.size + this.#inFlight.subscribing >= this.subscriptionsMax)
      return this.refuse(id, failures.tooManySubscriptions(this.subscriptionsMax), body.kind);
    this.#inFlight.beginRead(id, body);
    return {
      connection: this.#connection,
      request: id,
      ...body,
      ...subscribeWithin(body.patterns, this.#scope),
    };
  }

  #refuseWithoutSession(id: number, kind: string): undefined {
    // If the client tried to open a session, it may have sent this request before it learned of the failure, so it may retry.
    const hasTriedToOpen = this.#session.idToDetach !== undefined || this.#session.mustRetryOpen;
    return this.refuse(id, hasTriedToOpen ? failures.sessionNotOpened() : failures.noSession(), kind);
  }

  // ---- cancelling ----

  /** `id` is that of the cancel request, and `target` that of the request or subscription to cancel. */
  #cancel(id: number, target: number): void {
    if (this.#isIdInUse(id)) {
      this.refuse(id, failures.cancelIdInUse(id), 'cancel');
      return;
    }
    if (this.#subscriptions.has(target)) {
      this.#gateway.notify({ kind: 'cancel', connection: this.#connection, request: target });
      this.#subscriptions.end(target, failures.subscriptionCancelled());
    } else {
      this.#cancelInFlight(target);
    }
    this.#outbox.add({ kind: 'own_answer', request: id, body: { kind: 'cancelled' } });
  }

  /** Does nothing if there is no such request, or its answer is on its way: a cancel may be repeated. */
  #cancelInFlight(target: number): void {
    // An `open_session` cannot be cancelled: it is on its way into the log, and if it were forgotten, nothing would detach the session.
    if (this.#inFlight.tagOf(target) === requestTags.opening) return;
    const wasAwaitingAnswer = this.#inFlight.markAnswered(target) !== undefined;
    if (!wasAwaitingAnswer) return;
    this.#gateway.notify({ kind: 'cancel', connection: this.#connection, request: target });
    this.#inFlight.finish(target);
    const body = { kind: 'failed', failure: failures.requestCancelled() } as const;
    this.#audit.answered(target, body);
    this.#outbox.add({ kind: 'own_answer', request: target, body });
  }

  // ---- answers and changes from the server ----

  handleServerEvent(event: ConnectionEvent): void {
    switch (event.kind) {
      case 'answer':
        this.#handleAnswer(event);
        return;
      case 'push':
        this.#handlePush(event);
        return;
      case 'ended':
        this.#subscriptions.end(event.subscription, event.failure);
        return;
      default:
        event satisfies never;
    }
  }

  #handlePush(push: Extract<ConnectionEvent, { kind: 'push' }>): void {
    // A scope has `forSensitive` only if a policy rule excludes sensitive values.
    if (this.#scope?.forSensitive !== undefined) this.#endIfWithheld(push, this.#scope);
    if (this.#subscriptions.has(push.subscription)) {
      this.#outbox.add(withVisibleChanges(push, this.#scope));
    } else {
      // The subscription has ended, so the push is dropped. The server counts its bytes against the connection until it gets this notice.
      this.#gateway.notify({ kind: 'delivered', connection: this.#connection, bytes: push.bytes });
    }
  }

  /** Ends a subscription to an exact key if the client may not see that key's new, sensitive value. */
  #endIfWithheld({ subscription, changes }: Extract<ConnectionEvent, { kind: 'push' }>, scope: Scope): void {
    const refusal = sensitiveChangeRefusal(changes, scope, (key) =>
      this.#subscriptions.hasExactKey(subscription, key),
    );
    if (refusal === undefined) return;
    this.#audit.refused(refusal);
    this.#gateway.notify({ kind: 'cancel', connection: this.#connection, request: subscription });
    this.#subscriptions.end(subscription, refusal.failure);
  }

  #handleAnswer(event: Extract<ConnectionEvent, { kind: 'answer' }>): void {
    const { request, body } = event;
    const tag = this.#inFlight.markAnswered(request);
    // The request has no tag if it was cancelled in the meantime.
    if (tag === undefined) return;
    if (body.kind === 'failed')
      this.#audit.failed(request, tag >= firstSessionTag ? 'write' : 'change', body.failure);
    this.#audit.answered(request, body);
    if (body.kind === 'subscribed') {
      const requestBody = this.#inFlight.readBodyOf(request);
      const patterns = requestBody?.kind === 'subscribe' ? requestBody.patterns : [];
      const subscribed = this.#subscriptions.begin(request, patterns, body, this.#scope);
      return this.#outbox.add({ ...event, body: subscribed });
    }
    if (body.kind === 'session_closed') {
      this.#session.closed(tag);
    } else if (body.kind === 'failed') {
      this.#setup.metrics.refused(body.failure.code);
      this.#session.failed(tag, body.failure.code, this.#inFlight.isOpening);
    }
    this.#sendVisiblePart(event);
  }

  /** Queues an answer without the values that the client may not see. */
  #sendVisiblePart(answer: Extract<ConnectionEvent, { kind: 'answer' }>): void {
    const scope = this.#scope;
    if (scope === undefined) {
      this.#outbox.add(answer);
      return;
    }
    const { request, body } = answer;
    // This refusal is only audited here. `withVisibleValues` puts it in place of the answer.
    const refusal = sensitiveAnswerRefusal(body, scope);
    if (refusal !== undefined) this.#audit.refused(refusal);
    // Filtering a list of waits needs the pattern that was requested.
    const waitsRequest = body.kind === 'waits' ? this.#inFlight.readBodyOf(request) : undefined;
    const visibleBody = withVisibleValues(body, scope, waitsRequest);
    this.#outbox.add(visibleBody === body ? answer : { ...answer, body: visibleBody });
  }
}
