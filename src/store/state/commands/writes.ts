/** Applies all operations of one write, or none. Each operation sees the effects of those before it. */
import type { Change, Failure, Operation, OperationResult } from '../../../protocol/index.ts';
import type { FutureTable } from '../records/futures.ts';
import type { KeyRecord, KeyState } from '../records/key-record.ts';
import type { Answer } from '../records/remembered-answers.ts';
import { sizeOfFuture, type QuotaCheck } from '../records/usage.ts';
import type { SizeCheck } from './size-check.ts';
import { visibleAt, applyOperation, type WriteContext, type Outcome } from './transitions.ts';

/** Without a check, the write has no such limit. */
interface CheckedContext extends WriteContext {
  readonly quota?: QuotaCheck | undefined;
  readonly size?: SizeCheck | undefined;
}

/** A key that a batch has touched. Its new state is committed to the table only when all operations have succeeded. */
interface StagedKey {
  /** The key's entry in the table, if it has one. */
  readonly record: KeyRecord | undefined;
  /** The key's state after the operations so far. */
  state: KeyState;
  changed: boolean;
}

interface StagedBatch {
  readonly kind: 'staged';
  readonly stagedKeys: ReadonlyMap<string, StagedKey>;
  readonly results: readonly OperationResult[];
}

type Refusal = Extract<Answer, { readonly kind: 'failed' }>;

/**
 * Appends the changes to `changes`. The answer has their revision, or `lastRevision` if nothing changed.
 *
 * A new key's generations start above `generationFloor`, because a deleted key of that name, of which no trace is left, may have used
 * the lower ones.
 */
export const write = (
  table: FutureTable,
  generationFloor: number,
  operations: readonly Operation[],
  context: CheckedContext,
  lastRevision: number,
  changes: Change[],
): Answer => {
  const operation = operations[0];
  if (operation === undefined || operations.length > 1 || context.size !== undefined)
    return writeBatch(table, generationFloor, operations, context, lastRevision, changes);

  // A fast path for a single operation, which needs no staging.
  const record = table.find(operation.key);
  const before = record ?? absentKeyState(generationFloor);
  const outcome = applyOperation(before, operation, context);
  if (outcome.kind === 'failed') return refused(outcome.failure, 0);
  // Compute the result now, because `before` may be the record itself, which `commit` changes.
  const results = [resultOf(before, outcome, context)];
  if (outcome.kind === 'unchanged') return { kind: 'written', result: { revision: lastRevision, results } };
  const after = outcome.slot;
  const quotaFailure = context.quota?.admit(operation, before, after);
  if (quotaFailure) return refused(quotaFailure, 0);
  commit(table, operation.key, record, after, context, changes);
  return { kind: 'written', result: { revision: context.revision, results } };
};

const writeBatch = (
  table: FutureTable,
  generationFloor: number,
  operations: readonly Operation[],
  context: CheckedContext,
  lastRevision: number,
  changes: Change[],
): Answer => {
  const batch = stageBatch(table, generationFloor, operations, context);
  if (batch.kind === 'failed') return batch;
  let revision = lastRevision;
  for (const [key, staged] of batch.stagedKeys) {
    if (!staged.changed) continue;
    commit(table, key, staged.record, staged.state, context, changes);
    revision = context.revision;
  }
  return { kind: 'written', result: { revision, results: batch.results } };
};

/** Computes what a write would do, and changes nothing. */
export const stageBatch = (
  table: FutureTable,
  generationFloor: number,
  operations: readonly Operation[],
  context: CheckedContext,
): StagedBatch | Refusal => {
  const stagedKeys = new Map<string, StagedKey>();
  const results: OperationResult[] = [];
  let growthBytes = 0;
  let lastGrowing = 0;
  for (const [number, operation] of operations.entries()) {
    const { key } = operation;
    let staged = stagedKeys.get(key);
    if (staged === undefined) {
      const record = table.find(key);
      staged = { record, state: record ?? absentKeyState(generationFloor), changed: false };
      stagedKeys.set(key, staged);
    }
    const outcome = applyOperation(staged.state, operation, context);
    if (outcome.kind === 'failed') return refused(outcome.failure, number);
    results.push(resultOf(staged.state, outcome, context));
    if (outcome.kind === 'changed') {
      const quotaFailure = context.quota?.admit(operation, staged.state, outcome.slot);
      if (quotaFailure) return refused(quotaFailure, number);
      const addedBytes = sizeOfFuture(outcome.slot.future) - sizeOfFuture(staged.state.future);
      growthBytes += addedBytes;
      if (addedBytes > 0) lastGrowing = number;
      staged.state = outcome.slot;
      staged.changed = true;
    }
  }
  // Only the sum counts, so a batch may replace keys in any order.
  const sizeFailure = context.size?.(growthBytes);
  if (sizeFailure) return refused(sizeFailure, lastGrowing);
  return { kind: 'staged', stagedKeys, results };
};

const absentKeyState = (generationFloor: number): KeyState => ({
  future: undefined,
  lastGeneration: generationFloor,
  createdRevision: 0,
  tied: undefined,
  payer: undefined,
});

/** `operation` is the index of the operation that failed. */
const refused = ({ code, message }: Failure, operation: number): Refusal => ({
  kind: 'failed',
  failure: { code, message, operation },
});

const commit = (
  table: FutureTable,
  key: string,
  record: KeyRecord | undefined,
  state: KeyState,
  context: WriteContext,
  changes: Change[],
): void => {
  table.put(key, record, state, context.revision, context.nowMs);
  const { revision } = context;
  changes.push(
    state.future === undefined
      ? { kind: 'deleted', revision, key }
      : { kind: 'future', revision, key, future: state.future },
  );
};

const resultOf = (before: KeyState, outcome: Outcome, context: WriteContext): OperationResult => {
  const after = outcome.kind === 'changed' ? outcome.slot : before;
  // For a deletion, the result has the state of the deleted future.
  const future = after.future ?? before.future;
  return {
    generation: after.lastGeneration,
    // A successful operation has a future before or after it, so 'pending' and 0 only satisfy the types.
    state: future === undefined ? 'pending' : visibleAt(future, context.nowMs).state,
    revision: outcome.kind === 'changed' ? context.revision : (future?.revision ?? 0),
    unchanged: outcome.kind === 'unchanged',
  };
};
