/** The options and results of a round. Plain data, because they go between processes. */

/**
 * The operations that can be measured: new futures, linearizable and stale reads of one key, and changes of one key that all
 * connections follow. For these each delivery counts as an operation.
 */
export const works = ['settle', 'get', 'get-stale', 'fan-out'] as const;
export type Work = (typeof works)[number];

export interface RoundOptions {
  /** A folder with `dist/`, `package.json` and `node_modules`. */
  readonly build: string;
  readonly connections: number;
  readonly work: Work;
  /** Requests in flight, or subscriptions, on each connection. */
  readonly outstanding: number;
  /** Operations before the measured ones. */
  readonly warm: number;
  readonly operations: number;
  /** The file for a processor profile; undefined for none. */
  readonly profile?: string;
  /** The file for an allocation profile, which includes objects that are already collected; undefined for none. */
  readonly heap?: string;
}

export interface Round {
  /** Processor time per operation of all threads: three servers, the clients and the loop that makes the load. */
  readonly processorUs: number;
  /** The part of it in the kernel. */
  readonly kernelUs: number;
  readonly perSecond: number;
  readonly p50Ms: number;
}
