/**
 * Explains why keys have no value, for the errors of get and await.
 *
 * A key's producer may itself be waiting for other keys, which it then lists in a future called a waiting record. A diagnosis follows
 * this chain of waiting producers (`delays`) to the root cause.
 */
import { nodeOfKey, waitingRecordKey } from '../../../protocol/keys/index.ts';
import { principalDisplayName, diagnoseKey, diagnosisText, urgencyOf } from '../../waits/index.ts';
import type { StoredRecord } from '../../waits/index.ts';
import type { StoreClient } from '../context.ts';
import { readProducerActivity } from '../nodes/node-states.ts';
import { readFutureStates } from '../reads.ts';
import { keysOfRecord, readDiagnosisContext, waitingRecords } from './wait-facts.ts';

/** An explanation must not delay its error much. */
const timeoutMs = 3_000;
const keysExplainedMax = 100;

/**
 * Explains in one sentence why a key has no value, choosing the key with the most urgent cause. Returns undefined if nothing is known.
 * Never throws, since that would hide the error being explained.
 */
export const explainMissingValue = async (
  client: StoreClient,
  keys: readonly string[],
  nowMs: number,
): Promise<string | undefined> => {
  try {
    const explainedKeys = keys.slice(0, keysExplainedMax);
    const { records, producerNames } = await readProducerChain(client, explainedKeys);
    const nodes = await readProducerActivity(client, producerNames, { timeoutMs, nowMs, records });
    const { context, reader } = await readDiagnosisContext(client, explainedKeys, records, {
      timeoutMs,
      nodes,
    });
    // `reader` has the caller's permissions, so that the text reveals no hidden key.
    const visibleKeys = explainedKeys.filter((key) => reader.canSeeKey(key));
    const diagnoses = visibleKeys.map((key) => diagnoseKey(key, context));
    const problems = diagnoses.filter(({ rootCause, delays }) => {
      const hasValue = rootCause.kind === 'resolved' && delays.length === 0;
      return !hasValue;
    });
    // A lower number is more urgent.
    const [mostUrgent] = problems.sort((a, b) => urgencyOf(a) - urgencyOf(b));
    return mostUrgent === undefined ? undefined : diagnosisText(mostUrgent, reader);
  } catch {
    return undefined;
  }
};

/** The chain of producers is followed no further once this many are known. */
const producersMax = 10;

/** Follows the chain of producers from the keys, and returns only those nodes and their waiting records, not the whole cluster's. */
const readProducerChain = async (
  client: StoreClient,
  keys: readonly string[],
): Promise<{ readonly records: readonly StoredRecord[]; readonly producerNames: readonly string[] }> => {
  const producerNames = new Set<string>();
  const records: StoredRecord[] = [];
  let nextKeys = keys;
  while (nextKeys.length > 0 && producerNames.size < producersMax) {
    const futures = await readFutureStates(client, nextKeys, timeoutMs);
    const producersToFollow = new Set<string>();
    for (const [key, future] of futures) {
      // An undeclared key has no producer yet, so assume the node that the key names.
      const name = future === undefined ? nodeOfKey(key) : principalDisplayName(future.producer);
      if (name === undefined) continue;
      // Only the producer of a pending future can be delaying it with waits of its own.
      if (future?.state === 'pending' && !producerNames.has(name)) producersToFollow.add(name);
      producerNames.add(name);
    }
    const patterns = [...producersToFollow].map((name) => waitingRecordKey(name, '*'));
    const producerRecords = await waitingRecords(client, timeoutMs, patterns);
    records.push(...producerRecords);
    nextKeys = producerRecords.flatMap(keysOfRecord);
  }
  return { records, producerNames: [...producerNames] };
};
