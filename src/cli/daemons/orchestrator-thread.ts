/** The entry point of a server's orchestrator thread. */
import { randomBytes } from 'node:crypto';
import { parentPort, workerData } from 'node:worker_threads';
import {
  startOrchestrator,
  type OrchestratorOptions,
  type RerunSummary,
} from '../../orchestration/orchestrator/index.ts';
import { RemoteServer, toServer } from '../../store/threads/index.ts';
import { countingErrors, createLogger, limitedPerProducer } from './logger.ts';
import { threadOutput, type ThreadLog } from './log-threads.ts';
import { exitOnRequest } from './server-thread.ts';

export interface OrchestratorThreadStart extends Pick<OrchestratorOptions, 'firstConnection' | 'policies'> {
  readonly log: ThreadLog;
  /** Shared with the server: the thread increments it, so that the server notices if the thread is blocked. */
  readonly heartbeat: Int32Array;
}

export type OrchestratorMessage =
  { readonly kind: 'error' } | { readonly kind: 'reruns'; readonly summary: RerunSummary | undefined };

const heartbeatEachMs = 1000;

if (parentPort === null) throw new Error('this file runs only in a server thread');
exitOnRequest();
const { log, heartbeat, ...options } = workerData as OrchestratorThreadStart;
setInterval(() => Atomics.add(heartbeat, 0, 1), heartbeatEachMs);
/** A proxy for the server in the main thread. The orchestrator reads and writes futures through it. */
const server = new RemoteServer(parentPort);
const send = (message: OrchestratorMessage): void => server.send([toServer.custom, message]);
const logger = limitedPerProducer(createLogger(log, threadOutput(log)).child({ thread: 'orchestrator' }));
const orchestrator = startOrchestrator({
  ...options,
  port: server,
  environment: {
    monotonicMs: () => performance.now(),
    randomBytes: (count) => randomBytes(count),
    defer: (work) => {
      setImmediate(work);
    },
    setTimer: (delayMs, work) => {
      const timer = setTimeout(work, delayMs);
      return { cancel: () => clearTimeout(timer) };
    },
  },
  // The server's main thread turns these two into metrics.
  logger: countingErrors(logger, () => send({ kind: 'error' })),
  onRerunSummary: (summary) => send({ kind: 'reruns', summary }),
});
// The first callback gets the store's answers and changes. The second gets any other message, and none is expected.
server.listen(
  (events) => orchestrator.deliver(events),
  ([tag]) => {
    throw new Error(`the orchestrator got a message with the unknown tag ${String(tag)}`);
  },
);
