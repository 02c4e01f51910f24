/**
 * Parses a JSON request body without rounding numbers. In JavaScript, 9007199254740993 becomes …992, and 1e400 is serialised as null. Such
 * a number is kept as text, in a `LongNumber`. It is allowed only in the body's field `json`, which becomes the value of a future.
 */
import { jsonText, LongNumber } from '../../orchestration/plans/model/index.ts';
import { errorMessage } from '../../lib/values/index.ts';
import {
  FuturestoreError,
  jsonSizeProblems,
  JsonTextError,
  limits,
  parseJson,
} from '../../protocol/index.ts';
import { recordLimits } from '../../protocol/waiting/index.ts';

/** The whole field `json` as JSON text. It replaces the field's parsed value if that contains a `LongNumber`. */
export class ExactJson {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

const invalid = (message: string): FuturestoreError => new FuturestoreError('INVALID_ARGUMENT', message);

/** Deeper data could exhaust the stack. */
const depthMax = 500;
/**
 * The relay has one thread, so it stops reading a body that it would refuse anyway. A waiting record can have the most values, each of
 * which takes at least two bytes.
 */
const valuesMax = recordLimits.bytesMax / 2;
const payload = { name: 'json', lengthMax: limits.valueBytesMax };

const refusalOf = (error: unknown): FuturestoreError => {
  const problem = error instanceof JsonTextError ? error.problem : undefined;
  if (problem === jsonSizeProblems.values)
    return invalid(`the body has more than ${valuesMax} keys, fields and other values: split the request`);
  if (problem === jsonSizeProblems.payload)
    return new FuturestoreError(
      'VALUE_TOO_LARGE',
      `json: has more than the ${payload.lengthMax} bytes that a value may have: split it into several values`,
    );
  return invalid(`the body is not valid JSON: ${errorMessage(error)}`);
};

/** One spelling for all numbers of equal magnitude: `1.50e3`, `1500` and `-1500.0` all become `15e2`. */
const canonicalMagnitude = (number: string): string => {
  const [mantissa = '', exponent = '0'] = number.replace('-', '').toLowerCase().split('e', 2);
  const [whole = '', fraction = ''] = mantissa.split('.', 2);
  const digits = (whole + fraction).replace(/^0+/, '');
  const significant = digits.replace(/0+$/, '');
  if (significant === '') return '0';
  const trailingZeros = digits.length - significant.length;
  const powerOfTen = BigInt(exponent) - BigInt(fraction.length) + BigInt(trailingZeros);
  return `${significant}e${powerOfTen}`;
};

/** A double holds every decimal number with up to this many significant digits exactly. */
const exactDigitsMax = 15;
/** No program writes a double with more characters than this. A longer number is kept as text. */
const doubleCharactersMax = 400;

/** Whether the number keeps its value when JavaScript parses and serialises it. */
const isExact = (number: string): boolean => {
  if (number.length <= exactDigitsMax && !/e/i.test(number)) return true;
  if (number.length > doubleCharactersMax) return false;
  const value = Number(number);
  return Number.isFinite(value) && canonicalMagnitude(String(value)) === canonicalMagnitude(number);
};

/** Converts the parser's maps to plain objects. */
const toPlain = (value: unknown): unknown => {
  if (Array.isArray(value)) return value.map(toPlain);
  if (!(value instanceof Map)) return value;
  return Object.fromEntries(Array.from(value, ([name, member]) => [name, toPlain(member)]));
};

const hasLongNumber = (value: unknown): boolean =>
  value instanceof LongNumber ||
  (typeof value === 'object' && value !== null && Object.values(value).some(hasLongNumber));

const parse = (text: string): unknown => {
  const readNumber = (_value: unknown, start: number, end: number): number | LongNumber => {
    const literal = text.slice(start, end);
    return isExact(literal) ? Number(literal) : new LongNumber(literal);
  };
  try {
    return parseJson(text, { depthMax, valuesMax, payload }, readNumber);
  } catch (error) {
    throw refusalOf(error);
  }
};

/** Throws INVALID_ARGUMENT for invalid JSON, and VALUE_TOO_LARGE. No message quotes the text, which may hold a secret. */
export const parseExactly = (text: string): unknown => {
  const body = toPlain(parse(text));
  if (body instanceof LongNumber) throw invalid('the body must be a JSON object');
  if (typeof body !== 'object' || body === null || !hasLongNumber(body)) return body;
  return Object.fromEntries(
    Object.entries(body).map(([name, value]) => {
      if (!hasLongNumber(value)) return [name, value];
      if (name !== 'json') throw invalid(`${name}: contains a number that cannot be represented exactly`);
      return [name, new ExactJson(jsonText(value))];
    }),
  );
};
