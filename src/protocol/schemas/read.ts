/** Decodes bytes into a record, or into a message that explains what is wrong. */
import * as v from 'valibot';
import { errorMessage } from '../../lib/values/index.ts';
import { parseJson } from '../index.ts';
import { printable } from './builders.ts';
import type { Schema } from './builders.ts';
import type { RecordReadResult } from './result.ts';

export interface Format {
  /** What error messages call the record, such as 'the order'. */
  readonly what: string;
  readonly bytesMax: number;
  readonly depthMax: number;
  /** Given the JSON text, returns a function that can replace each number while it is parsed. `start` and `end` are its offsets. */
  readonly numbersIn?: (text: string) => (value: number, start: number, end: number) => unknown;
}

const utf8 = new TextDecoder('utf-8', { fatal: true });
const firstIssueOnly = { abortEarly: true };

export const readRecord = <T>(
  value: Uint8Array | string,
  format: Format,
  schema: Schema<T>,
): RecordReadResult<T> => {
  const { what, bytesMax, depthMax, numbersIn } = format;
  const refused = (problem: string): RecordReadResult<T> => ({ ok: false, problem: `${what} ${problem}` });
  if (value.length > bytesMax) return refused(`has ${value.length} bytes, more than ${bytesMax}`);
  let text: string;
  try {
    text = typeof value === 'string' ? value : utf8.decode(value);
  } catch {
    return refused('is not UTF-8');
  }
  const limits = { depthMax, valuesMax: bytesMax };
  let json: unknown;
  try {
    json = numbersIn === undefined ? parseJson(text, limits) : parseJson(text, limits, numbersIn(text));
  } catch (error) {
    return refused(`is not JSON: ${errorMessage(error)}`);
  }
  const result = v.safeParse(schema, json, firstIssueOnly);
  return result.success
    ? { ok: true, value: result.output }
    : { ok: false, problem: problemOf(what, result.issues[0]) };
};

/** The path of the invalid field, followed by the message: `steps[2].name must be …`. Without a field, it starts with `what`. */
const problemOf = (what: string, { path, message }: v.BaseIssue<unknown>): string => {
  let pathText = what;
  for (const step of path ?? []) {
    // An unknown field has the origin 'key'. It is omitted, so that the path ends at its object.
    if (step.origin === 'value') pathText = appendToPath(pathText, step);
  }
  return `${pathText} ${message}`;
};

const appendToPath = (parentPath: string, { type, key }: v.IssuePathItem): string => {
  if (typeof key === 'number') return `${parentPath}[${key}]`;
  if (type === 'map') return `${parentPath}.${printable(String(key))}`;
  // The first field replaces the record's name: `work`, rather than `the order.work`.
  const startsWithRecordName = parentPath.startsWith('the ');
  return startsWithRecordName ? String(key) : `${parentPath}.${String(key)}`;
};
