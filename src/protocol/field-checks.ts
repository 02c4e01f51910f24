/** Checks of the kinds of field that many requests have. Each `…Problem` function returns undefined if the value is valid. */
import { keyProblem, parsePattern } from './scopes/index.ts';
import type { ErrorCode, Failure } from './errors.ts';
import { limits } from './futures.ts';

const shownCharactersMax = 64;
const printableAscii = /^[\x20-\x7e]*$/;

export const isPrintableAscii = (text: string, lengthMax: number): boolean =>
  text.length <= lengthMax && printableAscii.test(text);

/** Makes a received text safe for an error message: quoted, shortened, and without unprintable characters. */
export function quotedForError(text: string): string {
  const quoted = JSON.stringify(text.slice(0, shownCharactersMax)).replaceAll(/[^\x20-\x7e]/g, '?');
  return text.length > shownCharactersMax ? `${quoted}…` : quoted;
}

export const failure = (code: ErrorCode, message: string): Failure => ({ code, message });
export const invalid = (message: string): Failure => failure('INVALID_ARGUMENT', message);

export function keyFieldProblem(field: string, key: string): Failure | undefined {
  const problem = keyProblem(key);
  return problem === undefined
    ? undefined
    : failure('INVALID_KEY', `${field} ${quotedForError(key)} ${problem}`);
}

export function patternFieldProblem(field: string, text: string): Failure | undefined {
  const parsed = parsePattern(text);
  return parsed.ok ? undefined : failure('INVALID_KEY', `${field} ${quotedForError(text)} ${parsed.problem}`);
}

export function numberProblem(field: string, value: number, min: number): Failure | undefined {
  if (Number.isSafeInteger(value) && value >= min) return undefined;
  return invalid(`${field} is ${value}: it must be a whole number, ${min}..2^53-1`);
}

export function durationProblem(field: string, milliseconds: number): Failure | undefined {
  if (Number.isSafeInteger(milliseconds) && milliseconds >= 1 && milliseconds <= limits.durationMsMax)
    return undefined;
  return invalid(
    `${field} is ${milliseconds}: it must be a whole number of milliseconds, 1..${limits.durationMsMax}`,
  );
}
