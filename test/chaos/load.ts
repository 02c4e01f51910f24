/**
 * The load on a cluster under faults: real clients that write, read, await and subscribe, and record their requests and
 * the answers.
 */
import { strict as assert } from 'node:assert';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, loadProfile, resolveOperation } from '../../src/client/index.ts';
import type { Client, Operation, OperationResult } from '../../src/client/index.ts';
import type { History } from '../history/index.ts';
import { followSubscription, nowMs, realStage, Recorder, relayAt, rest, Site } from '../workloads/index.ts';
import type { Follower, Stage } from '../workloads/index.ts';
import { drawWrite, KeySpace } from './workload.ts';

export interface LoadOptions {
  /** The administrator's profile. */
  readonly profile: string;
  readonly clients: number;
  readonly seed: number;
  /** Adds the programs of a site, with their mirrors, slow readers and claims. Some of them use the relay, if there is one. */
  readonly site?: {
    readonly name: string;
    readonly relay: { readonly name: string; readonly socket: string } | undefined;
  };
}

export interface LoadProgress {
  /** The number of answered writes and reads so far. */
  readonly answered: number;
  /** When the last acknowledged write was called and answered, in milliseconds since 1970. */
  readonly lastAcknowledged: { readonly callMs: number; readonly returnMs: number };
  /** The longest time without an acknowledged write. */
  readonly longestOutageMs: number;
}

export interface LoadReport {
  readonly history: History;
  /** The keys and values of the futures that are written only once. */
  readonly acknowledged: readonly (readonly [string, string])[];
  readonly reconnects: number;
  /** Errors that no fault explains, in words. */
  readonly violations: readonly string[];
}

/** Long enough for most faults to end, and short enough that some operations end with an unknown outcome. */
const operationTimeoutMs = 4_000;
/** After the healing, all open requests must end within this time. */
const settleTimeoutMs = 30_000;
/** The longest TTL of the workload, plus the time that the cluster may need to expire the values. */
const expirySettledMs = 4_000;

const awaitsPerClientMax = 20;

/** Runs until `stop`. */
export class Load {
  readonly #options: LoadOptions;
  readonly #stage: Stage;
  readonly #clients: Client[] = [];
  readonly #producers: Recorder[] = [];
  readonly #followers: Follower[] = [];
  readonly #lanes: Promise<void>[] = [];
  readonly #acknowledged: [string, string][] = [];
  readonly #violations: string[] = [];
  readonly #keys = new KeySpace(nowMs());
  readonly #site: Site | undefined;
  #openAwaits = 0;
  #answered = 0;
  #reconnects = 0;
  #lastAcknowledged = { callMs: nowMs(), returnMs: nowMs() };
  #longestOutageMs = 0;
  #stopping = false;

  constructor(options: LoadOptions) {
    this.#options = options;
    this.#stage = realStage(options.seed, () => this.#stopping);
    for (let client = 1; client <= options.clients; client += 1) this.#startClient(client);
    this.#site = options.site && this.#siteOf(options.site);
    if (this.#site !== undefined) this.#lanes.push(this.#guarded(this.#site.start()));
  }

  get progress(): LoadProgress {
    return {
      answered: this.#answered,
      lastAcknowledged: this.#lastAcknowledged,
      longestOutageMs: this.#longestOutageMs,
    };
  }

  /** Ends the load after the healing. Waits for all open requests, and returns the report. */
  async stop(): Promise<LoadReport> {
    this.#stopping = true;
    const site = this.#site;
    await this.#within(
      'all requests end',
      Promise.all(this.#lanes).then(() => site?.finish()),
    );
    await sleep(expirySettledMs);
    const directories = [...(this.#options.clients > 0 ? ['chaos'] : []), ...(site?.directories ?? [])];
    const followers = [...this.#followers, ...(site?.followers ?? [])];
    const haveAwaitsEnded = (): boolean => this.#openAwaits === 0 && (site?.hasLastAddress ?? true);
    await this.#guarded(
      rest(new Recorder(this.#stage, this.#connect('end'), 0), directories, followers, haveAwaitsEnded),
    );
    await Promise.all(this.#clients.map((client) => client.close()));
    return {
      history: this.#stage.history,
      acknowledged: this.#acknowledged,
      reconnects: this.#reconnects,
      violations: this.#violations,
    };
  }

  #connect(name: string, endpoints?: readonly string[]): Client {
    let connections = 0;
    const client = connect({
      ...loadProfile(this.#options.profile),
      ...(endpoints !== undefined && { endpoints }),
      name: `chaos-${name}`,
      // The site's sealed values are not really encrypted.
      asStored: true,
      connectTimeoutMs: 2_000,
      sessionGraceMs: 600_000,
      onStateChange: (state) => {
        if (state.kind !== 'connected') return;
        connections += 1;
        if (connections > 1) this.#reconnects += 1;
      },
    });
    this.#clients.push(client);
    return client;
  }

  #startClient(number: number): void {
    const client = this.#connect(`${number}`);
    const lane = (at: number): Recorder => new Recorder(this.#stage, client, number * 10 + at);
    const follower = followSubscription(lane(0), 'chaos/**');
    this.#followers.push(follower);
    this.#producers.push(lane(5));
    void this.#guarded(follower.done);
    const lanes = [
      this.#mixedLane(lane(1)),
      this.#mixedLane(lane(2)),
      this.#onceLane(lane(3)),
      this.#awaitLane(lane(4)),
    ];
    this.#lanes.push(...lanes.map((running) => this.#guarded(running)));
  }

  #siteOf({ name, relay }: NonNullable<LoadOptions['site']>): Site {
    const { endpoints } = loadProfile(this.#options.profile);
    return new Site(this.#stage, {
      name,
      services: 500,
      serviceBytes: 2000,
      renewals: 5,
      slowReaderMs: 20,
      writer: this.#connect('writer'),
      reader: this.#connect('reader'),
      distant: this.#connect('distant'),
      visitor: this.#connect('visitor'),
      claimants: [this.#connect('claimant-1'), this.#connect('claimant-2')],
      pinned: endpoints.map((endpoint) => this.#connect('pinned', [endpoint])),
      relay: relay && relayAt(relay.name, relay.socket),
      onError: (error) => this.#failed(error),
    });
  }

  #failed(error: unknown): void {
    this.#violations.push(`a client got what it must not get: ${String(error)}`);
  }

  /** An unexpected error ends this work, and is in the report. */
  async #guarded(work: Promise<unknown>): Promise<void> {
    await work.catch((error: unknown) => this.#failed(error));
  }

  async #within(what: string, promise: Promise<unknown>): Promise<void> {
    const ended = await Promise.race([
      this.#guarded(promise).then(() => true),
      sleep(settleTimeoutMs, false, { ref: false }),
    ]);
    if (!ended) this.#violations.push(`${what}: not within ${settleTimeoutMs} ms of the end of the load`);
  }

  #pause(): Promise<void> {
    return sleep(2 + this.#stage.random() * 25);
  }

  async #write(
    recorder: Recorder,
    operations: readonly Operation[],
    timeoutMs?: number,
  ): Promise<readonly OperationResult[] | undefined> {
    const callMs = nowMs();
    const results = await recorder.write(operations, timeoutMs);
    this.#answered += 1;
    if (results === undefined) return undefined;
    const returnMs = nowMs();
    this.#longestOutageMs = Math.max(this.#longestOutageMs, returnMs - this.#lastAcknowledged.returnMs);
    this.#lastAcknowledged = { callMs, returnMs };
    return results;
  }

  /** The write outlasts every fault, so it must be acknowledged. */
  async #resolveSurely(recorder: Recorder, key: string, value: string): Promise<void> {
    const results = await this.#write(recorder, [resolveOperation(key, value)]);
    if (results === undefined) throw new Error(`the write of ${key} was not acknowledged`);
  }

  /** Writes and reads keys that all clients use. */
  async #mixedLane(recorder: Recorder): Promise<void> {
    const { random } = this.#stage;
    const draw = (): string => this.#keys.draw(random, nowMs());
    for (let number = 1; !this.#stopping; number += 1) {
      const [kind, key, label] = [random(), draw(), `${recorder.id}.${number}`];
      if (kind < 0.3) {
        const seen = await recorder.get(key, { timeoutMs: operationTimeoutMs });
        if (seen !== undefined) this.#keys.saw(key, seen);
        this.#answered += 1;
      } else if (kind < 0.36) {
        const keys = [...new Set([key, draw(), draw()])];
        const batch = keys.map((one, at) => resolveOperation(one, `${label}.${at}`, { supersede: true }));
        await this.#write(recorder, batch, operationTimeoutMs);
      } else {
        const operation = drawWrite(random, key, label, this.#keys.last(key));
        const [result] = (await this.#write(recorder, [operation], operationTimeoutMs)) ?? [];
        if (result !== undefined) this.#keys.saw(key, result);
      }
      await this.#pause();
    }
  }

  /** Writes futures that must never be lost. Some are large, so that logs are compacted. */
  async #onceLane(recorder: Recorder): Promise<void> {
    for (let number = 1; !this.#stopping; number += 1) {
      const key = `once/${recorder.id}/${number}`;
      const value = this.#stage.random() < 0.1 ? key.padEnd(16_384, '.') : key;
      await this.#resolveSurely(recorder, key, value);
      this.#acknowledged.push([key, value]);
      await this.#pause();
    }
  }

  /** One client awaits a future that another one resolves, before or after the await begins. */
  async #awaitLane(recorder: Recorder): Promise<void> {
    const { random } = this.#stage;
    for (let number = 1; !this.#stopping; number += 1) {
      const key = `await/${recorder.id}/${number}`;
      if (this.#openAwaits < awaitsPerClientMax * this.#options.clients) {
        this.#openAwaits += 1;
        void this.#guarded(recorder.await(key).finally(() => (this.#openAwaits -= 1)));
      }
      await sleep(random() * 100);
      const producer = this.#producers[Math.floor(random() * this.#producers.length)];
      assert(producer, 'there are clients');
      await this.#resolveSurely(producer, key, `for ${key}`);
    }
  }
}
