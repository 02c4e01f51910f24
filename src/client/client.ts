/**
 * The client's public methods for futures; those for operators are in `AdminClient`. Each builds a request from its arguments, and
 * passes it to the `RequestSender` with a function that converts the answer to a result. Below the sender, the `Engine` owns the
 * connection and retries requests.
 */
import type { WaitingRecord } from '../protocol/waiting/index.ts';
import { FuturestoreError, limits } from '../protocol/index.ts';
import type { Future, Operation, OperationResult, WaitsPage, WriteResult } from '../protocol/index.ts';
import { AdminClient } from './admin-client.ts';
import { checkArguments, checkMethods } from './argument-checks.ts';
import { announceWait } from './announced-wait.ts';
import type { AnnouncedWait, AnnouncingClient } from './announced-wait.ts';
import { reconnectBackoff } from './connection/index.ts';
import { BlockingAwaits } from './blocking.ts';
import { toClusterTime, toFuture, toListPage, toWaitsPage, toWriteResult } from './answers.ts';
import {
  awaitPatternRequest,
  awaitFirstRequest,
  awaitSomeRequest,
  toAwaitedAlternative,
  toAwaitedFutures,
  toAwaitedFuture,
  toCompleteAlternatives,
  keySetsOf,
} from './awaits.ts';
import type {
  Alternatives,
  AwaitManyOptions,
  AwaitOptions,
  AwaitedAlternative,
  FutureOfEach,
} from './awaits.ts';
import type { ClaimOptions, ClaimResult } from './claims.ts';
import { ClientClaims } from './client-claims.ts';
import { nameOf, stateOf } from './client-state.ts';
import type { ConnectionState } from './connection/index.ts';
import { Engine } from './engine.ts';
import { clientClosed, reportBackgroundError } from './base/index.ts';
import type { ClientEnvironment, ClientLogger } from './base/index.ts';
import { Locks } from './locks.ts';
import type { Lock, LockOptions } from './locks.ts';
import { Mirror } from './mirror.ts';
import { BatchBuilder, toDeclare, toDelete, toReject, toResolve, toTouch, withReason } from './operations.ts';
import type {
  ConditionOptions,
  DeclareOptions,
  Reason,
  RejectOptions,
  ResolveOptions,
  SealOptions,
  Value,
} from './operation-options.ts';
import { Registrations } from './registrations.ts';
import type { RegisterOptions, Registration } from './registrations.ts';
import { RenewedKeys } from './renewed-keys.ts';
import { loadSeals, RequestSender } from './request-sender.ts';
import type { RequestOptions, WriteOptions } from './requests.ts';
import { checkOptions, startOf } from './options.ts';
import type {
  ClientOptions,
  ClientState,
  GetOptions,
  ListOptions,
  ListPage,
  MirrorOptions,
  WaitsOptions,
  SubscribeOptions,
  CloseOptions,
} from './options.ts';
import { restoreFloorOf } from './restore-floor.ts';
import { sealPortOf, type SealedWriteOptions } from './seal-port.ts';
import type { Resolve, SealedResult } from './sealed/index.ts';
import { clientSignatures, connectSignature } from './signatures.ts';
import type { Stream, StreamAcceptor, StreamRequest } from './streams/types.ts';
import type { Subscription } from './subscription.ts';

const defaults = { sessionGraceMs: 60_000, connectTimeoutMs: 10_000, closeGraceMs: 2_000 };

/** Follows the major and minor version in package.json. Servers only log it. */
const clientVersion = '0.6.0';

export class Client extends AdminClient {
  readonly #environment: ClientEnvironment;
  readonly #engine: Engine;
  readonly #sender: RequestSender;
  readonly #timeoutMs: number | undefined;
  /** For each await with the option `blocking`, publishes what this client waits for, so that the cluster can detect deadlocks. */
  readonly #blockingAwaits: BlockingAwaits;
  readonly #claims: ClientClaims;
  readonly #renewedKeys: RenewedKeys;
  readonly #locks: Locks;
  readonly #registrations: Registrations;
  readonly #logger: ClientLogger | undefined;
  #hasReportedClosed = false;
  /**
   * The store access for publishing what this client waits for. It bypasses the sender, whose default timeout is meant for callers'
   * requests. The functions are async to turn a closed engine's synchronous exception into a rejection.
   */
  readonly #waitingRecordClient: AnnouncingClient = {
    write: async (operations) => this.#engine.request({ kind: 'write', operations }, toWriteResult, {}),
    settled: async (key, signal) =>
      this.#engine.request(awaitFirstRequest([[key]], {}), toAwaitedFuture, { signal }),
    get: async (key, signal) =>
      this.#engine.request({ kind: 'get', key, stale: false }, toFuture, { signal }),
    report: (err, message) => reportBackgroundError(this.#logger, { err }, message),
  };

  constructor(given: ClientOptions, environment: ClientEnvironment) {
    super(() => this.#sender);
    const [options] = checkArguments('connect', connectSignature, [given]);
    this.#logger = options.logger;
    const { name = 'futurestore-client', onStateChange, logger } = options;
    const {
      sessionGraceMs = defaults.sessionGraceMs,
      connectTimeoutMs = defaults.connectTimeoutMs,
      reconnectPauseMs = reconnectBackoff.capMs,
    } = options;
    const identity = { clientName: name, clientVersion };
    checkOptions(options, identity);
    this.#environment = environment;
    this.#timeoutMs = options.timeoutMs;
    this.#blockingAwaits = new BlockingAwaits({
      client: this.#waitingRecordClient,
      name: () => nameOf(this.state),
      environment,
      logger,
    });
    this.#engine = new Engine(environment, {
      endpoints: options.endpoints,
      serverMemory: options.serverMemory,
      identity,
      connectTimeoutMs,
      reconnectPauseMs,
      closeWhenRefused: options.closeWhenRefused ?? false,
      sessionGraceMs,
      token: options.token,
      logger,
      session: options.session,
      seen: options.seen,
      changed: (state) => {
        this.#onStateChange(state, onStateChange, logger);
      },
    });
    this.#sender = new RequestSender(this.#engine, environment, this.#blockingAwaits, this.#timeoutMs);
    const state = (): ClientState => this.state;
    const parts = { environment, engine: this.#engine, sender: this.#sender };
    this.#claims = new ClientClaims({ ...parts, state });
    this.#renewedKeys = new RenewedKeys({ ...parts, logger, timeoutMs: this.#timeoutMs });
    this.#locks = new Locks(this.#renewedKeys);
    this.#registrations = new Registrations(this.#renewedKeys);
  }

  get state(): ClientState {
    return stateOf(this.#engine.state, this.#engine.rewinds.count);
  }

  /** The cluster and the highest revision that this client has seen, for the option `seen` of a later client. */
  get seen(): ClientOptions['seen'] {
    return this.#engine.rewinds.seen;
  }

  // ---- reading and waiting ----

  /** The key's future, in any state. Undefined: there is no such key. */
  async get(key: string, options: GetOptions = {}): Promise<Future | undefined> {
    return this.#sender.read({ kind: 'get', key, stale: options.stale ?? false }, toFuture, options);
  }

  /** One page of the futures whose keys match the pattern, in the order of their keys. */
  async list(pattern: string, options: ListOptions = {}): Promise<ListPage> {
    const { after = '', limit = limits.listPageFuturesDefault, values = false, stale = false } = options;
    return this.#sender.read({ kind: 'list', pattern, after, limit, values, stale }, toListPage, options);
  }

  /** The futures of all pages. Each page is a request; `limit` is the size of a page. */
  async *listAll(pattern: string, options: ListOptions = {}): AsyncGenerator<Future, void, undefined> {
    let after = options.after;
    do {
      const page: ListPage = await this.list(pattern, after === undefined ? options : { ...options, after });
      yield* page.futures;
      after = page.next;
    } while (after !== undefined);
  }

  /**
   * Waits until a key is resolved, even if nobody has declared it yet. For one key it returns the future, for several keys
   * all of their futures in the same order, and for `{anyOf}` the first alternative that is complete.
   *
   * Throws FutureRejectedError as soon as one of the keys is rejected, TimedOutError after `timeoutMs`.
   */
  await(key: string, options?: AwaitOptions): Promise<Future>;
  await<const Keys extends readonly string[]>(
    keys: Keys,
    options?: AwaitOptions,
  ): Promise<FutureOfEach<Keys>>;
  await(alternatives: Alternatives, options?: AwaitOptions): Promise<AwaitedAlternative>;
  async await(
    what: string | readonly string[] | Alternatives,
    options: AwaitOptions = {},
  ): Promise<Future | readonly Future[] | AwaitedAlternative> {
    if (typeof what === 'string')
      return this.#sender.await(awaitFirstRequest([[what]], options), toAwaitedFuture, options);
    if ('anyOf' in what)
      return this.#sender.await(awaitFirstRequest(keySetsOf(what), options), toAwaitedAlternative, options);
    return this.#sender.await(awaitFirstRequest([what], options), toAwaitedFutures, options);
  }

  /**
   * Waits until `atLeast` keys that match the pattern have values, or `atLeast` of the alternatives are complete (default 1).
   * The result has all that are complete at that moment.
   *
   * Throws FutureRejectedError only when too few alternatives are left, and TimedOutError after `timeoutMs`.
   */
  awaitMany(pattern: string, options?: AwaitManyOptions): Promise<readonly Future[]>;
  awaitMany(alternatives: Alternatives, options?: AwaitManyOptions): Promise<readonly AwaitedAlternative[]>;
  async awaitMany(
    what: string | Alternatives,
    options: AwaitManyOptions = {},
  ): Promise<readonly Future[] | readonly AwaitedAlternative[]> {
    if (typeof what === 'string')
      return this.#sender.await(awaitPatternRequest(what, options), toAwaitedFutures, options);
    const content = awaitSomeRequest(keySetsOf(what), options);
    return this.#sender.await(content, (body) => toCompleteAlternatives(content.alternatives, body), options);
  }

  /**
   * Waits until this call holds the key's lock, which then renews itself until it is released or lost. Work under it must stop when
   * `lock.signal` is aborted. Needs the verbs `subscribe`, `resolve`, `touch` and `delete`.
   * With `timeoutMs: 0`, it throws LOCK_HELD instead of waiting.
   */
  async lock(key: string, options: LockOptions = {}): Promise<Lock> {
    return this.#locks.lock(key, options);
  }

  /**
   * Gives the key this value until it is released or the client is closed, and writes it again after an outage or a restore.
   * It replaces this client's earlier registration of the key. Needs the verbs `resolve` and `delete`.
   */
  async register(key: string, value: Value, options: RegisterOptions = {}): Promise<Registration> {
    return this.#registrations.register(key, value, options);
  }

  /**
   * Elects one client: the first one that claims the key wins, and the others learn who it is. The key then holds
   * the winner's name, until `ttlMs` has passed or somebody deletes it. The winner may claim again, which renews the TTL.
   * A claim that may have expired is never reported as won. Without `as`, only one running client wins, even if others have its name.
   */
  async claim(key: string, options: ClaimOptions = {}): Promise<ClaimResult> {
    // A win always has its generation.
    return this.#claims.claim(key, options) as Promise<ClaimResult>;
  }

  /**
   * Publishes a waiting record, from which the cluster detects deadlocks. The record lists what this client waits for, and which futures
   * it will resolve after each wait. This is for programs with several waits at once, such as a Puppet run; for a single await, use the
   * option `blocking`. `id` must be a valid key segment, and unique among this client's records.
   */
  async announceWait(id: string, record: WaitingRecord): Promise<AnnouncedWait> {
    const name = nameOf(this.state);
    if (name === undefined)
      throw new FuturestoreError('UNAVAILABLE', 'the client is not connected: try again later');
    return announceWait(this.#waitingRecordClient, name, id, record);
  }

  /**
   * One page of the awaits that are open in the whole cluster and name a key of the pattern. It has only what the policies let
   * this client `list`.
   */
  async waits(pattern: string, options: WaitsOptions = {}): Promise<WaitsPage> {
    const { after = '', limit = limits.listPageFuturesDefault } = options;
    return this.#sender.request({ kind: 'waits', pattern, after, limit }, toWaitsPage, options);
  }

  // ---- writing and sealing ----

  /**
   * Gives the future its value. Throws ALREADY_SETTLED if it has another value that is still valid, except with `supersede`.
   * With `sealedFor`, the value is sealed: encrypted so that only the named readers can open it.
   */
  async resolve(
    key: string,
    value: Value,
    options: ResolveOptions & SealOptions & RequestOptions = {},
  ): Promise<OperationResult & Partial<SealedResult>> {
    const operation = toResolve(key, value, options);
    const { sealedFor } = options;
    if (sealedFor === undefined) return this.#sender.writeOne(operation, options);
    const readers = typeof sealedFor === 'string' ? [sealedFor] : [...sealedFor];
    return this.resolveSealed(operation, readers, this.#sender.sharedDeadline(options)());
  }

  /** Like `resolve` with `sealedFor`, but takes a prepared operation. */
  async resolveSealed(
    operation: Resolve,
    sealedFor: readonly string[],
    options: SealedWriteOptions = {},
  ): Promise<SealedResult> {
    const seals = await loadSeals(this.#environment);
    return seals.resolve(operation, sealedFor, sealPortOf(this, this.#sender, options));
  }

  /** Encrypts data of any size for these nodes. Throws SEALED if one of their certificates is not valid. */
  async sealPackage(
    content: Uint8Array,
    nodes: readonly string[],
    options: RequestOptions = {},
  ): Promise<Uint8Array> {
    const seals = await loadSeals(this.#environment);
    return seals.sealPackage(content, nodes, sealPortOf(this, this.#sender, options));
  }

  /** Decrypts the output of `sealPackage`. Undefined if it is not for this client. Throws if the content is longer than `bytesMax`. */
  async openPackage(bytes: Uint8Array, bytesMax = Infinity): Promise<Uint8Array | undefined> {
    const seals = await loadSeals(this.#environment);
    return seals.openPackage(bytes, bytesMax);
  }

  /** Whether `resolveSealed` would change nothing, because the key has this value, sealed for these readers. */
  async isResolvedSealed(
    operation: Resolve,
    sealedFor: readonly string[],
    options: RequestOptions = {},
  ): Promise<boolean> {
    const seals = await loadSeals(this.#environment);
    return seals.isResolved(operation, sealedFor, sealPortOf(this, this.#sender, options));
  }

  /** Settles the future with an error. Everybody who awaits it gets this error. */
  async reject(
    key: string,
    reason?: Reason | (RejectOptions & RequestOptions),
    options?: RejectOptions & RequestOptions,
  ): Promise<OperationResult> {
    return this.#sender.writeOne(toReject(key, reason, options), withReason(reason, options));
  }

  /** Announces that the value will come. If this client is lost before, the future is rejected, unless `tied` is false. */
  async declare(key: string, options: DeclareOptions & RequestOptions = {}): Promise<OperationResult> {
    return this.#sender.writeOne(toDeclare(key, options), options);
  }

  /** NOT_FOUND if there is no such key. */
  async delete(key: string, options: ConditionOptions & RequestOptions = {}): Promise<OperationResult> {
    return this.#sender.writeOne(toDelete(key, options), options);
  }

  /** Gives a settled future a new TTL, from now on. NO_VALUE if it is pending or expired. */
  async touch(
    key: string,
    ttlMs: number,
    options: ConditionOptions & RequestOptions = {},
  ): Promise<OperationResult> {
    return this.#sender.writeOne(toTouch(key, ttlMs, options), options);
  }

  /** Applies 1 to 256 operations in order, and all or none of them. An OperationFailedError says which one failed. */
  async batch(
    make: ((batch: BatchBuilder) => unknown) | readonly Operation[],
    options: WriteOptions = {},
  ): Promise<WriteResult> {
    let operations: readonly Operation[];
    if (typeof make === 'function') {
      const builder = new BatchBuilder();
      const returned = make(builder);
      // An async callback may add operations after its first await. A synchronous one is not awaited, so writes keep their order.
      if (returned instanceof Promise) await returned;
      operations = builder.operations;
    } else operations = make;
    return this.#sender.write([...operations], toWriteResult, options);
  }

  // ---- subscriptions and streams ----

  /**
   * Follows all keys that match the patterns. The reader gets each key's latest state, in the order of revisions, without
   * gaps or repetitions, also over reconnects. A slow reader skips states in between. Throws at once if a pattern is invalid
   * or the client is closed.
   */
  subscribe(patterns: string | readonly string[], options: SubscribeOptions = {}): Subscription {
    const list = typeof patterns === 'string' ? [patterns] : [...patterns];
    const watcher = options.markStates === true ? { fellBehind: () => {}, ended: () => {} } : undefined;
    return this.#engine.subscribe(list, startOf(options.from), options.signal, watcher);
  }

  /**
   * Keeps a local copy of the values that match the patterns. Iterating yields its latest state after each change, and every state is one
   * that the store really had. Throws at once if a pattern is invalid or the client is closed.
   */
  mirror(patterns: string | readonly string[], { signal, localExpiry = true }: MirrorOptions = {}): Mirror {
    const list = typeof patterns === 'string' ? [patterns] : [...patterns];
    // Without the default timeout: a mirror outlasts any outage.
    const clock = async (ending: AbortSignal): Promise<number> =>
      this.#engine.request({ kind: 'clock' }, toClusterTime, { signal: ending });
    return new Mirror({
      environment: this.#environment,
      subscribe: (watcher) => this.#engine.subscribe(list, { kind: 'present_state' }, signal, watcher),
      ...(localExpiry && { clock }),
      report: (err, message) => reportBackgroundError(this.#logger, { err, patterns: list }, message),
    });
  }

  /**
   * Opens a stream to the relay of an order's node, and resolves when the relay serves it. The stream resumes by itself after a lost
   * connection. TIMED_OUT if the node is offline.
   */
  async openStream(request: StreamRequest): Promise<Stream> {
    const { timeoutMs = this.#timeoutMs, signal } = request;
    const options = { ...(timeoutMs !== undefined && { timeoutMs }), ...(signal && { signal }) };
    const sealForNode = (secret: Uint8Array, node: string): Promise<Uint8Array> =>
      this.sealPackage(secret, [node], options);
    return this.#engine.streams.open({ ...request, ...options }, sealForNode);
  }

  /** For relays: serves the streams that other clients open to this client's node. */
  acceptStreams(acceptor: StreamAcceptor): void {
    this.#engine.streams.accept(acceptor);
  }

  /**
   * The public key that an order must carry so that this client can open private (end-to-end encrypted) streams to it. The key is derived
   * from the private key of the client's certificate. A client with only a token gets a key that lasts as long as this object.
   */
  callerKey(): Promise<string> {
    return this.#engine.streams.callerKey();
  }

  // ---- cluster time ----

  /**
   * The cluster time, by which TTLs and deadlines are measured, in milliseconds since 1970. It is the time of some moment
   * between this call and its answer.
   */
  async clock(options: RequestOptions = {}): Promise<number> {
    return this.#sender.request({ kind: 'clock' }, toClusterTime, options);
  }

  /** @internal */
  async restoreFloor(options: RequestOptions = {}): Promise<number> {
    return restoreFloorOf(this.state, (convert) => this.#sender.request({ kind: 'clock' }, convert, options));
  }

  /**
   * Replaces the connection, so that a renewed certificate is presented. The session and all requests continue.
   * @internal
   */
  reconnect(): void {
    this.#engine.reconnect();
  }

  // ---- closing ----

  /**
   * Releases locks and registrations, ends awaits and subscriptions, waits a little for other answers, and then closes the session and the
   * connection. Pending futures that are tied to this client are rejected when the session's grace has passed.
   */
  async close(options?: CloseOptions): Promise<void> {
    const graceMs = options?.graceMs ?? defaults.closeGraceMs;
    const endMs = this.#environment.now() + graceMs;
    this.#renewedKeys.close(clientClosed());
    const leaving = this.#claims.leaveAll(graceMs);
    if (leaving !== undefined) await leaving;
    await this.#engine.close(Math.max(0, endMs - this.#environment.now()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  #onStateChange(
    connectionState: ConnectionState,
    onStateChange: ((state: ClientState) => void) | undefined,
    logger: ClientLogger | undefined,
  ): void {
    // The engine's `closing` and `closed` both become `closed`, which is reported only once.
    if (this.#hasReportedClosed) return;
    const state = stateOf(connectionState, this.#engine.rewinds.count);
    if (state.kind === 'closed') this.#hasReportedClosed = true;
    if (state.kind === 'connected') this.#blockingAwaits.connected();
    this.#renewedKeys.changed(state);
    try {
      onStateChange?.(state);
    } catch (error) {
      // An error in the caller's function must not stop the client.
      reportBackgroundError(logger, { err: error }, 'the onStateChange callback threw an error');
    }
  }
}

checkMethods(Client.prototype, clientSignatures);
