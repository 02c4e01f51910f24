/**
 * Computes a parameter's domain: a summary of the values that its Puppet type allows. The domain shows what the requester (the user who
 * starts a published plan) can pass. A type that is not known here allows anything.
 *
 * For example, `Integer[1, 3]` has the choices 1, 2 and 3. `Integer[0, 1000]` has too many values to list, so its domain only records that
 * they are numbers, consist of digits, and are at most 1000.
 */
import {
  typeSyntaxOf,
  parseType,
  type Syntax,
  type TypeSyntax,
  type ParameterValue,
} from '../../model/index.ts';
import { anyText, unionOfShapes, shapeOfPattern, shapeOfText, type TextShape } from './patterns.ts';

type ValueKind = 'null' | 'boolean' | 'number' | 'string' | 'collection';
type Literal = string | boolean | null;

export interface Domain {
  /** All values, or undefined if there are too many to list. */
  readonly choices: readonly ParameterValue[] | undefined;
  /** The type lists every string that a value can contain. `Array[Enum['a', 'b']]` does, although it has no `choices`. */
  readonly isListed: boolean;
  /** The characters that can occur in the value's strings, numbers and Booleans. */
  readonly text: TextShape;
  /** The kinds of a value, and of everything nested in it. */
  readonly kinds: ReadonlySet<ValueKind>;
  /** The keys of the maps in a value. Undefined: the requester chooses them. */
  readonly keys: readonly string[] | undefined;
  /** The maximum, if all values are integers. */
  readonly max: number | undefined;
  /** The type has a pattern that matches only a part of the string. */
  readonly isUnanchored: boolean;
}

export const anyValue: Domain = {
  choices: undefined,
  isListed: false,
  text: anyText,
  kinds: new Set(['null', 'boolean', 'number', 'string', 'collection']),
  keys: undefined,
  max: undefined,
  isUnanchored: false,
};

const scalarDefaults: Domain = { ...anyValue, keys: [] };
const anyString: Domain = { ...scalarDefaults, kinds: new Set(['string']) };

/** A range of integers up to this size counts as a list of choices. */
const rangeMax = 16;

const kindOf = (literal: Literal): ValueKind => {
  if (literal === null) return 'null';
  return typeof literal === 'string' ? 'string' : 'boolean';
};

const domainOfChoices = (choices: readonly Literal[]): Domain => {
  const texts = choices.filter((choice) => choice !== null).map(String);
  return {
    ...scalarDefaults,
    choices,
    isListed: true,
    text: unionOfShapes(texts.map(shapeOfText)),
    kinds: new Set(choices.map(kindOf)),
  };
};

/** The distinct items of all lists. An undefined list is unlimited, and makes the union unlimited too. */
const unionOfLists = <T>(lists: readonly (readonly T[] | undefined)[]): readonly T[] | undefined => {
  const items = new Set<T>();
  for (const list of lists) {
    if (list === undefined) return undefined;
    for (const item of list) items.add(item);
  }
  return [...items];
};

const highestMax = (domains: readonly Domain[]): number | undefined => {
  let highest = -Infinity;
  for (const { max } of domains) {
    if (max === undefined) return undefined;
    highest = Math.max(highest, max);
  }
  return highest;
};

const union = (domains: readonly Domain[]): Domain => ({
  choices: unionOfLists(domains.map(({ choices }) => choices)),
  isListed: domains.every(({ isListed }) => isListed),
  text: unionOfShapes(domains.map(({ text }) => text)),
  kinds: new Set(domains.flatMap(({ kinds }) => [...kinds])),
  keys: unionOfLists(domains.map(({ keys }) => keys)),
  max: highestMax(domains),
  isUnanchored: domains.some(({ isUnanchored }) => isUnanchored),
});

const listDomain = (members: readonly Domain[]): Domain => {
  // A type that names no members, such as a bare `Array`, can contain anything.
  const member = union(members.length === 0 ? [anyValue] : members);
  return {
    ...member,
    choices: undefined,
    max: undefined,
    kinds: new Set<ValueKind>([...member.kinds, 'collection']),
  };
};

/** A map has the domain of a list of its values, plus its own keys. */
const mapDomain = (values: readonly Domain[], ownKeys: readonly string[] | 'any'): Domain => {
  const list = listDomain(values);
  if (ownKeys === 'any') return { ...list, keys: undefined, isListed: false };
  if (list.keys === undefined) return list;
  return { ...list, keys: [...list.keys, ...ownKeys] };
};

/** The bounds in a type such as `Integer[1, 10]`. */
const rangeOf = ([from, to]: readonly Syntax[]): { readonly min: number; readonly max: number } => ({
  min: from?.kind === 'number' ? Number(from.value) : -Infinity,
  max: to?.kind === 'number' ? Number(to.value) : Infinity,
});

const digits = '0123456789';

const digitsAndSign = (min: number): ReadonlySet<string> => new Set(min < 0 ? `${digits}-` : digits);

const integerDomain = (args: readonly Syntax[]): Domain => {
  const range = rangeOf(args);
  const min = Math.ceil(range.min);
  const max = Math.floor(range.max);
  const hasMax = Number.isSafeInteger(max);
  const isSmallRange = hasMax && max - min < rangeMax;
  const characters = digitsAndSign(range.min);
  return {
    ...scalarDefaults,
    choices: isSmallRange ? Array.from({ length: max - min + 1 }, (_, index) => min + index) : undefined,
    isListed: isSmallRange,
    text: { characters, first: characters, canBeEmpty: false },
    kinds: new Set(['number']),
    max: hasMax ? max : undefined,
  };
};

const floatDomain = (args: readonly Syntax[]): Domain => ({
  ...scalarDefaults,
  text: {
    // Even a positive Float can contain a minus sign, in its exponent.
    characters: new Set(`${digits}-.eE+`),
    first: digitsAndSign(rangeOf(args).min),
    canBeEmpty: false,
  },
  kinds: new Set(['number']),
});

/** The text of a literal, also inside a type such as `Optional['name']`. */
const textIn = (syntax: Syntax | undefined): string | undefined => {
  if (syntax?.kind === 'type') return textIn(syntax.typeArguments[0]);
  return syntax !== undefined && 'text' in syntax ? syntax.text : undefined;
};

const enumDomain = (args: readonly Syntax[]): Domain => {
  const last = args.at(-1);
  // An Enum whose last argument is `true` ignores case, so the requester has many more values than are listed.
  if (last?.kind === 'word' && last.text === 'true' && args.some(({ kind }) => kind === 'string'))
    return anyString;
  return domainOfChoices(args.map((one) => textIn(one) ?? ''));
};

const patternDomain = (syntax: Syntax): Domain => {
  const text = shapeOfPattern(textIn(syntax) ?? '');
  return text === undefined ? { ...anyString, isUnanchored: true } : { ...anyString, text };
};

/** The domain of a type's argument: another type, or a literal, as in `Optional['a']`. */
const domainOfArgument = (syntax: Syntax | undefined): Domain => {
  if (syntax === undefined) return anyValue;
  return syntax.kind === 'type' ? domainOfSyntax(syntax) : enumDomain([syntax]);
};

/** Skips the arguments that are not types, such as the sizes in `Array[String, 1, 5]`. */
const domainsOfTypesIn = (args: readonly Syntax[]): readonly Domain[] =>
  args.filter(({ kind }) => kind === 'type').map(domainOfArgument);

const domainOfSyntax = (type: TypeSyntax): Domain => {
  const args = type.typeArguments;
  const [first] = args;
  switch (type.name.toLowerCase()) {
    case 'boolean':
      return domainOfChoices([false, true]);
    case 'undef':
      return domainOfChoices([null]);
    case 'enum':
      return enumDomain(args);
    case 'integer':
      return integerDomain(args);
    case 'float':
    case 'numeric':
      return floatDomain(args);
    case 'string':
      return anyString;
    case 'pattern':
      return first === undefined ? anyString : union(args.map(patternDomain));
    case 'optional':
      return union([domainOfChoices([null]), domainOfArgument(first)]);
    case 'notundef':
    case 'sensitive':
      return domainOfArgument(first);
    case 'variant':
      return union(domainsOfTypesIn(args));
    case 'array':
    case 'tuple':
      return listDomain(domainsOfTypesIn(args));
    case 'targetspec':
    case 'boltlib::targetspec':
      return listDomain([anyString]);
    case 'hash': {
      const [keys = anyValue, values = anyValue] = domainsOfTypesIn(args);
      return mapDomain([values], keys.choices?.map(String) ?? 'any');
    }
    case 'struct': {
      const entries = first?.kind === 'hash' ? first.entries : [];
      return mapDomain(
        entries.map(([, value]) => domainOfArgument(value)),
        entries.map(([key]) => textIn(key) ?? ''),
      );
    }
    default:
      return anyValue;
  }
};

/** The domain of a type expression, as it is written in the plan. */
export const domainOf = (type: string): Domain => {
  const parsed = parseType(type);
  const syntax = typeSyntaxOf(type);
  if (!parsed.ok || syntax === undefined) return anyValue;
  const domain = domainOfSyntax(syntax);
  // The domain can be wider than the type: that of `NotUndef[Optional[Boolean]]` still has null.
  const choices = domain.choices?.filter((choice) => parsed.type.fits(choice));
  // The plan is analysed once per choice, so an empty list would skip the analysis. Assume any value instead.
  return choices?.length === 0 ? anyValue : { ...domain, choices };
};

export const isNumber = ({ kinds }: Domain): boolean =>
  [...kinds].every((kind) => kind === 'number' || kind === 'null');
