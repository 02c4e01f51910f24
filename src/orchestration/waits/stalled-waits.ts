/**
 * Finds stuck waits: waits for keys that are not declared and never will be. Reads the graph, and changes nothing.
 *
 * A client lists its waits in a waiting record. The wait graph has a numbered node for each key, set of keys and wait. Edges lead from a
 * node's inputs to its outputs, in one of two shapes:
 *
 *   key -> wait
 *   key -> set of keys -> wait
 */
import { NamedKey } from './graph-subjects.ts';
import type { WaitFacts } from './wait-facts.ts';

export interface StalledWait {
  /** The key of the waiting record. */
  readonly record: string;
  readonly revision: number;
  /** The index of the wait in its record. */
  readonly wait: number;
  /** The key that will never be declared. */
  readonly key: string;
}

/** Whether no client remains that could declare the key for this waiting record. Only called for absent keys. */
export type WillNeverBeDeclared = (key: string, record: string) => boolean;

export function* stalledWaits(
  facts: WaitFacts,
  willNeverBeDeclared: WillNeverBeDeclared,
): Generator<StalledWait> {
  for (const key of facts.keys.values()) {
    if (!isAbsent(key)) continue;
    for (const waitOrSet of facts.graph.outputsOf(key.node)) {
      const record = facts.recordOf(waitOrSet);
      if (!willNeverBeDeclared(key.name, record.key)) continue;
      const waitNode = waitNodeOf(facts, waitOrSet);
      const neverArrives = (candidate: NamedKey): boolean =>
        isAbsent(candidate) && willNeverBeDeclared(candidate.name, record.key);
      // A wait with alternatives may not need this key.
      if (canBeMet(facts, waitNode, neverArrives)) continue;
      yield {
        record: record.key,
        revision: record.revision,
        wait: record.waitNodes.indexOf(waitNode),
        key: key.name,
      };
    }
  }
}

const waitNodeOf = (facts: WaitFacts, waitOrSet: number): number => {
  const isWait = facts.recordOf(waitOrSet).waitNodes.includes(waitOrSet);
  if (isWait) return waitOrSet;
  // A set has exactly one output: its wait.
  return facts.graph.outputsOf(waitOrSet)[0] ?? 0;
};

/** Revision 0 means that the key has not been read yet, so it may exist. */
const isAbsent = ({ state, revision }: NamedKey): boolean => state === 'absent' && revision > 0;

/** A key can be met unless it never arrives. A set or a wait can be met if enough of its inputs can. */
const canBeMet = (facts: WaitFacts, node: number, neverArrives: (key: NamedKey) => boolean): boolean => {
  const subject = facts.subjects[node];
  if (subject instanceof NamedKey) return !neverArrives(subject);
  let stillNeeded = facts.graph.needed[node] ?? 0;
  for (const input of facts.graph.inputsOf(node)) if (canBeMet(facts, input, neverArrives)) stillNeeded -= 1;
  return stillNeeded <= 0;
};
