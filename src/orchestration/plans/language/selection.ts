/** Parses selectors: `web*`, `role=web`, or `facts.os.family=RedHat and not (group=canary or db1)`. */
import { forMessage } from '../model/index.ts';

export type Selection =
  /** A name, or a pattern such as `web*`. */
  | { readonly kind: 'name'; readonly name: string }
  /** `role=web`. `subject` says what of a node is compared: a variable, `facts.NAME`, `class` or `group`. */
  | { readonly kind: 'equal'; readonly subject: string; readonly value: string }
  /** `@nodes.txt`: a file whose lines are selectors. */
  | { readonly kind: 'file'; readonly path: string }
  /** A question to PuppetDB, in its own language: `inventory[certname] { … }`. */
  | { readonly kind: 'query'; readonly query: string }
  | { readonly kind: 'not'; readonly of: Selection }
  | { readonly kind: 'and' | 'or'; readonly of: readonly Selection[] }
  /** `(web*, not web3)` */
  | { readonly kind: 'list'; readonly items: readonly Item[] };

/** Whether the selection is purely negative. In a list, it removes nodes instead of adding all others. */
export const isExclusion = (selection: Selection): boolean =>
  selection.kind === 'not' ||
  (selection.kind === 'and' && selection.of.every(isExclusion)) ||
  (selection.kind === 'list' && selection.items.every((item) => isExclusion(item.selection)));

/** One item of a comma-separated list. */
export interface Item {
  /** As it was written. */
  readonly text: string;
  readonly selection: Selection;
}

export type ParsedItems =
  { readonly ok: true; readonly items: readonly Item[] } | { readonly ok: false; readonly problem: string };

/** Parses a comma-separated list of selectors. */
export const parseItems = (text: string): ParsedItems => {
  try {
    return { ok: true, items: new SelectionReader(text).items() };
  } catch (error) {
    if (error instanceof SelectionProblem) return { ok: false, problem: error.message };
    throw error;
  }
};

/** Only thrown and caught in this file. */
class SelectionProblem extends Error {}

const depthMax = 32;

const spaces = /\s*/y;
const quoted = /"([^"]*)"|'([^']*)'/y;
/** A keyword must be followed by a space or a parenthesis, so that `notes1` is a name. */
const not = /not(?=[\s(])/iy;
const and = /and(?=[\s(]|$)/iy;
const or = /or(?=[\s(]|$)/iy;
/** The start of a comparison: `role=`, `role ==` or `role!=`. Captures the subject, and `=` or `!=`. */
const comparison = /([^\s,()=!"']+)\s*(!?=)=?\s*/y;
const word = String.raw`[^\s,()]+`;
/** An unquoted value, up to the next comma, parenthesis, `and` or `or`. It can have several words: role=web server. */
const words = new RegExp(String.raw`${word}(?:\s+(?!${and.source}|${or.source})${word})*`, 'iy');
const file = /@(?=[^\s,()])/y;
/** What PuppetDB is asked for, and which fields: `inventory[certname] {`. */
const queryStart = /([a-z_]+)\s*(?:(\[[^\]]*\])\s*)?\{/y;
/** A string in double or single quotes, with backslash escapes, or a brace. */
const stringOrBrace = /"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[{}]/g;

/** The offset after the `}` that closes the block whose body starts at `bodyStart`. Braces in strings are skipped. */
const endOfBlock = (text: string, bodyStart: number): number | undefined => {
  let openBraces = 1;
  stringOrBrace.lastIndex = bodyStart;
  while (openBraces > 0) {
    const token = stringOrBrace.exec(text)?.[0];
    if (token === undefined) return undefined;
    if (token === '{') openBraces += 1;
    if (token === '}') openBraces -= 1;
  }
  return stringOrBrace.lastIndex;
};

/** A recursive descent parser. From the loosest to the tightest binding: comma, `or`, `and`, `not`. */
class SelectionReader {
  readonly #text: string;
  #offset = 0;
  #depth = 0;

  constructor(text: string) {
    this.#text = text;
  }

  items(): readonly Item[] {
    const items: Item[] = [];
    do {
      this.#consume(spaces);
      const isEmptyItem = this.#offset === this.#text.length || this.#text[this.#offset] === ',';
      if (!isEmptyItem) items.push(this.#item());
    } while (this.#consumePunctuation(','));
    const rest = this.#text.slice(this.#offset);
    if (rest.startsWith(')')) throw this.#syntaxError('there is a ) without a ( before it');
    if (rest !== '') throw this.#syntaxError(`expected a comma, "and" or "or" before ${forMessage(rest)}`);
    return items;
  }

  #item(): Item {
    const start = this.#offset;
    const selection = this.#orExpression();
    return { text: this.#text.slice(start, this.#offset).trim(), selection };
  }

  #orExpression(): Selection {
    const operands = [this.#andExpression()];
    while (this.#consume(or) !== undefined) operands.push(this.#andExpression());
    return operands.length === 1 && operands[0] !== undefined ? operands[0] : { kind: 'or', of: operands };
  }

  #andExpression(): Selection {
    const operands = [this.#operand()];
    while (this.#consume(and) !== undefined) operands.push(this.#operand());
    return operands.length === 1 && operands[0] !== undefined ? operands[0] : { kind: 'and', of: operands };
  }

  #operand(): Selection {
    this.#depth += 1;
    if (this.#depth > depthMax) throw this.#syntaxError('the parentheses are nested too deeply');
    const found = this.#primary();
    this.#depth -= 1;
    this.#consume(spaces);
    return found;
  }

  #primary(): Selection {
    this.#consume(spaces);
    if (this.#consume(not) !== undefined) return { kind: 'not', of: this.#operand() };
    if (this.#consumePunctuation('(')) return this.#restOfParentheses();
    if (this.#consume(file) !== undefined) return { kind: 'file', path: this.#value('the path of a file') };
    const query = this.#query();
    if (query !== undefined) return { kind: 'query', query };
    return this.#comparisonOrName();
  }

  #restOfParentheses(): Selection {
    const first = this.#item();
    const items = [first];
    while (this.#consumePunctuation(',')) items.push(this.#item());
    if (!this.#consumePunctuation(')')) throw this.#syntaxError('a ) is missing');
    return items.length === 1 ? first.selection : { kind: 'list', items };
  }

  #comparisonOrName(): Selection {
    const [, subject, sign] = this.#consume(comparison) ?? [];
    if (subject === undefined)
      return { kind: 'name', name: this.#value('a node name or a condition such as role=web') };
    const equal = {
      kind: 'equal',
      subject,
      value: this.#value(`a value after ${forMessage(subject)}=`),
    } as const;
    return sign === '!=' ? { kind: 'not', of: equal } : equal;
  }

  #value(expected: string): string {
    const [, doubleQuoted, singleQuoted] = this.#consume(quoted) ?? [];
    const value = doubleQuoted ?? singleQuoted ?? this.#consume(words)?.[0];
    if (value === undefined) throw this.#syntaxError(`${expected} is missing`);
    return value;
  }

  /** Reads a PuppetDB query if one starts here. `nodes { … }` is completed to `nodes[certname] { … }`. */
  #query(): string | undefined {
    const start = this.#offset;
    const [, entity, fields = '[certname]'] = this.#consume(queryStart) ?? [];
    if (entity === undefined) return undefined;
    const end = endOfBlock(this.#text, this.#offset);
    if (end === undefined) throw this.#syntaxError('a } is missing', start);
    const bodyWithClosingBrace = this.#text.slice(this.#offset, end);
    this.#offset = end;
    return `${entity}${fields} {${bodyWithClosingBrace}`;
  }

  #consume(pattern: RegExp): RegExpExecArray | undefined {
    pattern.lastIndex = this.#offset;
    const found = pattern.exec(this.#text);
    if (found === null) return undefined;
    this.#offset = pattern.lastIndex;
    return found;
  }

  #consumePunctuation(mark: ',' | '(' | ')'): boolean {
    if (this.#text[this.#offset] !== mark) return false;
    this.#offset += 1;
    return true;
  }

  #syntaxError(what: string, from = 0): SelectionProblem {
    return new SelectionProblem(`${forMessage(this.#text.slice(from))} is not a valid selector: ${what}`);
  }
}
