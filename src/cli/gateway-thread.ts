/** The entry point of a server's gateway threads. */
import { createSecureContext } from 'node:tls';
import { parentPort } from 'node:worker_threads';
import { runGatewayThread } from '../store/gateway/index.ts';
import type { GatewayThreadData } from '../store/gateway/index.ts';
import { createLogger } from './logger.ts';
import type { LogOptions } from './logger.ts';

/** The first message to the thread. */
export interface ThreadStart {
  readonly gateway: GatewayThreadData;
  readonly log: LogOptions;
}

if (parentPort === null) throw new Error('this file runs only in a thread of a server');
const port = parentPort;
// Node.js 20 reads all public authorities for the first use of TLS in a process. This thread has time for that, the main one has not.
createSecureContext();
port.once('message', ({ gateway, log }: ThreadStart) => {
  // Each thread has its own connection numbers, so log lines name the thread, too.
  runGatewayThread(port, gateway, createLogger(log).child({ thread: gateway.place }));
});
