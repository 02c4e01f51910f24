/**
 * Reads, validates and writes the JSON of waiting records.
 *
 * In such a record, a blocked program lists its `waits`, and the keys that it `owes`: those that it will settle afterwards. The cluster
 * detects deadlocks from these records. This program will settle `url` once wait number 0, for both `host` and `port`, has finished:
 *
 *     { "waits": [{ "sets": [["host", "port"]] }], "owes": [{ "key": "url", "after": [0] }] }
 *
 * In the schemas, `converted` transforms a value, and `checked` adds a rule that returns any problem: a message, or `[path, message]`.
 */
import * as v from 'valibot';
import { FuturestoreError } from '../index.ts';
import {
  checked,
  converted,
  futureKey,
  lengthProblem,
  list,
  object,
  optional,
  rangeProblem,
  readRecord,
  segment,
  text,
  wholeNumber,
} from '../schemas/index.ts';
import type { Problem, Schema } from '../schemas/index.ts';
import { parsePattern } from '../scopes/index.ts';
import { recordLimits } from './record.ts';
import type { OwedKey, Wait, WaitingRecord } from './record.ts';

export type ReadRecord =
  | { readonly ok: true; readonly record: WaitingRecord }
  /** The problem names the field. It quotes the record only in printable characters. */
  | { readonly ok: false; readonly problem: string };

const { bytesMax, waitsMax, owesMax, setsMax, keysMax } = recordLimits;

const loneSurrogates = /\p{Surrogate}/gu;

/** Shortens in the middle, because a path is recognised by its end and a title by its start. */
export function shortened(text: string): string {
  const { textLengthMax } = recordLimits;
  if (text.length <= textLengthMax) return text;
  const half = Math.floor((textLengthMax - 1) / 2);
  const halves = `${text.slice(0, half)}…${text.slice(-half)}`;
  // The cuts may have split surrogate pairs.
  return halves.replaceAll(loneSurrogates, '');
}

const shortText = optional(converted(text, shortened));
const sourceLocationFields = { what: shortText, file: shortText, line: optional(wholeNumber(0)) };

/** A number whose range depends on another field, so an enclosing object's rule checks it. Other types become NaN, and fail that check. */
const numberCheckedLater = converted(v.unknown(), (json) => (typeof json === 'number' ? json : Number.NaN));

const keySet = list(futureKey, 1, keysMax);
const keySets = checked(list(keySet, 1, setsMax), (sets) => {
  const keys = sets.reduce((sum, set) => sum + set.length, 0);
  return keys > keysMax ? `have ${keys} keys in total, more than ${keysMax}` : undefined;
});

const keyPattern = checked(text, (pattern) => {
  const parsed = parsePattern(pattern);
  return parsed.ok ? undefined : parsed.problem;
});

const storedWaitSchema = checked(
  object({
    sets: optional(keySets),
    pattern: optional(keyPattern),
    at_least: optional(numberCheckedLater),
    least_generation: optional(wholeNumber(0)),
    has_default: optional(v.boolean('must be true or false')),
    ...sourceLocationFields,
  }),
  ({ sets, pattern, at_least: atLeast = 1 }) => {
    const problem = rangeProblem(atLeast, 1, sets?.length ?? Infinity);
    if (problem !== undefined) return [['at_least'], problem];
    const hasSets = sets !== undefined;
    const hasPattern = pattern !== undefined;
    return hasSets === hasPattern ? 'must have either sets or a pattern' : undefined;
  },
);

const waitSchema: Schema<Wait> = converted(
  storedWaitSchema,
  ({
    sets,
    pattern = '',
    at_least: atLeast,
    least_generation: leastGeneration,
    has_default: hasDefault,
    ...sourceLocation
  }) => {
    const wait: Wait =
      sets === undefined
        ? { kind: 'pattern', pattern }
        : { kind: 'sets', sets, ...(hasDefault === true && { hasDefault }) };
    return Object.assign(
      wait,
      atLeast !== undefined && { atLeast },
      leastGeneration !== undefined && { leastGeneration },
      sourceLocation,
    );
  },
);

const owedSchema: Schema<OwedKey> = object({
  key: futureKey,
  after: optional(list(numberCheckedLater)),
  ...sourceLocationFields,
});

const waitIndexProblem = ({ waits, owes }: WaitingRecord): Problem | undefined => {
  for (const [index, { after = [] }] of owes.entries()) {
    const tooMany = lengthProblem(after.length, 0, waits.length);
    if (tooMany !== undefined) return [['owes', index, 'after'], tooMany];
    for (const [position, waitIndex] of after.entries()) {
      const problem = rangeProblem(waitIndex, 0, waits.length - 1);
      if (problem !== undefined) return [['owes', index, 'after', position], problem];
    }
  }
  return undefined;
};

const storedRecordSchema = object({
  run: optional(segment),
  waits: list(waitSchema, 1, waitsMax),
  owes: optional(list(owedSchema, 0, owesMax)),
});

const recordSchema = checked<WaitingRecord>(
  converted(storedRecordSchema, (record) => ({ ...record, owes: record.owes ?? [] })),
  waitIndexProblem,
);

/**
 * Parses a waiting record. Unknown fields are ignored, since newer versions may add some, and so are null values. A record with an
 * invalid field is refused as a whole: the remainder could describe a deadlock that does not exist.
 */
export function readWaitingRecord(value: Uint8Array): ReadRecord {
  const read = readRecord(value, { what: 'the record', bytesMax, depthMax: 16 }, recordSchema);
  return read.ok ? { ok: true, record: read.value } : read;
}

export const waitingRecordContentType = 'application/json';

/** The value of a waiting record. Throws INVALID_ARGUMENT if no reader would accept it. */
export function writeWaitingRecord({ run, waits, owes }: WaitingRecord): Uint8Array {
  const value = new TextEncoder().encode(
    JSON.stringify({ run, waits: waits.map(waitJson), owes: owes.map(owedJson) }),
  );
  const read = readWaitingRecord(value);
  if (!read.ok)
    throw new FuturestoreError('INVALID_ARGUMENT', `The waiting record is invalid: ${read.problem}`);
  return value;
}

const waitJson = (wait: Wait): object => ({
  ...(wait.kind === 'sets' ? { sets: wait.sets, has_default: wait.hasDefault } : { pattern: wait.pattern }),
  at_least: wait.atLeast,
  least_generation: wait.leastGeneration,
  what: wait.what,
  file: wait.file,
  line: wait.line,
});

const owedJson = ({ key, after, what, file, line }: OwedKey): object => ({ key, what, file, line, after });
