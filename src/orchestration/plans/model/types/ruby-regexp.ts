/** Translates Ruby's regular expressions, which Puppet's `Pattern` uses, into JavaScript's. */
import { untrustedRegExp } from '../../../../lib/interrupts/index.ts';

/** Only thrown and caught in this file. */
class Unsupported extends Error {}

const space = ' \\t\\r\\n\\f\\v';
const hex = '0-9a-fA-F';

/** POSIX brackets and `\p{…}` properties, as the contents of a character class. In Ruby they cover all of Unicode. */
const namedClasses: ReadonlyMap<string, string> = new Map(
  Object.entries({
    alnum: '\\p{Alphabetic}\\p{Nd}',
    alpha: '\\p{Alphabetic}',
    ascii: '\\x00-\\x7f',
    blank: '\\p{Zs}\\t',
    cntrl: '\\p{Cc}',
    digit: '\\p{Nd}',
    graph: '\\p{L}\\p{M}\\p{N}\\p{P}\\p{S}\\p{Cf}\\p{Co}',
    lower: '\\p{Lowercase}',
    print: '\\p{L}\\p{M}\\p{N}\\p{P}\\p{S}\\p{Cf}\\p{Co}\\p{Z}',
    punct: '\\p{P}$+<=>\\^`|~',
    space: '\\p{White_Space}',
    upper: '\\p{Uppercase}',
    word: '\\p{Alphabetic}\\p{M}\\p{Nd}\\p{Pc}',
    xdigit: hex,
  }),
);

/** Translations of tokens outside character classes. The result has no `m` flag, so its `^` and `$` match only at the string's ends. */
const outsideClasses: ReadonlyMap<string, string> = new Map(
  Object.entries({
    '\\A': '^',
    '\\z': '$',
    '\\Z': '(?=\\n?$)',
    // In Ruby, `^` and `$` match at the start and end of every line.
    '^': '(?:^|(?<=\\n)(?!$))',
    $: '(?=\\n|$)',
    '\\H': `[^${hex}]`,
    '\\S': `[^${space}]`,
    '\\b': '\\b',
    '\\B': '\\B',
    '{': '\\{',
    '}': '\\}',
    ']': '\\]',
  }),
);

/** For a string without a newline. V8's linear-time engine has no lookaheads. */
const singleLineAnchors: ReadonlyMap<string, string> = new Map([
  ['^', '(?:^)'],
  ['$', '(?:$)'],
  ['\\Z', '(?:$)'],
]);

// ---- tokens ----

const anyCharacter = '[^]';
const escape = [
  String.raw`\\[pP]\{[^}]*\}`, // a property: \p{Alpha}
  String.raw`\\x[\da-fA-F]{2}`, // \x1b
  String.raw`\\u[\da-fA-F]{4}`, // \u001b
  String.raw`\\k<\w+>`, // a named backreference: \k<year>
  String.raw`\\0[0-7]{0,2}`, // an octal code: \033
  String.raw`\\${anyCharacter}`,
].join('|');
/** `[:alpha:]` or `[:^alpha:]` */
const posixBracket = String.raw`\[:\^?[a-z]+:\]`;
/** `[` or `[^`. A `]` directly after it is a literal. */
const classOpening = String.raw`\[\^?\]?`;
const classBody = String.raw`(?:${posixBracket}|\\${anyCharacter}|[^\]\\])*`;

const rubyToken = new RegExp(
  [
    escape,
    String.raw`${classOpening}${classBody}\]`, // a whole character class: [a-z\d]
    String.raw`\(\?#[^)]*\)`, // a comment: (?#text)
    String.raw`\(\?[imx]*(?:-[imx]*)?[:)]`, // inline options: (?i) or (?i-x:
    String.raw`\(\?(?:<?[=!]|<\w+>)`, // the start of a lookaround or a named group: (?<! or (?<year>
    String.raw`\{(?:\d+,?\d*|,\d+)\}`, // a repeat count: {2,5} or {,5}
    anyCharacter,
  ].join('|'),
  'gu',
);
/** One member of a character class. */
const classMember = new RegExp([posixBracket, escape, '&&', anyCharacter].join('|'), 'gu');

// ---- character classes ----

/** Captures the name in `[:alpha:]` or `\p{Alpha}`. */
const className = /^(?:\[:|\\p\{)(\w+)/;
/** The escapes that JavaScript has too: one letter, as in `\d`, or a letter with an argument, as in `\x1b`. */
const sharedEscape = /^\\(?:[dDwWStnrfvb]$|[pPxu].)/;
/** A backslash before any ASCII character but a letter or a digit. */
const escapedPunctuation = /^\\[\0-/:-@[-`{-\x7f]$/;

const hexEscape = (code: number): string => `\\x${code.toString(16).padStart(2, '0')}`;

/** One escape or POSIX bracket, as the contents of a character class. */
const classContentOf = (text: string): string => {
  const [, name] = className.exec(text) ?? [];
  const named = namedClasses.get(name?.toLowerCase() ?? '');
  if (named !== undefined) return named;
  if (text === '\\h') return hex;
  if (text === '\\s') return space;
  if (text === '\\e') return hexEscape(27);
  if (text.startsWith('\\0')) return hexEscape(Number.parseInt(text.slice(1), 8));
  if (sharedEscape.test(text)) return text;
  // A character code is used because the `u` flag forbids needless escapes.
  if (escapedPunctuation.test(text)) return hexEscape(text.charCodeAt(1));
  throw new Unsupported(text);
};

const letters = Array.from({ length: 26 }, (_, index) => String.fromCharCode(97 + index));

const translateClassMember = (member: string): string => {
  if (member === '[' || member === '&&') throw new Unsupported(`${member} inside a character class`);
  if (member === ']' || member === '^') return `\\${member}`;
  return member.startsWith('\\') || member.startsWith('[:') ? classContentOf(member) : member;
};

/** Whether a translated member stands for one character. It is undefined beyond either end of the class. */
const isSingleCharacter = (member: string | undefined): boolean => {
  if (member === undefined) return false;
  const isSetEscape = /^\\[dDwWSpP]/.test(member);
  const isExpandedSet = member === hex || member === space;
  return !isSetEscape && !isExpandedSet;
};

/** For example, `[\h-]` becomes `[0-9a-fA-F\-]`. */
const translateClass = (text: string, ignoresCase: boolean): string => {
  const opening = text.startsWith('[^') ? '[^' : '[';
  const rubyMembers = text.slice(opening.length, -1).match(classMember) ?? [];
  const members = rubyMembers.map(translateClassMember);
  const body = members
    .map((member, at) => {
      if (member !== '-') return member;
      const isRange = isSingleCharacter(members[at - 1]) && isSingleCharacter(members[at + 1]);
      return isRange ? '-' : '\\-';
    })
    .join('');
  if (!ignoresCase) return `${opening}${body}]`;
  // To ignore case, add both forms of each ASCII letter that the class matches in either form.
  const anyMember = new RegExp(`[${body}]`, 'u');
  const matchedLetters = letters.filter((letter) => anyMember.test(letter + letter.toUpperCase())).join('');
  return `${opening}${body}${matchedLetters}${matchedLetters.toUpperCase()}]`;
};

// ---- whole expressions ----

/** `(?i-x)` or `(?i-x:`. Captures the options that are turned on, and those that are turned off. */
const inlineOptions = /^\(\?([imx]*)(?:-([imx]*))?[:)]/;
const backreference = /^\\[1-9k]/;

const inEitherCase = (character: string): string => {
  const lower = character.toLowerCase();
  const upper = character.toUpperCase();
  return lower === character && upper === character ? character : `[${lower}${upper}]`;
};

/** Translates the tokens of one expression, in order. Inline options are applied here, because JavaScript has neither `(?x:…)` nor `(?i)`. */
class TokenTranslator {
  /** The options in effect: `i` ignores case, `m` lets a dot match newlines, and `x` ignores whitespace and `#` comments. */
  #options: readonly string[] = [];
  /** For each open group, the options to restore at its end. */
  readonly #outerOptions: (readonly string[])[] = [];
  #isInLineComment = false;
  readonly #isForSingleLine: boolean;

  constructor(isForSingleLine: boolean) {
    this.#isForSingleLine = isForSingleLine;
  }

  translate(token: string): string {
    const isExtended = this.#options.includes('x');
    if (isExtended && token === '#') this.#isInLineComment = true;
    if (this.#isInLineComment) {
      if (token === '\n') this.#isInLineComment = false;
      return '';
    }
    if (isExtended && /^\s$/.test(token)) return '';
    if (token.startsWith('(?#')) return '';
    if (token.startsWith('(')) return this.#openGroupOrSetOptions(token);
    if (token === ')') {
      this.#options = this.#outerOptions.pop() ?? this.#options;
      return token;
    }
    return this.#translateTerm(token);
  }

  #openGroupOrSetOptions(token: string): string {
    // `(?i)` opens no group, and applies to the rest of the current one.
    const opensGroup = !token.endsWith(')');
    if (opensGroup) this.#outerOptions.push(this.#options);
    const match = inlineOptions.exec(token);
    if (match === null) return token;
    const [, turnedOn = '', turnedOff = ''] = match;
    this.#options = ['i', 'm', 'x']
      .filter((option) => this.#options.includes(option) || turnedOn.includes(option))
      .filter((option) => !turnedOff.includes(option));
    return opensGroup ? '(?:' : '';
  }

  #translateTerm(token: string): string {
    const ignoresCase = this.#options.includes('i');
    if (token === '.') return this.#options.includes('m') ? anyCharacter : '[^\\n]';
    const translation =
      (this.#isForSingleLine ? singleLineAnchors.get(token) : undefined) ?? outsideClasses.get(token);
    if (translation !== undefined) return translation;
    if (token.startsWith('{')) return token.replace('{,', '{0,');
    if (token.startsWith('[') && token.length > 1) return translateClass(token, ignoresCase);
    if (backreference.test(token)) return token;
    if (token.startsWith('\\')) return `[${classContentOf(token)}]`;
    return ignoresCase ? inEitherCase(token) : token;
  }
}

/** For example, `\A(?i)v\h+\z` becomes `^[vV][0-9a-fA-F]+$`. */
export const javaScriptSource = (ruby: string, { isForSingleLine = false } = {}): string => {
  const translator = new TokenTranslator(isForSingleLine);
  return ruby.replaceAll(rubyToken, (token) => translator.translate(token));
};

const astralCharacter = /[\u{10000}-\u{10ffff}]/u;

/** Returns a function that tests a string. If the expression cannot be translated, returns the offending part of it instead. */
export const rubyMatcher = (ruby: string): ((text: string) => boolean) | string => {
  try {
    const source = javaScriptSource(ruby);
    const unicode = untrustedRegExp(source, 'u');
    // Avoid the `u` flag unless the pattern or the text needs it: only without it can V8 fall back to its linear-time engine.
    const usesProperties = /\\[pP]\{/.test(source);
    if (usesProperties) return (text) => unicode.test(text);
    const plain = untrustedRegExp(source);
    const singleLine = untrustedRegExp(javaScriptSource(ruby, { isForSingleLine: true }));
    return (text) => {
      if (astralCharacter.test(text)) return unicode.test(text);
      return (text.includes('\n') ? plain : singleLine).test(text);
    };
  } catch (error) {
    if (error instanceof Unsupported) return error.message;
    if (error instanceof SyntaxError) return `/${ruby}/`;
    throw error;
  }
};
