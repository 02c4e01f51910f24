/** An agent: a process with a real client, which sends random requests and records all answers for the checks. */
import {
  Client,
  CancelledError,
  FutureRejectedError,
  FuturestoreError,
  TimedOutError,
  type AwaitOptions,
  type Future,
  type RequestOptions,
  type WaitsPage,
} from '../../src/client/index.ts';
import { jsonCodec, protobufCodec } from '../../src/protocol/index.ts';
import type { HistoryRecord, HistoryWrite } from '../history/index.ts';
import { futuresOf, historyOf, seenOf, writtenOf, type Recorded } from '../workloads/index.ts';
import type { AgentNetwork } from './agent-network.ts';
import { AgentOperations } from './agent-operations.ts';
import { AgentSubscriptions } from './agent-subscriptions.ts';
import { agentRealm, nameOf } from './agent-policies.ts';
import { clientEnvironment } from './client-environment.ts';
import type { StateChecks } from './checks/index.ts';
import { Life, type VirtualTime } from './clock.ts';
import { noticingDeferrals } from './deferrals.ts';
import { beginManyAwait } from './many-awaits.ts';
import type { AgentPlan, Plan } from './plan.ts';
import type { Random } from './random.ts';
import type { Counts } from './statistics.ts';
import type { Trace } from './trace.ts';
import { mentions } from './product-messages.ts';

export interface AgentWorld {
  readonly plan: Plan;
  readonly time: VirtualTime;
  readonly trace: Trace;
  readonly operations: Counts;
  readonly network: AgentNetwork;
  readonly endpoints: readonly string[];
  readonly random: (name: string) => Random;
  readonly history: HistoryRecord[];
  readonly state: StateChecks;
  readonly fail: (check: string, problem: string) => void;
  /** Runs a check; what it throws becomes the run's failure. */
  readonly judge: (check: () => void) => void;
  /** Whether a second process with the agent's certificate was ever started. */
  readonly copied: (agent: number) => boolean;
}

export interface OpenAwait {
  readonly keys: readonly string[];
  readonly sinceMs: number;
}

/** Codes that mean a fault in the client or the server, not in the request. */
const neverCodes = new Set([
  'INTERNAL',
  'PROTOCOL_ERROR',
  'INVALID_ARGUMENT',
  'UNAUTHENTICATED',
  'PERMISSION_DENIED',
  'VERSION_NOT_SUPPORTED',
  'DATA_DAMAGED',
]);

/** Codes with which the cluster decided the request itself: the write did not happen. */
const decidedCodes = new Set([
  'ALREADY_SETTLED',
  'PRECONDITION_FAILED',
  'NOT_FOUND',
  'NO_VALUE',
  'LIMIT_EXCEEDED',
  'QUOTA_EXCEEDED',
  'INVALID_ARGUMENT',
]);

/** The delay before `ask` tries again while the agent has no open client. */
const askAgainMs = 200;

const openedAtOnce = { opened: (): void => undefined, lost: (): void => undefined };

const describeCall = ({ agent, what }: { readonly agent: number; readonly what: string }): string =>
  `agent ${agent} ${what}`;

export class Agent {
  readonly plan: AgentPlan;
  readonly #world: AgentWorld;
  readonly #random: Random;
  #life: Life | undefined;
  #client: Client | undefined;
  #inFlight = 0;
  #closing = false;
  #lastDeferralMs = -Infinity;
  /** Set after the healing: the agent begins no new requests. */
  quiet = false;
  /** How often the agent was notified that it is revoked. */
  timesToldRevoked = 0;
  readonly awaits = new Set<OpenAwait>();
  readonly #operations: AgentOperations;
  readonly subscriptions: AgentSubscriptions;

  constructor(plan: AgentPlan, world: AgentWorld) {
    this.plan = plan;
    this.#world = world;
    this.#random = world.random(`agent/${plan.id}`);
    this.#operations = new AgentOperations(plan.id, this.#random, world.plan);
    this.subscriptions = new AgentSubscriptions(this, world, this.#random);
  }

  get id(): number {
    return this.plan.id;
  }

  /** How often the agent was started. */
  get lives(): number {
    return this.#operations.lives;
  }

  get life(): Life | undefined {
    return this.#life;
  }

  get closing(): boolean {
    return this.#closing;
  }

  /** Open requests, without awaits, which may last long. */
  get inFlight(): number {
    return this.#inFlight;
  }

  get client(): Client | undefined {
    return this.#client;
  }

  start(): void {
    if (this.#life !== undefined) return;
    const world = this.#world;
    const life = new Life(`agent ${this.id}`);
    this.#life = life;
    this.#operations.lives += 1;
    const { timeoutMs, sessionGraceMs } = this.plan;
    const codec = this.plan.json === true ? jsonCodec : protobufCodec;
    const client = new Client(
      {
        endpoints: world.endpoints,
        name: `agent-${this.id}`,
        sessionGraceMs,
        connectTimeoutMs: 3000,
        ...(timeoutMs !== undefined && { timeoutMs }),
        // Other servers recognise a connection by its session, so the agent opens one at once.
        ...(world.plan.soleConnections === true && { session: openedAtOnce }),
        onStateChange: (state) => {
          if (state.kind === 'closed' && this.#life === life && !this.#closing)
            this.#closedByCluster(life, state.error);
        },
      },
      {
        ...clientEnvironment(world.network, this.id, life, this.#random, codec),
        codec: noticingDeferrals(codec, () => (this.#lastDeferralMs = world.time.nowMs)),
      },
    );
    this.#client = client;
    for (let count = 0; count < this.plan.subscriptions; count += 1) this.subscriptions.begin(life, client);
    this.#think(life);
  }

  /**
   * The cluster has closed the client for good. That is only right if the agent was revoked, or replaced by a second process.
   * The agent's process ends and starts again later, when the agent may have been restored.
   */
  #closedByCluster(life: Life, error: FuturestoreError): void {
    const world = this.#world;
    const isReplaced = world.copied(this.id) && error.message.includes('another process took over');
    const isRevoked = world.state.access.wasRevoked(this.#principal) && error.message.includes('revoked');
    if (!isRevoked && !isReplaced) {
      world.fail('client', `agent ${this.id} was shut out: ${error.message}`);
      return;
    }
    world.operations.add(isReplaced ? 'agent replaced' : 'agent shut out');
    if (isRevoked) this.timesToldRevoked += 1;
    world.time.after(this.#random.whole(300, 2000), world.time.world, 'input', () => {
      if (this.#life !== life || this.#closing) return;
      this.kill(false);
      this.start();
    });
  }

  /** Returns a function that tells whether a request of this agent was refused temporarily since this call. */
  #watchDeferrals(): () => boolean {
    const { time, state } = this.#world;
    const { realm, name } = this.#principal;
    const inLog = (): number | undefined => state.deferredWrites.get(`${realm}:${name}`);
    const [sinceMs, before] = [time.nowMs, inLog()];
    return () => this.#lastDeferralMs >= sinceMs || inLog() !== before;
  }

  get #principal(): { readonly realm: string; readonly name: string } {
    return { realm: agentRealm, name: nameOf(this.id) };
  }

  /** Whether the error is explained by a policy, a revocation, a sensitive value, or a second process that took the agent's place. */
  refused(error: unknown): boolean {
    if (!(error instanceof FuturestoreError)) return false;
    const { access } = this.#world.state;
    if (error.code === 'CONNECTION_CLOSED') return this.#world.copied(this.id);
    if (error.code === 'PERMISSION_DENIED') return access.wasRestricted(this.#principal);
    if (error.code === 'INVALID_ARGUMENT') return this.#world.plan.limits?.hasSecrets === true;
    return error.code === 'UNAUTHENTICATED' && access.wasRevoked(this.#principal);
  }

  /** Kills the process. Its open requests may or may not have happened. Returns false if none runs. */
  kill(silent: boolean): boolean {
    const life = this.#life;
    if (life === undefined) return false;
    this.#world.trace.say(`agent ${this.id} is killed`);
    life.alive = false;
    life.held = undefined;
    this.#life = undefined;
    this.#client = undefined;
    this.#closing = false;
    this.#inFlight = 0;
    this.awaits.clear();
    this.subscriptions.end();
    this.#world.network.agentGone(this.id, silent);
    return true;
  }

  /** Closes the client gracefully, and then ends the process. Returns false if none runs, or if it is closing already. */
  close(): boolean {
    const life = this.#life;
    const client = this.#client;
    if (life === undefined || client === undefined || this.#closing) return false;
    this.#world.trace.say(`agent ${this.id} closes its client`);
    this.#closing = true;
    this.subscriptions.end();
    client.close().then(
      () => {
        if (this.#life === life) this.kill(false);
      },
      (error: unknown) => this.#world.fail('client', `agent ${this.id} could not close: ${String(error)}`),
    );
    return true;
  }

  #think(life: Life): void {
    const pauseMs = this.#random.exponential(this.plan.thinkMs);
    this.#world.time.after(Math.ceil(pauseMs), life, 'timer', () => {
      const mayAct = !this.quiet && !this.#closing && this.#inFlight < this.plan.concurrency;
      if (this.#client !== undefined && mayAct) {
        this.#act(life, this.#client);
      }
      this.#think(life);
    });
  }

  #act(life: Life, client: Client): void {
    const { writes, reads, lists, awaits, batches, statuses } = this.plan;
    let at = this.#random.next() * (writes + reads + lists + awaits + batches + statuses);
    if ((at -= writes) < 0) this.#write(life, client);
    else if ((at -= reads) < 0) this.#get(life, client, this.#key());
    else if ((at -= lists) < 0) this.#list(life, client);
    else if ((at -= awaits) < 0) this.#await(life, client);
    else if ((at -= batches) < 0) this.#batch(life, client);
    else this.#status(life, client);
  }

  #key(): string {
    return `k/${this.#random.whole(1, this.#world.plan.keys)}`;
  }

  /** Some requests have their own timeout. */
  #options(life: Life): RequestOptions {
    const timeout = this.#random.chance(0.2) ? { timeoutMs: this.#random.whole(50, 4000) } : {};
    return { ...timeout, ...this.#signal(life) };
  }

  /** Some requests are cancelled by the agent. */
  #signal(life: Life): { readonly signal?: AbortSignal } {
    if (!this.#random.chance(0.04)) return {};
    const controller = new AbortController();
    this.#world.time.after(this.#random.whole(1, 300), life, 'timer', () => controller.abort());
    return { signal: controller.signal };
  }

  #call(what: string): void {
    this.#world.trace.note(describeCall, { agent: this.id, what });
  }

  /** Handles the result of a request, unless the process has died in the meantime. */
  #follow<Result>(
    life: Life,
    kind: string,
    request: Promise<Result>,
    answered: (result: Result) => void,
    failed: (error: FuturestoreError) => void,
  ): void {
    const world = this.#world;
    this.#inFlight += 1;
    world.operations.add(kind);
    request.then(
      (result) => {
        if (!life.alive) return;
        this.#inFlight -= 1;
        world.judge(() => answered(result));
      },
      (error: unknown) => {
        if (!life.alive) return;
        this.#inFlight -= 1;
        if (!(error instanceof FuturestoreError)) {
          world.fail('client', `agent ${this.id}: ${kind} failed with ${String(error)}`);
          return;
        }
        this.#note(kind, error);
        world.judge(() => failed(error));
      },
    );
  }

  #note(kind: string, error: FuturestoreError): void {
    this.#world.operations.add(`${kind}: ${error.code}`);
    this.#call(`${kind} failed: ${error.code} ${error.message}`);
    // The client reports which answers it has, so the cluster must not forget an answer that the client still waits for.
    const isForgotten = error.code === 'OUTCOME_UNKNOWN' && mentions(error.message, 'answerForgotten');
    if ((neverCodes.has(error.code) && !this.refused(error)) || isForgotten) {
      this.#world.fail('client', `agent ${this.id}: ${kind} failed with ${error.code}: ${error.message}`);
    }
  }

  // ---- writes ----

  #write(life: Life, client: Client, operation = this.#operations.operation(this.#key())): void {
    const { key, kind } = operation;
    const record: Recorded<HistoryWrite['kind']> = {
      client: this.id,
      kind,
      key,
      input: historyOf(operation),
      output: 'unknown',
      callMs: this.#world.time.nowMs,
    };
    this.#world.history.push(record);
    const wasDeferred = this.#watchDeferrals();
    this.#call(`asks ${kind} ${key}`);
    this.#follow(
      life,
      kind,
      client.batch([operation], this.#options(life)),
      ({ results: [result] }) => {
        if (result === undefined) throw new Error('a write without a result');
        record.returnMs = this.#world.time.nowMs;
        record.output = writtenOf(result);
        record.mayBeDeferred = wasDeferred();
        this.#operations.saw(key, result);
        this.#call(
          `was answered ${kind} ${key}: generation ${result.generation} ${result.state} @${result.revision}`,
        );
      },
      (error) => {
        record.returnMs = this.#world.time.nowMs;
        this.#writeFailed(record, error);
      },
    );
  }

  /** Records that a failed write did not happen, if that is certain. Otherwise its outcome stays unknown. */
  #writeFailed(record: { output: unknown; returnMs?: number | undefined }, error: FuturestoreError): void {
    // A policy may refuse a repeated write that had succeeded over an earlier connection, whose answer was lost.
    const byPolicy = error.code === 'LIMIT_EXCEEDED' && this.#world.state.access.active;
    const sure =
      (decidedCodes.has(error.code) && !byPolicy) ||
      ((error instanceof TimedOutError || error instanceof CancelledError) && !error.mayHaveHappened);
    if (sure) record.output = { error: error.code };
    else record.returnMs = undefined;
  }

  #batch(life: Life, client: Client): void {
    const keys = new Set<string>();
    const count = this.#random.whole(2, 4);
    for (let tries = 0; keys.size < count && tries < 20; tries += 1) keys.add(this.#key());
    const operations = [...keys].map((key) => this.#operations.operation(key));
    const [first] = operations;
    if (first === undefined) return;
    if (operations.length === 1) return this.#write(life, client, first);
    const record: Recorded<'batch'> = {
      client: this.id,
      kind: 'batch',
      input: operations.map(historyOf),
      output: 'unknown',
      callMs: this.#world.time.nowMs,
    };
    this.#world.history.push(record);
    const wasDeferred = this.#watchDeferrals();
    this.#call(`asks batch ${operations.map(({ kind, key }) => `${kind} ${key}`).join(', ')}`);
    this.#follow(
      life,
      'batch',
      client.batch(operations, this.#options(life)),
      ({ results }) => {
        record.returnMs = this.#world.time.nowMs;
        record.output = results.map(writtenOf);
        record.mayBeDeferred = wasDeferred();
        this.#call(`was answered batch @${results.map(({ revision }) => revision).join(', ')}`);
      },
      (error) => {
        record.returnMs = this.#world.time.nowMs;
        this.#writeFailed(record, error);
      },
    );
  }

  // ---- reads ----

  /** Remembers what this agent was shown, for its preconditions. */
  saw(futures: readonly Future[]): void {
    for (const future of futures) this.#operations.saw(future.key, future);
  }

  #recordRead(
    read: Pick<Recorded<'read'>, 'how' | 'callMs' | 'pattern' | 'next'>,
    futures: readonly Future[],
  ): void {
    const { history, time } = this.#world;
    history.push({
      kind: 'read',
      ...read,
      client: this.id,
      returnMs: time.nowMs,
      output: futuresOf(futures),
    });
  }

  #get(life: Life, client: Client, key: string): void {
    const world = this.#world;
    const stale = this.#random.chance(0.1);
    const record: Recorded<'get'> = {
      client: this.id,
      kind: 'get',
      key,
      output: 'unknown',
      callMs: world.time.nowMs,
    };
    if (!stale) world.history.push(record);
    this.#call(`asks get ${key}${stale ? ' (stale)' : ''}`);
    this.#follow(
      life,
      stale ? 'stale get' : 'get',
      client.get(key, { stale, ...this.#options(life) }),
      (future) => {
        record.returnMs = world.time.nowMs;
        record.output = seenOf(future);
        this.#call(`was answered get ${key}: ${future?.state ?? 'absent'} @${future?.revision ?? 0}`);
        if (future === undefined) return;
        if (stale) this.#recordRead({ how: 'stale get', callMs: record.callMs }, [future]);
        this.saw([future]);
      },
      () => undefined,
    );
  }

  #list(life: Life, client: Client): void {
    const callMs = this.#world.time.nowMs;
    const values = this.#random.chance(0.5);
    this.#call('asks list');
    this.#follow(
      life,
      'list',
      client.list('k/**', { limit: this.#random.whole(1, 20), values, ...this.#options(life) }),
      ({ futures, next }) => {
        this.#recordRead({ how: 'list', callMs, pattern: 'k/**', next }, futures);
        this.saw(futures.filter(({ state }) => values || state !== 'resolved'));
      },
      () => undefined,
    );
  }

  #status(life: Life, client: Client): void {
    this.#follow(
      life,
      'status',
      client.status(this.#options(life)),
      () => undefined,
      () => undefined,
    );
  }

  #await(life: Life, client: Client): void {
    const world = this.#world;
    if (this.awaits.size >= 8) return;
    const random = this.#random;
    if (this.plan.manyAwaits === true && random.chance(0.5)) {
      beginManyAwait(this, world, random, life, client);
      return;
    }
    const keys = random.chance(0.7) ? [this.#key()] : [...new Set([this.#key(), this.#key()])];
    const known = this.#operations.generationOf(keys[0] ?? '');
    const options: AwaitOptions = {
      ...(known !== undefined && random.chance(0.4) && { leastGeneration: known + random.whole(0, 2) }),
      ...(random.chance(0.3) && { timeoutMs: random.whole(100, 10_000) }),
      ...this.#signal(life),
    };
    const open: OpenAwait = { keys, sinceMs: world.time.nowMs };
    this.awaits.add(open);
    this.#call(
      `awaits ${keys.join(', ')}${options.leastGeneration ? ` from ${options.leastGeneration} on` : ''}`,
    );
    const anyOf = random.chance(0.3);
    const asked: Omit<Recorded<'await'>, 'output'> = {
      kind: 'await',
      client: this.id,
      keys,
      atLeast: anyOf ? 1 : keys.length,
      ...(options.leastGeneration !== undefined && { leastGeneration: options.leastGeneration }),
      callMs: world.time.nowMs,
    };
    const request = anyOf
      ? client.await({ anyOf: keys }, options).then(({ futures }) => futures)
      : client.await(keys, options);
    this.#follow(
      life,
      'await',
      request,
      (futures) => {
        this.#inFlight += 1;
        this.awaits.delete(open);
        world.history.push({ ...asked, returnMs: world.time.nowMs, output: futuresOf(futures) });
        this.saw(futures);
      },
      (error) => {
        this.#inFlight += 1;
        this.awaits.delete(open);
        if (error instanceof FutureRejectedError || this.refused(error)) return;
        const limited = options.timeoutMs !== undefined || this.plan.timeoutMs !== undefined;
        // An await that has no connection until its timeout ends with UNAVAILABLE.
        if (limited && (error instanceof TimedOutError || error.code === 'UNAVAILABLE')) return;
        if (options.signal !== undefined && error instanceof CancelledError) return;
        if (error.code !== 'CONNECTION_CLOSED') {
          world.fail('awaits', `an await of ${keys.join(', ')} ended with ${error.code}: ${error.message}`);
        }
      },
    );
    // `awaits` counts these requests, `inFlight` does not.
    this.#inFlight -= 1;
  }

  // ---- the end ----

  /** Resolves these keys, which ends all awaits of them. */
  settle(keys: readonly string[]): void {
    const client = this.#client;
    const life = this.#life;
    if (client === undefined || life === undefined) return;
    for (const key of keys) {
      this.#write(life, client, this.#operations.replacement(key));
    }
  }

  /** Writes a value and reads it back, again and again until that succeeds. Then calls `served`. */
  ask(served: () => void): void {
    const client = this.#client;
    const again = (): void => this.ask(served);
    if (client === undefined || client.state.kind === 'closed') {
      this.#world.time.after(askAgainMs, this.#world.time.world, 'input', again);
      return;
    }
    const value = this.#operations.value();
    this.#world.operations.add('last question');
    client.resolve(`last/${this.id}`, value, { supersede: true }).then(() => {
      client.get(`last/${this.id}`).then((future) => {
        const found = Buffer.from(future?.value ?? []).toString();
        if (found === value) served();
        else
          this.#world.fail('every client is served', `agent ${this.id} wrote "${value}" and read "${found}"`);
      }, again);
    }, again);
  }

  /** Awaits a key that nobody ever settles, until the end of the run. */
  waitForever(key: string): void {
    const client = this.#client;
    const again = (): void => {
      this.#world.time.after(askAgainMs, this.#world.time.world, 'input', () => this.waitForever(key));
    };
    // The client repeats the await on each new connection. Only a new client has to be asked again.
    if (client !== undefined && client.state.kind !== 'closed') client.await(key).then(again, again);
    else again();
  }

  /** Asks all servers who waits for keys of the pattern. Calls `told` with nothing if that fails. */
  askWhoWaits(pattern: string, told: (page: WaitsPage | undefined) => void): void {
    const client = this.#client;
    if (client === undefined || client.state.kind === 'closed') {
      this.#world.time.after(askAgainMs, this.#world.time.world, 'input', () => told(undefined));
      return;
    }
    this.#world.operations.add('who waits');
    client.waits(pattern, { limit: 1000, timeoutMs: 10_000 }).then(told, () => told(undefined));
  }
}
