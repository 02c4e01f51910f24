/**
 * Building blocks for the valibot schemas of stored JSON records. Each has its own error message, because valibot's would quote the value.
 *
 * The input comes from `parseJson`, which returns a Map for each JSON object. A member is an entry of such a Map.
 */
import * as v from 'valibot';
import { isSegment, keyProblem } from '../scopes/index.ts';

export type Schema<T> = v.GenericSchema<unknown, T>;

/** Quotes a field's name for an error message. */
export const printable = (name: string): string =>
  JSON.stringify(name.slice(0, 80)).replaceAll(/[^\x20-\x7e]/g, '?');

export const converted = <T, Result>(schema: Schema<T>, convert: (value: T) => Result): Schema<Result> =>
  v.pipe(schema, v.transform(convert));

/** The field names and list indexes that lead to a part of a value, such as `['steps', 0, 'name']`. */
type Path = readonly [string | number, ...(string | number)[]];

/** What is wrong with the whole value, or with the part at `path`. */
export type Problem = string | readonly [path: Path, text: string];

const pathItem = (key: string | number): v.UnknownPathItem => ({
  type: 'unknown',
  origin: 'value',
  input: undefined,
  key,
  value: undefined,
});

/** Adds a rule, which sees only values that fit the schema. */
export const checked = <T>(schema: Schema<T>, rule: (value: T) => Problem | undefined): Schema<T> =>
  v.pipe(
    schema,
    v.rawCheck(({ dataset, addIssue }) => {
      if (!dataset.typed) return;
      const problem = rule(dataset.value);
      if (problem === undefined) return;
      if (typeof problem === 'string') {
        addIssue({ message: problem });
        return;
      }
      const [path, message] = problem;
      // Valibot's type requires a path that is not empty, which `path.map` would not prove.
      const [first, ...rest] = path;
      addIssue({ message, path: [pathItem(first), ...rest.map(pathItem)] });
    }),
  );

export const text: Schema<string> = v.string('must be a string');
export const yesOrNo: Schema<boolean> = v.boolean('must be true or false');

export const oneOf = <const T extends string>(words: readonly T[]): Schema<T> =>
  v.picklist(words, `must be one of ${words.join(', ')}`);

export const matching = (isAllowed: (text: string) => boolean, what: string): Schema<string> =>
  v.pipe(text, v.check(isAllowed, `must be ${what}`));

const wholeNumberText = (min: number, max: number): string =>
  `must be a whole number ${max === Infinity ? `of at least ${min}` : `from ${min} to ${max}`}`;

/** Undefined if the value is a whole number in the range. */
export const rangeProblem = (value: unknown, min: number, max = Infinity): string | undefined =>
  typeof value === 'number' && Number.isSafeInteger(value) && value >= min && value <= max
    ? undefined
    : wholeNumberText(min, max);

export const wholeNumber = (min: number): Schema<number> =>
  v.custom<number, string>((value) => rangeProblem(value, min) === undefined, wholeNumberText(min, Infinity));

export const lengthProblem = (length: number, min: 0 | 1, max: number): string | undefined => {
  if (length < min) return 'must not be empty';
  return length > max ? `has ${length} items, more than ${max}` : undefined;
};

export const list = <T>(item: Schema<T>, min: 0 | 1 = 0, max = Infinity): Schema<readonly T[]> => {
  const items = v.array(item, 'must be a list');
  if (min === 0 && max === Infinity) return items;
  return checked(items, ({ length }) => lengthProblem(length, min, max));
};

/** An object with arbitrary field names, whose values all have the same schema. */
export const dictionary = <T>(value: Schema<T>): Schema<Readonly<Record<string, T>>> =>
  converted(v.map(text, value, 'must be an object'), (members) => Object.fromEntries(members));

export const segment: Schema<string> = matching(isSegment, 'one segment of a key');
export const futureKey: Schema<string> = checked(text, keyProblem);

/** A field that may be absent. `object` and `strictObject` treat null in it as absent. */
export const optional = <T>(schema: Schema<T>): v.ExactOptionalSchema<Schema<T>, undefined> =>
  v.exactOptional(schema);

/** A field that may be absent. Unlike `optional`, it does not treat null as absent, but passes it to the schema. */
export const optionalOrNull = <T>(schema: Schema<T>): v.OptionalSchema<Schema<T>, undefined> =>
  v.optional(schema);

/** A field that is true or absent. `object` and `strictObject` drop a false before this schema sees it. */
export const flag = optional<true>(v.literal(true, 'must be true or false'));

type Fields<Entries extends v.ObjectEntries> = v.InferOutput<v.ObjectSchema<Entries, undefined>>;

type JsonObject = ReadonlyMap<string, unknown>;

const jsonObject = v.custom<JsonObject>((json) => json instanceof Map, 'must be an object');

/** Whether the field was declared with `optional` or as a `flag`, and this value means that it is absent. */
const isAbsentOptional = (schema: v.ObjectEntries[string], value: unknown): boolean => {
  if (schema === flag && value === false) return true;
  const isOptional = schema.type === 'exact_optional';
  return isOptional && (value === undefined || value === null);
};

/**
 * Returns a function that copies the fields declared in `entries` from a Map to a plain object, which valibot can validate. A missing
 * required field is copied as undefined, so that the error message comes from the field's own schema.
 */
const fieldCopier = (entries: v.ObjectEntries): ((json: JsonObject) => object) => {
  const fieldSchemas = Object.entries(entries);
  return (json) => {
    const fields: Record<string, unknown> = {};
    for (const [name, schema] of fieldSchemas) {
      const value = json.get(name);
      if (!isAbsentOptional(schema, value)) fields[name] = value;
    }
    return fields;
  };
};

/** Ignores unknown fields, since newer versions may add some. */
export const object = <Entries extends v.ObjectEntries>(entries: Entries): Schema<Fields<Entries>> =>
  v.pipe(converted<JsonObject, unknown>(jsonObject, fieldCopier(entries)), v.object(entries));

/** Refuses unknown fields. Used for records that are executed, where an unknown field could be a restriction. */
export const strictObject = <Entries extends v.ObjectEntries>(entries: Entries): Schema<Fields<Entries>> => {
  const copyFields = fieldCopier(entries);
  // Also copy the first unknown member, so that valibot reports it.
  const withFirstUnknown = (json: JsonObject): unknown => {
    for (const name of json.keys())
      if (!Object.hasOwn(entries, name)) return { ...copyFields(json), [name]: null };
    return copyFields(json);
  };
  const unknownField = ({ input }: v.StrictObjectIssue): string =>
    `has an unknown field ${printable(String(input))}; valid fields are ${Object.keys(entries).join(', ')}`;
  return v.pipe(converted(jsonObject, withFirstUnknown), v.strictObject(entries, unknownField));
};

/** Chooses a schema by one member of an object. `choose` gets undefined if the member is absent or null. */
export const byMember = <T>(name: string, choose: (member: unknown) => Schema<T>): Schema<T> =>
  v.lazy((json) => choose(json instanceof Map ? (json.get(name) ?? undefined) : undefined));

/** Tries `second` on a value that does not fit `first`. */
export const orElse = <First, Second>(first: Schema<First>, second: Schema<Second>): Schema<First | Second> =>
  v.union([first, second], 'has none of the valid forms');

/** A tagged union. */
export const byKind = <T extends { readonly kind: string }>(schemas: {
  readonly [Kind in T['kind']]: Schema<T>;
}): Schema<T> => {
  const schemasByKind = new Map<unknown, Schema<T>>(Object.entries(schemas));
  const invalidKind = object({ kind: v.never(`must be one of ${Object.keys(schemas).join(', ')}`) });
  // The conversion never runs. It only gives the schema a type that fits `T`.
  const alwaysFails = converted(invalidKind, ({ kind }) => kind);
  return byMember('kind', (kind) => schemasByKind.get(kind) ?? alwaysFails);
};
