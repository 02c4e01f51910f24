/** The TTL or deadline of a queued write counts from its acceptance. Once it has ended, the write could only destroy a newer value. */
import { FuturestoreError, markExpired } from '../protocol/index.ts';
import type { Operation } from '../protocol/index.ts';

/** Shorter delays are not deducted. Every write spends some time in the queue, and one with a TTL of 1 ms must still be sent. */
const deductedAgeMsMin = 1_000;

export const lifetimeMsOf = (operation: Operation): number | undefined => {
  if (operation.kind === 'delete') return undefined;
  return operation.kind === 'declare' ? operation.deadlineMs : operation.ttlMs;
};

/** For how much longer the write may be sent: 0 if it has expired, and undefined if it never does. */
export const sendableForMs = (operation: Operation, ageMs: number): number | undefined => {
  const lifetimeMs = lifetimeMsOf(operation);
  if (lifetimeMs === undefined) return undefined;
  return Math.max(0, Math.max(lifetimeMs, deductedAgeMsMin) - Math.floor(ageMs));
};

/** Deducts the time spent in the queue from the TTL or deadline of a write that has not expired. */
export const withAgeDeducted = (operation: Operation, ageMs: number): Operation => {
  const leftMs = sendableForMs(operation, ageMs);
  if (ageMs < deductedAgeMsMin || leftMs === undefined || operation.kind === 'delete') return operation;
  return operation.kind === 'declare'
    ? { ...operation, deadlineMs: leftMs }
    : { ...operation, ttlMs: leftMs };
};

/** Such as "its TTL of 3000 ms". */
export const describeLifetime = (operation: Operation): string =>
  `its ${operation.kind === 'declare' ? 'deadline' : 'TTL'} of ${String(lifetimeMsOf(operation))} ms`;

export const expiredUnsentError = (operation: Operation, ageMs: number): FuturestoreError =>
  markExpired(
    new FuturestoreError(
      'TIMED_OUT',
      `${operation.kind} ${operation.key} was not sent, because ${describeLifetime(operation)} ended during ` +
        `${Math.floor(ageMs)} ms in the relay's queue: write again if it is still needed`,
    ),
  );
