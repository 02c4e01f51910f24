/**
 * Converts futures, operations and their results to the generated messages of agent.proto, and back. Only the shape is checked here:
 * numbers are safe integers, enums are known, and each oneof is set. request-checks.ts checks the limits.
 */
import assert from 'node:assert/strict';
import { noBytes } from '../lib/values/index.ts';
import { copyBytes } from './bytes.ts';
import { errorDefinitions, FuturestoreError, isErrorCode, rejectionCodes } from './errors.ts';
import type { Failure } from './errors.ts';
import { defaultContentType } from './futures.ts';
import type {
  Change,
  Future,
  FutureState,
  Operation,
  OperationResult,
  Preconditions,
  WriteResult,
} from './futures.ts';
import { agent } from './agent-messages.ts';
import type { messages } from './messages.ts';

export type OperationMessage = messages.agent.Operation.$Properties;
export type FutureMessage = messages.agent.Future.$Properties;
export type WriteResultMessage = messages.agent.WriteResult.$Properties;
export type FailureMessage = messages.agent.Error.$Properties;
export type ChangeMessage = messages.agent.Change.$Properties;
type StateMessage = messages.agent.FutureState;

/** Whether a field of a message is set. The generated code has null or undefined for a field that is absent. */
export function isFieldSet<T>(value: T): value is NonNullable<T> {
  return value !== null && value !== undefined;
}

/** Checks a number before it is encoded. protobufjs would write 1.5 as 1, NaN as 0 and -1 as 2^64-1. */
export function numberToSend(value: number): number {
  // The text is made only for an error, because this function is called for every number that is sent.
  if (!Number.isSafeInteger(value) || value < 0)
    assert.fail(`A number to be sent is ${value}: it must be a whole number up to 2^53-1`);
  return value;
}

/** Checks a received number; 0 if it is absent. `field` is its name in the error. */
export function receivedNumber(value: number | null | undefined, field: string): number {
  const number = value ?? 0;
  if (!Number.isSafeInteger(number) || number < 0) throw malformed(field, `is ${describeNumber(number)}`);
  return number;
}

/** As `receivedNumber`, but undefined if the number is absent. */
export function receivedOptionalNumber(value: number | null | undefined, field: string): number | undefined {
  return value === null || value === undefined ? undefined : receivedNumber(value, field);
}

export function describeNumber(value: number): string {
  return value === Number.POSITIVE_INFINITY
    ? 'larger than 2^53-1'
    : `${value}, which is not an integer from 0 to 2^53-1`;
}

export function malformed(field: string, problem: string): FuturestoreError {
  return new FuturestoreError('PROTOCOL_ERROR', `${field} ${problem}`);
}

// ---- states ----

export function stateToMessage(state: FutureState): StateMessage {
  const { FutureState: states } = agent;
  switch (state) {
    case 'pending':
      return states.PENDING;
    case 'resolved':
      return states.RESOLVED;
    case 'rejected':
      return states.REJECTED;
    case 'expired':
      return states.EXPIRED;
    default:
      return state satisfies never;
  }
}

/** Throws PROTOCOL_ERROR if the state is unknown or missing. */
export function stateFromMessage(state: number | null | undefined, field: string): FutureState {
  const { FutureState: states } = agent;
  switch (state) {
    case states.PENDING:
      return 'pending';
    case states.RESOLVED:
      return 'resolved';
    case states.REJECTED:
      return 'rejected';
    case states.EXPIRED:
      return 'expired';
    default:
      throw malformed(field, `is ${state ?? 0}, which is not a known state`);
  }
}

// ---- operations ----

export function operationToMessage(operation: Operation): OperationMessage {
  const message: OperationMessage = { key: operation.key };
  const { ifRevision, ifGeneration, ifAbsent } = operation.preconditions;
  if (ifRevision !== undefined) message.ifRevision = numberToSend(ifRevision);
  if (ifGeneration !== undefined) message.ifGeneration = numberToSend(ifGeneration);
  if (ifAbsent === true) message.ifAbsent = true;
  switch (operation.kind) {
    case 'declare': {
      const { renew, tied, deadlineMs } = operation;
      message.declare = { renew, tied };
      if (deadlineMs !== undefined) message.declare.deadlineMs = numberToSend(deadlineMs);
      break;
    }
    case 'resolve': {
      const { value, contentType, sensitive, ttlMs, supersede } = operation;
      message.resolve = { value, contentType, sensitive, supersede };
      if (ttlMs !== undefined) message.resolve.ttlMs = numberToSend(ttlMs);
      break;
    }
    case 'reject': {
      const { rejection, ttlMs, supersede } = operation;
      message.reject = { code: rejection.code, message: rejection.message, supersede };
      if (ttlMs !== undefined) message.reject.ttlMs = numberToSend(ttlMs);
      break;
    }
    case 'delete':
      message.delete = {};
      break;
    case 'touch':
      message.touch = { ttlMs: numberToSend(operation.ttlMs) };
      break;
    default:
      return operation satisfies never;
  }
  return message;
}

/**
 * Throws PROTOCOL_ERROR if the message has no body or a number is out of range. Copies the value. An empty content type
 * or rejection code becomes the default.
 */
export function operationFromMessage(message: OperationMessage): Operation {
  const key = message.key ?? '';
  const preconditions = preconditionsFromMessage(message);
  if (isFieldSet(message.resolve)) {
    const { value, contentType, sensitive, supersede, ttlMs } = message.resolve;
    const ttl = receivedOptionalNumber(ttlMs, 'resolve.ttl_ms');
    return {
      kind: 'resolve',
      key,
      preconditions,
      value: copyBytes(value ?? noBytes),
      contentType: !isFieldSet(contentType) || contentType === '' ? defaultContentType : contentType,
      sensitive: sensitive ?? false,
      supersede: supersede ?? false,
      ...(ttl === undefined ? undefined : { ttlMs: ttl }),
    };
  }
  if (isFieldSet(message.declare)) {
    const { renew, tied, deadlineMs } = message.declare;
    const deadline = receivedOptionalNumber(deadlineMs, 'declare.deadline_ms');
    return {
      kind: 'declare',
      key,
      preconditions,
      renew: renew ?? false,
      tied: tied ?? false,
      ...(deadline === undefined ? undefined : { deadlineMs: deadline }),
    };
  }
  if (isFieldSet(message.reject)) {
    const { code, message: text, supersede, ttlMs } = message.reject;
    const ttl = receivedOptionalNumber(ttlMs, 'reject.ttl_ms');
    return {
      kind: 'reject',
      key,
      preconditions,
      rejection: {
        code: !isFieldSet(code) || code === '' ? rejectionCodes.unspecified : code,
        message: text ?? '',
      },
      supersede: supersede ?? false,
      ...(ttl === undefined ? undefined : { ttlMs: ttl }),
    };
  }
  if (isFieldSet(message.touch)) {
    return { kind: 'touch', key, preconditions, ttlMs: receivedNumber(message.touch.ttlMs, 'touch.ttl_ms') };
  }
  if (isFieldSet(message.delete)) return { kind: 'delete', key, preconditions };
  throw malformed(
    'body',
    'is missing: the operation must be one of declare, resolve, reject, delete and touch',
  );
}

/** Shared by all operations without preconditions. */
export const noPreconditions: Preconditions = Object.freeze({});

function preconditionsFromMessage(message: OperationMessage): Preconditions {
  const ifRevision = receivedOptionalNumber(message.ifRevision, 'if_revision');
  const ifGeneration = receivedOptionalNumber(message.ifGeneration, 'if_generation');
  const ifAbsent = message.ifAbsent === true;
  if (ifRevision === undefined && ifGeneration === undefined && !ifAbsent) return noPreconditions;
  return {
    ...(ifRevision === undefined ? undefined : { ifRevision }),
    ...(ifGeneration === undefined ? undefined : { ifGeneration }),
    ...(ifAbsent ? { ifAbsent } : undefined),
  };
}

// ---- futures and changes ----

export function futureToMessage(future: Future): FutureMessage {
  const message: FutureMessage = {
    key: future.key,
    generation: numberToSend(future.generation),
    state: stateToMessage(future.state),
    revision: numberToSend(future.revision),
    contentType: future.contentType,
    sensitive: future.sensitive,
    producer: future.producer,
    changedAtMs: numberToSend(future.changedAtMs),
  };
  if (future.value !== undefined) message.value = future.value;
  if (future.rejection !== undefined) {
    message.rejection = { code: future.rejection.code, message: future.rejection.message };
  }
  if (future.expiresAtMs !== undefined) message.expiresAtMs = numberToSend(future.expiresAtMs);
  if (future.deadlineAtMs !== undefined) message.deadlineAtMs = numberToSend(future.deadlineAtMs);
  if (future.producerGoneSinceMs !== undefined)
    message.producerGoneSinceMs = numberToSend(future.producerGoneSinceMs);
  if (future.producerLostAtMs !== undefined) message.producerLostAtMs = numberToSend(future.producerLostAtMs);
  return message;
}

/** Throws PROTOCOL_ERROR if the state is unknown or a number is out of range. Copies the value. */
export function futureFromMessage(message: FutureMessage): Future {
  const { value, rejection } = message;
  const expiresAtMs = receivedOptionalNumber(message.expiresAtMs, 'expires_at_ms');
  const deadlineAtMs = receivedOptionalNumber(message.deadlineAtMs, 'deadline_at_ms');
  const producerGoneSinceMs = receivedOptionalNumber(message.producerGoneSinceMs, 'producer_gone_since_ms');
  const producerLostAtMs = receivedOptionalNumber(message.producerLostAtMs, 'producer_lost_at_ms');
  return {
    key: message.key ?? '',
    generation: receivedNumber(message.generation, 'generation'),
    state: stateFromMessage(message.state, 'state'),
    revision: receivedNumber(message.revision, 'revision'),
    contentType: message.contentType ?? '',
    sensitive: message.sensitive ?? false,
    producer: message.producer ?? '',
    changedAtMs: receivedNumber(message.changedAtMs, 'changed_at_ms'),
    ...(!isFieldSet(value) ? undefined : { value: copyBytes(value) }),
    ...(!isFieldSet(rejection)
      ? undefined
      : { rejection: { code: rejection.code ?? '', message: rejection.message ?? '' } }),
    ...(expiresAtMs === undefined ? undefined : { expiresAtMs }),
    ...(deadlineAtMs === undefined ? undefined : { deadlineAtMs }),
    ...(producerGoneSinceMs === undefined ? undefined : { producerGoneSinceMs }),
    ...(producerLostAtMs === undefined ? undefined : { producerLostAtMs }),
  };
}

export function changeToMessage(change: Change): ChangeMessage {
  const revision = numberToSend(change.revision);
  return change.kind === 'future'
    ? { revision, future: futureToMessage(change.future) }
    : { revision, deleted: change.key };
}

/** Throws PROTOCOL_ERROR if the message is neither a future nor a deletion. */
export function changeFromMessage(message: ChangeMessage): Change {
  const revision = receivedNumber(message.revision, 'revision');
  if (isFieldSet(message.future)) {
    const future = futureFromMessage(message.future);
    return { kind: 'future', revision, key: future.key, future };
  }
  if (isFieldSet(message.deleted)) return { kind: 'deleted', revision, key: message.deleted };
  throw malformed('change', 'is neither a future nor a deletion');
}

// ---- results and failures ----

export function writeResultToMessage(result: WriteResult): WriteResultMessage {
  return {
    revision: numberToSend(result.revision),
    results: result.results.map((one) => ({
      generation: numberToSend(one.generation),
      state: stateToMessage(one.state),
      revision: numberToSend(one.revision),
      unchanged: one.unchanged,
    })),
  };
}

/** Throws PROTOCOL_ERROR if a state is unknown or a number is out of range. */
export function writeResultFromMessage(message: WriteResultMessage): WriteResult {
  return {
    revision: receivedNumber(message.revision, 'revision'),
    results: (message.results ?? []).map(operationResultFromMessage),
  };
}

function operationResultFromMessage(message: messages.agent.OperationResult.$Properties): OperationResult {
  return {
    generation: receivedNumber(message.generation, 'generation'),
    state: stateFromMessage(message.state, 'state'),
    revision: receivedNumber(message.revision, 'revision'),
    unchanged: message.unchanged ?? false,
  };
}

export function failureToMessage(failure: Failure): FailureMessage {
  const { code, message, operation, retryAfterMs } = failure;
  return {
    code,
    message,
    retryable: errorDefinitions[code].retryable,
    ...(operation !== undefined && { operation: numberToSend(operation) }),
    ...(retryAfterMs !== undefined && { retryAfterMs: numberToSend(retryAfterMs) }),
  };
}

/** Throws PROTOCOL_ERROR for a code that is not in the registry. */
export function failureFromMessage(message: FailureMessage): Failure {
  const code = message.code ?? '';
  if (!isErrorCode(code)) throw malformed('code', 'of an error is not in the registry of this version');
  const operation = receivedOptionalNumber(message.operation, 'operation');
  const retryAfterMs = receivedOptionalNumber(message.retryAfterMs, 'retry_after_ms');
  return {
    code,
    message: message.message ?? '',
    ...(operation !== undefined && { operation }),
    ...(retryAfterMs !== undefined && { retryAfterMs }),
  };
}
