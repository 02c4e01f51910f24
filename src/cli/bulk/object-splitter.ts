/**
 * Finds the JSON objects in a text of any length, which arrives in pieces. They may be in arrays or follow each other, with or without
 * commas, as export, jq, grep and editors leave them. An array must be closed: that shows that an export has finished.
 */

/** What is wrong with a file, and where. The message never quotes the file. */
export class BadLine extends Error {
  readonly line: number;

  constructor(line: number, problem: string) {
    super(problem);
    this.name = 'BadLine';
    this.line = line;
  }
}

export interface ObjectText {
  readonly text: string;
  /** Where it starts, counted from 1. */
  readonly line: number;
}

/** Room for the largest value, with each byte escaped in six characters. */
const objectLengthMax = 7 * 1024 * 1024;

/** Includes the byte order mark, of which joined files have several. */
const separator = /[\s,]/;

export class ObjectSplitter {
  #line = 1;
  #previous = '';
  #hasContent = false;
  #isInArray = false;
  /** Of braces and brackets. 0: between objects. */
  #depth = 0;
  #isInString = false;
  #isEscaped = false;
  /** The part of the open object that earlier pieces had. */
  #openText = '';
  #openLine = 0;

  /** Yields the objects that end in this piece. */
  *add(piece: string): Generator<ObjectText, void, undefined> {
    let start = 0;
    for (let at = 0; at < piece.length; at += 1) {
      const character = piece.charAt(at);
      if (character === '\n' || character === '\r') this.#lineBreak(character);
      else if (this.#isInString) this.#inString(character);
      else if (this.#depth === 0) {
        this.#betweenObjects(character);
        start = at;
      } else if (this.#closesObject(character)) {
        yield { text: this.#openText + piece.slice(start, at + 1), line: this.#openLine };
        this.#openText = '';
      }
      this.#previous = character;
    }
    if (this.#depth > 0) this.#openText += piece.slice(start);
    if (this.#openText.length > objectLengthMax)
      throw new BadLine(
        this.#openLine,
        'the entry is too long: add its missing }, or shorten its value to 1 MiB',
      );
  }

  end(): void {
    if (this.#depth > 0)
      throw new BadLine(this.#openLine, 'the entry has no end: add its missing }, or repeat the export');
    if (this.#isInArray)
      throw new BadLine(
        this.#line,
        'the file ends without its closing ], so it is incomplete: repeat the export',
      );
    if (!this.#hasContent)
      throw new BadLine(this.#line, 'the file is empty: check the command that should have written it');
  }

  #lineBreak(character: string): void {
    if (this.#isInString)
      throw new BadLine(
        this.#line,
        String.raw`a string has no closing quote: add it, and write line breaks as \n`,
      );
    if (character === '\r' || this.#previous !== '\r') this.#line += 1;
  }

  #inString(character: string): void {
    if (this.#isEscaped) this.#isEscaped = false;
    else if (character === '\\') this.#isEscaped = true;
    else if (character === '"') this.#isInString = false;
  }

  #closesObject(character: string): boolean {
    if (character === '"') this.#isInString = true;
    else if (character === '{' || character === '[') this.#depth += 1;
    else if (character === '}' || character === ']') this.#depth -= 1;
    return this.#depth === 0;
  }

  #betweenObjects(character: string): void {
    if (separator.test(character)) return;
    if (character === '{') {
      this.#depth = 1;
      this.#openLine = this.#line;
    } else if (character === (this.#isInArray ? ']' : '[')) this.#isInArray = !this.#isInArray;
    else {
      const advice = this.#hasContent
        ? 'remove the other text'
        : 'remove any comment, and read a snapshot with futurestore export --snapshot';
      throw new BadLine(this.#line, `expected a JSON object such as {"key": "a", "value": "b"}: ${advice}`);
    }
    this.#hasContent = true;
  }
}
