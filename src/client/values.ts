/** Reads the value of a future as bytes, text or JSON. */
import { FuturestoreError, rejectionCodes } from '../protocol/index.ts';
import type { Future } from '../protocol/index.ts';
import { checkArguments, is } from './argument-checks.ts';

const signature = {
  future: is.record(
    { key: is.optionalString, state: is.optionalString, value: is.optional(is.bytes) },
    'a future, as get and await return',
  ),
};

function whyNoValue({ key, state, sensitive, rejection }: Future): string {
  if (state === 'rejected')
    return `${key} was rejected with ${rejection?.code ?? rejectionCodes.unspecified} and has no value: check its state, and read its rejection`;
  if (state !== 'resolved') return `${key} is ${state} and has no value: await it`;
  return sensitive
    ? `${key} is sensitive, so its value was omitted: read it with get`
    : `${key} was listed without its value: list it with { values: true }, or read it with get`;
}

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
  throw new FuturestoreError('NO_VALUE', whyNoValue(future));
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
