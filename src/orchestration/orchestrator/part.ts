/** A component of the orchestrator: follows some keys over its own connection, and acts on them. */
import type { AnswerBody, Change, Operation } from '../../protocol/index.ts';
import type { Principal } from '../../protocol/scopes/index.ts';
import { orchestratorName } from '../plans/index.ts';
import type { Environment, Logger, ServerEvent, ServerPort, Timer } from './server-port.ts';
import { StoreClient } from './store-client.ts';

/** After the first failure. Each further pause is twice as long. */
const pauseMs = 1000;
const longestPauseMs = 60_000;
/** After this time, a failure counts as the first one again. */
const forgottenAfterMs = 600_000;

/** How long to wait after a failure: longer and longer, as long as they follow each other. */
export class Pauses {
  readonly #environment: Pick<Environment, 'monotonicMs'>;
  #lastMs = 0;
  #failedAtMs = -Infinity;

  constructor(environment: Pick<Environment, 'monotonicMs'>) {
    this.#environment = environment;
  }

  next(): number {
    const nowMs = this.#environment.monotonicMs();
    const isFirst = nowMs - this.#failedAtMs > forgottenAfterMs;
    this.#failedAtMs = nowMs;
    this.#lastMs = isFirst ? pauseMs : Math.min(2 * this.#lastMs, longestPauseMs);
    return this.#lastMs;
  }
}

/** What a part works with. When the part ends, its timers are cancelled, and nothing calls it any more. */
export interface Tools {
  readonly client: StoreClient;
  /** Writes once, as `client` does, and names this principal as the producer. A run that it writes has this author. */
  readonly writeAs: (
    producer: { readonly name: string; readonly subject: Principal; readonly author: string | undefined },
    operations: readonly Operation[],
    done: (answer: AnswerBody) => void,
  ) => void;
  readonly defer: (work: () => void) => void;
  readonly setTimer: (delayMs: number, work: () => void) => Timer;
}

export interface Work {
  /** The keys that it follows. */
  readonly patterns: readonly string[];
  /** It is not told the present state, because it lists what it needs of that. */
  readonly onlyNew?: boolean;
  /** Whole revisions, up to `revision`. `caughtUp`: with these changes, all that was there at the beginning is known. */
  readonly changed: (changes: readonly Change[], caughtUp: boolean, revision: number) => void;
}

export interface PartOptions {
  readonly name: string;
  readonly port: Pick<ServerPort, 'submit' | 'notify'>;
  /** Returns a number that no connection has had. */
  readonly nextConnection: () => number;
  readonly environment: Environment;
  readonly logger: Logger;
  readonly begin: (tools: Tools) => Work;
}

/** An exception ends only this part. It begins anew after a pause, with everything that is in the store, and the others go on. */
export class Part {
  readonly #options: PartOptions;
  readonly #pauses: Pauses;
  readonly #timers = new Set<Timer>();
  #current: { readonly connection: number; readonly client: StoreClient; readonly work: Work } | undefined;
  /** Of `writeAs`, by their connections. */
  readonly #writers = new Map<number, StoreClient>();
  /** Counts the beginnings. What an earlier one has left to do is not wanted any more. */
  #beginning = 0;
  #isStopped = false;

  constructor(options: PartOptions) {
    this.#options = options;
    this.#pauses = new Pauses(options.environment);
    this.#begin();
  }

  deliver(events: readonly ServerEvent[]): void {
    for (const event of events) this.#guard(() => this.#take(event));
  }

  stop(): void {
    this.#isStopped = true;
    this.#end();
  }

  #end(): void {
    this.#beginning += 1;
    for (const timer of this.#timers) timer.cancel();
    this.#timers.clear();
    for (const client of [this.#current?.client, ...this.#writers.values()]) client?.close();
    this.#writers.clear();
    this.#current = undefined;
  }

  #client(connection: number, name: string): StoreClient {
    const { port, environment } = this.#options;
    return new StoreClient({
      port,
      connection,
      name,
      defer: (work) => this.#defer(work),
      makeSessionId: () => Buffer.from(environment.randomBytes(16)).toString('hex'),
    });
  }

  #begin(): void {
    const { nextConnection, begin } = this.#options;
    const connection = nextConnection();
    const client = this.#client(connection, orchestratorName);
    this.#guard(() => {
      const work = begin({
        client,
        writeAs: (producer, operations, done) => this.#writeAs(producer, operations, done),
        defer: (later) => this.#defer(later),
        setTimer: (delayMs, later) => this.#setTimer(delayMs, later),
      });
      this.#current = { connection, client, work };
      client.subscribe(work.patterns, work.onlyNew === true ? 'only_new' : 'present_state', (answer) => {
        if (answer.kind === 'failed') this.#beginAnew(answer.failure.message);
      });
    });
  }

  #writeAs(
    { name, subject, author }: Parameters<Tools['writeAs']>[0],
    operations: readonly Operation[],
    done: (answer: AnswerBody) => void,
  ): void {
    const connection = this.#options.nextConnection();
    const client = this.#client(connection, name);
    this.#writers.set(connection, client);
    client.write(
      subject,
      operations,
      (answer) => {
        this.#writers.delete(connection);
        client.close();
        done(answer);
      },
      author,
    );
  }

  #take(event: ServerEvent): void {
    if (event.kind === 'answer') this.#writers.get(event.connection)?.answered(event.request, event.body);
    const current = this.#current;
    if (current === undefined || !('connection' in event) || event.connection !== current.connection) return;
    const { client, work, connection } = current;
    if (event.kind === 'answer') client.answered(event.request, event.body);
    else if (event.kind === 'ended') this.#beginAnew(event.failure.message);
    else {
      this.#options.port.notify([{ kind: 'delivered', connection, bytes: event.bytes }]);
      work.changed(
        event.changes.map(({ change }) => change),
        event.caughtUp,
        event.revision,
      );
    }
  }

  #defer(work: () => void): void {
    const beginning = this.#beginning;
    this.#options.environment.defer(() => {
      if (this.#beginning === beginning) this.#guard(work);
    });
  }

  #setTimer(delayMs: number, work: () => void): Timer {
    const timer = this.#options.environment.setTimer(delayMs, () => {
      this.#timers.delete(timer);
      this.#guard(work);
    });
    this.#timers.add(timer);
    return {
      cancel: () => {
        this.#timers.delete(timer);
        timer.cancel();
      },
    };
  }

  #guard(work: () => void): void {
    try {
      work();
    } catch (error) {
      const { name, logger } = this.#options;
      const delayMs = this.#pauses.next();
      logger.error({ err: error, part: name, delayMs }, 'an orchestrator component failed and is restarting');
      this.#pause(delayMs);
    }
  }

  /** The store doesn't let the keys be followed. That passes, for example when it is known again who leads. */
  #beginAnew(problem: string): void {
    const { name, logger } = this.#options;
    logger.warn({ part: name, delayMs: pauseMs }, `the orchestrator is restarting: ${problem}`);
    this.#pause(pauseMs);
  }

  #pause(delayMs: number): void {
    this.#end();
    if (!this.#isStopped) this.#setTimer(delayMs, () => this.#begin());
  }
}
