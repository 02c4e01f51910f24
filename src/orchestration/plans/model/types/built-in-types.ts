/**
 * Puppet's built-in data types. For each, a function turns the type's arguments into a `Rule`, which describes the valid values (`what`),
 * tests a value (`fits`) and converts between 4 and 4.0. For example, `Integer[1, 10]` gives "an integer of at least 1 and at most 10".
 * A rule `isOpen` if it does not determine whether a value, or a nested one, is a string.
 */
import { isList, isObject } from '../../../../lib/values/index.ts';
import {
  LongNumber,
  WholeFloat,
  WrittenNumber,
  type ParameterValue,
} from '../parameters/parameter-values.ts';
import { forMessage } from '../problems.ts';
import { rubyMatcher } from './ruby-regexp.ts';
import { anyType, convertIfNeeded, TypeProblem, type Rule } from './type-rule.ts';
import type { Syntax } from './type-syntax.ts';

type ValueMap = Readonly<Record<string, ParameterValue>>;

// A `WrittenNumber` is an object for a number that JavaScript cannot preserve: a `WholeFloat` such as 4.0, or a `LongNumber`.
const isText = (value: ParameterValue): value is string => typeof value === 'string';
const isMap = (value: ParameterValue): value is ValueMap =>
  isObject(value) && !(value instanceof WrittenNumber);
const isScalar = (value: ParameterValue): boolean => value !== null && !isList(value) && !isMap(value);
const isInteger = (value: ParameterValue): boolean =>
  value instanceof LongNumber ? value.isInteger : Number.isInteger(value);

const numberOf = (value: ParameterValue): number | bigint | undefined => {
  if (value instanceof LongNumber && value.isInteger) return BigInt(String(value));
  if (value instanceof WrittenNumber) return value.number;
  return typeof value === 'number' ? value : undefined;
};

const countOf = (value: ParameterValue): number | undefined => {
  if (isList(value)) return value.length;
  return isMap(value) ? Object.keys(value).length : undefined;
};

/** Builds a type's rule, or returns undefined if its arguments are invalid. `ruleOf` compiles an argument that must be a type. */
type MakeRule = (args: readonly Syntax[], ruleOf: (syntax: Syntax) => Rule) => Rule | undefined;

const withoutArguments =
  (rule: Rule): MakeRule =>
  (args) =>
    args.length === 0 ? rule : undefined;

const isWord = (syntax: Syntax | undefined, word: string): boolean =>
  syntax?.kind === 'word' && syntax.text === word;

const stringIn = (syntax: Syntax | undefined): string | undefined =>
  syntax?.kind === 'string' || syntax?.kind === 'word' ? syntax.text : undefined;

/** Undefined if the argument is not a valid bound. */
const boundOf = (syntax: Syntax | undefined, unbounded: number): number | bigint | undefined => {
  if (syntax === undefined || isWord(syntax, 'default')) return unbounded;
  return syntax.kind === 'number' ? syntax.value : undefined;
};

/** The quantity that a type's minimum and maximum apply to. */
interface Measure {
  readonly of: (value: ParameterValue) => number | bigint | undefined;
  /** Adds a range, such as "at least 1", to the type's description. */
  readonly describe: (what: string, range: string) => string;
}

const numericValue: Measure = { of: numberOf, describe: (what, range) => `${what} of ${range}` };
const itemCount: Measure = { of: countOf, describe: (what, range) => `${what}, with ${range} items` };
const characterCount: Measure = {
  of: (value) => (isText(value) ? Array.from(value).length : undefined),
  describe: (what, range) => `${what} of ${range} characters`,
};

/** Adds a minimum and a maximum to a rule, as in `Integer[1, 10]` or `String[1]`. Undefined if the bounds are invalid. */
const withBounds = (rule: Rule, bounds: readonly Syntax[], measure: Measure): Rule | undefined => {
  const [first, second] = bounds;
  // The bounds of a count can also be written as a type, as in `String[Integer[1, 10]]`.
  const isCount = measure !== numericValue;
  if (isCount && bounds.length === 1 && first?.kind === 'type' && first.name === 'Integer')
    return withBounds(rule, first.typeArguments, measure);
  const min = boundOf(first, -Infinity);
  const max = boundOf(second, Infinity);
  if (bounds.length > 2 || min === undefined || max === undefined || min > max) return undefined;
  const rangeParts: string[] = [];
  if (min > -Infinity) rangeParts.push(`at least ${min}`);
  if (max < Infinity) rangeParts.push(`at most ${max}`);
  if (rangeParts.length === 0) return rule;
  return {
    ...rule,
    what: measure.describe(rule.what, rangeParts.join(' and ')),
    fits: (value) => {
      const size = measure.of(value);
      return size !== undefined && size >= min && size <= max && rule.fits(value);
    },
  };
};

/** Splits the arguments of a type such as `Array[String, 1, 5]` into the leading types and the bounds after them. */
const typesAndBounds = (
  args: readonly Syntax[],
): { readonly elementTypes: readonly Syntax[]; readonly bounds: readonly Syntax[] } => {
  const count = args.filter(({ kind }) => kind === 'type').length;
  return { elementTypes: args.slice(0, count), bounds: args.slice(count) };
};

/** Each item must fit the rule at its position. The last rule also applies to all further items. */
const listOf = (what: string, rules: readonly Rule[]): Rule => {
  const ruleAt = (index: number): Rule => rules[index] ?? rules.at(-1) ?? anyType;
  return {
    what,
    fits: (value) => isList(value) && value.every((item, index) => ruleAt(index).fits(item)),
    convert: (value) =>
      isList(value) ? value.map((item, index) => convertIfNeeded(ruleAt(index), item)) : value,
    isOpen: rules.length === 0 || rules.some(({ isOpen }) => isOpen),
  };
};

/** `ruleFor` returns undefined for a key that is not allowed. */
const mapOf = (what: string, ruleFor: (key: string) => Rule | undefined, isOpen = false): Rule => ({
  what,
  fits: (value) => isMap(value) && Object.entries(value).every(([key, member]) => ruleFor(key)?.fits(member)),
  convert: (value) =>
    isMap(value)
      ? Object.fromEntries(
          Object.entries(value).map(([key, member]) => [key, convertIfNeeded(ruleFor(key), member)]),
        )
      : value,
  isOpen,
});

interface StructMember {
  readonly rule: Rule;
  /** A function, because the member's type may be a recursive alias that is not fully compiled yet. */
  readonly isRequired: () => boolean;
}

/** A key such as `Optional[port]` or `NotUndef[port]` states whether it is required. A plain key is required unless it may be null. */
const isRequiredKey = (key: Syntax, rule: Rule): boolean =>
  key.kind === 'type' ? key.name !== 'Optional' : !rule.fits(null);

/** Such as `Struct[{ name => String, Optional[port] => Integer }]`. */
const struct: MakeRule = ([hash, ...rest], ruleOf) => {
  if (rest.length > 0 || (hash !== undefined && hash.kind !== 'hash')) return undefined;
  const members = new Map<string, StructMember>();
  for (const [key, memberType] of hash?.entries ?? []) {
    const name = stringIn(key.kind === 'type' ? key.typeArguments[0] : key);
    if (name === undefined) return undefined;
    const rule = ruleOf(memberType);
    members.set(name, { rule, isRequired: () => isRequiredKey(key, rule) });
  }
  const descriptions = [...members].map(
    ([name, { rule, isRequired }]) => `${forMessage(name)} (${isRequired() ? '' : 'optional: '}${rule.what})`,
  );
  const what = members.size === 0 ? 'an empty map' : `a map with ${descriptions.join(', ')}`;
  const isOpen = [...members.values()].some(({ rule }) => rule.isOpen);
  const map = mapOf(what, (key) => members.get(key)?.rule, isOpen);
  const hasRequiredKeys = (value: ValueMap): boolean =>
    [...members].every(([name, { isRequired }]) => Object.hasOwn(value, name) || !isRequired());
  return { ...map, fits: (value) => isMap(value) && hasRequiredKeys(value) && map.fits(value) };
};

const enumeration = (args: readonly Syntax[]): Rule | undefined => {
  // A final `true`, as in `Enum['a', 'b', true]`, makes the comparison case-insensitive. In `Enum[false, true]`, it is just a word.
  const ignoresCase = isWord(args.at(-1), 'true') && args.some(({ kind }) => kind === 'string');
  const words = (ignoresCase ? args.slice(0, -1) : args).map(stringIn);
  if (words.length === 0 || !words.every((word) => word !== undefined)) return undefined;
  const folded = (text: string): string => (ignoresCase ? text.toLowerCase() : text);
  return {
    what: `one of ${words.map(forMessage).join(', ')}`,
    fits: (value) => isText(value) && words.some((word) => folded(word) === folded(value)),
  };
};

/** A regular expression can be written as `/a+/`, `'a+'` or `Regexp[/a+/]`. */
const regexpSourceIn = (argument: Syntax): string | undefined => {
  const literal =
    argument.kind === 'type' && argument.name === 'Regexp' ? argument.typeArguments[0] : argument;
  return literal?.kind === 'regexp' ? literal.text : stringIn(literal);
};

const pattern = (args: readonly Syntax[]): Rule | undefined => {
  const sources = args.map(regexpSourceIn);
  if (!sources.every((source) => source !== undefined)) return undefined;
  if (sources.length === 0) return { what: 'a string', fits: isText };
  const matchers = sources.map((source) => {
    const matcherOrUnsupportedPart = rubyMatcher(source);
    if (typeof matcherOrUnsupportedPart !== 'string') return matcherOrUnsupportedPart;
    throw new TypeProblem(`${forMessage(matcherOrUnsupportedPart)} is not supported in a pattern here`);
  });
  return {
    what: `a string matching ${sources.map((source) => `/${source}/`).join(' or ')}`,
    fits: (value) => isText(value) && matchers.some((matches) => matches(value)),
  };
};

/** For a type that wraps one other, such as `Optional[T]`. A string argument means exactly that string. */
const wrapperType =
  (wrap: (rule: Rule) => Rule): MakeRule =>
  (args, ruleOf) => {
    const [inner, ...rest] = args;
    if (inner === undefined) return wrap(anyType);
    const rule = inner.kind === 'type' ? ruleOf(inner) : enumeration(args);
    return rule === undefined || rest.length > 0 ? undefined : wrap(rule);
  };

const numberType =
  (rule: Rule): MakeRule =>
  (args) =>
    withBounds(rule, args, numericValue);

const scalar = withoutArguments({ what: 'a string, a number, true or false', fits: isScalar, isOpen: true });
const targets = withoutArguments({
  what: 'a node name, a pattern, or a list of these',
  fits: (value) => isText(value) || (isList(value) && value.every(isText)),
});

const types: Readonly<Record<string, MakeRule>> = {
  Any: withoutArguments(anyType),
  Array: (args, ruleOf) => {
    const { elementTypes, bounds } = typesAndBounds(args);
    const rules = elementTypes.map(ruleOf);
    const [rule = anyType] = rules;
    const what = rule === anyType ? 'a list' : `a list in which each item is ${rule.what}`;
    return rules.length > 1 ? undefined : withBounds(listOf(what, rules), bounds, itemCount);
  },
  // `Boolean[true]` and `Boolean[false]` accept only that value.
  Boolean: ([only, ...rest]) => {
    const values = [true, false].filter((value) => only === undefined || isWord(only, String(value)));
    if (values.length === 0 || rest.length > 0) return undefined;
    return { what: values.join(' or '), fits: (value) => values.some((one) => one === value) };
  },
  Collection: (args) => {
    const fits = (value: ParameterValue): boolean => countOf(value) !== undefined;
    return withBounds({ what: 'a list or a map', fits, isOpen: true }, args, itemCount);
  },
  Data: withoutArguments(anyType),
  Enum: enumeration,
  Float: numberType({
    what: 'a number',
    fits: (value) => numberOf(value) !== undefined && !isInteger(value),
    convert: (value) => (Number.isInteger(value) ? new WholeFloat(Number(value)) : value),
  }),
  Hash: (args, ruleOf) => {
    const { elementTypes, bounds } = typesAndBounds(args);
    if (elementTypes.length !== 0 && elementTypes.length !== 2) return undefined;
    const [keys = anyType, values = anyType] = elementTypes.map(ruleOf);
    const what =
      elementTypes.length === 0
        ? 'a map'
        : `a map in which each key is ${keys.what} and each value is ${values.what}`;
    const map = mapOf(what, (key) => (keys.fits(key) ? values : undefined), values.isOpen);
    return withBounds(map, bounds, itemCount);
  },
  Integer: numberType({
    what: 'an integer',
    fits: isInteger,
    convert: (value) => (value instanceof WholeFloat ? value.number : value),
  }),
  NotUndef: wrapperType((rule) => ({
    ...rule,
    what: rule === anyType ? 'anything but null' : rule.what,
    fits: (value) => value !== null && rule.fits(value),
  })),
  Numeric: numberType({ what: 'a number', fits: (value) => numberOf(value) !== undefined }),
  Optional: wrapperType((rule) => ({ ...rule, fits: (value) => value === null || rule.fits(value) })),
  Pattern: pattern,
  RichData: withoutArguments(anyType),
  Scalar: scalar,
  ScalarData: scalar,
  Sensitive: wrapperType((rule) => rule),
  String: (args) => withBounds({ what: 'a string', fits: isText }, args, characterCount),
  Struct: struct,
  TargetSpec: targets,
  Tuple: (args, ruleOf) => {
    const { elementTypes, bounds } = typesAndBounds(args);
    const rules = elementTypes.map(ruleOf);
    const what = rules.length === 0 ? 'a list' : `a list of ${rules.map((one) => one.what).join(', then ')}`;
    const list = listOf(what, rules);
    if (bounds.length > 0 || rules.length === 0) return withBounds(list, bounds, itemCount);
    // Without bounds, a tuple has exactly one item for each type.
    return { ...list, fits: (value) => countOf(value) === rules.length && list.fits(value) };
  },
  Undef: withoutArguments({ what: 'nothing', fits: (value) => value === null }),
  Variant: (args, ruleOf) => {
    const alternatives = args.map(ruleOf);
    if (alternatives.length === 0) return undefined;
    const fits = (value: ParameterValue): boolean => alternatives.some((rule) => rule.fits(value));
    return {
      what: alternatives.map(({ what }) => what).join(', or '),
      fits,
      convert: (value) => alternatives.map((rule) => convertIfNeeded(rule, value)).find(fits) ?? value,
      isOpen: alternatives.some(({ isOpen }) => isOpen),
    };
  },
};

export const builtInTypeNames = Object.keys(types);

/** Puppet ignores the case of type names. */
export const ruleMakersByName: ReadonlyMap<string, MakeRule> = new Map([
  ...Object.entries(types).map(([name, make]) => [name.toLowerCase(), make] as const),
  ['boltlib::targetspec', targets],
]);
