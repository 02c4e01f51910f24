/** Checks the limits of a write and its operations. Each check returns the first problem that it finds, or undefined if there is none. */
import type { Failure } from './errors.ts';
import {
  durationProblem,
  failure,
  invalid,
  isPrintableAscii,
  keyFieldProblem,
  numberProblem,
  quotedForError,
} from './field-checks.ts';
import { limits } from './futures.ts';
import type { Operation, Preconditions } from './futures.ts';

const rejectionCodePattern = /^[A-Z][A-Z0-9_]{0,63}$/;
export const isRejectionCode = (text: string): boolean => rejectionCodePattern.test(text);
/** Half a surrogate pair has no UTF-8 form: an encoder would silently replace it by another character. */
export const loneSurrogate = /\p{Surrogate}/u;

/** A client numbers its writes with `sequence`, and confirms that it has the answers to all writes below `answeredBelow`. */
export function writeProblem(
  sequence: number,
  answeredBelow: number,
  operations: readonly Operation[],
): Failure | undefined {
  const problem =
    numberProblem('write.sequence', sequence, 1) ?? numberProblem('write.answered_below', answeredBelow, 0);
  if (problem !== undefined) return problem;
  if (answeredBelow > sequence) {
    return invalid(
      `write.answered_below is ${answeredBelow}, but the write's own sequence ${sequence} has no answer yet: it must be at most ${sequence}`,
    );
  }
  if (operations.length === 0) return invalid('write.operations is empty: name at least one operation');
  if (operations.length > limits.operationsPerWriteMax) {
    return failure(
      'LIMIT_EXCEEDED',
      `write.operations has more than ${limits.operationsPerWriteMax} entries: send them as several writes`,
    );
  }
  for (let index = 0; index < operations.length; index += 1) {
    const operation = operations[index];
    const found = operation === undefined ? undefined : operationProblem(operation);
    if (found !== undefined) {
      return { code: found.code, message: `write.operations[${index}].${found.message}`, operation: index };
    }
  }
  return undefined;
}

/** The message begins with the field's name, so that a caller can put the operation's path before it. */
export function operationProblem(operation: Operation): Failure | undefined {
  return (
    keyFieldProblem('key', operation.key) ??
    preconditionsProblem(operation.preconditions) ??
    effectProblem(operation)
  );
}

function preconditionsProblem({ ifRevision, ifGeneration, ifAbsent }: Preconditions): Failure | undefined {
  if (ifRevision === undefined && ifGeneration === undefined) return undefined;
  if (ifAbsent === true)
    return invalid('if_absent contradicts if_revision and if_generation: an absent key has neither');
  // Other stores use 0 for "absent", so this mistake gets its own message.
  if (ifRevision === 0 || ifGeneration === 0)
    return invalid(
      'if_revision or if_generation is 0: both start at 1; for a key that must not exist use if_absent',
    );
  return (
    (ifRevision === undefined ? undefined : numberProblem('if_revision', ifRevision, 1)) ??
    (ifGeneration === undefined ? undefined : numberProblem('if_generation', ifGeneration, 1))
  );
}

function effectProblem(operation: Operation): Failure | undefined {
  switch (operation.kind) {
    case 'declare':
      return operation.deadlineMs === undefined
        ? undefined
        : durationProblem('declare.deadline_ms', operation.deadlineMs);
    case 'resolve': {
      const { value, contentType, ttlMs } = operation;
      if (value.length > limits.valueBytesMax) {
        return failure(
          'VALUE_TOO_LARGE',
          `resolve.value has ${value.length} bytes: at most ${limits.valueBytesMax} are allowed`,
        );
      }
      if (contentType === '' || !isPrintableAscii(contentType, limits.contentTypeBytesMax)) {
        return invalid(
          `resolve.content_type is ${quotedForError(contentType)}: it must be 1..${limits.contentTypeBytesMax} printable ASCII characters`,
        );
      }
      return ttlMs === undefined ? undefined : durationProblem('resolve.ttl_ms', ttlMs);
    }
    case 'reject': {
      const { rejection, ttlMs } = operation;
      if (!rejectionCodePattern.test(rejection.code)) {
        return invalid(
          `reject.code is ${quotedForError(rejection.code)}: it must start with A-Z, contain only A-Z, 0-9 and _, and have at most ${limits.rejectionCodeBytesMax} characters`,
        );
      }
      if (exceedsUtf8Bytes(rejection.message, limits.rejectionMessageBytesMax)) {
        return invalid(`reject.message is longer than ${limits.rejectionMessageBytesMax} bytes of UTF-8`);
      }
      if (loneSurrogate.test(rejection.message))
        return invalid('reject.message is not valid Unicode: it contains an unpaired surrogate');
      return ttlMs === undefined ? undefined : durationProblem('reject.ttl_ms', ttlMs);
    }
    case 'touch':
      return durationProblem('touch.ttl_ms', operation.ttlMs);
    case 'delete':
      return undefined;
    default:
      return operation satisfies never;
  }
}

function exceedsUtf8Bytes(text: string, bytesMax: number): boolean {
  if (text.length > bytesMax) return true;
  // A UTF-16 code unit takes at most three bytes, so a short string need not be measured.
  return text.length * 3 > bytesMax && Buffer.byteLength(text) > bytesMax;
}
