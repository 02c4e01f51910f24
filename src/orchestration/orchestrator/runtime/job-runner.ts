/**
 * Keeps one job of the orchestrator running. A job subscribes to some keys, and reacts to their changes in coroutines, which its driver
 * runs. After an exception, the job restarts from the state in the store, and other jobs are not affected.
 */
import type { Environment, ServerEvent, Timer } from '../server-port.ts';
import { Backoff } from './backoff.ts';
import type { ConnectionOptions } from './connection.ts';
import { Driver, type Coroutine } from './driver.ts';
import type { Job, JobContext } from './job.ts';
import { StoreClient } from './store-client.ts';

const resubscribeMs = 1000;

interface JobRunnerOptions
  extends Pick<ConnectionOptions, 'port' | 'nextConnection'>, Pick<JobContext, 'policies' | 'logger'> {
  /** For the log. */
  readonly name: string;
  readonly environment: Environment;
  readonly create: (context: Pick<JobContext, 'driver' | 'store'>) => Job;
}

/** What a restart replaces. */
interface Incarnation {
  readonly driver: Driver;
  readonly store: StoreClient;
  job?: Job;
}

export class JobRunner {
  readonly #options: JobRunnerOptions;
  readonly #backoff: Backoff;
  #current: Incarnation | undefined;
  #restartTimer: Timer | undefined;

  constructor(options: JobRunnerOptions) {
    this.#options = options;
    this.#backoff = new Backoff(options.environment);
    this.#start();
  }

  /** Handles events from the server. `guard` turns an exception into a restart. */
  deliver(events: readonly ServerEvent[]): void {
    const current = this.#current;
    for (const event of events) current?.driver.guard(() => this.#handle(current, event));
  }

  stop(): void {
    this.#restartTimer?.cancel();
    this.#current?.driver.stop();
    this.#current?.store.close();
    this.#current = undefined;
  }

  #start(): void {
    const driver = new Driver(this.#options.environment, (error) => this.#crashed(error));
    const onSubscriptionLost = (problem: string): void => this.#subscriptionFailed(problem);
    this.#current = { driver, store: new StoreClient({ ...this.#options, driver, onSubscriptionLost }) };
    driver.spawn(this.#createAndSubscribe(this.#current));
  }

  *#createAndSubscribe(incarnation: Incarnation): Coroutine {
    const { driver, store } = incarnation;
    const job = this.#options.create({ driver, store });
    incarnation.job = job;
    if (job.patterns.length === 0) return;
    const answer = yield* job.resubscribes === true
      ? store.subscribeReplaceably(job.patterns)
      : store.subscribe(job.patterns, job.onlyNew === true ? 'only_new' : 'present_state');
    if (answer.kind === 'failed') this.#subscriptionFailed(answer.failure.message);
  }

  #handle({ store, job }: Incarnation, event: ServerEvent): void {
    if (event.kind === 'answer') return store.receive(event);
    // Ignore events for other jobs, and for this one before its last restart.
    if (!('connection' in event) || event.connection !== store.connection) return;
    if (event.kind === 'ended') return this.#subscriptionFailed(event.failure.message);
    if (event.kind !== 'push') return;
    // Flow control: the server sends further changes only as earlier ones are acknowledged.
    this.#options.port.notify([{ kind: 'delivered', connection: event.connection, bytes: event.bytes }]);
    const changes = event.changes.map(({ change }) => change);
    job?.changed(changes, event.caughtUp, event.revision);
  }

  #crashed(error: unknown): void {
    const { name, logger } = this.#options;
    const delayMs = this.#backoff.nextDelayMs();
    logger.error({ err: error, part: name, delayMs }, 'an orchestrator component failed and is restarting');
    this.#restartAfter(delayMs);
  }

  /** Restarts the job without backoff, because the cause is temporary, such as an election. */
  #subscriptionFailed(problem: string): void {
    const { name, logger } = this.#options;
    logger.warn({ part: name, delayMs: resubscribeMs }, `the orchestrator is restarting: ${problem}`);
    this.#restartAfter(resubscribeMs);
  }

  #restartAfter(delayMs: number): void {
    this.stop();
    this.#restartTimer = this.#options.environment.setTimer(delayMs, () => this.#start());
  }
}
