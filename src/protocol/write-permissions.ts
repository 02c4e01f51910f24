/**
 * Checks a write against the principal's policies: at the gateway, and again when the write is applied.
 *
 * Do not reword the messages here. Sessions store them in the replicated state, which must be identical on servers of all releases.
 */
import type { Scope, Verb } from './scopes/index.ts';
import type { Failure } from './errors.ts';
import { limits } from './futures.ts';
import type { Operation } from './futures.ts';

/** Why a request is refused: for its answer, and for the audit. */
export interface Refusal {
  readonly failure: Failure;
  readonly verb: Verb;
  /** The key or pattern. '' if the verb is about the whole cluster. */
  readonly key: string;
}

/** The text does not tell whether the key exists. */
export const denied = (verb: Verb, key: string, principal: string, operation?: number): Refusal => {
  const message =
    key === ''
      ? `${principal} may not ask for ${verb}: no policy allows it`
      : `${principal} may not ${verb} ${key}: no policy allows it`;
  const failure: Failure =
    operation === undefined
      ? { code: 'PERMISSION_DENIED', message }
      : { code: 'PERMISSION_DENIED', message, operation };
  return { verb, key, failure };
};

/** Undefined: the whole write is allowed. */
export const writeRefusal = (
  operations: readonly Operation[],
  scope: Scope,
  principal: string,
): Refusal | undefined => {
  // First the permissions of all operations, so that nobody learns the limits of keys that are forbidden.
  let index = 0;
  for (const { kind, key } of operations) {
    if (!scope.allows(kind, key)) return denied(kind, key, principal, index);
    index += 1;
  }
  index = 0;
  for (const operation of operations) {
    const refusal = sizeRefusal(operation, index, scope) ?? ttlRefusal(operation, index, scope);
    if (refusal !== undefined) return refusal;
    index += 1;
  }
  return undefined;
};

const sizeRefusal = (operation: Operation, index: number, scope: Scope): Refusal | undefined => {
  if (operation.kind !== 'resolve') return undefined;
  const { key, value } = operation;
  const bytesMax = Math.min(scope.valueBytesMax('resolve', key), limits.valueBytesMax);
  if (value.length <= bytesMax) return undefined;
  const message = `the value for ${key} has ${value.length} bytes, but ${bytesMax} are allowed: make it smaller, or raise value_max in the policy`;
  return { verb: 'resolve', key, failure: { code: 'VALUE_TOO_LARGE', message, operation: index } };
};

const ttlRefusal = (operation: Operation, index: number, scope: Scope): Refusal | undefined => {
  const { kind, key } = operation;
  if (kind !== 'resolve' && kind !== 'reject' && kind !== 'touch') return undefined;
  const ttlMs = operation.ttlMs ?? Number.POSITIVE_INFINITY;
  const ttlMaxMs = scope.ttlMaxMs(kind, key);
  if (ttlMs <= ttlMaxMs) return undefined;
  const given = operation.ttlMs === undefined ? 'has no TTL' : `has a TTL of ${operation.ttlMs} ms`;
  const message = `the ${kind} of ${key} ${given}, but at most ${ttlMaxMs} ms are allowed: give a TTL up to that, or raise ttl_max in the policy`;
  return { verb: kind, key, failure: { code: 'LIMIT_EXCEEDED', message, operation: index } };
};
