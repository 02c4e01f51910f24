/** Checks a write against its limits without applying it, for a cluster whose older servers cannot read limits in the log. */
import type { Failure, Operation } from '../../../protocol/index.ts';
import type { Tables } from '../records/tables.ts';
import { operationBytesMax, QuotaCheck, type Usage } from '../records/usage.ts';
import type { WriteLimits } from '../types.ts';
import type { SessionWrite } from './session-writes.ts';
import { sizeCheck } from './size-check.ts';
import { stageBatch } from './writes.ts';

/** Whether the limits allow any writes of the principal whose `growthBytesMaxOf` adds up to `bytes`. */
export const hasRoomForAny = (
  usage: Usage,
  principal: string,
  { storeBytes, quotas }: WriteLimits,
  bytes: number,
): boolean => {
  if (storeBytes !== undefined && sizeCheck(usage, principal, storeBytes)(bytes) !== undefined) return false;
  if (quotas === undefined) return true;
  const { pending, keys, storedBytes } = usage.of(principal);
  const operationsMax = Math.floor(bytes / operationBytesMax);
  return (
    pending + operationsMax <= quotas.pending &&
    keys + operationsMax <= quotas.keys &&
    storedBytes + bytes <= quotas.storedBytes
  );
};

const unconditional = (operation: Operation): Operation => ({
  ...operation,
  preconditions: {},
  ...('supersede' in operation && { supersede: true }),
});

/** The refusal that the limits would cause now. It names no operation, which tells clients that the log has not recorded it. */
export const limitFailure = (
  { futures, counters, sessions, renumbering }: Tables,
  { principal, session, operations }: SessionWrite,
  { storeBytes, quotas }: WriteLimits,
  nowMs: number,
): Failure | undefined => {
  // A write that fails on a condition now may succeed in the log, so it needs room too.
  for (const tried of [operations, operations.map(unconditional)]) {
    const staged = stageBatch(futures, counters.generationFloor, tried, {
      nowMs,
      revision: counters.revision + 1,
      principal,
      session: sessions.find(session),
      strictQuotas: true,
      restoreFloor: renumbering.floor,
      quota: quotas && new QuotaCheck(principal, quotas, futures.usage.of(principal), true),
      size: storeBytes === undefined ? undefined : sizeCheck(futures.usage, principal, storeBytes),
    });
    if (staged.kind !== 'failed') break;
    const { code, message } = staged.failure;
    if (code === 'QUOTA_EXCEEDED') return { code, message };
  }
  return undefined;
};
