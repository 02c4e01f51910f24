/**
 * Checks the arguments of public functions against signatures, because plain JavaScript has no compiler to do so. A wrong type is refused,
 * and so are an unknown option and a condition without a value: a dropped `sealed_for` or `ifRevision` would silently do harm. Ranges and
 * formats are checked later, with the whole request.
 */
import { isObject } from '../lib/values/index.ts';
import { FuturestoreError, quotedForError } from '../protocol/index.ts';

/**
 * Returns the problem, worded to follow the value's name: ` is null: it must be a string`, or `.key is …`. It never shows a value, which
 * may be a secret. `owner` is the function's name.
 */
export type Check = (value: unknown, owner: string) => string | undefined;

/** A check for each field of a type, so that a new option cannot be forgotten. */
export type Fields<Type> = { readonly [Name in keyof Type]-?: Check };

/** The parameters by name, in their order. */
export type Signature = Readonly<Record<string, Check>>;

type AnyFunction = (...values: never[]) => unknown;
type MethodOf<Type> = {
  [Name in keyof Type & string]: Type[Name] extends AnyFunction ? Name : never;
}[keyof Type & string];

/** A signature for each method. One that returns no promise must say that it `throws`. */
export type Signatures<Type> = {
  readonly [Name in MethodOf<Type>]: Type[Name] extends (...values: never[]) => Promise<unknown>
    ? Signature
    : { readonly throws: Signature };
};

function describe(value: unknown): string {
  if (value === undefined || value === null) return String(value);
  if (Array.isArray(value)) return 'an array';
  if (value instanceof Promise) return 'a promise';
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`;
}

const mustBe = (value: unknown, expected: string): string => ` is ${describe(value)}: it must be ${expected}`;

const when =
  (expected: string, holds: (value: unknown) => boolean): Check =>
  (value) =>
    holds(value) ? undefined : mustBe(value, expected);

const isList = (value: unknown): value is Iterable<unknown> => Array.isArray(value) || value instanceof Set;

/** Such as a Set, or the keys of a Map. */
const isOtherCollection = (value: unknown): value is Iterable<unknown> =>
  isObject(value) && Symbol.iterator in value && !ArrayBuffer.isView(value);

const anything: Check = () => undefined;
const string = when('a string', (value) => typeof value === 'string');

const optional =
  (check: Check): Check =>
  (value, owner) =>
    value === undefined ? undefined : check(value, owner);

const listOf =
  (check: Check, expected = 'an array'): Check =>
  (list, owner) => {
    if (!isList(list)) return mustBe(list, expected);
    let index = 0;
    for (const element of list) {
      const problem = check(element, owner);
      if (problem !== undefined) return `[${index}]${problem}`;
      index += 1;
    }
    return undefined;
  };

/** Other fields are ignored, because programs pass on records that they have read. */
function record(fields: Signature, expected = 'an object'): Check {
  const entries = Object.entries(fields);
  return (value, owner) => {
    if (!isObject(value)) return mustBe(value, expected);
    for (const [name, check] of entries) {
      const problem = check(value[name], owner);
      if (problem !== undefined) return `.${name}${problem}`;
    }
    return undefined;
  };
}

const conditions = ['ifRevision', 'ifGeneration', 'ifAbsent'];

/** A condition without a value, such as the `generation` of a lost claim, would make the write unconditional. */
const withoutEmptyConditions: Check = (value) => {
  if (!isObject(value)) return undefined;
  for (const name of conditions)
    if (name in value && (value[name] === undefined || value[name] === null))
      return `.${name} is ${describe(value[name])}: check the value first, or omit the option to write without this condition`;
  return undefined;
};

/** `ttl_ms`, `ttl-ms` and `TTLMs` all become `ttlms`. */
const plainSpelling = (name: string): string => name.toLowerCase().replaceAll(/[\s_-]/g, '');

function adviceFor(name: string, known: readonly string[], owner: string): string {
  const spelled = (spelling: string): string | undefined =>
    known.find((one) => plainSpelling(one) === spelling);
  const meant = spelled(plainSpelling(name));
  if (meant !== undefined) return `write ${meant}`;
  const withUnit = spelled(`${plainSpelling(name)}ms`);
  if (withUnit !== undefined) return `use ${withUnit}, a number of milliseconds`;
  return `${owner} accepts only ${known.join(', ')} here`;
}

function options<Type>(fields: Fields<Type>, expected = 'an object with options'): Check {
  const checkFields = record(fields, expected);
  const known = new Set(Object.keys(fields));
  return (value, owner) => {
    if (!isObject(value)) return checkFields(value, owner);
    for (const name of Object.keys(value))
      if (!known.has(name))
        return ` has the unknown option ${quotedForError(name)}: ${adviceFor(name, [...known], owner)}`;
    return withoutEmptyConditions(value, owner) ?? checkFields(value, owner);
  };
}

const nullable =
  (check: Check): Check =>
  (value, owner) =>
    value === undefined || value === null ? undefined : check(value, owner);

const number = when('a number', (value) => typeof value === 'number');
const strings = listOf(string, 'an array of strings');

/** The parts from which signatures are built. */
export const is = {
  anything,
  string,
  strings,
  number,
  optionalString: optional(string),
  /** A null is passed on. It either counts as absent, or is refused with the option's range. */
  optionalNumber: nullable(number),
  /** Any truthy value turns it on. */
  flag: anything,
  // Wider elements would each be cut to one byte.
  bytes: when(
    'a Uint8Array',
    (value) => ArrayBuffer.isView(value) && Reflect.get(value, 'BYTES_PER_ELEMENT') === 1,
  ),
  function: when('a function', (value) => typeof value === 'function'),
  stringOrStrings: ((value, owner) => {
    if (typeof value === 'string') return undefined;
    return isList(value) ? strings(value, owner) : mustBe(value, 'a string or an array of strings');
  }) satisfies Check,
  /** For options that only `true` turns on, so that 1 or 'yes' would be ignored. */
  trueOrFalse: when('true or false', (value) => value === true || !value),
  signal: when(
    "an AbortSignal, such as an AbortController's signal",
    (value) =>
      value === undefined ||
      value === null ||
      (isObject(value) && typeof value['addEventListener'] === 'function'),
  ),
  when,
  optional,
  nullable,
  never: (expected: string): Check => when(expected, () => false),
  /** An array or a Set. */
  listOf,
  arrayOf: (check: Check): Check => {
    const list = listOf(check);
    return (value, owner) => (Array.isArray(value) ? list(value, owner) : mustBe(value, 'an array'));
  },
  record,
  options,
  withoutEmptyConditions,
  /** Options that may be omitted as a whole. */
  optionalOptions: <Type>(fields: Fields<Type>): Check => optional(options<Type>(fields)),
  /** Chooses the check by the value. */
  either:
    (choose: (value: unknown) => Check): Check =>
    (value, owner) =>
      choose(value)(value, owner),
  isList,
};

type Refuse = (message: string) => Error;

const invalidArgument: Refuse = (message) => new FuturestoreError('INVALID_ARGUMENT', message);

/** Options that programs often write as `isWanted && value`, or as null. */
const switchable = ['signal', 'onStateChange', 'seen', 'session'];

const isSwitchedOff = (name: string, value: unknown): boolean =>
  value !== undefined && !value && switchable.includes(name);

/** The value in the form that the types describe, if it is a looser form of the same. */
function normalised(value: unknown, check: Check, owner: string): unknown {
  if (value === null) return check(undefined, owner) === undefined && check(null, owner) ? undefined : null;
  if (isOtherCollection(value)) return [...value];
  if (!isObject(value) || !switchable.some((name) => isSwitchedOff(name, value[name]))) return value;
  return withoutSwitchedOff(value);
}

/** A copy that still has the original's class, inherited options and getters. */
function withoutSwitchedOff(original: Record<string, unknown>): unknown {
  const own = Object.entries(original).filter(([name, one]) => !isSwitchedOff(name, one));
  const rest = new Proxy(Object.create(original) as object, {
    get: (_, name) => {
      const one: unknown = Reflect.get(original, name);
      return typeof name === 'string' && isSwitchedOff(name, one) ? undefined : one;
    },
  });
  return Object.setPrototypeOf(Object.fromEntries(own), rest);
}

/**
 * Returns a function that recognises the arguments of a callback, as in `keys.map(deleteOperation)`: after the element come its index or key,
 * and the collection. Any other number in place of options is a mistake, such as a revision that was meant as a condition.
 */
function callbackRecogniser(isMethod: boolean): (values: readonly unknown[]) => boolean {
  let nextIndex = 0;
  return (values) => {
    const [element, index, collection] = values;
    if (Array.isArray(collection)) return typeof index === 'number' && collection[index] === element;
    if (collection instanceof Set) return index === element && collection.has(element);
    if (collection instanceof Map) return collection.has(index) && collection.get(index) === element;
    // `Array.from` and iterators pass no collection, but they count from 0. That is too weak a sign for a method, which may write.
    if (isMethod || values.length !== 2 || (index !== 0 && index !== nextIndex)) return false;
    nextIndex = index + 1;
    return true;
  };
}

/** Returns a function that finds the first problem of a call's arguments. It normalises them in place. */
function problemFinder(
  owner: string,
  signature: Signature,
  isMethod = false,
): (values: unknown[]) => string | undefined {
  const parameters = Object.entries(signature);
  const isCallback = callbackRecogniser(isMethod);
  const secondCheck = parameters[1]?.[1];
  // The number in `touch(key, 0)` is no index.
  const needsSecond = secondCheck === anything || secondCheck?.(undefined, owner) !== undefined;
  return (values) => {
    if (!needsSecond && isCallback(values)) values.length = 1;
    let at = 0;
    for (const [name, check] of parameters) {
      if (at < values.length) values[at] = normalised(values[at], check, owner);
      const problem = check(values[at], owner);
      if (problem !== undefined) return `${owner}: ${name}${problem}`;
      at += 1;
    }
    return undefined;
  };
}

/** Throws unless the values fit the signature. Returns them normalised. */
export function checkArguments<Values extends unknown[]>(
  owner: string,
  signature: Signature,
  values: [...Values],
  refuse = invalidArgument,
): Values {
  const problem = problemFinder(owner, signature)(values);
  if (problem !== undefined) throw refuse(problem);
  return values;
}

/** The function, with a check of its arguments. `report` throws the error, or returns it as a rejection. */
export function checked<Target extends AnyFunction>(
  owner: string,
  signature: Signature,
  target: Target,
  report = (problem: string): unknown => {
    throw invalidArgument(problem);
  },
  isMethod = false,
): Target {
  const problemOf = problemFinder(owner, signature, isMethod);
  function checkAndCall(this: unknown, ...values: never[]): unknown {
    const problem = problemOf(values);
    return problem === undefined ? target.apply(this, values) : report(problem);
  }
  return Object.defineProperty(checkAndCall, 'name', { value: owner }) as Target;
}

/** Makes every method of a class check its arguments. */
export function checkMethods<Type extends object>(
  prototype: Type,
  signatures: Signatures<Type>,
  refuse = invalidArgument,
): void {
  const throwing = (problem: string): never => {
    throw refuse(problem);
  };
  const rejecting = (problem: string): Promise<never> => Promise.reject(refuse(problem));
  for (const [name, entry] of Object.entries<Signature | { readonly throws: Signature }>(signatures)) {
    const method = Reflect.get(prototype, name) as AnyFunction;
    const { throws } = entry;
    const checkedMethod =
      typeof throws === 'object'
        ? checked(name, throws, method, throwing)
        : checked(name, entry as Signature, method, rejecting, /* isMethod */ true);
    Reflect.set(prototype, name, checkedMethod);
  }
}
