/** The entry point of a server's gateway threads. */
import { parentPort, workerData } from 'node:worker_threads';
import { runGatewayThread } from '../../store/gateway/index.ts';
import type { GatewayThreadData } from '../../store/gateway/index.ts';
import { createLogger } from './logger.ts';
import { threadOutput, type ThreadLog } from './log-threads.ts';
import { useSmallBufferPool } from './server-memory.ts';
import { exitOnRequest } from './server-thread.ts';

/** The thread's `workerData`. */
export interface GatewayWorkerData {
  readonly gateway: GatewayThreadData;
  readonly log: ThreadLog;
}

if (parentPort === null) throw new Error('this file runs only in a server thread');
exitOnRequest();
useSmallBufferPool();
const { gateway, log } = workerData as GatewayWorkerData;
// Each thread has its own connection numbers, so log lines include the thread's index.
runGatewayThread(parentPort, gateway, createLogger(log, threadOutput(log)).child({ thread: gateway.index }));
