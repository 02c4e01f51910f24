import { FuturestoreError, parseJson } from '../index.ts';
import { isSegment, keyProblem, parsePattern } from '../scopes/index.ts';
import { recordLimits } from './record.ts';
import type { OwedKey, Place, Wait, WaitingRecord } from './record.ts';

export type ReadRecord =
  | { readonly ok: true; readonly record: WaitingRecord }
  /** The problem names the field. It quotes the record only in printable characters. */
  | { readonly ok: false; readonly problem: string };

type Json = ReturnType<typeof parseJson>;
type JsonObject = Extract<Json, ReadonlyMap<string, Json>>;

/** Only thrown and caught in this file. */
class RecordProblem extends Error {}

const refuse = (place: string, problem: string): never => {
  throw new RecordProblem(`${place} ${problem}`);
};

/**
 * Reads the value of a waiting record. Newer versions may add fields, so unknown ones are ignored, as is a known one that is
 * null. But a record with a wrong field is refused as a whole: what is left of it could describe a circle that doesn't exist.
 */
export function readWaitingRecord(value: Uint8Array): ReadRecord {
  try {
    return { ok: true, record: recordOf(parse(value)) };
  } catch (error) {
    if (error instanceof RecordProblem) return { ok: false, problem: error.message };
    throw error;
  }
}

function parse(value: Uint8Array): Json {
  const { bytesMax } = recordLimits;
  if (value.length > bytesMax) refuse('the record', `has ${value.length} bytes, more than ${bytesMax}`);
  let text: string;
  try {
    text = new TextDecoder('utf-8', { fatal: true }).decode(value);
  } catch {
    return refuse('the record', 'is not UTF-8');
  }
  try {
    return parseJson(text, { depthMax: 16, valuesMax: bytesMax });
  } catch (error) {
    return refuse('the record', `is not JSON: ${error instanceof Error ? error.message : 'unreadable'}`);
  }
}

function recordOf(json: Json): WaitingRecord {
  const fields = objectOf('the record', json);
  const run = optional(fields, 'run', 'run', textOf);
  if (run !== undefined && !isSegment(run)) refuse('run', 'must be one segment of a key');
  const waits = listOf('waits', fields.get('waits') ?? null, 1, recordLimits.waitsMax).map((wait, index) =>
    waitOf(`waits[${index}]`, wait),
  );
  const owes = optional(fields, 'owes', 'owes', (place, list) =>
    listOf(place, list, 0, recordLimits.owesMax),
  )?.map((owed, index) => owedOf(`owes[${index}]`, owed, waits.length));
  return { ...(run !== undefined && { run }), waits, owes: owes ?? [] };
}

function waitOf(place: string, json: Json): Wait {
  const fields = objectOf(place, json);
  const sets = optional(fields, 'sets', `${place}.sets`, setsOf);
  const pattern = optional(fields, 'pattern', `${place}.pattern`, patternOf);
  const atLeast = optional(fields, 'at_least', `${place}.at_least`, (where, value) =>
    integerOf(where, value, 1, sets?.length),
  );
  const leastGeneration = optional(fields, 'least_generation', `${place}.least_generation`, integerOf);
  const rest = {
    ...(atLeast !== undefined && { atLeast }),
    ...(leastGeneration !== undefined && { leastGeneration }),
    ...placeOf(place, fields),
  };
  if (sets !== undefined && pattern === undefined) return { kind: 'sets', sets, ...rest };
  if (pattern !== undefined && sets === undefined) return { kind: 'pattern', pattern, ...rest };
  return refuse(place, 'must have either sets or a pattern');
}

function setsOf(place: string, json: Json): readonly (readonly string[])[] {
  const { setsMax, keysMax } = recordLimits;
  const sets = listOf(place, json, 1, setsMax).map((set, index) =>
    listOf(`${place}[${index}]`, set, 1, keysMax).map((key, at) => keyOf(`${place}[${index}][${at}]`, key)),
  );
  const keys = sets.reduce((sum, set) => sum + set.length, 0);
  if (keys > keysMax) refuse(place, `have ${keys} keys together, more than ${keysMax}`);
  return sets;
}

function owedOf(place: string, json: Json, waits: number): OwedKey {
  const fields = objectOf(place, json);
  const after = optional(fields, 'after', `${place}.after`, (where, list) =>
    listOf(where, list, 0, waits).map((index, at) => integerOf(`${where}[${at}]`, index, 0, waits - 1)),
  );
  return {
    key: keyOf(`${place}.key`, fields.get('key') ?? null),
    ...(after !== undefined && { after }),
    ...placeOf(place, fields),
  };
}

function placeOf(place: string, fields: JsonObject): Place {
  const what = optional(fields, 'what', `${place}.what`, textOf);
  const file = optional(fields, 'file', `${place}.file`, textOf);
  const line = optional(fields, 'line', `${place}.line`, integerOf);
  return {
    ...(what !== undefined && { what: shortened(what) }),
    ...(file !== undefined && { file: shortened(file) }),
    ...(line !== undefined && { line }),
  };
}

const halfCharacters = /\p{Surrogate}/gu;

/** Cut in the middle: a path is known by its end, and a title by its beginning. */
export function shortened(text: string): string {
  const { textLengthMax } = recordLimits;
  if (text.length <= textLengthMax) return text;
  const half = (textLengthMax - 1) >> 1;
  const halves = `${text.slice(0, half)}…${text.slice(-half)}`;
  return halves.replaceAll(halfCharacters, '');
}

function optional<T>(
  fields: JsonObject,
  name: string,
  place: string,
  read: (place: string, json: Json) => T,
): T | undefined {
  const json = fields.get(name) ?? null;
  return json === null ? undefined : read(place, json);
}

function objectOf(place: string, json: Json): JsonObject {
  return json instanceof Map ? json : refuse(place, 'must be an object');
}

function listOf(place: string, json: Json, least: number, most: number): readonly Json[] {
  if (!Array.isArray(json)) return refuse(place, 'must be a list');
  const list: readonly Json[] = json;
  if (list.length < least) refuse(place, 'must not be empty');
  if (list.length > most) refuse(place, `has ${list.length} items, more than ${most}`);
  return list;
}

function textOf(place: string, json: Json): string {
  return typeof json === 'string' ? json : refuse(place, 'must be a text');
}

function integerOf(place: string, json: Json, least = 0, most = Number.MAX_SAFE_INTEGER): number {
  if (typeof json === 'number' && Number.isSafeInteger(json) && json >= least && json <= most) return json;
  const range = most === Number.MAX_SAFE_INTEGER ? `of at least ${least}` : `from ${least} to ${most}`;
  return refuse(place, `must be a whole number ${range}`);
}

function keyOf(place: string, json: Json): string {
  const key = textOf(place, json);
  const problem = keyProblem(key);
  return problem === undefined ? key : refuse(place, problem);
}

function patternOf(place: string, json: Json): string {
  const text = textOf(place, json);
  const parsed = parsePattern(text);
  return parsed.ok ? text : refuse(place, parsed.problem);
}

export const waitingRecordContentType = 'application/json';

/** The value of a waiting record. Throws INVALID_ARGUMENT if no reader would accept it. */
export function writeWaitingRecord({ run, waits, owes }: WaitingRecord): Uint8Array {
  const value = new TextEncoder().encode(
    JSON.stringify({ run, waits: waits.map(waitJson), owes: owes.map(owedJson) }),
  );
  const read = readWaitingRecord(value);
  if (!read.ok)
    throw new FuturestoreError('INVALID_ARGUMENT', `The waiting record is refused: ${read.problem}`);
  return value;
}

const waitJson = (wait: Wait): object => ({
  ...(wait.kind === 'sets' ? { sets: wait.sets } : { pattern: wait.pattern }),
  at_least: wait.atLeast,
  least_generation: wait.leastGeneration,
  what: wait.what,
  file: wait.file,
  line: wait.line,
});

const owedJson = ({ key, after, what, file, line }: OwedKey): object => ({ key, what, file, line, after });
