/**
 * Finds the plan runs in the queues of turns, and cleans up what deleted or finished runs have left there.
 *
 * A turn is a named, cluster-wide semaphore for nodes. Its queue has one entry for each node. A plan step can request the turn for a node,
 * and so can a program on the node itself.
 */
import type { Operation } from '../../../protocol/index.ts';
import { deleteIfUnchanged, abandonPlanGrant } from '../../../protocol/waiting/index.ts';
import type { TurnParticipant, TurnQueues } from '../../waits/index.ts';
import type { RunIndex } from './run-index.ts';

/** The id of the run that holds the node's turn (`plan`) or has requested it. Undefined if no run is involved. */
const runOf = ({ plan, planRequest }: TurnParticipant): string | undefined => (plan ?? planRequest)?.run;

/** The future `atWork` is pending while a program on the node uses or awaits the turn. */
const isUsedByLocalProgram = ({ atWork }: TurnParticipant): boolean => atWork?.state === 'pending';

/** The ids of the runs that hold the turn or have requested it. */
export const runsInQueue = (turns: TurnQueues, turn: string): readonly string[] =>
  turns.get(turn).flatMap((entry) => runOf(entry) ?? []);

export const runsInAnyQueue = (turns: TurnQueues): readonly string[] =>
  [...turns.names].flatMap((turn) => runsInQueue(turns, turn));

/** A run normally cleans up its own queue entries and requests. Returns the operations that clean up those for which it no longer can. */
export const orphanedTurnCleanup = (turns: TurnQueues, index: RunIndex): readonly Operation[] => {
  const isDeleted = (run: string): boolean => index.get(run)?.records.run === undefined;
  const isFinished = (run: string): boolean => index.get(run)?.hasFinished === true;
  const operations: Operation[] = [];
  for (const turn of turns.names) {
    for (const entry of turns.get(turn)) {
      const run = runOf(entry);
      if (run === undefined || isUsedByLocalProgram(entry)) continue;
      // A waiting node leaves the queue. A node that holds the turn keeps it, but no longer for the run.
      if (isDeleted(run)) operations.push(abandonPlanGrant(entry.futures));
    }
    // A step's request is a separate future. It outlives the queue entry if a local program releases the turn before the run finishes.
    for (const { request, future, isNodeInQueue } of turns.planRequests(turn)) {
      if (request.run === undefined) continue;
      const hasOutlivedEntry = !isNodeInQueue && isFinished(request.run);
      if (isDeleted(request.run) || hasOutlivedEntry) operations.push(deleteIfUnchanged(future));
    }
  }
  return operations;
};
