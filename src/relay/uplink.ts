/**
 * The relay's only connection to the servers, and its status: connected, unreachable, or refused.
 *
 * A permanently closed client is replaced after a delay, because a daemon should survive an expired certificate or a wrong
 * policy.
 *
 * All of the relay's writes go through its write queue on disk, which numbers them. One component, the sender, passes them from there to
 * `send`. The session is also on disk, so that a restarted relay can resend a write without applying it twice.
 */
import { isDeepStrictEqual } from 'node:util';
import { backoffMs } from '../lib/waiting/index.ts';
import { IdentityRefusedError } from '../client/index.ts';
import type { Client, ClientOptions, ClientState, SeenStore, WriteOptions } from '../client/index.ts';
import { FuturestoreError } from '../protocol/index.ts';
import type { Operation } from '../protocol/index.ts';
import { Notifier } from './notifier.ts';
import type { ClusterClock } from './clock.ts';
import { LivenessProbe, silenceMs } from './liveness-probe.ts';
import type { StateDirectory } from './state-directory.ts';
import { systemTimers } from './timers.ts';
import type { Cancel, Timers } from './timers.ts';

export type UplinkOptions = Required<
  Pick<ClientOptions, 'onStateChange' | 'session' | 'sessionGraceMs' | 'closeWhenRefused'>
> &
  Pick<ClientOptions, 'seen'>;

/**
 * The client without its write methods, for everything but the sender. A write that bypassed the queue would use up one of the session's
 * sequence numbers. The queue's next write would then seem to come from a copy of this relay, which ends the session.
 */
export type ReadingClient = Pick<
  Client,
  | 'state'
  | 'clock'
  | 'restoreFloor'
  | 'status'
  | 'get'
  | 'list'
  | 'listAll'
  | 'waits'
  | 'rightsOf'
  | 'await'
  | 'awaitMany'
  | 'subscribe'
  | 'openPackage'
  | 'openStream'
  | 'acceptStreams'
  | 'callerKey'
  | 'isResolvedSealed'
> &
  SealingClient;

type ResolveSealedArguments = Parameters<Client['resolveSealed']>;
type SealOptions = NonNullable<ResolveSealedArguments[2]>;

interface SealingClient {
  /** Like `Client.resolveSealed`, but `options.write` is required. The client then only encrypts the value, and that callback writes it. */
  resolveSealed(
    operation: ResolveSealedArguments[0],
    sealedFor: ResolveSealedArguments[1],
    options: SealOptions & Required<Pick<SealOptions, 'write'>>,
  ): ReturnType<Client['resolveSealed']>;
}

export interface RelayLogger {
  debug(details: object, message: string): void;
  info(details: object, message: string): void;
  warn(details: object, message: string): void;
  error(details: object, message: string): void;
}

/** The cluster, and the relay's principal in it. Cached values are valid only for one identity. */
interface Identity {
  readonly clusterId: string;
  readonly epoch: number;
  /** Absent if the servers, or the relay that saved this, do not know it. */
  readonly foundingId?: string | undefined;
  readonly principal: string;
}

/** What the connected server has reported about itself, the cluster and this relay's principal. */
export type Connected = Extract<ClientState, { kind: 'connected' }>['server'];

/**
 * Cluster time is read on each connection, and then at this interval. In between, the relay estimates it from the local clock, plus 0.2%
 * in case that clock is slow. A longer interval would therefore make cached values expire earlier.
 */
const clockSyncMs = 60_000;
/** The wait before a closed client is replaced. */
const replaceBackoff = { baseMs: 1_000, capMs: 60_000 };
/**
 * If a policy allows a principal only one connection, another process can displace this relay. That may be a user's single
 * command, so the relay reconnects with exponential backoff. It gives up after `takeoversMax` attempts, so that two daemons do not
 * displace each other for ever.
 */
const takeoverBackoff = { baseMs: 60_000, capMs: Infinity };
const takeoversMax = 5;
/** After this long without a takeover the count is reset, since a rival daemon would have reconnected by then. */
const takeoverResetMs = backoffMs(takeoverBackoff, takeoversMax);

// The names of records in the state directory. The anchor is the last reading of cluster time.
const sessionName = 'session';
const anchorName = 'anchor';
const identityName = 'identity';
const refusedName = 'refused';
const serversName = 'servers';

export class Uplink {
  readonly #makeClient: (options: UplinkOptions) => Client;
  readonly #stateDirectory: StateDirectory;
  readonly #clock: ClusterClock;
  readonly #sessionGraceMs: number;
  readonly #logger: RelayLogger;
  /** Called when all that the relay remembers of the store is void: the store has gone back, or the relay has another principal. */
  readonly #onRewind: () => void;
  /** The highest revision in the relay's data. */
  readonly #knownRevision: () => number;
  readonly #timers: Timers;
  readonly #stopClockSync: Cancel;
  /** Detects a server that is connected but does not respond (`silent`). */
  readonly #probe: LivenessProbe;
  #cancelReplacement: Cancel | undefined;
  #clientReplacements = 0;
  /** How often another process has displaced this relay. */
  #takeovers = 0;
  /** When the present client was first connected. */
  #firstConnectedAtMs: number | undefined;
  #client: Client | undefined;
  /** Kept across connections and restarts. The client must open the session again on each connection. */
  #sessionId: string | undefined;
  #sessionOpen = false;
  #identity: Identity | undefined;
  #rewinds = 0;
  /** The rewinds that the present client has reported. */
  #clientRewinds = 0;
  #servers: readonly string[] = [];
  /** The server that the client is connected to, even if it has stopped responding. */
  #server: Connected | undefined;
  /** The servers have refused this relay's identity. This is saved on disk, and only a successful connection clears it. */
  #refusedSinceLastConnection = false;
  #sinceWallMs: number;
  #lastError: FuturestoreError | undefined;
  #stopped = false;
  /** Notifies when the connection, the session or the client changes. */
  readonly changed = new Notifier();

  constructor(options: {
    readonly makeClient: (options: UplinkOptions) => Client;
    readonly state: StateDirectory;
    readonly clock: ClusterClock;
    readonly sessionGraceMs: number;
    readonly logger: RelayLogger;
    readonly onRewind: () => void;
    readonly knownRevision: () => number;
    readonly timers?: Timers;
  }) {
    this.#makeClient = options.makeClient;
    this.#stateDirectory = options.state;
    this.#clock = options.clock;
    this.#sessionGraceMs = options.sessionGraceMs;
    this.#logger = options.logger;
    this.#onRewind = options.onRewind;
    this.#knownRevision = options.knownRevision;
    this.#sinceWallMs = options.clock.moment().wallMs;
    this.#timers = options.timers ?? systemTimers;
    this.#probe = new LivenessProbe(
      async () => this.client.clock(),
      () => this.#onProbeChange(),
      this.#timers,
    );
    this.#stopClockSync = this.#timers.every(clockSyncMs, () => void this.#syncClock());
  }

  async start(): Promise<void> {
    this.#sessionId = (await this.#stateDirectory.read(sessionName)) as string | undefined;
    this.#identity = (await this.#stateDirectory.read(identityName)) as Identity | undefined;
    this.#servers = ((await this.#stateDirectory.read(serversName)) as string[] | undefined) ?? [];
    this.#refusedSinceLastConnection = (await this.#stateDirectory.read(refusedName)) === true;
    this.#createClient();
  }

  /** The addresses that a member of the cluster last advertised. The Puppet module tells a new server from a reinstalled one by them. */
  get servers(): readonly string[] {
    return this.#servers;
  }

  /** Throws CONNECTION_CLOSED after `stop`. */
  get client(): ReadingClient {
    return this.#clientOrThrow();
  }

  /** For the sender only. `name` identifies the write: its session, and its number in the write queue. */
  send(
    operations: readonly Operation[],
    options: WriteOptions & Required<Pick<WriteOptions, 'name'>>,
  ): ReturnType<Client['batch']> {
    return this.#clientOrThrow().batch(operations, options);
  }

  #clientOrThrow(): Client {
    if (this.#client === undefined || this.#stopped)
      throw new FuturestoreError('CONNECTION_CLOSED', 'the relay is stopping: try again when it is running');
    return this.#client;
  }

  /** The server that answers this relay; undefined while none does. */
  get connected(): Connected | undefined {
    return this.#probe.silent ? undefined : this.#server;
  }

  /**
   * Whether the relay is disconnected by an outage, rather than refused by the servers. Only then may reads fall back to the cache.
   * A relay whose certificate was revoked must not serve cached values, even if the network fails later.
   */
  get unreachable(): boolean {
    return this.connected === undefined && !this.#refusedSinceLastConnection;
  }

  /** The latest error, if all servers refuse this relay's identity. Every request then fails with it at once. */
  get refusal(): FuturestoreError | undefined {
    return this.#refusedSinceLastConnection && this.#lastError instanceof IdentityRefusedError
      ? this.#lastError
      : undefined;
  }

  /** The last known identity, which may have been loaded from disk. */
  get identity(): Identity | undefined {
    return this.#identity;
  }

  /** Grows when the store has gone back. What the relay has written before may then be missing. */
  get rewinds(): number {
    return this.#rewinds;
  }

  /** Since when the relay has been connected, or not connected. */
  get sinceWallMs(): number {
    return this.#sinceWallMs;
  }

  get lastError(): FuturestoreError | undefined {
    return this.#lastError;
  }

  /** The session under which writes can be sent; undefined while there is none. */
  get session(): string | undefined {
    return this.connected !== undefined && this.#sessionOpen ? this.#sessionId : undefined;
  }

  /** Pings the server if necessary, so that `connected` is up to date. Takes at most 3 s, and normally one round trip. */
  async check(): Promise<void> {
    if (this.#server !== undefined && !this.#stopped) await this.#probe.check();
  }

  /** The session stays open at the servers, so that the next process can ask about unanswered writes. */
  async stop(graceMs: number): Promise<void> {
    this.#stopped = true;
    this.#stopClockSync();
    this.#cancelReplacement?.();
    this.changed.notify();
    await this.#client?.close({ graceMs });
  }

  #createClient(): void {
    const savedSessionId = this.#sessionId;
    this.#firstConnectedAtMs = undefined;
    this.#clientRewinds = 0;
    try {
      this.#client = this.#makeClient({
        sessionGraceMs: this.#sessionGraceMs,
        // Local programs then get the refusal instead of waiting, and the next client reads the whole profile again.
        closeWhenRefused: true,
        seen: this.#client?.seen ?? this.#seenByEarlierProcess(),
        onStateChange: (state) => this.#onStateChange(state),
        session: {
          ...(savedSessionId === undefined ? {} : { id: savedSessionId }),
          onlyNamedWrites: true,
          opened: (id) => this.#onSessionOpened(id),
          lost: (id, why) => this.#onSessionLost(id, why),
        },
      });
    } catch (error) {
      // An invalid profile is fatal at startup. Later it may just be half written, so it is retried.
      const isStartup = this.#client === undefined;
      if (isStartup || !(error instanceof FuturestoreError)) throw error;
      this.#onClientClosed(error);
      return;
    }
    this.changed.notify();
  }

  #seenByEarlierProcess(): SeenStore | undefined {
    if (this.#identity === undefined) return undefined;
    const { clusterId, epoch, foundingId } = this.#identity;
    return { clusterId, epoch, foundingId, revision: this.#knownRevision() };
  }

  #onStateChange(state: ClientState): void {
    if (state.kind === 'connected') this.#onConnected(state.server, state.rewinds ?? 0);
    else this.#onDisconnected(state);
    this.changed.notify();
  }

  #onDisconnected(state: ClientState): void {
    const wasConnected = this.connected !== undefined;
    if (wasConnected) this.#sinceWallMs = this.#clock.moment().wallMs;
    this.#server = undefined;
    this.#sessionOpen = false;
    if (state.kind === 'waiting') this.#lastError = state.lastError;
    if (state.kind === 'closed' && !this.#stopped) this.#onClientClosed(state.error);
  }

  #onConnected(server: Connected, clientRewinds: number): void {
    const isNewServer = this.#server?.serverId !== server.serverId;
    const hasNewMembers = this.#server?.endpoints.join() !== server.endpoints.join();
    if (this.#server === undefined) this.#sinceWallMs = this.#clock.moment().wallMs;
    this.#server = server;
    this.#lastError = undefined;
    this.#clientReplacements = 0;
    this.#firstConnectedAtMs ??= this.#timers.monotonicMs();
    this.#setRefused(false);
    const isRewound = clientRewinds > this.#clientRewinds || server.principal !== this.#identity?.principal;
    this.#clientRewinds = clientRewinds;
    if (isRewound) this.#forgetStore();
    this.#updateIdentity(server);
    if (isNewServer || isRewound || hasNewMembers) void this.#syncClock();
  }

  /** The connected server has stopped responding, or responds again. */
  #onProbeChange(): void {
    if (this.#server === undefined) return;
    this.#sinceWallMs = this.#clock.moment().wallMs;
    const text = `${this.#server.serverName} is connected, but has not responded for ${silenceMs / 1000} s`;
    this.#lastError = this.#probe.silent ? new FuturestoreError('UNAVAILABLE', text) : undefined;
    this.changed.notify();
  }

  #setRefused(refused: boolean): void {
    if (this.#refusedSinceLastConnection === refused) return;
    this.#refusedSinceLastConnection = refused;
    if (refused) this.#stateDirectory.put(refusedName, true);
    else this.#stateDirectory.remove(refusedName);
  }

  #forgetStore(): void {
    // On its first connection, the relay has written nothing yet.
    if (this.#identity !== undefined) this.#rewinds += 1;
    this.#clock.forget();
    this.#stateDirectory.remove(anchorName);
    this.#onRewind();
  }

  /** Call it after `#forgetStore`, so that the disk never has the old data under the new identity. */
  #updateIdentity(server: Connected): void {
    // A server without data has the first epoch, and the client knows better.
    const { clusterId, epoch, foundingId } = this.#client?.seen ?? server;
    const identity = {
      clusterId,
      epoch,
      ...(foundingId !== undefined && { foundingId }),
      principal: server.principal,
    };
    if (isDeepStrictEqual(identity, this.#identity)) return;
    this.#identity = identity;
    this.#stateDirectory.put(identityName, identity);
  }

  #updateServers({ endpoints }: Connected): void {
    if (endpoints.join() === this.#servers.join()) return;
    this.#servers = endpoints;
    this.#stateDirectory.put(serversName, endpoints);
  }

  #onSessionOpened(id: string): void {
    if (id !== this.#sessionId) this.#stateDirectory.put(sessionName, id);
    this.#sessionId = id;
    this.#sessionOpen = true;
    this.changed.notify();
  }

  #onSessionLost(id: string, why: FuturestoreError): void {
    if (id === this.#sessionId) {
      this.#sessionId = undefined;
      this.#stateDirectory.remove(sessionName);
    }
    this.#sessionOpen = false;
    this.#lastError = why;
    this.#logger.warn({ problem: why.message }, 'the session is lost');
    this.changed.notify();
  }

  /** Schedules a new client, after the present one has closed permanently or a new one could not be created. */
  #onClientClosed(error: FuturestoreError): void {
    this.#lastError = error;
    if (error instanceof IdentityRefusedError) this.#setRefused(true);
    // This is the code for a client that another process has displaced.
    if (error.code === 'CONNECTION_CLOSED') {
      this.#onTakeover(error);
      return;
    }
    const waitMs = backoffMs(replaceBackoff, this.#clientReplacements);
    this.#clientReplacements += 1;
    this.#logger.warn({ problem: error.message, retryInMs: waitMs }, 'the servers refused this relay');
    this.#cancelReplacement = this.#timers.after(waitMs, () => this.#createClient());
  }

  #onTakeover(error: FuturestoreError): void {
    const undisturbedMs =
      this.#firstConnectedAtMs === undefined ? 0 : this.#timers.monotonicMs() - this.#firstConnectedAtMs;
    if (undisturbedMs >= takeoverResetMs) this.#takeovers = 0;
    if (this.#takeovers >= takeoversMax) {
      this.#logger.error(
        { problem: error.message },
        "another process has repeatedly taken over this relay's session: the relay stays disconnected until it is restarted",
      );
      return;
    }
    const waitMs = backoffMs(takeoverBackoff, this.#takeovers);
    this.#takeovers += 1;
    this.#logger.error(
      { problem: error.message, retryInMs: waitMs },
      "another process has taken over this relay's session",
    );
    this.#cancelReplacement = this.#timers.after(waitMs, () => this.#createClient());
  }

  async #syncClock(): Promise<void> {
    if (this.#server === undefined || this.#stopped) return;
    const rewinds = this.#rewinds;
    const requestedAt = this.#clock.moment();
    try {
      const timeMs = await this.client.clock({ timeoutMs: clockSyncMs });
      // If the store has gone back meanwhile, the time may be another cluster's.
      if (this.#rewinds !== rewinds) return;
      this.#stateDirectory.put(anchorName, this.#clock.synchronize(timeMs, requestedAt));
      // Only now is the server known to be a member. One that waits to be added advertises whatever its settings list.
      if (this.#server !== undefined) this.#updateServers(this.#server);
    } catch (error) {
      this.#logger.debug({ err: error }, 'cluster time could not be read');
    }
  }
}

/** Reads the cluster time that the previous process saved. */
export const readAnchor = (state: StateDirectory): Promise<unknown> => state.read(anchorName);
