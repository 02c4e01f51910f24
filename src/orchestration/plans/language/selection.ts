/** Parses selectors: `web*`, `role=web`, or `facts.os.family=RedHat and not (group=canary or db1)`. */
import { shown } from './problems.ts';

export type Selection =
  /** A name, or a pattern such as `web*`. */
  | { readonly kind: 'name'; readonly name: string }
  /** `role=web`. `subject` says what of a node is compared: a variable, `facts.NAME`, `class` or `group`. */
  | { readonly kind: 'equal'; readonly subject: string; readonly value: string }
  /** `@nodes.txt`: what the lines of a file choose. */
  | { readonly kind: 'file'; readonly path: string }
  /** A question to PuppetDB, in its own language: `inventory[certname] { … }`. */
  | { readonly kind: 'query'; readonly query: string }
  | { readonly kind: 'not'; readonly of: Selection }
  | { readonly kind: 'and' | 'or'; readonly of: readonly Selection[] }
  /** `(web*, not web3)` */
  | { readonly kind: 'list'; readonly items: readonly Item[] };

/** It only says which nodes are not meant. In a list, it removes nodes instead of adding all others. */
export const isExclusion = (selection: Selection): boolean =>
  selection.kind === 'not' ||
  (selection.kind === 'and' && selection.of.every(isExclusion)) ||
  (selection.kind === 'list' && selection.items.every((item) => isExclusion(item.selection)));

/** One of several with commas between them. */
export interface Item {
  /** As it was written. */
  readonly text: string;
  readonly selection: Selection;
}

export type ParsedItems =
  { readonly ok: true; readonly items: readonly Item[] } | { readonly ok: false; readonly problem: string };

/** The problem is a sentence about the text. */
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
/** A word is one only where something else follows. */
const not = /not(?=[\s(])/iy;
const and = /and(?=[\s(]|$)/iy;
const or = /or(?=[\s(]|$)/iy;
const comparison = /([^\s,()=!"']+)\s*(!?=)=?\s*/y;
/** Several words can be one value: role=web server. */
const words = /[^\s,()]+(?:\s+(?!(?:and|or)(?:[\s(]|$))[^\s,()]+)*/iy;
const file = /@(?=[^\s,()])/y;
/** What PuppetDB is asked for, and which fields: `inventory[certname] {`. */
const queryStart = /([a-z_]+)\s*(\[[^\]]*\])?\s*\{/y;

class SelectionReader {
  readonly #text: string;
  #at = 0;
  #depth = 0;

  constructor(text: string) {
    this.#text = text;
  }

  items(): readonly Item[] {
    const items: Item[] = [];
    do {
      this.#take(spaces);
      if (this.#at === this.#text.length || this.#text[this.#at] === ',') continue;
      items.push(this.#item());
    } while (this.#takeMark(','));
    const rest = this.#text.slice(this.#at);
    if (rest.startsWith(')')) throw this.#wrong('there is a ) without a ( before it');
    if (rest !== '') throw this.#wrong(`expected a comma, "and" or "or" before ${shown(rest)}`);
    return items;
  }

  #item(): Item {
    const start = this.#at;
    const selection = this.#either();
    return { text: this.#text.slice(start, this.#at).trim(), selection };
  }

  #either(): Selection {
    const of = [this.#all()];
    while (this.#take(or) !== undefined) of.push(this.#all());
    return of.length === 1 && of[0] !== undefined ? of[0] : { kind: 'or', of };
  }

  #all(): Selection {
    const of = [this.#one()];
    while (this.#take(and) !== undefined) of.push(this.#one());
    return of.length === 1 && of[0] !== undefined ? of[0] : { kind: 'and', of };
  }

  #one(): Selection {
    this.#depth += 1;
    if (this.#depth > depthMax) throw this.#wrong('the parentheses are nested too deeply');
    const found = this.#inner();
    this.#depth -= 1;
    this.#take(spaces);
    return found;
  }

  #inner(): Selection {
    this.#take(spaces);
    if (this.#take(not) !== undefined) return { kind: 'not', of: this.#one() };
    if (this.#takeMark('(')) {
      const first = this.#item();
      const items = [first];
      while (this.#takeMark(',')) items.push(this.#item());
      if (!this.#takeMark(')')) throw this.#wrong('a ) is missing');
      return items.length === 1 ? first.selection : { kind: 'list', items };
    }
    if (this.#take(file) !== undefined) return { kind: 'file', path: this.#value('the path of a file') };
    const query = this.#query();
    if (query !== undefined) return { kind: 'query', query };
    const [, subject, sign] = this.#take(comparison) ?? [];
    if (subject === undefined)
      return { kind: 'name', name: this.#value('a node name or a condition such as role=web') };
    const equal = {
      kind: 'equal',
      subject,
      value: this.#value(`a value after ${shown(subject)}=`),
    } as const;
    return sign === '!=' ? { kind: 'not', of: equal } : equal;
  }

  #value(wanted: string): string {
    const found = this.#take(quoted);
    const value = found === undefined ? this.#take(words)?.[0] : (found[1] ?? found[2]);
    if (value === undefined) throw this.#wrong(`${wanted} is missing`);
    return value;
  }

  /** Up to the brace that closes it. Texts in quotation marks can have braces, too. */
  #query(): string | undefined {
    const start = this.#at;
    const [, entity = '', fields] = this.#take(queryStart) ?? [];
    if (entity === '') return undefined;
    const inside = this.#at;
    const marks = /"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[{}]/g;
    marks.lastIndex = inside;
    for (let open = 1; open > 0;) {
      const [mark] = marks.exec(this.#text) ?? [];
      if (mark === undefined) throw this.#wrong('a } is missing', start);
      open += mark === '{' ? 1 : mark === '}' ? -1 : 0;
    }
    this.#at = marks.lastIndex;
    return `${entity}${fields ?? '[certname]'} {${this.#text.slice(inside, this.#at)}`;
  }

  #take(pattern: RegExp): RegExpExecArray | undefined {
    pattern.lastIndex = this.#at;
    const found = pattern.exec(this.#text);
    if (found === null) return undefined;
    this.#at = pattern.lastIndex;
    return found;
  }

  #takeMark(mark: ',' | '(' | ')'): boolean {
    if (this.#text[this.#at] !== mark) return false;
    this.#at += 1;
    return true;
  }

  #wrong(what: string, from = 0): SelectionProblem {
    return new SelectionProblem(`${shown(this.#text.slice(from))} is not a valid selector: ${what}`);
  }
}
