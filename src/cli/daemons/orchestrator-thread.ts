/** The entry point of a server's orchestrator thread. */
import { randomBytes } from 'node:crypto';
import { parentPort, workerData } from 'node:worker_threads';
import { startOrchestrator, type OrchestratorOptions } from '../../orchestration/orchestrator/index.ts';
import { RemoteServer, toServer } from '../../store/threads/index.ts';
import { countingErrors, createLogger } from './logger.ts';
import type { LogOptions } from './logger.ts';

export interface OrchestratorThreadStart extends Pick<OrchestratorOptions, 'firstConnection' | 'policies'> {
  readonly log: LogOptions;
  /** Shared with the server: the thread counts here, so that the server sees whether it still takes up new work. */
  readonly pulse: Int32Array;
}

const pulseEachMs = 1000;

if (parentPort === null) throw new Error('this file runs only in a server thread');
const { log, pulse, ...options } = workerData as OrchestratorThreadStart;
setInterval(() => Atomics.add(pulse, 0, 1), pulseEachMs);
const server = new RemoteServer(parentPort);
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
  // The server counts the errors.
  logger: countingErrors(createLogger(log).child({ thread: 'orchestrator' }), () =>
    server.send([toServer.own]),
  ),
});
server.listen(
  (events) => orchestrator.deliver(events),
  ([tag]) => {
    throw new Error(`the orchestrator got a message with the unknown tag ${String(tag)}`);
  },
);
