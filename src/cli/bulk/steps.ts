/**
 * Writes the steps of an import or a deletion, in batches. Each write is conditional on the revision that the preview saw, so a key that
 * has changed since is left alone.
 */
import { hasErrorCode, limits } from '../../protocol/index.ts';
import type { Operation } from '../../protocol/index.ts';
import { clusterTime, type Cluster } from './cluster.ts';
import { expiryOf, settlementOf, type Entry } from './entries.ts';
import { isAction, type Outcome } from './tally.ts';

/** What is planned for one key. */
export interface Step {
  readonly key: string;
  readonly outcome: Outcome;
  /** Absent: the key did not exist. */
  readonly revision?: number;
  /** Whether the key is deleted. With an `entry`, it is created again in the same write. */
  readonly deletes?: true;
  readonly entry?: Entry;
  /** Why no export can bring the deleted key back. */
  readonly unrecoverable?: 'sealed' | 'pending';
}

export interface StepWriter {
  readonly cluster: Cluster;
  readonly signal: AbortSignal;
  readonly onOutcome: (outcome: Outcome, key: string) => void;
}

/** Small enough that other clients' writes are not held up. A larger value is written alone. */
const batchBytesMax = 256 * 1024;
const stepOverheadBytes = 256;

/** An upper bound: a UTF-16 code unit needs at most three bytes. */
const bytesOf = ({ key, entry }: Step): number =>
  stepOverheadBytes +
  key.length +
  3 * (entry?.value ?? entry?.valueBase64 ?? entry?.rejection?.message ?? '').length;

const operationCount = ({ deletes, entry }: Step): number =>
  Number(deletes === true) + Number(entry !== undefined);

const ttlOf = ({ entry }: Step, nowMs: number): number | undefined => {
  const expiresAtMs = entry && expiryOf(entry);
  return expiresAtMs === undefined ? undefined : expiresAtMs - nowMs;
};

const operationsOf = (step: Step, nowMs: number): readonly Operation[] => {
  const { key, revision, deletes, entry } = step;
  const preconditions = revision === undefined ? { ifAbsent: true } : { ifRevision: revision };
  const deletion: Operation[] = deletes === true ? [{ kind: 'delete', key, preconditions }] : [];
  if (entry === undefined) return deletion;
  return [...deletion, settlementOf(entry, deletes === true ? {} : preconditions, ttlOf(step, nowMs))];
};

/** The key whose precondition has failed the write. Undefined for any other error. */
const changedKey = (error: unknown, operations: readonly Operation[]): string | undefined =>
  hasErrorCode(error, 'PRECONDITION_FAILED') && 'operation' in error && typeof error.operation === 'number'
    ? operations[error.operation]?.key
    : undefined;

const writeBatch = async (writer: StepWriter, planned: readonly Step[]): Promise<void> => {
  const { cluster, signal, onOutcome } = writer;
  // Writes carry a TTL, not a time. This machine's clock could be wrong.
  const nowMs = planned.some(({ entry }) => entry?.expiresAt !== undefined) ? await clusterTime(cluster) : 0;
  const hasExpired = (step: Step): boolean => (ttlOf(step, nowMs) ?? Infinity) <= 0;
  for (const { key } of planned.filter(hasExpired)) onOutcome('expired', key);
  const steps = planned.filter((step) => !hasExpired(step));
  if (steps.length === 0) return;
  const operations = steps.flatMap((step) => operationsOf(step, nowMs));
  try {
    await cluster.client.batch(operations, { timeoutMs: cluster.timeoutMs, signal });
  } catch (error) {
    const changed = changedKey(error, operations);
    if (changed === undefined) throw error;
    onOutcome('changed', changed);
    // A failure names only one key. Halving keeps the retries small if many have changed.
    const others = steps.filter(({ key }) => key !== changed);
    const half = Math.ceil(others.length / 2);
    await writeBatch(writer, others.slice(0, half));
    await writeBatch(writer, others.slice(half));
    return;
  }
  for (const { outcome, key } of steps) onOutcome(outcome, key);
};

/** One batch at a time, so that nothing is written after a failure. */
export const writeSteps = async (
  writer: StepWriter,
  groups: AsyncIterable<readonly Step[]>,
): Promise<void> => {
  let batch = { steps: [] as Step[], operations: 0, bytes: 0 };
  for await (const group of groups) {
    for (const step of group) {
      if (!isAction(step.outcome)) continue;
      const isFull =
        batch.operations + operationCount(step) > limits.operationsPerWriteMax ||
        batch.bytes + bytesOf(step) > batchBytesMax;
      if (isFull) {
        await writeBatch(writer, batch.steps);
        batch = { steps: [], operations: 0, bytes: 0 };
      }
      batch.steps.push(step);
      batch.operations += operationCount(step);
      batch.bytes += bytesOf(step);
    }
  }
  await writeBatch(writer, batch.steps);
};
