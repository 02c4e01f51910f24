/** What simulated nodes really did. The checks of plans judge this, and not what the store says about it. */
import type { Outcome } from '../../../src/orchestration/plans/model/index.ts';

/** One execution of a program on a node. */
export interface Work {
  readonly node: string;
  /** The keys of its orders. Equal orders are carried out together. */
  readonly orders: readonly string[];
  readonly startedAtMs: number;
  /** It only says what it would change. */
  readonly isNoop: boolean;
  /** It lasts until the machine is back. */
  readonly isReboot: boolean;
  /** Undefined while it is running. */
  outcome?: Outcome;
  /** The relay's state directory was replaced meanwhile, so the relay may know nothing of it. */
  isOrphan?: true;
  printed: string;
}

export interface WorkObserver {
  started(work: Work): void;
  finished(work: Work): void;
}

/** This command runs until it is stopped, like a run of Puppet that waits for a value. */
export const endlessCommand = 'wait-for-ever';
/** This command never fails. */
export const safeCommand = 'true';
