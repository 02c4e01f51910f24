/** A job is one duty of the orchestrator: it subscribes to some keys, and reacts to their changes with coroutines. */
import type { Change, Future } from '../../../protocol/index.ts';
import type { Policies } from '../../../protocol/scopes/index.ts';
import type { RunLimits } from '../run-limits.ts';
import type { Logger } from '../server-port.ts';
import type { Driver } from './driver.ts';
import type { StoreClient } from './store-client.ts';

export interface Job {
  readonly patterns: readonly string[];
  /** The subscription omits the initial state, because the job lists what it needs. */
  readonly onlyNew?: boolean;
  /** Like `onlyNew`, and the job may call `store.resubscribe`. */
  readonly resubscribes?: boolean;
  /** Receives whole revisions, up to `revision`. `caughtUp` is true once for each subscription: when these changes complete the initial state. */
  readonly changed: (changes: readonly Change[], caughtUp: boolean, revision: number) => void;
}

/** A restarted job gets a new driver and a new client. */
export interface JobContext {
  /** Runs the job's coroutines and timers. */
  readonly driver: Driver;
  readonly store: StoreClient;
  /** Returns the current policies. */
  readonly policies: () => Policies;
  readonly monotonicMs: () => number;
  readonly limits: RunLimits;
  readonly logger: Logger;
}

/** The key's new state. Undefined if the key was deleted. */
export const futureAfter = (change: Change): Future | undefined =>
  change.kind === 'deleted' ? undefined : change.future;
