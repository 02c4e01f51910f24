/**
 * Keeps an orchestrator running while its server leads. If the orchestrator's thread exits, the supervisor closes what it left
 * open and starts another after a pause, so the server is never affected.
 */
import {
  requestsPattern,
  rerunSettingsKey,
  planRunsPattern,
  schedulesPattern,
} from '../../protocol/keys/index.ts';
import { compilePolicies, type PolicyDocument } from '../../protocol/scopes/index.ts';
import { turnsGrantedPattern, waitingRecordsPattern } from '../../protocol/waiting/index.ts';
import type { Orchestrator, OrchestratorOptions } from './orchestrator.ts';
import { forgetGoneNodes } from './gone-nodes.ts';
import { OpenConnections } from './open-connections.ts';
import { Backoff } from './runtime/backoff.ts';
import { sleep } from './runtime/coroutines.ts';
import { Driver, type Coroutine } from './runtime/driver.ts';
import { JobRunner } from './runtime/job-runner.ts';
import type {
  Environment,
  Logger,
  ServerEvent,
  ServerListener,
  ServerPort,
  Leadership,
} from './server-port.ts';

interface ThreadedOrchestrator<Event> extends Orchestrator<Event> {
  /** A counter that changes every second, unless the thread is blocked. */
  readonly heartbeat?: () => number;
}

export interface SupervisorOptions<Event extends ServerEvent> {
  /** Connects the supervisor to the server. */
  readonly attach: (listener: ServerListener<Event>) => ServerPort;
  /** From the policy file. They apply until the cluster has policies of its own. */
  readonly policies: PolicyDocument;
  /** Starts an orchestrator, which a real server does in another thread. `onExit` reports that it has stopped by itself. */
  readonly start: (
    options: Pick<OrchestratorOptions, 'port' | 'firstConnection' | 'policies'>,
    onExit: (error: unknown) => void,
  ) => ThreadedOrchestrator<Event>;
  readonly environment: Environment;
  readonly logger: Logger;
}

export interface Supervisor {
  readonly stop: () => void;
}

export const superviseOrchestrator = <Event extends ServerEvent>(
  options: SupervisorOptions<Event>,
): Supervisor => new OrchestratorSupervisor(options);

const probeEachMs = 5000;
/**
 * A thread is restarted after it misses this many probes in a row: a minute's worth. Counting probes instead of elapsed time avoids a false
 * alarm after the machine was suspended. The limit doubles with each such restart, so that work that is merely slow gets done.
 */
const initialMissedProbesMax = 12;

/** The events that an orchestrator needs. The others are about agents, or about the server. */
const forwardedKinds: ReadonlySet<ServerEvent['kind']> = new Set(['access', 'answer', 'push', 'ended']);

class OrchestratorSupervisor<Event extends ServerEvent> implements ServerListener<Event>, Supervisor {
  /** The number of agents connected through this listener, which is always zero. */
  readonly connections = 0;
  readonly #options: SupervisorOptions<Event>;
  readonly #port: ServerPort;
  /** The port that orchestrators use. It remembers their open connections, and the next unused connection number. */
  readonly #open: OpenConnections;
  readonly #backoff: Backoff;
  #policies: PolicyDocument;
  /**
   * What receives the server's events now. Undefined while this server must not orchestrate. Otherwise one of these:
   * - a small job that waits for the first work (`#waitForWork`);
   * - the running orchestrator (`#start`);
   * - a placeholder during the pause after a failure (`#restartAfterFailure`).
   */
  #current: Orchestrator<Event> | undefined;
  /** Runs the coroutine `#watchHeartbeat`. */
  #watchdog: Driver | undefined;
  #missedProbesMax = initialMissedProbesMax;
  #isStopped = false;

  constructor(options: SupervisorOptions<Event>) {
    this.#options = options;
    this.#policies = options.policies;
    this.#backoff = new Backoff(options.environment);
    this.#port = options.attach(this);
    this.#open = new OpenConnections(this.#port);
    this.#leadershipChanged(this.#port.status);
  }

  stop(): void {
    this.#isStopped = true;
    this.#stopCurrent();
  }

  deliver(events: readonly Event[]): void {
    for (const event of events)
      if (event.kind === 'status') this.#leadershipChanged(event.status);
      else if (event.kind === 'access') this.#policies = event.document ?? this.#policies;
    const forwarded = events.filter(({ kind }) => forwardedKinds.has(kind));
    if (forwarded.length > 0) this.#current?.deliver(forwarded);
  }

  #leadershipChanged({ leading }: Leadership): void {
    if (this.#isStopped) return;
    if (leading === undefined) this.#stopCurrent();
    else if (this.#current === undefined) this.#waitForWork();
  }

  /** Starts the orchestrator only once a key exists that needs it. Most clusters have none, and its thread would use memory. */
  #waitForWork(): void {
    const { environment, logger } = this.#options;
    this.#current = new JobRunner({
      name: 'look',
      port: this.#open,
      nextConnection: () => this.#open.next,
      environment,
      logger,
      policies: () => compilePolicies(this.#policies),
      create: ({ driver, store }) => {
        // This is too little work to start a thread for.
        driver.spawn(forgetGoneNodes({ store, logger }));
        return {
          patterns: [
            waitingRecordsPattern,
            planRunsPattern,
            schedulesPattern,
            requestsPattern,
            turnsGrantedPattern,
            rerunSettingsKey,
          ],
          changed: (changes) => {
            if (changes.some(({ kind }) => kind === 'future')) this.#start();
          },
        };
      },
    });
  }

  #start(): void {
    this.#stopCurrent();
    const { start } = this.#options;
    const options = { port: this.#open, firstConnection: this.#open.next, policies: this.#policies };
    let orchestrator: ThreadedOrchestrator<Event> | undefined;
    const onExit = (error: unknown): void => {
      // Ignore the exit of an orchestrator that was already stopped or replaced.
      if (this.#current === orchestrator) this.#restartAfterFailure(error);
    };
    try {
      orchestrator = start(options, onExit);
      this.#current = orchestrator;
      this.#watchdog = new Driver(this.#options.environment, onExit);
      if (orchestrator.heartbeat !== undefined)
        this.#watchdog.spawn(this.#watchHeartbeat(orchestrator.heartbeat));
    } catch (error) {
      // For example because the system cannot create another thread.
      this.#restartAfterFailure(error);
    }
  }

  /** Restarts the orchestrator if its heartbeat stops, as it does in an endless loop. */
  *#watchHeartbeat(heartbeat: () => number): Coroutine {
    let missedProbes = 0;
    while (missedProbes < this.#missedProbesMax) {
      const before = heartbeat();
      yield* sleep(probeEachMs);
      missedProbes = heartbeat() === before ? missedProbes + 1 : 0;
    }
    this.#missedProbesMax *= 2;
    const seconds = (missedProbes * probeEachMs) / 1000;
    this.#restartAfterFailure(
      new Error(`the orchestrator thread has been unresponsive for ${seconds} seconds`),
    );
  }

  #restartAfterFailure(error: unknown): void {
    const { environment, logger } = this.#options;
    const delayMs = this.#backoff.nextDelayMs();
    logger.error({ err: error, delayMs }, 'the orchestrator failed and is restarting');
    const timer = environment.setTimer(delayMs, () => this.#start());
    this.#stopCurrent();
    // Until the restart, events are dropped. Losing the leadership stops this placeholder, and so cancels the restart.
    this.#current = { deliver() {}, stop: () => timer.cancel() };
  }

  #stopCurrent(): void {
    this.#watchdog?.stop();
    this.#current?.stop();
    this.#open.closeAll();
    this.#current = undefined;
  }
}
