/** Every wait in the cluster, grouped by the missing key, with the most urgent cause first. */
import type { Future, OpenAwait, SilentServer } from '../../../protocol/index.ts';
import { parsePattern } from '../../../protocol/scopes/index.ts';
import { missingKeys, principalDisplayName, waitersFor } from '../../waits/index.ts';
import type { KnownNodes, MissingKey } from '../../waits/index.ts';
import { clusterTime } from '../context.ts';
import type { OperationContext, StoreReader } from '../context.ts';
import { readProducerActivity, possibleProducers } from '../nodes/node-states.ts';
import { selectAmongAll } from '../nodes/selection.ts';
import { listAll } from '../reads.ts';
import { allWaits, keysOfAwait, readDiagnosisContext, waitingRecords } from './wait-facts.ts';
import type { DatedRecord } from './wait-facts.ts';

interface ReportInput {
  readonly pattern: string;
  readonly awaits: readonly OpenAwait[];
  readonly records: readonly DatedRecord[];
  /** The possible producers. */
  readonly nodes: KnownNodes;
  readonly timeoutMs: number;
}

/** Diagnoses the waits that match the pattern: the open awaits that servers report, and the waiting records that clients publish. */
export const diagnoseWaits = async (
  client: StoreReader,
  input: ReportInput,
): Promise<readonly MissingKey[]> => {
  const { awaits, records, nodes, timeoutMs } = input;
  const parsed = parsePattern(input.pattern);
  if (!parsed.ok) return [];
  const timeByRecordKey = new Map(records.map(({ key, changedAtMs }) => [key, changedAtMs]));
  const writtenAtMs = (recordKey: string): number | undefined => timeByRecordKey.get(recordKey);
  // An await that has no waiting record gets a synthetic one, so that it is part of the wait graph.
  const { waiters, syntheticRecords: awaitRecords } = waitersFor(parsed.pattern, {
    awaits,
    records,
    writtenAtMs,
  });
  // A wait names either alternative sets of keys, which are read here, or a pattern, which is listed below.
  const keys = waiters.flatMap(({ wait }) => (wait.kind === 'sets' ? wait.sets.flat() : []));
  // `context` has the wait graph and the keys' states. `reader` says which keys this client may see.
  const { context, reader } = await readDiagnosisContext(client, keys, records, {
    timeoutMs,
    nodes,
    syntheticRecords: awaitRecords,
  });
  const futuresByPattern = new Map<string, readonly Future[]>();
  for (const { wait } of waiters) {
    if (wait.kind === 'pattern' && !futuresByPattern.has(wait.pattern))
      futuresByPattern.set(wait.pattern, await listAll(client, wait.pattern, { timeoutMs }));
  }
  const futuresOf = (pattern: string): readonly Future[] => futuresByPattern.get(pattern) ?? [];
  return missingKeys({ waiters, context, reader, futuresOf });
};

/** Only what these nodes wait for. */
const missingFor = (nodes: readonly string[], report: readonly MissingKey[]): readonly MissingKey[] => {
  const names = new Set(nodes);
  return report
    .map((missing) => ({
      ...missing,
      waiters: missing.waiters.filter(({ principal }) => names.has(principalDisplayName(principal))),
    }))
    .filter(({ waiters }) => waiters.length > 0);
};

/** A wait is stalled if nothing is working on its value. Returns the cause for each stalled waiting record, by the record's key. */
export const stalledRecords = async (
  client: StoreReader,
  records: readonly DatedRecord[],
  nodes: KnownNodes,
  timeoutMs: number,
): Promise<ReadonlyMap<string, MissingKey>> => {
  const causeByRecord = new Map<string, MissingKey>();
  if (records.length === 0) return causeByRecord;
  const report = await diagnoseWaits(client, { pattern: '**', awaits: [], records, nodes, timeoutMs });
  for (const missing of report) {
    if (!missing.isStalled) continue;
    // A waiter for a stalled key is not stalled itself if it has an alternative.
    const stalledWaiters = missing.waiters.filter(({ isStalled }) => isStalled);
    // The report is sorted by urgency, so each record keeps its first cause.
    for (const { record } of stalledWaiters)
      if (!causeByRecord.has(record)) causeByRecord.set(record, missing);
  }
  return causeByRecord;
};

export interface WaitsRequest {
  readonly pattern: string;
  /** Selectors. Absent: the waits of everyone. */
  readonly nodes?: readonly string[] | undefined;
  /** Lists only the waits that a deadlock blocks. */
  readonly onlyStuck?: boolean;
}

export interface WaitList {
  readonly missing: readonly MissingKey[];
  /** Servers that did not answer. The waits of their agents are not in the list. */
  readonly unresponsiveServers: readonly SilentServer[];
  readonly nowMs: number;
}

export const listWaits = async (
  context: OperationContext,
  { pattern, nodes: selectors, onlyStuck = false }: WaitsRequest,
): Promise<WaitList> => {
  const { client, timeoutMs } = context;
  const selectedNodes = selectors && (await selectAmongAll(context, selectors));
  const { awaits, silent } = await allWaits(client, pattern, timeoutMs);
  const nowMs = await clusterTime(context);
  const records = await waitingRecords(client, timeoutMs);
  const producerNames = possibleProducers(awaits.flatMap(keysOfAwait), records);
  const producers = await readProducerActivity(client, producerNames, { timeoutMs, nowMs, records });
  let missing = await diagnoseWaits(client, { pattern, awaits, records, nodes: producers, timeoutMs });
  if (onlyStuck) missing = missing.filter(({ isStuck }) => isStuck);
  if (selectedNodes !== undefined) missing = missingFor(selectedNodes, missing);
  return { missing, unresponsiveServers: silent, nowMs };
};
