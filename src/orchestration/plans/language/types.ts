/** The types of parameters: those of Puppet that a plan can check. */
import { WholeFloat } from '../parameter-values.ts';
import type { ParameterValue } from '../parameter-values.ts';
import { readParameter } from '../records/json-fields.ts';
import { advice, shown } from './problems.ts';

export interface ParameterType {
  /** What a value must be: follows 'must be'. */
  readonly what: string;
  /** The value as the type has it: a Float is 4.0 also where somebody has written 4. Undefined if it doesn't fit. */
  readonly take: (value: ParameterValue) => ParameterValue | undefined;
  /** The value that a text means, as a command gets it. Absent: the text itself. */
  readonly ofText?: (text: string) => ParameterValue;
  /** Nobody has to give a value. */
  readonly isOptional?: true;
  /** It doesn't say whether a value, or one within it, is a text. */
  readonly isOpen?: true;
}

export const anything: ParameterType = { what: 'anything', take: (value) => value, isOpen: true };

export type ParsedType =
  { readonly ok: true; readonly type: ParameterType } | { readonly ok: false; readonly problem: string };

/** Only thrown and caught in this file. */
class TypeProblem extends Error {}

interface Expression {
  readonly pattern: RegExp;
  /** As it stands in the type, for messages. */
  readonly written: string;
}

type Token = string | number | { readonly quoted: string } | Expression;

const typeLengthMax = 1000;
const depthMax = 8;

/** Such as `Integer[1, 10]` or `Enum['blue', 'green']`. The problem is a sentence about the type. */
export const parseType = (text: string): ParsedType => {
  try {
    if (text.length > typeLengthMax)
      throw new TypeProblem(`the type has more than ${typeLengthMax} characters`);
    const reader = new TypeReader(text);
    return { ok: true, type: reader.whole() };
  } catch (error) {
    if (error instanceof TypeProblem) return { ok: false, problem: error.message };
    throw error;
  }
};

class TypeReader {
  readonly #text: string;
  readonly #tokens: readonly Token[];
  #at = 0;

  constructor(text: string) {
    this.#text = text;
    this.#tokens = this.#split();
  }

  #split(): readonly Token[] {
    const tokens: Token[] = [];
    const pattern =
      /\s*(?:([A-Z][\w:]*|[a-z][\w:-]*)|(-?\d+(?:\.\d+)?)|'([^']*)'|"([^"]*)"|\/((?:[^\\/]|\\.)*)\/|([[\],]))\s*/y;
    while (pattern.lastIndex < this.#text.length) {
      const found = pattern.exec(this.#text);
      if (found === null) throw this.#unreadable();
      const [, word, number, single, double, expression, mark] = found;
      const quoted = single ?? double;
      if (quoted !== undefined) tokens.push({ quoted });
      else if (expression !== undefined)
        tokens.push({ pattern: this.#expression(expression), written: expression });
      else tokens.push(number === undefined ? (word ?? mark ?? '') : Number(number));
    }
    return tokens;
  }

  /** Ruby writes the beginning and the end of a text in another way, and `^` and `$` are those of a line there. */
  #expression(ruby: string): RegExp {
    const source = ruby.replaceAll(/\\.|\[:\^?[a-z]+:\]/g, (part) => {
      // JavaScript takes these for plain letters, and would refuse what Puppet takes.
      if (/^(?:\[|\\[hHpP])/.test(part))
        throw new TypeProblem(`${part} is known only to Ruby: write the characters out, as [a-z]`);
      if (part === '\\A') return '(?<![^])';
      return part === '\\z' || part === '\\Z' ? '(?![^])' : part;
    });
    try {
      return new RegExp(source, 'm');
    } catch {
      throw this.#unreadable();
    }
  }

  #unreadable(): TypeProblem {
    return new TypeProblem(
      `${shown(this.#text)} is no type: write it as String, Integer[1, 10] or Enum['a', 'b']`,
    );
  }

  whole(): ParameterType {
    const type = this.#type(0);
    if (this.#at < this.#tokens.length) throw this.#unreadable();
    return type;
  }

  #type(depth: number): ParameterType {
    const name = this.#tokens[this.#at];
    if (typeof name !== 'string' || depth > depthMax) throw this.#unreadable();
    this.#at += 1;
    const make = Object.hasOwn(types, name) ? types[name] : undefined;
    if (make === undefined)
      throw new TypeProblem(`there is no type ${shown(name)}: ${advice(name, Object.keys(types))}`);
    const type = make(this.#tokens[this.#at] === '[' ? this.#arguments(depth) : []);
    if (type === undefined) throw this.#unreadable();
    return type;
  }

  #arguments(depth: number): readonly Argument[] {
    const found: Argument[] = [];
    do {
      this.#at += 1;
      const token = this.#tokens[this.#at];
      if (typeof token === 'string' && /^[a-z]/.test(token)) {
        // A word of an Enum needs no quotation marks.
        found.push({ quoted: token });
        this.#at += 1;
      } else if (typeof token === 'string') found.push(this.#type(depth + 1));
      else {
        if (token === undefined) throw this.#unreadable();
        found.push(token);
        this.#at += 1;
      }
    } while (this.#tokens[this.#at] === ',');
    if (this.#tokens[this.#at] !== ']') throw this.#unreadable();
    this.#at += 1;
    return found;
  }
}

type Argument = number | { readonly quoted: string } | Expression | ParameterType;

export const jsonOfText = (text: string): ParameterValue => {
  const read = readParameter(text, 'it');
  return read.ok ? read.value : text;
};

/** Undefined if the arguments don't fit. */
type MakeType = (given: readonly Argument[]) => ParameterType | undefined;

const plain =
  (type: ParameterType): MakeType =>
  (given) =>
    given.length === 0 ? type : undefined;

const takeIf =
  (fits: (value: ParameterValue) => boolean): ParameterType['take'] =>
  (value) =>
    fits(value) ? value : undefined;

/** With a least and a greatest size, as `Integer[1, 10]` or `String[1]`. */
const sized =
  (
    { take, ...type }: ParameterType,
    unit: string,
    sizeOf: (value: ParameterValue) => number | undefined,
  ): MakeType =>
  (given) => {
    const [least = -Infinity, most = Infinity] = given;
    if (given.length > 2 || typeof least !== 'number' || typeof most !== 'number' || least > most)
      return undefined;
    const range = [
      ...(least > -Infinity ? [`at least ${least}`] : []),
      ...(most < Infinity ? [`at most ${most}`] : []),
    ];
    return {
      ...type,
      what: range.length === 0 ? type.what : `${type.what} of ${range.join(' and ')}${unit}`,
      take: (value) => {
        const size = sizeOf(value);
        return size !== undefined && size >= least && size <= most ? take(value) : undefined;
      },
    };
  };

const isList = (value: ParameterValue): value is readonly ParameterValue[] => Array.isArray(value);
const isText = (value: ParameterValue): value is string => typeof value === 'string';
const isTargets = (value: ParameterValue): boolean => isText(value) || (isList(value) && value.every(isText));
const numberOf = (value: ParameterValue): number | undefined =>
  typeof value === 'number' ? value : value instanceof WholeFloat ? value.number : undefined;

const typeIn = ([type, ...others]: readonly Argument[]): ParameterType | undefined =>
  typeof type === 'object' && 'take' in type && others.length === 0 ? type : undefined;

const listOf =
  (type: ParameterType): ParameterType['take'] =>
  (value) => {
    const items = isList(value) ? value.map(type.take) : [undefined];
    return items.some((item) => item === undefined) ? undefined : items.map((item) => item ?? null);
  };

const isType = (argument: Argument): argument is ParameterType =>
  typeof argument === 'object' && 'take' in argument;

const types: Readonly<Record<string, MakeType>> = {
  Any: plain(anything),
  Array: (given) => {
    const type = given.length === 0 ? anything : typeIn(given);
    if (type === undefined) return undefined;
    return {
      what: type === anything ? 'a list' : `a list, and each item ${type.what}`,
      take: listOf(type),
      ofText: jsonOfText,
      ...(type.isOpen && { isOpen: true }),
    };
  },
  Boolean: plain({
    what: 'true or false',
    take: takeIf((value) => typeof value === 'boolean'),
    ofText: jsonOfText,
  }),
  Enum: (given) => {
    const words = given.flatMap((word) =>
      typeof word === 'object' && 'quoted' in word ? [word.quoted] : [],
    );
    if (words.length === 0 || words.length < given.length) return undefined;
    return {
      what: `one of ${words.map(shown).join(', ')}`,
      take: takeIf((value) => isText(value) && words.includes(value)),
    };
  },
  Float: sized(
    {
      what: 'a number',
      take: (value) => (Number.isInteger(value) ? new WholeFloat(Number(value)) : value),
      ofText: jsonOfText,
    },
    '',
    numberOf,
  ),
  Data: plain(anything),
  Hash: plain({
    what: 'a map',
    take: takeIf(
      (value) =>
        typeof value === 'object' && value !== null && !isList(value) && !(value instanceof WholeFloat),
    ),
    ofText: jsonOfText,
    isOpen: true,
  }),
  Integer: sized(
    { what: 'a whole number', take: (value) => numberOf(value), ofText: jsonOfText },
    '',
    (value) => {
      const number = numberOf(value);
      return Number.isSafeInteger(number) ? number : undefined;
    },
  ),
  Numeric: sized({ what: 'a number', take: (value) => value, ofText: jsonOfText }, '', numberOf),
  Optional: (given) => {
    const type = typeIn(given);
    if (type === undefined) return undefined;
    return { ...type, take: (value) => (value === null ? null : type.take(value)), isOptional: true };
  },
  Pattern: (given) => {
    const patterns = given.flatMap((one) => (typeof one === 'object' && 'pattern' in one ? [one] : []));
    if (patterns.length === 0 || patterns.length < given.length) return undefined;
    return {
      what: `a text like ${patterns.map((one) => `/${one.written}/`).join(' or ')}`,
      take: takeIf((value) => isText(value) && patterns.some((one) => one.pattern.test(value))),
    };
  },
  Sensitive: (given) => (given.length === 0 ? anything : typeIn(given)),
  String: sized({ what: 'a text', take: (value) => value }, ' characters', (value) =>
    isText(value) ? value.length : undefined,
  ),
  TargetSpec: plain({
    what: 'the name of a node, a pattern, or a list of these',
    take: takeIf(isTargets),
  }),
  Undef: plain({ what: 'nothing', take: takeIf((value) => value === null), isOptional: true }),
  Variant: (given) => {
    const all = given.filter(isType);
    if (all.length === 0 || all.length < given.length) return undefined;
    const take = (value: ParameterValue): ParameterValue | undefined => {
      for (const type of all) {
        const taken = type.take(value);
        if (taken !== undefined) return taken;
      }
      return undefined;
    };
    return {
      what: all.map(({ what }) => what).join(', or '),
      take,
      // A text is one if that is allowed.
      ofText: (text) => (take(text) === undefined ? jsonOfText(text) : text),
      ...(all.some(({ isOptional }) => isOptional) && { isOptional: true }),
      ...(all.some(({ isOpen }) => isOpen) && { isOpen: true }),
    };
  },
};
