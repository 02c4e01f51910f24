/** The only place that decides whether anything is working on a missing value. */
import type { NodeState } from './node-state.ts';

/** A run has an `agent` step for a producer, but cannot reach it, because an earlier step awaits that producer's value. */
export interface PlanHold {
  readonly plan: string;
  readonly run: string;
  readonly step: string;
  readonly blockedStep: string;
}

/** The status of the nodes that could produce a value. */
export interface KnownNodes {
  /** Undefined for an unknown node. */
  readonly stateOf: (node: string) => NodeState | undefined;
  /** The name of a running plan that still has work for the node, and does not hold it. */
  readonly planFor?: (node: string) => string | undefined;
  readonly holdOf?: (node: string) => PlanHold | undefined;
  /** The cluster's time. */
  readonly nowMs: number;
}

export type Worker =
  /** A Puppet run is in progress on the node. */
  | { readonly kind: 'run' }
  | { readonly kind: 'plan'; readonly plan: string }
  /** The value was declared recently, but not by a known run. A script is assumed to be working on it, since scripts report no progress. */
  | { readonly kind: 'program' };

/** Whether anything is working on a value. */
export interface Activity {
  /** Absent if nothing is, in which case the value will not arrive without intervention. */
  readonly worker?: Worker;
  /** If there is no worker, when the last one stopped. 0 if none is known. */
  readonly idleSinceMs: number;
}

/** A program that has left a declared value pending for this long is presumed to have failed. */
const programTimeoutMs = 10 * 60 * 1000;

const busyWith = (worker: Worker): Activity => ({ worker, idleSinceMs: 0 });

/**
 * Finds what is working on a value of this node. For a pending value, pass when it was declared, and when the relay lost the session
 * that declared it, if it did.
 */
export const activityOn = (
  node: string,
  { stateOf, planFor, nowMs }: KnownNodes,
  declaredAtMs?: number,
  sessionLostAtMs = 0,
): Activity => {
  const state = stateOf(node);
  const runs = state?.runs ?? [];
  const offlineSinceMs = state?.connection.kind === 'away' ? state.connection.sinceMs : undefined;
  if (offlineSinceMs === undefined) {
    const [latestRun] = runs;
    if (latestRun?.isRunning === true) return busyWith({ kind: 'run' });
    const plan = planFor?.(node);
    if (plan !== undefined) return busyWith({ kind: 'plan', plan });
  }
  const runEndTimes = runs.filter(({ isRunning }) => !isRunning).map(({ changedAtMs }) => changedAtMs);
  if (declaredAtMs === undefined) return { idleSinceMs: Math.max(0, ...runEndTimes) };

  // The value is abandoned by the first of these events that follows its declaration.
  const eventTimes = [...runEndTimes, sessionLostAtMs, offlineSinceMs ?? 0];
  const timesAfterDeclaration = eventTimes.filter((atMs) => atMs > declaredAtMs);
  if (timesAfterDeclaration.length > 0) return { idleSinceMs: Math.min(...timesAfterDeclaration) };

  const isRecentlyDeclared = nowMs - declaredAtMs <= programTimeoutMs;
  return isRecentlyDeclared ? busyWith({ kind: 'program' }) : { idleSinceMs: declaredAtMs };
};
