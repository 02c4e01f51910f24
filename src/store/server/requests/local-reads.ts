/**
 * Answers reads from this server's state, at the end of an iteration. A read comes here once that state is confirmed to be current, or at
 * once if it may be stale. Awaits and subscriptions are passed on to the feed.
 */
import assert from 'node:assert/strict';
import { isAhead, type Feed } from '../../feed/index.ts';
import { limits } from '../../../protocol/index.ts';
import type { AnswerBody, ClusterStatus, Future, RequestOf, RequestWith } from '../../../protocol/index.ts';
import { parsePattern } from '../../../protocol/scopes/index.ts';
import type { Store } from '../../state/index.ts';
import type { Environment } from '../environment.ts';
import type { ServerOptions } from '../options.ts';
import type { GatewayRequest } from '../port.ts';
import type { SnapshotViews } from '../state/snapshot-views.ts';
import type { AccessRequests } from './access-requests.ts';
import { connectionNumber } from './connection-numbers.ts';
import { DueReads } from './due-reads.ts';
import type { InFlight, Requests } from './in-flight.ts';
import type { MemberRequests } from './member-requests.ts';
import type { Reads } from './reads.ts';
import { withoutDoubtfulValues } from './unknown-time.ts';

type GatewayRequestOf<Kind extends GatewayRequest['kind']> = Extract<GatewayRequest, { readonly kind: Kind }>;

/** The requests that `#read` must handle: all reads except `waits`, which has its own component. */
type LocalRead = Exclude<RequestWith<'read'>, RequestOf<'waits'>>;

export interface LocalReadsOptions {
  readonly environment: Environment;
  readonly store: () => Store;
  readonly feed: Feed;
  readonly reads: Reads;
  readonly access: AccessRequests;
  /** Also false until a restored cluster's first entry, which may move the ends of TTLs. */
  readonly knowsClusterTime: () => boolean;
  readonly clusterStatus: () => ClusterStatus;
  readonly members: MemberRequests;
  /** Called if a client has seen a revision that this server does not have, which suggests that the cluster has lost data. */
  readonly onOtherHistory?: ServerOptions['onOtherHistory'];
  /** Serves snapshots to clients. */
  readonly views: SnapshotViews;
}

/** What the reads need from the server's side of the gateways. */
interface LocalReadsOwner {
  readonly answer: (inFlight: InFlight, body: AnswerBody) => void;
  /** A write that waited like a read can now be judged. */
  readonly stateIsCurrent: (inFlight: InFlight, write: GatewayRequestOf<'write'>) => void;
}

export class LocalReads {
  readonly #options: LocalReadsOptions;
  readonly #requests: Requests;
  readonly #owner: LocalReadsOwner;
  readonly #dueReads: DueReads;

  constructor(options: LocalReadsOptions, requests: Requests, owner: LocalReadsOwner) {
    this.#options = options;
    this.#requests = requests;
    this.#owner = owner;
    this.#dueReads = new DueReads(options.environment);
  }

  /** Whether reads are left for the next iteration. */
  get hasReads(): boolean {
    return this.#dueReads.hasReads;
  }

  /** Queues the request for `run`. */
  add(inFlight: InFlight): void {
    this.#dueReads.add(connectionNumber(inFlight.gateway, inFlight.request.connection), inFlight);
  }

  /** Answers as many of the queued reads as one iteration has time for. */
  run(clusterMs: number): void {
    this.#dueReads.run((inFlight) => this.#read(inFlight, clusterMs));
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
        if (!request.stale && fresh && this.#postponeIfUndecided(inFlight, [fresh], clusterMs)) return;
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
        // The feed sends the answer, at once if `waiting` is undefined. Otherwise the server still watches the await's deadline.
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
        this.#owner.stateIsCurrent(inFlight, request);
        return;
      case 'clock': {
        const { session, principal = '' } = request;
        const sessionConnected =
          session === undefined ? undefined : store.isSessionAttached(session, principal);
        this.#owner.answer(inFlight, {
          kind: 'clock',
          clusterTimeMs: clusterMs,
          revision: store.revision,
          ...(store.restoreFloor > 0 && { restoreFloor: store.restoreFloor }),
          ...(sessionConnected !== undefined && { sessionConnected }),
        });
        return;
      }
      case 'status':
        this.#owner.answer(inFlight, { kind: 'status', status: this.#options.clusterStatus() });
        return;
      case 'member_list': {
        const { members } = this.#options;
        const failure = members.problemWithList;
        if (failure === undefined) this.#owner.answer(inFlight, { kind: 'members', list: members.list() });
        else this.#owner.answer(inFlight, { kind: 'failed', failure });
        return;
      }
      case 'acl_get':
        this.#owner.answer(inFlight, { kind: 'access', access: this.#options.access.state() });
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
    if (!request.stale && this.#postponeIfUndecided(inFlight, futures, clusterMs)) return;
    // `resumeAfter` is set if the search reached its work limit without a match. It then continues after other reads.
    inFlight.resumeAfter = resumeAfter;
    if (resumeAfter !== undefined) return this.add(inFlight);
    const withLossTimes = futures.map((future) => store.withProducerLossTimes(future));
    this.#answerRead(inFlight, { kind: 'listed', revision: store.revision, futures: withLossTimes, next });
  }

  /**
   * A key is undecided if its TTL has ended by the clock, but not by the time of the last applied entry: a renewal may be on its way. An
   * entry always follows, because an expiry is one too. The read waits only for the first entry that was made after its arrival, or
   * each attempt could meet another undecided key.
   */
  #postponeIfUndecided(inFlight: InFlight, shown: readonly Future[], clusterMs: number): boolean {
    const store = this.#options.store();
    const isUndecided = ({ key, state }: Future): boolean => {
      const stored = state === 'expired' ? store.get(key) : undefined;
      return stored !== undefined && store.fresh(stored, store.timeMs).state !== 'expired';
    };
    if (store.timeMs >= (inFlight.postponedAtMs ?? Infinity) || !shown.some(isUndecided)) return false;
    inFlight.postponedAtMs ??= clusterMs;
    this.#options.reads.postpone(inFlight);
    return true;
  }

  #answerRead(inFlight: InFlight, body: Extract<AnswerBody, { readonly kind: 'got' | 'listed' }>): void {
    this.#owner.answer(inFlight, this.#options.knowsClusterTime() ? body : withoutDoubtfulValues(body));
  }
}
