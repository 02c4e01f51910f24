/**
 * What a task of Puppet says: a JSON object, or any text. The object can have parts that are sensitive, so it is looked at before anything of it
 * is kept or shown. A text is passed on as it comes, up to anything that looks like such a part.
 */
import { jsonText, readPrinted } from '../../orchestration/plans/index.ts';
import type { OrderResult, ParameterValue } from '../../orchestration/plans/index.ts';

const objectBytesMax = 4 * 1024 * 1024;
/** So much of it goes with the outcome, where later steps can use it. */
const dataBytesMax = 16 * 1024;

const sensitiveName = Buffer.from('"_sensitive"');
const withheld = Buffer.from('\n(the rest is not kept, because it has "_sensitive" and is no JSON object)\n');

type Data = NonNullable<OrderResult['data']>;

const isObject = (value: ParameterValue | undefined): value is Data =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

export interface TaskEnding {
  readonly data?: Data;
  /** What the task says about its failure. */
  readonly error?: string;
  /** It says that it has changed nothing. */
  readonly isUnchanged?: true;
}

export class TaskOutput {
  readonly #pass: (bytes: Uint8Array) => void;
  #held: Uint8Array[] | undefined = [];
  #bytes = 0;
  /** The end of the text so far, if `sensitiveName` could begin with it. Undefined once that has come. */
  #doubtful: Uint8Array | undefined = new Uint8Array();

  constructor(pass: (bytes: Uint8Array) => void) {
    this.#pass = pass;
  }

  take(bytes: Uint8Array): void {
    if (this.#held === undefined) {
      this.#passText(bytes);
      return;
    }
    this.#held.push(bytes);
    this.#bytes += bytes.length;
    const begin = Buffer.concat(this.#held.slice(0, 4)).toString().trimStart();
    if ((begin !== '' && !begin.startsWith('{')) || this.#bytes > objectBytesMax) this.#release();
  }

  end(): TaskEnding {
    const printed = this.#held && readPrinted(Buffer.concat(this.#held).toString());
    if (!isObject(printed)) {
      this.#release();
      if (this.#doubtful !== undefined) this.#pass(this.#doubtful);
      return {};
    }
    const { _sensitive, ...open } = printed;
    const text = jsonText(open);
    const { _output: said, _error: error, _changed: changed } = open;
    const shown = typeof said === 'string' ? said : text;
    this.#pass(Buffer.from(shown.endsWith('\n') ? shown : `${shown}\n`));
    return {
      ...(Buffer.byteLength(text) <= dataBytesMax && { data: open }),
      ...(error !== undefined && error !== null && { error: messageOf(error) }),
      ...(changed === false && { isUnchanged: true }),
    };
  }

  #release(): void {
    for (const bytes of this.#held ?? []) this.#passText(bytes);
    this.#held = undefined;
  }

  #passText(bytes: Uint8Array): void {
    if (this.#doubtful === undefined) return;
    const text = Buffer.concat([this.#doubtful, bytes]);
    const sensitiveAt = text.indexOf(sensitiveName);
    if (sensitiveAt >= 0) {
      this.#pass(Buffer.concat([text.subarray(0, sensitiveAt), withheld]));
      this.#doubtful = undefined;
      return;
    }
    const quoteAt = text.lastIndexOf('"');
    const rest = text.subarray(quoteAt);
    const isDoubtful = quoteAt >= 0 && rest.equals(sensitiveName.subarray(0, rest.length));
    this.#pass(isDoubtful ? text.subarray(0, quoteAt) : text);
    this.#doubtful = isDoubtful ? rest : new Uint8Array();
  }
}

const messageOf = (error: ParameterValue): string => {
  const message = isObject(error) ? error['msg'] : error;
  return typeof message === 'string' ? message : jsonText(error);
};
