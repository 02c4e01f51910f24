/**
 * Which characters a string can have if it matches a `Pattern`. The answer may include too many, but never too few.
 *
 * `Pattern` is Puppet's type for a Ruby regular expression. It is translated to JavaScript, split into tokens and parsed recursively.
 * For example, `\A[ab]c*\z` has the shape `{ characters: {a, b, c}, first: {a, b}, canBeEmpty: false }`.
 */
import { javaScriptSource } from '../../model/index.ts';

/** An upper bound for a set of strings. */
export interface TextShape {
  /** ASCII characters, and `nonAscii` for all others. */
  readonly characters: ReadonlySet<string>;
  /** The characters that a string can start with. */
  readonly first: ReadonlySet<string>;
  readonly canBeEmpty: boolean;
}

/** The first character after ASCII, which represents all non-ASCII characters. */
const nonAscii = '\u0080';
const ascii = Array.from({ length: 128 }, (_, code) => String.fromCharCode(code));
const allCharacters: ReadonlySet<string> = new Set([...ascii, nonAscii]);

export const anyText: TextShape = { characters: allCharacters, first: allCharacters, canBeEmpty: true };

export const shapeOfText = (text: string): TextShape => {
  const characters = Array.from(text, (character) => (character < nonAscii ? character : nonAscii));
  return { characters: new Set(characters), first: new Set(characters.slice(0, 1)), canBeEmpty: text === '' };
};

export const unionOfShapes = (shapes: readonly TextShape[]): TextShape => ({
  characters: new Set(shapes.flatMap(({ characters }) => [...characters])),
  first: new Set(shapes.flatMap(({ first }) => [...first])),
  canBeEmpty: shapes.some(({ canBeEmpty }) => canBeEmpty),
});

/** What a part of an expression matches, and whether each match reaches the start and the end of the string. */
interface Match extends TextShape {
  readonly isAtStart: boolean;
  readonly isAtEnd: boolean;
}

const unanchored = (shape: TextShape): Match => ({ ...shape, isAtStart: false, isAtEnd: false });
const emptyMatch = unanchored(shapeOfText(''));

const sequence = (one: Match, next: Match): Match => ({
  characters: new Set([...one.characters, ...next.characters]),
  first: new Set([...one.first, ...(one.canBeEmpty ? next.first : [])]),
  canBeEmpty: one.canBeEmpty && next.canBeEmpty,
  isAtStart: one.isAtStart || next.isAtStart,
  isAtEnd: one.isAtEnd || next.isAtEnd,
});

const tokenSyntax = {
  /** `[a-z\]]` */
  characterClass: String.raw`\[(?:\\[^]|[^\]\\])*\]`,
  /** `(?=`, `(?!`, `(?<=`, `(?<!`, `(?<name>` or `(?:` */
  specialGroupStart: String.raw`\(\?(?:<?[=!]|<\w+>|:)`,
  /** `\k<name>` or `\1` */
  backreference: String.raw`\\k<\w+>|\\\d+`,
  escape: String.raw`\\[^]`,
  /** `*`, `+`, `?` or `{1,3}`, and their lazy forms */
  quantifier: String.raw`(?:[*+?]|\{\d+,?\d*\})\??`,
  anyCharacter: '[^]',
};
const anyToken = new RegExp(Object.values(tokenSyntax).join('|'), 'gu');

// These classify a token by its first characters.
const wordBoundary = /^\\[bB]/;
const backreference = /^\\[\dk]/;
const quantifier = /^[*+?{]/;
const optionalQuantifier = /^(?:[*?]|\{0+[,}])/;
const lookaround = /^\(\?<?[=!]/;

const negatedClass = /^\[\^/;
const nonAsciiCharacter = /[^\0-\x7f]/;
/** A Unicode property or code, `\W`, `\D`, `\S`, `\s`, or a code from `\x80` on. */
const nonAsciiEscape = /\\[pPWDSsuU]|\\[xX][89a-fA-F]/;

const mayMatchNonAscii = (source: string): boolean => {
  // Mask escaped backslashes, so that `\\W` is not mistaken for `\W`.
  const masked = source.replaceAll('\\\\', '_');
  return negatedClass.test(source) || nonAsciiCharacter.test(source) || nonAsciiEscape.test(masked);
};

/** `source` is one character or a character class. Instead of parsing it, this tries it on every ASCII character. */
const singleCharacterMatch = (source: string): Match => {
  const expression = new RegExp(source, 'u');
  const characters = new Set(ascii.filter((character) => expression.test(character)));
  if (mayMatchNonAscii(source)) characters.add(nonAscii);
  return unanchored({ characters, first: characters, canBeEmpty: false });
};

/** Consumes `tokens` up to the end of the current group. */
const parseAlternatives = (tokens: string[]): Match => {
  const branches: Match[] = [];
  let current = emptyMatch;
  for (let next = tokens.shift(); next !== undefined && next !== ')'; next = tokens.shift()) {
    if (next === '|') {
      branches.push(current);
      current = emptyMatch;
      continue;
    }
    const atom = parseAtom(next, tokens);
    current = sequence(current, parseQuantifiers(atom, tokens));
  }
  branches.push(current);
  return {
    ...unionOfShapes(branches),
    isAtStart: branches.every(({ isAtStart }) => isAtStart),
    isAtEnd: branches.every(({ isAtEnd }) => isAtEnd),
  };
};

/** Consumes the quantifiers after `atom`. Repetition adds no new characters, so only those that allow zero matches have an effect. */
const parseQuantifiers = (atom: Match, tokens: string[]): Match => {
  let isOptional = false;
  while (quantifier.test(tokens[0] ?? '')) {
    const token = tokens.shift() ?? '';
    if (optionalQuantifier.test(token)) isOptional = true;
  }
  return isOptional ? unanchored({ ...atom, canBeEmpty: true }) : atom;
};

/** If `token` opens a group, this consumes the rest of the group from `tokens`. */
const parseAtom = (token: string, tokens: string[]): Match => {
  if (token === '^') return { ...emptyMatch, isAtStart: true };
  if (token === '$') return { ...emptyMatch, isAtEnd: true };
  if (wordBoundary.test(token)) return emptyMatch;
  // A backreference may repeat a group inside a lookaround, whose characters are not collected. So assume any text.
  if (backreference.test(token)) return unanchored(anyText);
  if (!token.startsWith('(')) return singleCharacterMatch(token);
  const group = parseAlternatives(tokens);
  // A lookaround only removes matches, so it is safe to ignore.
  return lookaround.test(token) ? emptyMatch : group;
};

/**
 * Undefined unless the pattern is anchored with `\A` and `\z`, which the translation turns into `^` and `$`. Ruby's own `^` and `$` are not
 * enough, because they match at every line. `ruby` must be valid.
 */
export const shapeOfPattern = (ruby: string): TextShape | undefined => {
  const tokens = [...(javaScriptSource(ruby).match(anyToken) ?? [])];
  const { isAtStart, isAtEnd, ...shape } = parseAlternatives(tokens);
  return isAtStart && isAtEnd ? shape : undefined;
};
