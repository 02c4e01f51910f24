/**
 * Parses Puppet's type expressions, such as `Struct[{ name => String[1] }]`. `types.ts` gives them their meaning.
 *
 * For example, `String[1]` becomes a `TypeSyntax` with the name `String` and the one argument `{ kind: 'number', value: 1n }`.
 */

export interface TypeSyntax {
  readonly kind: 'type';
  readonly name: string;
  /** The arguments in square brackets. */
  readonly typeArguments: readonly Syntax[];
}

export type Syntax =
  | TypeSyntax
  | { readonly kind: 'number'; readonly value: number | bigint }
  | { readonly kind: 'string' | 'regexp'; readonly text: string }
  /** Unquoted: a string, or a keyword such as `default`. */
  | { readonly kind: 'word'; readonly text: string }
  | { readonly kind: 'hash'; readonly entries: readonly (readonly [Syntax, Syntax])[] };

/** Only thrown and caught in this file. */
class TypeSyntaxError extends Error {}

const depthMax = 32;

const anyOf = (patterns: Readonly<Record<string, RegExp>>): string =>
  Object.values(patterns)
    .map(({ source }) => source)
    .join('|');

// In these patterns, `[^]` is any character, including a line break.
const ignoredPattern = anyOf({ whitespace: /\s+/, lineComment: /#.*/, blockComment: /\/\*[^]*?\*\// });
const tokenPattern = anyOf({
  name: /(?:::)?[A-Za-z_][\w:-]*/,
  hexNumber: /-?0[xX][\da-fA-F]+/,
  otherNumber: /-?\d+(?:\.\d+)?(?:[eE][-+]?\d+)?/,
  singleQuoted: /'(?:[^\\']|\\[^])*'/,
  doubleQuoted: /"(?:[^\\"]|\\[^])*"/,
  regexp: /\/(?:[^\\/]|\\[^])*\//,
  punctuation: /=>|[[\]{},]/,
});
/** Sticky, so that each match must start where the previous one ended. */
const scanner = new RegExp(`${ignoredPattern}|(?<token>${tokenPattern})`, 'y');

const tokensOf = (text: string): string[] => {
  const tokens: string[] = [];
  scanner.lastIndex = 0;
  while (scanner.lastIndex < text.length) {
    const match = scanner.exec(text);
    if (match === null) throw new TypeSyntaxError();
    const token = match.groups?.['token'];
    if (token !== undefined) tokens.push(token);
  }
  return tokens;
};

const escapeInSingleQuotes = /\\([\\'])/g;
const escapeInDoubleQuotes = /\\([\\"'$nrts])/g;
const escapedWhitespace: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', s: ' ' };

const unquoted = (text: string): string => {
  const escapePattern = text.startsWith('"') ? escapeInDoubleQuotes : escapeInSingleQuotes;
  const content = text.slice(1, -1);
  return content.replaceAll(
    escapePattern,
    (_, character: string) => escapedWhitespace[character] ?? character,
  );
};

/** Integers become bigints. As in Puppet, a leading 0 means octal. */
const numberOf = (text: string): number | bigint => {
  // `BigInt` accepts no sign before `0x` or `0o`.
  const unsigned = text.replace(/^-/, '');
  const isFloat = /^\d+[.eE]/.test(unsigned);
  if (isFloat) return Number(text);
  const isOctal = /^0[0-7]+$/.test(unsigned);
  const magnitude = BigInt(isOctal ? `0o${unsigned}` : unsigned);
  return text.startsWith('-') ? -magnitude : magnitude;
};

class Parser {
  readonly #tokens: readonly string[];
  #at = 0;

  constructor(text: string) {
    this.#tokens = tokensOf(text);
  }

  parse(): TypeSyntax {
    const type = this.#value(0);
    if (type.kind !== 'type' || this.#at < this.#tokens.length) throw new TypeSyntaxError();
    return type;
  }

  /** Skips the next token if it is `mark`, and returns whether it was. */
  #consume(mark: string): boolean {
    const isThere = this.#tokens[this.#at] === mark;
    if (isThere) this.#at += 1;
    return isThere;
  }

  /** Parses comma-separated items up to and including the bracket `close`. Puppet allows a trailing comma. */
  #list<T>(close: string, parseItem: () => T): readonly T[] {
    const items: T[] = [];
    while (!this.#consume(close)) {
      items.push(parseItem());
      if (this.#consume(close)) break;
      if (!this.#consume(',')) throw new TypeSyntaxError();
    }
    return items;
  }

  #value(depth: number): Syntax {
    const text = this.#tokens[this.#at];
    if (text === undefined || depth > depthMax) throw new TypeSyntaxError();
    this.#at += 1;
    if (/^['"]/.test(text)) return { kind: 'string', text: unquoted(text) };
    if (text.startsWith('/')) return { kind: 'regexp', text: text.slice(1, -1) };
    if (/^[-\d]/.test(text)) return { kind: 'number', value: numberOf(text) };
    if (/^[a-z_]/.test(text)) return { kind: 'word', text };
    if (text === '{') return { kind: 'hash', entries: this.#list('}', () => this.#hashEntry(depth)) };
    // What remains is a type. Its name is capitalised, and may start with `::`.
    const name = text.replace(/^::/, '');
    if (!/^[A-Z]/.test(name)) throw new TypeSyntaxError();
    if (!this.#consume('[')) return { kind: 'type', name, typeArguments: [] };
    const typeArguments = this.#list(']', () => this.#value(depth + 1));
    if (typeArguments.length === 0) throw new TypeSyntaxError();
    return { kind: 'type', name, typeArguments };
  }

  #hashEntry(depth: number): readonly [Syntax, Syntax] {
    const key = this.#value(depth + 1);
    if (!this.#consume('=>')) throw new TypeSyntaxError();
    return [key, this.#value(depth + 1)];
  }
}

/** Undefined if the text is not a type expression. */
export const typeSyntaxOf = (text: string): TypeSyntax | undefined => {
  try {
    return new Parser(text).parse();
  } catch (error) {
    if (error instanceof TypeSyntaxError) return undefined;
    throw error;
  }
};

const namesIn = (syntax: Syntax): readonly string[] => {
  if (syntax.kind === 'hash') return syntax.entries.flat().flatMap(namesIn);
  return syntax.kind === 'type' ? [syntax.name, ...syntax.typeArguments.flatMap(namesIn)] : [];
};

/** Two or more segments, joined with `::`. */
const qualifiedName = /^[a-z]\w*(?:::[a-z]\w*)+$/;

/** The type aliases of modules that an expression refers to, in lower case: `stdlib::port`. */
export const aliasesIn = (text: string): readonly string[] => {
  const syntax = typeSyntaxOf(text);
  const names = syntax === undefined ? [] : namesIn(syntax);
  return names.map((name) => name.toLowerCase()).filter((name) => qualifiedName.test(name));
};
