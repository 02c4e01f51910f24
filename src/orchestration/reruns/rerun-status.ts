/** A node's status, as the rules return it. */
import type { Cause } from './causes.ts';
import { statusOfCode, type CodedStatus } from './codes.ts';

/** The rerun that a node needs. */
export interface NeededRerun {
  /** The changes that call for it, without loops and those that are left to regular runs. */
  readonly causes: readonly Cause[];
  readonly reason: string;
  /** A hash of the changes, which shows whether a rerun was already tried for exactly these. */
  readonly fingerprint: number;
  /** When the node was first found outdated. */
  readonly sinceMs: number;
}

export interface RerunStatus extends CodedStatus {
  readonly detail: string;
  readonly need?: NeededRerun;
  /** The first few other nodes whose failed Puppet runs hold this one. */
  readonly failedNodes?: readonly string[];
  /** The time of the oldest change that the node is known to lack. */
  readonly outdatedSinceMs?: number;
  /** The status can change at this time, even if the store does not. */
  readonly untilMs?: number;
  /** The questions whose stored answers are too old to decide by, so that PuppetDB must be asked again. */
  readonly requests?: readonly { readonly id: string; readonly afterMs: number }[];
}

export const status = (code: RerunStatus['code'], detail: string, untilMs?: number): RerunStatus => ({
  status: statusOfCode[code],
  code,
  detail,
  ...(untilMs !== undefined && { untilMs }),
});
