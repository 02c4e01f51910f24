/**
 * Runs a server's periodic jobs, each in a thread that exits afterwards, so that neither their work nor their errors reach the Raft
 * loop.
 *
 * Jobs read the store through a port, the server's in-process interface for gateways. Each job has its own connection number there.
 */
import { extname } from 'node:path';
import { RemoteGateway } from '../../../store/index.ts';
import type { GatewayEvent, RunningMember } from '../../../store/index.ts';
import { ServerThread } from '../server-thread.ts';
import { InProcessClient, type Port } from './port-client.ts';
import type { BackupJob } from './save-backup.ts';
import type { Survey } from './survey.ts';

/** A survey counts problems with nodes, plans and waits, for the metrics. */
export type Job = ({ readonly kind: 'backup' } & BackupJob) | { readonly kind: 'survey' };

interface Results {
  readonly backup: undefined;
  readonly survey: Survey;
}

export interface JobThreadStart {
  readonly job: Job;
  readonly connection: number;
}

interface Listener {
  deliver(events: readonly GatewayEvent[]): void;
}

const resourceLimits = { maxYoungGenerationSizeMb: 12, maxOldGenerationSizeMb: 512 };

export class JobThreads {
  readonly #member: Pick<RunningMember, 'attachGateway'>;
  readonly #stopping = new AbortController();
  /** By connection. */
  readonly #listeners = new Map<number, Listener>();
  #port: Port | undefined;
  #lastConnection = 0;

  constructor(member: Pick<RunningMember, 'attachGateway'>) {
    this.#member = member;
  }

  /** Aborted when the server stops. */
  get stopping(): AbortSignal {
    return this.#stopping.signal;
  }

  stop(): void {
    this.#stopping.abort();
  }

  /** Runs `work` in this thread. For a few small reads, which are not worth a thread. */
  read<Result>(work: (client: InProcessClient) => Promise<Result>): Promise<Result> {
    return this.#withConnection((port, connection) => {
      const client = new InProcessClient(port, connection);
      this.#listeners.set(connection, client);
      return work(client);
    });
  }

  /** Rejects if the job fails, if it takes longer than `timeoutMs`, or if the server stops. */
  run<SomeJob extends Job>(job: SomeJob, timeoutMs?: number): Promise<Results[SomeJob['kind']]> {
    return this.#withConnection(async (port, connection) => {
      const script = new URL(`../upkeep-thread${extname(import.meta.url)}`, import.meta.url);
      const workerData: JobThreadStart = { job, connection };
      const worker = new ServerThread(script, { workerData, resourceLimits });
      let threadLink: RemoteGateway | undefined;
      let timer: NodeJS.Timeout | undefined;
      const terminate = (): void => {
        threadLink?.close();
        void worker.terminate();
      };
      this.stopping.addEventListener('abort', terminate);
      try {
        return await new Promise((resolve, reject) => {
          // Forwards the thread's requests to the port. The thread's only other message is `[tag, result]`, when the job has finished.
          threadLink = new RemoteGateway(worker, port, ([, result]) =>
            resolve(result as Results[SomeJob['kind']]),
          );
          this.#listeners.set(connection, threadLink);
          worker.on('error', reject);
          worker.on('exit', (code) => reject(new Error(`its thread exited with code ${code}`)));
          if (timeoutMs !== undefined)
            timer = setTimeout(() => reject(new Error(`it took more than ${timeoutMs / 1000} s`)), timeoutMs);
        });
      } finally {
        clearTimeout(timer);
        this.stopping.removeEventListener('abort', terminate);
        terminate();
      }
    });
  }

  /** Passes each of the server's answers to the job that asked for it. */
  #deliverAnswers(events: readonly GatewayEvent[]): void {
    for (const [connection, listener] of this.#listeners) {
      const answers = events.filter((event) => event.kind === 'answer' && event.connection === connection);
      if (answers.length > 0) listener.deliver(answers);
    }
  }

  /** Gives `work` a new connection, and closes it afterwards. To receive answers, `work` adds an entry to `#listeners`. */
  async #withConnection<Result>(work: (port: Port, connection: number) => Promise<Result>): Promise<Result> {
    this.stopping.throwIfAborted();
    this.#port ??= this.#member.attachGateway({
      // Jobs are not counted as client connections.
      connections: 0,
      deliver: (events) => this.#deliverAnswers(events),
    });
    const port = this.#port;
    this.#lastConnection += 1;
    const connection = this.#lastConnection;
    try {
      return await work(port, connection);
    } finally {
      this.#listeners.delete(connection);
      if (!this.stopping.aborted) port.notify([{ kind: 'closed', connection, session: undefined }]);
    }
  }
}
