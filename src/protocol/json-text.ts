/**
 * A parser for untrusted JSON. Unlike JSON.parse:
 * - it refuses an object that has a member twice;
 * - it limits the depth and the number of values while it reads;
 * - it keeps members in maps, so that no name can reach a prototype;
 * - it returns Infinity or NaN for a number that would be rounded. Every check of a field refuses these.
 */

/** `Custom` is the type with which a `NumberListener` replaces numbers. */
export type JsonValue<Custom = never> =
  null | boolean | number | string | Custom | readonly JsonValue<Custom>[] | JsonObject<Custom>;
export type JsonObject<Custom = never> = ReadonlyMap<string, JsonValue<Custom>>;

/** What is wrong with the text, and where. */
export class JsonTextError extends Error {
  readonly problem: string;
  readonly offset: number;

  constructor(problem: string, offset: number) {
    super(`${problem} at offset ${offset}`);
    this.name = 'JsonTextError';
    this.problem = problem;
    this.offset = offset;
  }
}

export interface JsonLimits {
  /** How deep arrays and objects may be nested. */
  readonly depthMax: number;
  readonly valuesMax: number;
  /** Accept duplicate members; the last one wins. */
  readonly allowsRepeats?: boolean;
  /** A member of the outermost object that is limited by its length without whitespace, instead of by `valuesMax`. */
  readonly payload?: { readonly name: string; readonly lengthMax: number };
}

/** The `problem` of JSON that exceeds `valuesMax`, and of JSON that exceeds `payload.lengthMax`. */
export const jsonSizeProblems = { values: 'too many values', payload: 'too long a value' } as const;

/** Called with each number and its position in the text. Can return something else to stand in its place. */
export type NumberListener<Custom> = (value: number, start: number, end: number) => Custom | undefined;

/** Throws JsonTextError, whose message never quotes the text. */
export function parseJson<Custom>(
  text: string,
  limits: JsonLimits,
  onNumber: NumberListener<Custom>,
): JsonValue<Custom>;
export function parseJson(text: string, limits: JsonLimits): JsonValue;
export function parseJson<Custom>(
  text: string,
  limits: JsonLimits,
  onNumber?: NumberListener<Custom>,
): JsonValue<Custom> {
  return new JsonParser(text, limits, onNumber).parse();
}

const spaceCode = 0x20;
const quoteCode = 0x22;
const backslashCode = 0x5c;
const numberPattern = /-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?/y;
const spacePattern = /[ \t\n\r]*/y;
/** A double can hold every decimal number with this many digits. */
const exactDigitsMax = 15;

/** Parses a number. If it would be rounded, the result is ±Infinity for a plain integer, and NaN for one with a fraction or exponent. */
const exactNumber = (text: string): number => {
  const value = Number(text);
  const isPlainInteger = !/[.eE]/.test(text);
  if (isPlainInteger)
    return Number.isSafeInteger(value) ? value : Number.POSITIVE_INFINITY * Math.sign(value);
  const mantissa = text.replace(/[eE].*$/, '');
  const digitCount = mantissa.replaceAll(/[^0-9]/g, '').length;
  const isUnsafeInteger = Number.isInteger(value) && !Number.isSafeInteger(value);
  return digitCount > exactDigitsMax || isUnsafeInteger ? Number.NaN : value;
};

class JsonParser<Custom> {
  readonly #text: string;
  readonly #depthMax: number;
  readonly #allowsRepeats: boolean;
  readonly #onNumber: NumberListener<Custom> | undefined;
  readonly #payload: JsonLimits['payload'];
  #valuesLeft: number;
  /** Finite only within the payload. Only what every spelling of it needs is subtracted. */
  #lengthLeft = Infinity;
  #at = 0;

  constructor(
    text: string,
    { depthMax, valuesMax, allowsRepeats = false, payload }: JsonLimits,
    onNumber: NumberListener<Custom> | undefined,
  ) {
    this.#allowsRepeats = allowsRepeats;
    this.#payload = payload;
    this.#text = text;
    this.#onNumber = onNumber;
    this.#depthMax = depthMax;
    this.#valuesLeft = valuesMax;
  }

  parse(): JsonValue<Custom> {
    const value = this.#value(0);
    this.#skipSpace();
    if (this.#at < this.#text.length) throw this.#error('unexpected text after the value');
    return value;
  }

  #error(problem: string): JsonTextError {
    return new JsonTextError(problem, this.#at);
  }

  #skipSpace(): void {
    // Most JSON has no spaces, and the pattern is slow to start.
    if (this.#text.charCodeAt(this.#at) > spaceCode) return;
    spacePattern.lastIndex = this.#at;
    spacePattern.test(this.#text);
    this.#at = spacePattern.lastIndex;
  }

  #value(depth: number): JsonValue<Custom> {
    this.#valuesLeft -= 1;
    if (this.#valuesLeft < 0) throw this.#error(jsonSizeProblems.values);
    // A character, and the comma or bracket after it.
    this.#lengthLeft -= 2;
    if (this.#lengthLeft < 0) throw this.#error(jsonSizeProblems.payload);
    this.#skipSpace();
    switch (this.#text[this.#at]) {
      case '{':
        return this.#object(depth + 1);
      case '[':
        return this.#array(depth + 1);
      case '"':
        return this.#string();
      case 't':
        return this.#word('true', true);
      case 'f':
        return this.#word('false', false);
      case 'n':
        return this.#word('null', null);
      default:
        return this.#number();
    }
  }

  #word<T extends boolean | null>(word: string, value: T): T {
    if (!this.#text.startsWith(word, this.#at)) throw this.#error('expected a value');
    this.#at += word.length;
    return value;
  }

  #number(): number | Custom {
    numberPattern.lastIndex = this.#at;
    const text = numberPattern.exec(this.#text)?.[0];
    if (text === undefined) throw this.#error('expected a value');
    const start = this.#at;
    this.#at += text.length;
    const value = exactNumber(text);
    return this.#onNumber?.(value, start, this.#at) ?? value;
  }

  #string(): string {
    const start = this.#at;
    for (let at = start + 1; at < this.#text.length; at += 1) {
      const code = this.#text.charCodeAt(at);
      if (code === quoteCode) {
        this.#at = at + 1;
        const decoded = this.#decodeString(start);
        this.#lengthLeft -= decoded.length + 1;
        return decoded;
      }
      if (code < spaceCode) break;
      if (code === backslashCode) at += 1;
    }
    throw this.#error('a string that is unterminated or contains a control character');
  }

  /** Uses JSON.parse, which makes a copy, even if nothing is escaped: a slice would keep the text of the whole frame in memory. */
  #decodeString(start: number): string {
    try {
      return String(JSON.parse(this.#text.slice(start, this.#at)));
    } catch {
      this.#at = start;
      throw this.#error('a string with an invalid escape');
    }
  }

  #enter(depth: number): void {
    if (depth > this.#depthMax) throw this.#error(`more than ${this.#depthMax} nested levels`);
    this.#at += 1;
    this.#skipSpace();
  }

  /** Consumes the comma or closing bracket after a member. Returns true if the array or object ends here. */
  #ends(close: string): boolean {
    this.#skipSpace();
    const found = this.#text[this.#at];
    if (found !== ',' && found !== close) throw this.#error(`expected ',' or '${close}'`);
    this.#at += 1;
    return found === close;
  }

  #array(depth: number): readonly JsonValue<Custom>[] {
    this.#enter(depth);
    const values: JsonValue<Custom>[] = [];
    if (this.#text[this.#at] === ']') {
      this.#at += 1;
      return values;
    }
    do values.push(this.#value(depth));
    while (!this.#ends(']'));
    return values;
  }

  #object(depth: number): JsonObject<Custom> {
    this.#enter(depth);
    const members = new Map<string, JsonValue<Custom>>();
    if (this.#text[this.#at] === '}') {
      this.#at += 1;
      return members;
    }
    do {
      this.#skipSpace();
      if (this.#text[this.#at] !== '"') throw this.#error('expected the name of a member');
      const name = this.#string();
      if (members.has(name) && !this.#allowsRepeats) throw this.#error('a repeated member');
      this.#skipSpace();
      if (this.#text[this.#at] !== ':') throw this.#error("expected ':'");
      this.#at += 1;
      const payload = depth === 1 && name === this.#payload?.name ? this.#payload : undefined;
      members.set(name, payload === undefined ? this.#value(depth) : this.#payloadValue(payload.lengthMax));
    } while (!this.#ends('}'));
    return members;
  }

  #payloadValue(lengthMax: number): JsonValue<Custom> {
    const valuesLeft = this.#valuesLeft;
    // No comma follows the payload itself.
    [this.#valuesLeft, this.#lengthLeft] = [Infinity, lengthMax + 1];
    const value = this.#value(1);
    [this.#valuesLeft, this.#lengthLeft] = [valuesLeft, Infinity];
    return value;
  }
}
