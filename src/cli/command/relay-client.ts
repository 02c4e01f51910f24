/** The client for commands that go through this machine's relay: HTTP with JSON over its Unix socket. */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { createInterface } from 'node:readline';
import type { Claim, Mirror, Stream, StreamRequest } from '../../client/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type {
  ClusterStatus,
  Future,
  MemberStatus,
  OpenAwait,
  Operation,
  OperationResult,
  SilentServer,
  WaitsPage,
  WriteResult,
} from '../../protocol/index.ts';
import type { SubscriptionEvent, FuturesClient } from './environment.ts';
import { claimThroughRelay } from './relay-claim.ts';
import type { JsonClaim } from './relay-claim.ts';
import {
  committedResult,
  isHangUp,
  openRequest,
  relayTooOld,
  requestJson,
  slackMs,
  writeToRelay,
} from './relay-http.ts';
import type { RelayRequest, WriteAnswer } from './relay-http.ts';
import { errorFromJson, eventFromJson, futureFromJson, operationAsJson } from './relay-json.ts';
import type { JsonEvent, JsonFuture } from './relay-json.ts';
import { mirrorThroughRelay } from './relay-mirror.ts';
import { currentAnswer, futuresOf } from './relay-reads.ts';
import type { ReadAnswer, ReadLimits } from './relay-reads.ts';
import type { RelayConnection } from './relay-connection.ts';
import { RelayStream } from './relay-stream.ts';
import { isBehind } from './version-order.ts';

const relayVersionLeast = '0.5.0';

/** The response to GET /v1/status. */
export interface RelayStatus extends RelayConnection {
  readonly server: string | null;
  readonly cluster_id: string | null;
  readonly principal: string | null;
  readonly version: string;
  readonly queue: { readonly oldest_ms: number };
}

interface AwaitManyOptions {
  readonly atLeast: number;
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

type SealedResult = OperationResult & { readonly sealedFor: readonly string[] };

export class RelayClient implements FuturesClient {
  readonly #socket: string;
  readonly #hasStaleAwaits: boolean;
  #state: FuturesClient['state'] = { kind: 'connected' };
  /** The id of this process's lease (`lifeline` in the API): an open request, by which the relay notices when the process exits. */
  #lease: Promise<string> | undefined;
  readonly #cachedFutures = new WeakSet<Future>();

  constructor(socket: string, { hasStaleAwaits = false } = {}) {
    this.#socket = socket;
    this.#hasStaleAwaits = hasStaleAwaits;
  }

  withStaleAwaits(): RelayClient {
    return new RelayClient(this.#socket, { hasStaleAwaits: true });
  }

  get state(): FuturesClient['state'] {
    return this.#state;
  }

  async get(
    key: string,
    { timeoutMs, stale }: { readonly timeoutMs?: number; readonly stale?: boolean },
  ): Promise<Future | undefined> {
    const path = `/v1/futures/${encodeURIComponent(key)}`;
    const futures = this.#read({ timeoutMs }, stale === true, (leftMs) => ({
      method: 'GET',
      path: path + queryOf({ timeout_ms: leftMs, stale }),
    }));
    try {
      return (await futures)[0];
    } catch (error) {
      if (error instanceof FuturestoreError && error.code === 'NOT_FOUND') return undefined;
      throw error;
    }
  }

  async list(
    pattern: string,
    options: {
      readonly after?: string;
      readonly limit?: number;
      readonly values?: boolean;
      readonly timeoutMs?: number;
    },
  ): Promise<{ readonly futures: readonly Future[]; readonly next: string | undefined }> {
    const { after, limit, values, timeoutMs } = options;
    const query = queryOf({
      pattern,
      after: after === '' ? undefined : after,
      limit,
      values,
      timeout_ms: timeoutMs,
    });
    const page = await this.#requestJson({ method: 'GET', path: `/v1/futures${query}`, timeoutMs });
    const { futures, next } = page as { futures: readonly JsonFuture[]; next?: string };
    return { futures: futures.map(futureFromJson), next };
  }

  async await(
    { anyOf }: { readonly anyOf: readonly (readonly string[])[] },
    options: {
      readonly timeoutMs?: number;
      readonly signal?: AbortSignal;
      readonly leastGeneration?: number;
    },
  ): Promise<{ readonly futures: readonly Future[] }> {
    return {
      futures: await this.#await({ any_of: anyOf, least_generation: options.leastGeneration }, options),
    };
  }

  awaitMany(pattern: string, options: AwaitManyOptions): Promise<readonly Future[]>;
  awaitMany(
    alternatives: { readonly anyOf: readonly string[] },
    options: AwaitManyOptions,
  ): Promise<readonly { readonly futures: readonly Future[] }[]>;
  async awaitMany(
    what: string | { readonly anyOf: readonly string[] },
    { atLeast, timeoutMs, signal }: AwaitManyOptions,
  ): Promise<readonly Future[] | readonly { readonly futures: readonly Future[] }[]> {
    const selection = typeof what === 'string' ? { pattern: what } : { keys: what.anyOf };
    const futures = await this.#await({ ...selection, at_least: atLeast }, { timeoutMs, signal });
    if (typeof what === 'string') return futures;
    // Each key of `anyOf` is an alternative of its own, and gets its own result.
    return futures.map((future) => ({ futures: [future] }));
  }

  isFromCache(future: Future): boolean {
    return this.#cachedFutures.has(future);
  }

  #await(body: Readonly<Record<string, unknown>>, limits: ReadLimits): Promise<readonly Future[]> {
    return this.#read(limits, this.#hasStaleAwaits, (leftMs) => ({
      method: 'POST',
      path: '/v1/await',
      body: { ...body, timeout_ms: leftMs },
    }));
  }

  async #read(
    limits: ReadLimits,
    isStale: boolean,
    requestFor: (timeoutMs: number | undefined) => RelayRequest,
  ): Promise<readonly Future[]> {
    const ask = async (timeoutMs: number | undefined): Promise<ReadAnswer> =>
      (await this.#requestJson({ ...requestFor(timeoutMs), timeoutMs, signal: limits.signal })) as ReadAnswer;
    const answer = await (isStale
      ? ask(limits.timeoutMs)
      : currentAnswer(ask, () => this.relayStatus(), limits));
    const futures = futuresOf(answer).map(futureFromJson);
    if (isStale && answer.from === 'cache') for (const future of futures) this.#cachedFutures.add(future);
    return futures;
  }

  async claim(
    key: string,
    options: { readonly as: string; readonly ttlMs?: number; readonly timeoutMs?: number },
  ): Promise<Claim> {
    const { as, ttlMs } = options;
    await this.relayStatus();
    return claimThroughRelay(key, async (spentMs) => {
      const timeoutMs = options.timeoutMs && Math.max(1, options.timeoutMs - spentMs);
      const body = { key, as, ttl_ms: ttlMs, timeout_ms: timeoutMs };
      const answer = await this.#requestJson({
        method: 'POST',
        path: '/v1/claim',
        body,
        timeoutMs,
        writes: true,
      });
      return answer as JsonClaim;
    });
  }

  /** One operation: the relay has no batches. */
  async batch(
    operations: readonly Operation[],
    { timeoutMs }: { readonly timeoutMs?: number },
  ): Promise<WriteResult> {
    const [operation, ...more] = operations;
    if (operation === undefined || more.length > 0)
      throw new FuturestoreError('INVALID_ARGUMENT', 'the relay accepts only one operation at a time');
    // A tied future is rejected when its producer is gone. The lease ties it to this process instead of the longer-lived relay.
    const lease = operation.kind === 'declare' && operation.tied ? await this.#ownLease() : undefined;
    const result = await writeToRelay(this.#socket, operation, timeoutMs, lease);
    return { revision: result.revision, results: [result] };
  }

  async resolveSealed(
    operation: Extract<Operation, { readonly kind: 'resolve' }>,
    sealedFor: readonly string[],
    { timeoutMs }: { readonly timeoutMs?: number },
  ): Promise<SealedResult> {
    const body = { ...operationAsJson(operation), sealed_for: sealedFor, timeout_ms: timeoutMs };
    const answer = await this.#requestJson({
      method: 'POST',
      path: '/v1/resolve',
      body,
      timeoutMs,
      writes: true,
    });
    return committedResult(answer as WriteAnswer<SealedResult>);
  }

  async waits(
    pattern: string,
    options: { readonly after?: string; readonly limit?: number; readonly timeoutMs?: number },
  ): Promise<WaitsPage> {
    const { after, limit, timeoutMs } = options;
    const query = queryOf({ pattern, after: after === '' ? undefined : after, limit, timeout_ms: timeoutMs });
    const page = await this.#requestJson({ method: 'GET', path: `/v1/waits${query}`, timeoutMs });
    const { awaits, next, silent } = page as {
      awaits: readonly (Omit<OpenAwait, 'sinceMs'> & { readonly since: string })[];
      next?: string;
      silent: readonly SilentServer[];
    };
    return {
      awaits: awaits.map(({ since, ...open }) => ({ ...open, sinceMs: Date.parse(since) })),
      next,
      silent,
    };
  }

  async *subscribe(
    patterns: readonly string[],
    { from, signal }: { readonly from: 'present' | 'new'; readonly signal: AbortSignal },
  ): AsyncGenerator<SubscriptionEvent, void, undefined> {
    for await (const line of this.#watch('/v1/watch', patterns, { from }, signal)) {
      const event = eventFromJson(line);
      if (event !== undefined) yield event;
    }
  }

  mirror(patterns: readonly string[], { signal }: { readonly signal: AbortSignal }): Mirror {
    return mirrorThroughRelay({
      signal,
      open: (ending) => this.#watch('/v1/mirror', patterns, {}, ending),
      onInterrupted: (lastError) => {
        this.#state = { kind: 'waiting', lastError };
      },
    });
  }

  /** The lines of a watch. It always ends with an error. */
  async *#watch(
    route: string,
    patterns: readonly string[],
    parameters: Readonly<Record<string, string>>,
    signal: AbortSignal,
  ): AsyncGenerator<JsonEvent, never, undefined> {
    const query = new URLSearchParams(parameters);
    for (const pattern of patterns) query.append('pattern', pattern);
    try {
      await this.#refreshState();
      const response = await this.#open({ method: 'GET', path: `${route}?${query.toString()}`, signal });
      for await (const line of createInterface({ input: response, crlfDelay: Infinity })) {
        const event = JSON.parse(line) as JsonEvent;
        this.#state = stateAfter(event);
        yield event;
      }
    } catch (error) {
      // An abort or a hang-up gets a clearer error below.
      const isExpectedEnd = signal.aborted || isHangUp(error);
      if (!isExpectedEnd) throw error;
    }
    if (signal.aborted) throw new FuturestoreError('CANCELLED', 'the watch was interrupted');
    throw new FuturestoreError(
      'UNAVAILABLE',
      `the relay at ${this.#socket} closed the watch: start it again`,
    );
  }

  async status({ timeoutMs }: { readonly timeoutMs?: number }): Promise<ClusterStatus> {
    const path = `/v1/cluster${queryOf({ timeout_ms: timeoutMs })}`;
    const answer = await this.#requestJson({ method: 'GET', path, timeoutMs });
    const { members, ...rest } = answer as Omit<ClusterStatus, 'members'> & {
      members: readonly (Omit<MemberStatus, 'heardMsAgo'> & { heardMsAgo: number | null })[];
    };
    return { ...rest, members: members.map((one) => ({ ...one, heardMsAgo: one.heardMsAgo ?? undefined })) };
  }

  close(): Promise<void> {
    return Promise.resolve();
  }

  /** Throws for a relay that is too old. Claims, turns and watches begin with it, because such a relay would serve them only in part. */
  async relayStatus(): Promise<RelayStatus> {
    const answer = await this.#requestJson({ method: 'GET', path: '/v1/status', timeoutMs: slackMs });
    const status = answer as RelayStatus;
    if (isBehind(status.version, relayVersionLeast)) throw relayTooOld(this.#socket);
    return status;
  }

  /** The relay's principal, if it is known yet. Throws if the servers have refused the relay's credentials. */
  async identify(): Promise<string | undefined> {
    const { principal, last_error: error } = await this.relayStatus();
    if (principal === null && error?.code === 'UNAUTHENTICATED') throw errorFromJson(error);
    return principal ?? undefined;
  }

  async turn(
    body: Readonly<Record<string, unknown>>,
    { timeoutMs, signal }: { readonly timeoutMs?: number; readonly signal?: AbortSignal },
  ): Promise<unknown> {
    // The lease lets the relay notice that this process has exited, even from another container, where it cannot see the process.
    const lease = body['action'] === 'acquire' ? await this.#ownLease() : undefined;
    return this.#requestJson({
      method: 'POST',
      path: '/v1/turn',
      body: { ...body, lifeline: lease },
      timeoutMs,
      signal,
    });
  }

  async openStream(request: StreamRequest): Promise<Stream> {
    const { order, kind, isPrivate, offset, parameters, timeoutMs, signal } = request;
    const query = queryOf({ order, kind, private: isPrivate, offset, parameters, timeout_ms: timeoutMs });
    const response = await this.#open({ method: 'GET', path: `/v1/stream${query}`, signal }).catch(
      (error: unknown) => {
        if (signal?.aborted === true) throw new FuturestoreError('CANCELLED', 'the stream was cancelled');
        throw error;
      },
    );
    const send = (id: string, body: Uint8Array, end: boolean): Promise<unknown> =>
      this.#requestJson({ method: 'POST', path: `/v1/stream/${id}${queryOf({ end })}`, body });
    return RelayStream.open(response, send, signal);
  }

  /** The public key for which nodes encrypt data that only a run's starter may read. */
  async callerKey(): Promise<string> {
    const answer = await this.#requestJson({ method: 'GET', path: '/v1/caller-key', timeoutMs: slackMs });
    return (answer as { readonly key: string }).key;
  }

  /** Returns the lease's id, and opens the lease first if there is none. */
  async #ownLease(): Promise<string> {
    this.#lease ??= this.#openLease();
    return this.#lease;
  }

  async #openLease(): Promise<string> {
    const forget = (): void => {
      this.#lease = undefined;
    };
    try {
      const response = await this.#open({ method: 'POST', path: '/v1/lifeline', body: {} });
      response.once('close', forget);
      // The open connection must not keep the process from exiting.
      response.socket.unref();
      const [line] = (await once(response, 'data')) as [Buffer];
      return (JSON.parse(line.toString()) as { readonly lifeline: string }).lifeline;
    } catch (error) {
      forget();
      throw error;
    }
  }

  /** Records why the relay is disconnected, so that a watch without events can report it. */
  async #refreshState(): Promise<void> {
    const status = await this.relayStatus();
    this.#state =
      status.connected || status.last_error === undefined
        ? { kind: 'connected' }
        : { kind: 'waiting', lastError: errorFromJson(status.last_error) };
  }

  #requestJson(call: RelayRequest): Promise<unknown> {
    return requestJson(this.#socket, call);
  }

  #open(call: RelayRequest): Promise<IncomingMessage> {
    return openRequest(this.#socket, call);
  }
}

const stateAfter = (event: JsonEvent): FuturesClient['state'] =>
  event.kind === 'progress' && event.current === false
    ? { kind: 'waiting', ...(event.error && { lastError: errorFromJson(event.error) }) }
    : { kind: 'connected' };

const queryOf = (parameters: Readonly<Record<string, string | number | boolean | undefined>>): string => {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(parameters))
    if (value !== undefined) query.append(name, String(value));
  return query.size === 0 ? '' : `?${query.toString()}`;
};
