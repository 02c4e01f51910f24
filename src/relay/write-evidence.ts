/** Compares a write with a key's state: whether the write was applied, when its response was lost, and whether it would change the key. */
import type { Future, Operation } from '../protocol/index.ts';
import { lifetimeMsOf } from './write-lifetime.ts';

/** Whether the key looks exactly as it does after this operation by this principal. */
export const reflectsOperation = (
  operation: Operation,
  future: Future,
  principal: string | undefined,
): boolean => {
  switch (operation.kind) {
    case 'resolve':
      return (
        future.state === 'resolved' &&
        future.value !== undefined &&
        Buffer.compare(future.value, operation.value) === 0 &&
        future.contentType === operation.contentType &&
        future.sensitive === operation.sensitive
      );
    case 'reject':
      return (
        future.state === 'rejected' &&
        future.rejection?.code === operation.rejection.code &&
        future.rejection.message === operation.rejection.message
      );
    case 'declare':
      return future.state === 'pending' && future.producer === principal;
    case 'delete':
    case 'touch':
      return false;
    default:
      return operation satisfies never;
  }
};

/** Whether the operation's TTL would end the settled future sooner. */
export const shortensLifetime = (operation: Operation, { expiresAtMs, changedAtMs }: Future): boolean => {
  const ttlMs = 'ttlMs' in operation ? operation.ttlMs : undefined;
  return ttlMs !== undefined && ttlMs < (expiresAtMs ?? Infinity) - changedAtMs;
};

/** Whether the operation would replace, delete or shorten this settled future. Its conditions may hold, so they are ignored. */
export const makesObsolete = (operation: Operation, future: Future): boolean => {
  switch (operation.kind) {
    case 'resolve':
      if (reflectsOperation(operation, future, undefined)) return shortensLifetime(operation, future);
      return operation.supersede || future.state !== 'resolved';
    case 'reject':
      return operation.supersede || future.state !== 'resolved';
    case 'declare':
      return operation.renew;
    case 'touch':
      return shortensLifetime(operation, future);
    case 'delete':
      return true;
    default:
      return operation satisfies never;
  }
};

/** Whether the key is older than a write that would have set its TTL or deadline. An equal value is then an earlier write's. */
const lacksRenewal = (
  operation: Operation,
  future: Future | undefined,
  acceptedAtMs: number | undefined,
): boolean =>
  lifetimeMsOf(operation) !== undefined && future !== undefined && future.changedAtMs < (acceptedAtMs ?? 0);

/**
 * - `happened`: the key shows what was asked for. If somebody else wrote the same, the result is the same too.
 * - `did_not_happen`: the key does not exist, or has not changed since the write was accepted. The write can be sent.
 * - `unknown`: the key has changed since. Perhaps the write happened and was replaced, so sending it again could put an
 *   old value in place of a newer one.
 *
 * `acceptedAtMs`: cluster time when the write was accepted, or somewhat earlier; undefined if that is not known. Then
 * the key cannot prove that the write did not happen.
 */
export const evidenceOf = (
  operation: Operation,
  future: Future | undefined,
  principal: string | undefined,
  acceptedAtMs: number | undefined,
): 'happened' | 'did_not_happen' | 'unknown' => {
  const isReflected = future !== undefined && reflectsOperation(operation, future, principal);
  if (isReflected && !lacksRenewal(operation, future, acceptedAtMs)) return 'happened';
  if (acceptedAtMs === undefined) return 'unknown';
  return future === undefined || future.changedAtMs < acceptedAtMs ? 'did_not_happen' : 'unknown';
};
