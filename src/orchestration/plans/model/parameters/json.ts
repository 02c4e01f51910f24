/**
 * Reads and writes the JSON records of plans and orders. The parser returns an object as a `Map`, and keeps two kinds of numbers as they
 * were written: a `WholeFloat` such as 4.0, and a `LongNumber`, which JavaScript might round.
 */
import * as v from 'valibot';
import { FuturestoreError, limits } from '../../../../protocol/index.ts';
import { converted, dictionary, list, readRecord, wholeNumber } from '../../../../protocol/schemas/index.ts';
import type { RecordReadResult, Schema } from '../../../../protocol/schemas/index.ts';
import {
  jsonText,
  LongNumber,
  WholeFloat,
  writtenNumbersIn,
  type ParameterValue,
} from './parameter-values.ts';

/** Parses and validates a record. `what` names it in error messages, such as 'the order'. */
export const readJson = <T>(
  value: Uint8Array | string,
  what: string,
  schema: Schema<T>,
  bytesMax: number = limits.valueBytesMax,
): RecordReadResult<T> =>
  readRecord(value, { what, bytesMax, depthMax: 64, numbersIn: writtenNumbersIn }, schema);

/** Serialises a record. Throws INVALID_ARGUMENT if `read` would refuse the result. */
export const encodeValidated = <T>(
  what: string,
  record: T,
  read: (value: Uint8Array) => RecordReadResult<T>,
): Uint8Array => {
  const value = new TextEncoder().encode(jsonText(record));
  const readBack = read(value);
  if (!readBack.ok)
    throw new FuturestoreError('INVALID_ARGUMENT', `The ${what} is invalid: ${readBack.problem}`);
  return value;
};

const plainNumber = converted(v.unknown(), (json) => (json instanceof WholeFloat ? json.number : json));

/** Whole numbers, also if they are written as 4.0. */
export const integerFromZero: Schema<number> = v.pipe(plainNumber, wholeNumber(0));
export const integerFromOne: Schema<number> = v.pipe(plainNumber, wholeNumber(1));

const acceptUnchanged = v.custom<ParameterValue>(() => true);

/** Builds a recursive schema that converts any JSON to plain data. */
const anyJsonSchema = (longNumberSchema: Schema<ParameterValue>): Schema<ParameterValue> => {
  const valueSchema: Schema<ParameterValue> = v.lazy((json) => {
    if (json instanceof Map) return objectSchema;
    if (Array.isArray(json)) return arraySchema;
    return json instanceof LongNumber ? longNumberSchema : acceptUnchanged;
  });
  const objectSchema = dictionary(valueSchema);
  const arraySchema = list(valueSchema);
  return valueSchema;
};

/** Any JSON, except numbers that JavaScript might round. */
export const jsonData = anyJsonSchema(v.never('is a number that would be rounded: write it as a string'));

/** Any JSON, including long numbers. It is for tasks, which receive all digits of a number. */
export const exactJsonData = anyJsonSchema(acceptUnchanged);
