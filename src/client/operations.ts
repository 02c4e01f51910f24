/** Makes operations from the arguments of callers. Keys, sizes and numbers are checked later, with the whole request. */
import { errorMessage } from '../lib/values/index.ts';
import {
  FuturestoreError,
  defaultContentType,
  isRejectionCode,
  limits,
  rejectionCodes,
  resolveTo,
} from '../protocol/index.ts';
import type { Operation, Preconditions } from '../protocol/index.ts';
import { checked, checkMethods } from './argument-checks.ts';
import type {
  ConditionOptions,
  DeclareOptions,
  Reason,
  RejectOptions,
  ResolveOptions,
  Value,
} from './operation-options.ts';
import { isErrorLike, notSealed, writeSignatures } from './operation-signatures.ts';
import type { Resolve } from './sealed/index.ts';

const invalid = (message: string): FuturestoreError => new FuturestoreError('INVALID_ARGUMENT', message);

/** UTF-8 cannot express half of a surrogate pair: it would silently become U+FFFD. */
function checkText(what: string, text: string): void {
  if (/\p{Surrogate}/u.test(text))
    throw invalid(
      `${what} is not valid Unicode, because it contains an unpaired surrogate: remove it, or pass bytes`,
    );
}

function preconditionsOf(options: ConditionOptions): Preconditions {
  const { ifRevision, ifGeneration, ifAbsent } = options;
  return {
    ...(ifRevision === undefined ? {} : { ifRevision }),
    ...(ifGeneration === undefined ? {} : { ifGeneration }),
    ...(ifAbsent === true ? { ifAbsent: true } : {}),
  };
}

export function toDeclare(key: string, options: DeclareOptions = {}): Operation {
  const { deadlineMs, renew = false, tied = true } = options;
  const deadline = deadlineMs === undefined ? {} : { deadlineMs };
  return { kind: 'declare', key, preconditions: preconditionsOf(options), renew, tied, ...deadline };
}

export function toResolve(key: string, value: Value, options: ResolveOptions = {}): Resolve {
  const encoded = encodeValue(key, value);
  const { ttlMs, sensitive = false, supersede = false, contentType = encoded.contentType } = options;
  return resolveTo(key, encoded.bytes, {
    preconditions: preconditionsOf(options),
    contentType,
    sensitive,
    supersede,
    ...(ttlMs === undefined ? {} : { ttlMs }),
  });
}

const settlingOptions = new Set(['ifRevision', 'ifGeneration', 'ifAbsent', 'ttlMs', 'supersede']);

/** The options of a `reject`, which takes either options, or a reason and options. These override the reason's code and message. */
export function withReason<Options extends RejectOptions>(
  reason: Reason | Options | undefined,
  options: Options | undefined,
): Partial<Options> & RejectOptions {
  if (typeof reason !== 'string' && !isErrorLike(reason)) return Object.assign({}, reason, options);
  const ownCode: unknown = typeof reason !== 'string' && 'code' in reason ? reason.code : undefined;
  const code =
    options?.code ?? (typeof ownCode === 'string' && isRejectionCode(ownCode) ? ownCode : undefined);
  const text: unknown =
    typeof reason === 'string' || reason instanceof Error ? errorMessage(reason) : (reason as Error).message;
  const message = options?.message ?? (typeof text === 'string' ? fitted(text) : '');
  // An object with a name and a message may still be meant as options, and a dropped condition would overwrite.
  const own = Object.entries(typeof reason === 'string' ? {} : reason).filter(([name]) =>
    settlingOptions.has(name),
  );
  return Object.assign(Object.fromEntries(own), options, code !== undefined && { code }, { message });
}

/** Shortens and repairs a message, because the waiters must learn of a failure whatever its text is. */
function fitted(message: string): string {
  const { rejectionMessageBytesMax: bytesMax } = limits;
  const bytes = Buffer.from(message);
  if (bytes.length <= bytesMax) return bytes.toString();
  // With `stream`, a character that was cut is dropped.
  return `${new TextDecoder().decode(bytes.subarray(0, bytesMax - Buffer.byteLength('…')), { stream: true })}…`;
}

/** Programs pass whatever they have caught, and the waiters must still learn of the failure. */
function messageText(message: unknown): string {
  if (typeof message === 'string') return message;
  if (typeof message === 'number') return String(message);
  // Other objects could show a secret, or have no text at all.
  return isErrorLike(message) ? (withReason(message, undefined).message ?? '') : '';
}

export function toReject(key: string, reason?: Reason | RejectOptions, more?: RejectOptions): Operation {
  const options = withReason(reason, more);
  const { code = rejectionCodes.unspecified, ttlMs, supersede = false } = options;
  const message = messageText(options.message);
  const ttl = ttlMs === undefined ? {} : { ttlMs };
  checkText(`the rejection message for ${key}`, message);
  return {
    kind: 'reject',
    key,
    preconditions: preconditionsOf(options),
    rejection: { code, message },
    supersede,
    ...ttl,
  };
}

export function toDelete(key: string, options: ConditionOptions = {}): Operation {
  return { kind: 'delete', key, preconditions: preconditionsOf(options) };
}

export function toTouch(key: string, ttlMs: number, options: ConditionOptions = {}): Operation {
  return { kind: 'touch', key, preconditions: preconditionsOf(options), ttlMs };
}

function encodeValue(
  key: string,
  value: Value,
): { readonly bytes: Uint8Array; readonly contentType: string } {
  if (typeof value === 'string') {
    checkText(`the value for ${key}`, value);
    return { bytes: Buffer.from(value), contentType: defaultContentType };
  }
  // A copy: the caller may reuse its buffer before the write is sent, or sent again.
  if (value instanceof Uint8Array)
    return { bytes: Buffer.from(value), contentType: 'application/octet-stream' };
  if (typeof value !== 'object' || value === null || !('json' in value)) {
    throw invalid(`the value for ${key} must be a string, a Uint8Array or {json: …}`);
  }
  const text: string | undefined = stringify(key, value.json);
  if (text === undefined) throw invalid(`the value for ${key} cannot be written as JSON`);
  return { bytes: Buffer.from(text), contentType: 'application/json' };
}

function stringify(key: string, value: unknown): string | undefined {
  let text: string | undefined;
  try {
    text = JSON.stringify(value) as string | undefined;
  } catch {
    // Without the cause, which may quote the value.
    throw invalid(`the value for ${key} cannot be written as JSON`);
  }
  // The slower check is needed only if the JSON has one of the two forms that a lost value takes.
  if (text !== undefined && (text.includes('null') || text.includes('{}'))) checkNothingLost(key, value);
  return text;
}

/** `JSON.stringify` writes null or {} for what JSON does not have, so readers would get another value. */
function checkNothingLost(key: string, value: unknown): void {
  JSON.stringify(value, function (this: Record<string, unknown>, name: string, member: unknown) {
    const lost = lostMember(this, this[name], member);
    if (lost === undefined) return member;
    throw invalid(
      `the value for ${key} contains ${lost}, which JSON cannot represent: use null, a string, an array or a plain object instead`,
    );
  });
}

/** Describes a member that JSON cannot represent, or returns undefined. `member` is `original` after `toJSON`. */
function lostMember(holder: object, original: unknown, member: unknown): string | undefined {
  if (typeof member === 'number' && !Number.isFinite(member)) return String(member);
  if (member === null && original instanceof Date) return 'an invalid date';
  if (member instanceof Map) return 'a Map';
  if (member instanceof Set) return 'a Set';
  if (member instanceof Promise) return 'a Promise';
  const isUnrepresentable = ['undefined', 'function', 'symbol'].includes(typeof member);
  return isUnrepresentable && Array.isArray(holder) ? `${typeof member} in an array` : undefined;
}

/** Collects the operations of one batch, in order. */
export class BatchBuilder {
  readonly #operations: Operation[] = [];

  get operations(): readonly Operation[] {
    return this.#operations;
  }

  declare(key: string, options?: DeclareOptions): this {
    return this.#add(toDeclare(key, options));
  }

  resolve(key: string, value: Value, options?: ResolveOptions): this {
    return this.#add(toResolve(key, value, options));
  }

  reject(key: string, reason?: Reason | RejectOptions, options?: RejectOptions): this {
    return this.#add(toReject(key, reason, options));
  }

  delete(key: string, options?: ConditionOptions): this {
    return this.#add(toDelete(key, options));
  }

  touch(key: string, ttlMs: number, options?: ConditionOptions): this {
    return this.#add(toTouch(key, ttlMs, options));
  }

  #add(operation: Operation): this {
    this.#operations.push(operation);
    return this;
  }
}

const signatures = writeSignatures({}, notSealed);

checkMethods(BatchBuilder.prototype, {
  declare: { throws: signatures.declare },
  resolve: { throws: signatures.resolve },
  reject: { throws: signatures.reject },
  delete: { throws: signatures.delete },
  touch: { throws: signatures.touch },
});

// For programs. The `to…` functions are for arguments that are already checked.
export const declareOperation = checked('declareOperation', signatures.declare, toDeclare);
export const resolveOperation = checked('resolveOperation', signatures.resolve, toResolve);
export const rejectOperation = checked('rejectOperation', signatures.reject, toReject);
export const deleteOperation = checked('deleteOperation', signatures.delete, toDelete);
export const touchOperation = checked('touchOperation', signatures.touch, toTouch);
