/**
 * The main thread's side of one gateway thread. To the server it looks like any other gateway.
 *
 * Besides the agents' requests and their answers, the link carries three kinds of messages, each as an array that starts with a tag:
 * - Calls of the gateway's methods, and their replies.
 * - Ticks, which check that the thread is alive. It answers each with a report.
 * - Limits per principal, which span all threads. A thread asks before it admits a connection, with a ticket number for the answer.
 */
import { errorMessage } from '../../../lib/values/index.ts';
import type { Gateway as DeliveryGateway, GatewayEvent, GatewayPort } from '../../server/index.ts';
import { RemoteGateway, toGateway, toServer } from '../../threads/index.ts';
import type { Item, ThreadPort } from '../../threads/index.ts';
import type { GatewayLogger } from '../settings.ts';
import { errorFromData } from './calls.ts';
import type { CallName, Calls, ErrorData } from './calls.ts';
import type { ThreadReport } from './thread.ts';

/** The part of a worker of node:worker_threads that is used here. */
export interface GatewayWorker extends ThreadPort {
  on(event: 'message', listener: Parameters<ThreadPort['on']>[1]): unknown;
  on(event: 'error', listener: (error: unknown) => void): unknown;
  on(event: 'exit', listener: (code: number) => void): unknown;
  unref(): void;
  terminate(): Promise<unknown>;
}

export interface ThreadLinkOwner {
  readonly logger: GatewayLogger;
  /** The thread asks whether a principal may have one more connection. To be answered with `admit` or `refuse`. */
  admissionRequested(threadIndex: number, ticket: number, principal: string, max: number): void;
  /** The principal's limit is now one connection, so its older ones must close. Its connection in this thread is `ageMs` old. */
  keepOnlyNewest(threadIndex: number, principal: string, ageMs: number): void;
  connectionEnded(threadIndex: number, principal: string): void;
  reported(threadIndex: number, report: ThreadReport): void;
  failed(error: Error): void;
}

/** An unresponsive thread is logged after this time. */
const silentSecondsToWarn = 5;
/** After this time it counts as dead. */
const silentSecondsMax = 60;

export class ThreadLink implements DeliveryGateway {
  readonly threadIndex: number;
  readonly #owner: ThreadLinkOwner;
  readonly #gateway: RemoteGateway;
  readonly #worker: GatewayWorker;
  readonly #pendingCalls = new Map<
    number,
    { readonly resolve: (result: never) => void; readonly reject: (error: Error) => void }
  >();
  #lastCallId = 0;
  #connections = 0;
  /** A tick message was sent, and the thread's report has not arrived yet. */
  #isAwaitingReport = false;
  /** Counted by `tick` instead of a clock, so that suspending the whole process does not make its threads look dead. */
  #silentSeconds = 0;
  #ended = false;

  constructor(threadIndex: number, worker: GatewayWorker, port: GatewayPort, owner: ThreadLinkOwner) {
    this.threadIndex = threadIndex;
    this.#owner = owner;
    this.#worker = worker;
    this.#gateway = new RemoteGateway(
      worker,
      {
        submit: (requests) => {
          this.#markAlive();
          port.submit(requests);
        },
        notify: (notices) => {
          this.#markAlive();
          port.notify(notices);
        },
      },
      (item) => {
        this.#markAlive();
        this.#receive(item);
      },
    );
    worker.on('error', (error) => this.#died(error));
    worker.on('exit', (code) => this.#died(new Error(`it exited with code ${code}`)));
  }

  /** As of the last report. */
  get connections(): number {
    return this.#connections;
  }

  /** For how long the thread has sent nothing, although it owes a report. */
  get silentSeconds(): number {
    return this.#silentSeconds;
  }

  deliver(events: readonly GatewayEvent[]): void {
    this.#gateway.deliver(events);
  }

  /** To be called once a second. */
  tick(): void {
    if (this.#ended) return;
    if (!this.#isAwaitingReport) {
      this.#isAwaitingReport = true;
      this.#gateway.send([toGateway.tick]);
      return;
    }
    this.#silentSeconds += 1;
    if (this.#silentSeconds === silentSecondsToWarn) {
      const fields = { thread: this.threadIndex, agents: this.#connections, seconds: silentSecondsToWarn };
      this.#owner.logger.error(fields, 'a gateway thread is unresponsive: its agents are not being served');
    } else if (this.#silentSeconds >= silentSecondsMax) {
      this.#died(new Error(`it has been unresponsive for ${silentSecondsMax} s`));
    }
  }

  /** Resolves with the result of the call, or rejects with its error. */
  call<Name extends CallName>(name: Name, argument: Calls[Name]['argument']): Promise<Calls[Name]['result']> {
    if (this.#ended) return Promise.reject(new Error(`gateway thread ${this.threadIndex} has exited`));
    this.#lastCallId += 1;
    const callId = this.#lastCallId;
    this.#gateway.send([toGateway.call, callId, name, argument]);
    return new Promise((resolve, reject) => {
      this.#pendingCalls.set(callId, { resolve, reject });
    });
  }

  /** Admits the connection. `memoryCounter` is the index at which all threads count the principal's memory use in a shared array. */
  admit(ticket: number, memoryCounter: number): void {
    this.#gateway.send([toGateway.admission, ticket, true, memoryCounter]);
  }

  refuse(ticket: number): void {
    this.#gateway.send([toGateway.admission, ticket, false]);
  }

  /** Sends the fraction of the principal's rate limit that this thread may use. */
  sendRateShare(principal: string, share: number): void {
    this.#gateway.send([toGateway.share, principal, share]);
  }

  /** Tells the thread to close the principal's connection, unless it is newer than its replacement, which is `newerAgeMs` old. */
  tellReplaced(principal: string, newerAgeMs: number): void {
    this.#gateway.send([toGateway.replaced, principal, newerAgeMs]);
  }

  /**
   * Ends the thread after its gateway was closed. With `keepRunning`, the thread instead lives until the process exits.
   *
   * Terminating a thread closes the file descriptor of its listening socket, which all threads share. Pass `keepRunning` if another thread
   * has closed that descriptor, and the system has reused its number for an unrelated file.
   */
  async end(keepRunning: boolean): Promise<void> {
    if (this.#ended) return;
    this.#ended = true;
    this.#connections = 0;
    this.#gateway.close();
    if (keepRunning) this.#worker.unref();
    else await this.#worker.terminate();
  }

  /** Any message shows that the thread is alive. */
  #markAlive(): void {
    if (this.#silentSeconds >= silentSecondsToWarn)
      this.#owner.logger.info({ thread: this.threadIndex }, 'a gateway thread is responding again');
    this.#silentSeconds = 0;
  }

  #receive(item: Item): void {
    switch (item[0]) {
      case toServer.enter: {
        const [, ticket, principal, max] = item as readonly [number, number, string, number];
        this.#owner.admissionRequested(this.threadIndex, ticket, principal, max);
        return;
      }
      case toServer.sole: {
        const [, principal, ageMs] = item;
        this.#owner.keepOnlyNewest(this.threadIndex, String(principal), Number(ageMs));
        return;
      }
      case toServer.leave: {
        const [, principal] = item;
        this.#owner.connectionEnded(this.threadIndex, String(principal));
        return;
      }
      case toServer.reply: {
        const [, callId, succeeded, result] = item;
        this.#replied(Number(callId), succeeded === true, result);
        return;
      }
      case toServer.report: {
        const report = item[1] as ThreadReport;
        this.#isAwaitingReport = false;
        this.#connections = report.connections;
        this.#owner.reported(this.threadIndex, report);
        return;
      }
      default:
        throw new Error(`a server got a message with the unknown tag ${String(item[0])}`);
    }
  }

  #replied(callId: number, ok: boolean, result: unknown): void {
    const call = this.#pendingCalls.get(callId);
    if (call === undefined)
      throw new Error(`a gateway thread has answered call ${callId}, which was never made`);
    this.#pendingCalls.delete(callId);
    if (ok) call.resolve(result as never);
    else call.reject(errorFromData(result as ErrorData));
  }

  /** A dead thread's agents would wait forever, so the server must stop. */
  #died(cause: unknown): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#gateway.close();
    const why = errorMessage(cause);
    const error = new Error(`gateway thread ${this.threadIndex} has failed: ${why}`, { cause });
    for (const { reject } of this.#pendingCalls.values()) reject(error);
    this.#pendingCalls.clear();
    this.#owner.failed(error);
  }
}
