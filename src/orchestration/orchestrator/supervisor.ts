/**
 * Keeps an orchestrator running while its server leads. If the orchestrator's thread exits, the supervisor closes what it left
 * open and starts another after a pause, so the server is never affected.
 */
import { requestsPattern } from '../../protocol/keys/index.ts';
import type { PolicyDocument } from '../../protocol/scopes/index.ts';
import { turnsGrantedPattern, waitingRecordsPattern } from '../../protocol/waiting/index.ts';
import { planRunsPattern, schedulesPattern } from '../plans/index.ts';
import type { Orchestrator, OrchestratorOptions } from './orchestrator.ts';
import { Part, Pauses } from './part.ts';
import type {
  Environment,
  Logger,
  ServerEvent,
  ServerListener,
  ServerNotice,
  ServerPort,
  ServerRequest,
  Leadership,
  Timer,
} from './server-port.ts';

/** One in another thread. */
interface ThreadedOrchestrator<Event> extends Orchestrator<Event> {
  /** A number that changes every second, unless the thread is busy with one thing. */
  readonly pulse?: () => number;
}

export interface SupervisorOptions<Event extends ServerEvent> {
  /** Connects it with the server. */
  readonly attach: (listener: ServerListener<Event>) => ServerPort;
  /** Those of the policy file. They count until the cluster has policies of its own. */
  readonly policies: PolicyDocument;
  /** Starts an orchestrator, in a server in another thread. So a server does not load its code. `ended`: it has ended by itself. */
  readonly start: (
    options: Pick<OrchestratorOptions, 'port' | 'firstConnection' | 'policies'>,
    ended: (error: unknown) => void,
  ) => ThreadedOrchestrator<Event>;
  readonly environment: Environment;
  readonly logger: Logger;
}

export interface Supervisor {
  readonly stop: () => void;
}

export const superviseOrchestrator = <Event extends ServerEvent>(
  options: SupervisorOptions<Event>,
): Supervisor => new OneOrchestrator(options);

const lookEachMs = 5000;
/**
 * A thread that is busy with one thing for so many looks is given up: a minute at first. Looks are counted instead of time, because a
 * machine that was suspended has not looked either. Each further time it may take twice as long, so work that only is slow gets done.
 */
const busyLooksFirst = 12;

/** The events that an orchestrator needs. The others are about agents, or about the server. */
const kinds: ReadonlySet<ServerEvent['kind']> = new Set(['access', 'answer', 'push', 'ended']);

class OneOrchestrator<Event extends ServerEvent> implements ServerListener<Event>, Supervisor {
  /** It has no agents. */
  readonly connections = 0;
  readonly #options: SupervisorOptions<Event>;
  readonly #port: ServerPort;
  readonly #open: OpenConnections;
  readonly #pauses: Pauses;
  #policies: PolicyDocument;
  /** The orchestrator, or what takes its place while there is nothing to do, or after a failure. Undefined if this server doesn't lead. */
  #current: Orchestrator<Event> | undefined;
  /** The next look at the thread's pulse. */
  #look: Timer | undefined;
  #busyLooksMax = busyLooksFirst;
  #olderMember: string | undefined;
  #isStopped = false;

  constructor(options: SupervisorOptions<Event>) {
    this.#options = options;
    this.#policies = options.policies;
    this.#pauses = new Pauses(options.environment);
    this.#port = options.attach(this);
    this.#open = new OpenConnections(this.#port);
    this.#stand(this.#port.status);
  }

  stop(): void {
    this.#isStopped = true;
    this.#replace(undefined);
  }

  deliver(events: readonly Event[]): void {
    for (const event of events)
      if (event.kind === 'status') this.#stand(event.status);
      else if (event.kind === 'access') this.#policies = event.document ?? this.#policies;
    const orchestrators = events.filter(({ kind }) => kinds.has(kind));
    if (orchestrators.length > 0) this.#current?.deliver(orchestrators);
  }

  #stand({ leading }: Leadership): void {
    if (this.#isStopped) return;
    const older = leading?.olderMember;
    if (older !== undefined && older !== this.#olderMember)
      this.#options.logger.info({}, `runs and deadlock detection are paused: ${older}`);
    this.#olderMember = older;
    if (leading === undefined || older !== undefined) this.#replace(undefined);
    else if (this.#current === undefined) this.#lookForWork();
  }

  /** Most clusters have no plans, schedules or turns, and nobody who waits. They need no orchestrator, and its thread would take memory. */
  #lookForWork(): void {
    const { environment, logger } = this.#options;
    this.#current = new Part({
      name: 'look',
      port: this.#open,
      nextConnection: () => this.#open.next,
      environment,
      logger,
      begin: () => ({
        patterns: [
          waitingRecordsPattern,
          planRunsPattern,
          schedulesPattern,
          requestsPattern,
          turnsGrantedPattern,
        ],
        changed: (changes) => {
          if (changes.some(({ kind }) => kind === 'future')) this.#start();
        },
      }),
    });
  }

  #start(): void {
    this.#replace(undefined);
    const { start } = this.#options;
    const options = { port: this.#open, firstConnection: this.#open.next, policies: this.#policies };
    let orchestrator: ThreadedOrchestrator<Event> | undefined;
    const ended = (error: unknown): void => {
      if (this.#current === orchestrator) this.#failed(error);
    };
    try {
      orchestrator = start(options, ended);
      this.#current = orchestrator;
      if (orchestrator.pulse !== undefined) this.#watch(orchestrator.pulse);
    } catch (error) {
      // For example because the system has no room for another thread.
      this.#failed(error);
    }
  }

  /** Nothing else would notice a decision that never ends. */
  #watch(pulse: () => number): void {
    let last = pulse();
    let busyLooks = 0;
    const look = (): void => {
      const now = pulse();
      busyLooks = now === last ? busyLooks + 1 : 0;
      last = now;
      if (busyLooks < this.#busyLooksMax) this.#look = this.#options.environment.setTimer(lookEachMs, look);
      else {
        const seconds = (this.#busyLooksMax * lookEachMs) / 1000;
        this.#busyLooksMax *= 2;
        this.#failed(new Error(`the orchestrator thread has been unresponsive for ${seconds} seconds`));
      }
    };
    this.#look = this.#options.environment.setTimer(lookEachMs, look);
  }

  #failed(error: unknown): void {
    const { environment, logger } = this.#options;
    const delayMs = this.#pauses.next();
    logger.error({ err: error, delayMs }, 'the orchestrator failed and is restarting');
    const timer = environment.setTimer(delayMs, () => this.#start());
    this.#replace({ deliver() {}, stop: () => timer.cancel() });
  }

  #replace(next: Orchestrator<Event> | undefined): void {
    this.#look?.cancel();
    this.#current?.stop();
    this.#open.closeAll();
    this.#current = next;
  }
}

/** The connections of whichever orchestrator is at work. A thread that has ended can't close its own. */
class OpenConnections {
  readonly #port: ServerPort;
  /** The session of each connection, if it has one. */
  readonly #sessions = new Map<number, string | undefined>();
  #last = 0;

  constructor(port: ServerPort) {
    this.#port = port;
  }

  /** No connection with this number or a later one has been there. */
  get next(): number {
    return this.#last + 1;
  }

  submit(requests: readonly ServerRequest[]): void {
    for (const request of requests) {
      const { connection } = request;
      this.#last = Math.max(this.#last, connection);
      if (request.kind === 'session_open') this.#sessions.set(connection, request.session);
      else if (!this.#sessions.has(connection)) this.#sessions.set(connection, undefined);
    }
    this.#port.submit(requests);
  }

  notify(notices: readonly ServerNotice[]): void {
    for (const notice of notices) if (notice.kind === 'closed') this.#sessions.delete(notice.connection);
    this.#port.notify(notices);
  }

  closeAll(): void {
    for (const [connection, session] of this.#sessions)
      this.notify([{ kind: 'closed', connection, session }]);
  }
}
