/** A server's worker threads. They exit by themselves on request, because only a thread itself can wait for its compiler (`lib/garbage`). */
import process from 'node:process';
import { MessageChannel, Worker, workerData } from 'node:worker_threads';
import type { MessagePort, WorkerOptions } from 'node:worker_threads';
import { waitForCompiler } from '../../lib/garbage/index.ts';

/** A thread that has not exited by then is blocked, and is terminated from outside. */
const exitWithinMs = 2000;

/** Its script must call `exitOnRequest`. */
export class ServerThread extends Worker {
  readonly #exitRequests: MessagePort;
  readonly #exited = new Promise<number>((resolve) => this.once('exit', resolve));

  constructor(script: URL, options: Omit<WorkerOptions, 'workerData'> & { readonly workerData: object }) {
    const { port1: own, port2: exitRequests } = new MessageChannel();
    super(script, {
      ...options,
      workerData: { ...options.workerData, exitRequests },
      transferList: [...(options.transferList ?? []), exitRequests],
    });
    this.#exitRequests = own;
  }

  override terminate(): Promise<number> {
    this.#exitRequests.postMessage('exit', []);
    const timer = setTimeout(() => void super.terminate(), exitWithinMs);
    return this.#exited.finally(() => clearTimeout(timer));
  }
}

export const exitOnRequest = (): void => {
  const { exitRequests } = workerData as { readonly exitRequests: MessagePort };
  // In a worker, `process.exit` ends only the thread. An uncaught error also emits the event.
  process.once('exit', waitForCompiler);
  exitRequests.once('message', () => process.exit());
  exitRequests.unref();
};
