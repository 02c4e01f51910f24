/** Reads JSON that somebody else has written, field by field. Each problem names the place of the field and what it must be. */
import { limits, parseJson } from '../../../protocol/index.ts';
import { LongNumber, WholeFloat, WrittenNumber, writtenNumbersIn } from '../parameter-values.ts';
import type { ParameterValue } from '../parameter-values.ts';

export type Read<T> =
  | { readonly ok: true; readonly value: T }
  /** The problem quotes nothing from the text but names of fields, in printable characters. */
  | { readonly ok: false; readonly problem: string };

export type Json = ReturnType<typeof parseJson<WrittenNumber>>;
export type JsonObject = Extract<Json, ReadonlyMap<string, Json>>;

export type ReadField<T> = (place: string, json: Json) => T;

/** Only thrown by the functions of this file, and caught by `readJson`. */
class FieldProblem extends Error {}

export function refuse(place: string, problem: string): never {
  throw new FieldProblem(`${place} ${problem}`);
}

/** `what` names the whole in problems: 'the order'. */
export function readJson<T>(
  value: Uint8Array | string,
  what: string,
  bytesMax: number,
  read: ReadField<T>,
): Read<T> {
  try {
    return { ok: true, value: read(what, parse(value, what, bytesMax)) };
  } catch (error) {
    if (error instanceof FieldProblem) return { ok: false, problem: error.message };
    throw error;
  }
}

function parse(value: Uint8Array | string, what: string, bytesMax: number): Json {
  if (value.length > bytesMax) refuse(what, `has ${value.length} bytes, more than ${bytesMax}`);
  let text: string;
  try {
    text = typeof value === 'string' ? value : new TextDecoder('utf-8', { fatal: true }).decode(value);
  } catch {
    return refuse(what, 'is not UTF-8');
  }
  try {
    return parseJson(text, { depthMax: 64, valuesMax: bytesMax }, writtenNumbersIn(text));
  } catch (error) {
    return refuse(what, `is not JSON: ${error instanceof Error ? error.message : 'unreadable'}`);
  }
}

/** The fields of one object. A field that is null counts as absent. */
export class Fields {
  readonly #place: string;
  readonly #json: JsonObject;
  /** The names that were asked for. */
  readonly #known = new Set<string>();

  constructor(place: string, json: Json) {
    this.#place = place;
    this.#json = objectOf(place, json);
  }

  refuseOthers(): void {
    for (const name of this.#json.keys())
      if (!this.#known.has(name))
        refuse(
          this.#place,
          `has an unknown field ${printable(name)}; known are ${[...this.#known].join(', ')}`,
        );
  }

  get<T>(name: string, read: ReadField<T>): T {
    this.#known.add(name);
    return read(this.#placeOf(name), this.#json.get(name) ?? null);
  }

  optional<T>(name: string, read: ReadField<T>): T | undefined {
    this.#known.add(name);
    return (this.#json.get(name) ?? null) === null ? undefined : this.get(name, read);
  }

  /** The field as an object to spread. It is empty if the field is absent. */
  given<Name extends string, T>(name: Name, read: ReadField<T>): { readonly [name in Name]?: T } {
    const value = this.optional(name, read);
    const field: { [name in Name]?: T } = {};
    if (value !== undefined) field[name] = value;
    return field;
  }

  #placeOf(name: string): string {
    return this.#place.startsWith('the ') ? name : `${this.#place}.${name}`;
  }
}

/**
 * Reads an object, and refuses it if it has a field that `read` has not asked for. For what is carried out: a field that this version
 * doesn't know could be a restriction.
 */
export const onlyKnownFields =
  <T>(read: (fields: Fields, place: string) => T): ReadField<T> =>
  (place, json) => {
    const fields = new Fields(place, json);
    const value = read(fields, place);
    fields.refuseOthers();
    return value;
  };

const printable = (name: string): string =>
  JSON.stringify(name.slice(0, 80)).replaceAll(/[^\x20-\x7e]/g, '?');

const objectOf = (place: string, json: Json): JsonObject =>
  json instanceof Map ? json : refuse(place, 'must be an object');

export const textOf = (place: string, json: Json): string =>
  typeof json === 'string' ? json : refuse(place, 'must be a text');

export const yesOrNoOf = (place: string, json: Json): boolean =>
  typeof json === 'boolean' ? json : refuse(place, 'must be true or false');

/** A whole number of at least `least`. */
export const integerFrom =
  (least: number): ReadField<number> =>
  (place, json) => {
    const value = json instanceof WholeFloat ? json.number : json;
    return typeof value === 'number' && Number.isSafeInteger(value) && value >= least
      ? value
      : refuse(place, `must be a whole number of at least ${least}`);
  };

export const oneOf =
  <const T extends string>(words: readonly T[]): ReadField<T> =>
  (place, json) =>
    words.find((word) => word === json) ?? refuse(place, `must be one of ${words.join(', ')}`);

export const listOf =
  <T>(read: ReadField<T>, least = 0): ReadField<readonly T[]> =>
  (place, json) => {
    if (!Array.isArray(json)) return refuse(place, 'must be a list');
    const list: readonly Json[] = json;
    if (list.length < least) refuse(place, 'must not be empty');
    return list.map((item, index) => read(`${place}[${index}]`, item));
  };

/** An object with names that its writer has chosen. */
export const recordOf =
  <T>(read: ReadField<T>): ReadField<Readonly<Record<string, T>>> =>
  (place, json) =>
    Object.fromEntries(
      [...objectOf(place, json)].map(([name, value]) => [name, read(`${place}.${printable(name)}`, value)]),
    );

/** Any JSON, as plain data. `longNumber` returns what stands for a number that JavaScript might round. */
const dataWith = (
  longNumber: (place: string, number: LongNumber) => ParameterValue,
): ReadField<ParameterValue> => {
  const read: ReadField<ParameterValue> = (place, json) => {
    if (json instanceof LongNumber) return longNumber(place, json);
    if (json === null || typeof json !== 'object' || json instanceof WrittenNumber) return json;
    return json instanceof Map ? recordOf(read)(place, json) : listOf(read)(place, json);
  };
  return read;
};

export const dataOf = dataWith((place) =>
  refuse(place, 'is a number that would be rounded: write it as a text'),
);

/** For tasks, which get all digits of a number. */
export const exactDataOf = dataWith((_, number) => number);

/** The value of a parameter, as somebody has typed it. `what` names it in problems. */
export const readParameter = (text: string, what: string): Read<ParameterValue> =>
  readJson(text, what, limits.valueBytesMax, dataOf);
