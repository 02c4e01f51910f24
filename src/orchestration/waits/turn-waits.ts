/**
 * Expresses a queued node's wait for a turn as a waiting record, so that deadlocks through turns are found like all others.
 *
 * A turn is a cluster-wide semaphore. Each node in its queue has two futures: `granted` is resolved when the node gets the turn, and
 * `at_work` is pending while a program on the node uses or awaits the turn.
 *
 * For example, at most two nodes may hold a turn, and the queue is A, B, C. Then C's record says: "C's `granted` key is resolved only
 * after one of the `at_work` keys of A and B".
 */
import { turnAtWorkKey } from '../../protocol/keys/index.ts';
import type { StoredRecord } from './graph-subjects.ts';
import { hasTurn, holdersAndWaiters, type TurnParticipant } from './turns.ts';

/** Each record lists all nodes ahead, so only the first waiters of a long queue get one. They block the rest anyway. */
const recordsMax = 32;

/** The record of a node that gets the turn after `releasesNeeded` of the nodes ahead have released it. */
const waitingRecordOf = (
  { turn, node, granted }: TurnParticipant,
  nodesAhead: readonly string[],
  releasesNeeded: number,
): StoredRecord => {
  // A wait of the kind 'sets' ends when `atLeast` of its sets of keys are complete. Here each set is one node's key.
  const sets = nodesAhead.map((nodeAhead) => [turnAtWorkKey(nodeAhead, turn)]);
  return {
    key: granted.key,
    // A deadlock is broken by failing its newest record. That must be a program's record, so this synthetic one counts as the oldest.
    revision: 0,
    principal: granted.producer,
    record: {
      waits: [{ kind: 'sets', sets, atLeast: releasesNeeded, what: `turn ${turn} on ${node}` }],
      // The grant is published only after `waits[0]` has ended.
      owes: [{ key: granted.key, after: [0] }],
    },
  };
};

/** Builds a record for each waiting node that is blocked by the running programs ahead of it in the queue. */
export const turnWaits = (queue: readonly TurnParticipant[]): readonly StoredRecord[] => {
  const records: StoredRecord[] = [];
  // Nodes without a running program are omitted, because it is unknown what they wait for.
  const runningNodesAhead: string[] = [];
  // Each request limits how many nodes may hold the turn at once. The strictest limit so far applies.
  let holdersMax = Infinity;
  for (const participant of holdersAndWaiters(queue)) {
    if (records.length === recordsMax) break;
    holdersMax = Math.min(holdersMax, participant.request.atMost);
    const otherHoldersMax = holdersMax - 1;
    const releasesNeeded = runningNodesAhead.length - otherHoldersMax;
    if (!hasTurn(participant) && releasesNeeded > 0)
      records.push(waitingRecordOf(participant, runningNodesAhead, releasesNeeded));
    if (participant.atWork?.state === 'pending') runningNodesAhead.push(participant.node);
  }
  return records;
};
