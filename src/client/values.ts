/** Reads the value of a future as bytes, text or JSON. */
import { FuturestoreError } from '../protocol/index.ts';
import type { Future } from '../protocol/index.ts';
import { checkArguments, is } from './argument-checks.ts';

const signature = {
  future: is.record(
    { key: is.optionalString, state: is.optionalString, value: is.optional(is.bytes) },
    'a future, as get and await return',
  ),
};

/** The value's bytes. NO_VALUE if the future is not resolved, or was listed without values. SEALED if this client cannot open it. */
export function bytesOf(future: Future): Uint8Array {
  const given: unknown = future;
  if (given === undefined)
    throw new FuturestoreError(
      'NO_VALUE',
      'the future is undefined, as from get if there is no such key: check for that, or await the key',
    );
  checkArguments('reading a value', signature, [future]);
  const problem = future.sealed?.problem;
  if (problem !== undefined) throw new FuturestoreError('SEALED', problem);
  if (future.value !== undefined) return future.value;
  throw new FuturestoreError('NO_VALUE', `${future.key} is ${future.state} and has no value: await it`);
}

/** The value as text. NO_VALUE as for `bytesOf`, INVALID_ARGUMENT if the value is not UTF-8. */
export function textOf(future: Future): string {
  const bytes = bytesOf(future);
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    throw new FuturestoreError(
      'INVALID_ARGUMENT',
      `the value of ${future.key} is not UTF-8 text: read it with bytesOf`,
    );
  }
}

/** The value, parsed as JSON. Errors as for `textOf`. The error text never quotes the value. */
export function jsonOf(future: Future): unknown {
  const text = textOf(future);
  try {
    return JSON.parse(text) as unknown;
  } catch {
    throw new FuturestoreError(
      'INVALID_ARGUMENT',
      `the value of ${future.key} is not JSON: read it with textOf`,
    );
  }
}
