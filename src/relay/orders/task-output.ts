/**
 * A task's stdout: a JSON object, or any text. The object can have sensitive parts, so it is parsed before any of it is stored
 * or shown. Text is streamed, up to anything that looks like a sensitive part.
 *
 * As in Bolt, some members are special: `_error` reports a failure, `_sensitive` holds secrets, and `_output` holds plain text. `_changed:
 * false` means that the task changed nothing.
 */
import { isList } from '../../lib/values/index.ts';
import {
  jsonText,
  LongNumber,
  readTaskJson,
  type OrderResult,
  type ParameterValue,
} from '../../orchestration/plans/model/index.ts';
import { SensitiveTextFilter } from './sensitive-text-filter.ts';
import { isObject, taskError, resultWithError } from './task-result.ts';
import type { TaskExit, TaskResult } from './task-result.ts';

/** Limits the stdout that becomes a result, because it is held in memory. */
const resultBytesMax = 64 * 1024 * 1024;
/** How much of the result is stored with the outcome, where later steps can use it. */
const dataBytesMax = 16 * 1024;
/** Stored JSON has a depth limit. This leaves a few levels for the order result that contains the data. */
const dataDepthMax = 60;

const errorName = Buffer.from('"_error"');

/** `data` has the result's members that fit into the store. If that is not the exact result, the node keeps the whole one. */
export interface TaskEnding extends Pick<
  OrderResult,
  'data' | 'isDataPartial' | 'isResultOnNode' | 'hasSensitive'
> {
  /** The whole result, for the node to keep. Absent if `data` is exact, or if stdout was too large to become a result. */
  readonly json?: string;
  /** The value of `_sensitive`. */
  readonly sensitiveJson?: string;
  /** What the task reports about its failure. */
  readonly error?: string;
  /** The task reports that it has changed nothing. */
  readonly isUnchanged?: true;
}

export class TaskOutput {
  readonly #emit: (bytes: Uint8Array) => void;
  readonly #bytesMax: number;
  /** Stdout is buffered while it could be a JSON object within `#bytesMax`. Once it cannot, it is streamed as text. */
  #mode: 'buffering' | 'streaming' = 'buffering';
  #bufferedChunks: Uint8Array[] = [];
  /** A copy of the streamed text, which becomes `_output`. Discarded if stdout is too large. */
  #streamedChunks: Uint8Array[] = [];
  readonly #textFilter = new SensitiveTextFilter((bytes) => this.#emitText(bytes));
  #sensitiveJson: string | undefined;

  // The remaining fields describe all of stdout so far, in either mode. `#inspect` updates them.
  #byteCount = 0;
  readonly #decoder = new TextDecoder('utf-8', { fatal: true });
  #isUtf8 = true;
  #firstNonSpace: string | undefined;
  #mentionsError = false;
  /** The last bytes seen, to find `errorName` across two chunks. */
  #tail: Uint8Array = new Uint8Array();

  /** `emit` receives the output that may be shown to users. */
  constructor(emit: (bytes: Uint8Array) => void, bytesMax = resultBytesMax) {
    this.#emit = emit;
    this.#bytesMax = bytesMax;
  }

  write(bytes: Uint8Array): void {
    this.#inspect(bytes);
    if (this.#isTooLarge) this.#streamedChunks = [];
    if (this.#mode === 'streaming') {
      this.#textFilter.write(bytes);
      return;
    }
    this.#bufferedChunks.push(bytes);
    const canBeObject = this.#firstNonSpace === undefined || this.#firstNonSpace === '{';
    if (!canBeObject || this.#isTooLarge) this.#switchToStreaming();
  }

  /** Emits the remaining output, and builds the task's result. */
  end({ exitCode, stderr }: Omit<TaskExit, 'hasStdout'>): TaskEnding {
    // Flush the decoder, in case stdout ends in the middle of a character.
    this.#checkUtf8(new Uint8Array(), { stream: false });
    const object = this.#parseBufferedObject();
    const stdoutResult = object === undefined ? this.#finishAsText() : this.#finishAsObject(object);
    if (stdoutResult === 'too_large') return { isDataPartial: true, isResultOnNode: true };

    const { result, error } = resultWithError(stdoutResult, {
      exitCode,
      stderr,
      hasStdout: this.#byteCount > 0,
    });
    const json = jsonText(result);
    const data = storableMembers(result);
    const isDataPartial = Object.keys(data).length < Object.keys(result).length;
    const isDataExact = jsonText(data) === json;
    return {
      data,
      ...(isDataPartial && { isDataPartial: true }),
      ...(!isDataExact && { isResultOnNode: true, json }),
      ...(this.#sensitiveJson !== undefined && { hasSensitive: true, sensitiveJson: this.#sensitiveJson }),
      ...(error !== undefined && { error }),
      ...(result['_changed'] === false && { isUnchanged: true }),
    };
  }

  get #isTooLarge(): boolean {
    return this.#byteCount > this.#bytesMax;
  }

  #inspect(bytes: Uint8Array): void {
    this.#byteCount += bytes.length;
    this.#checkUtf8(bytes, { stream: true });
    const recent = Buffer.concat([this.#tail, bytes]);
    this.#firstNonSpace ??= /\S/.exec(recent.toString('latin1'))?.[0];
    this.#mentionsError ||= recent.includes(errorName);
    this.#tail = recent.subarray(-errorName.length);
  }

  #checkUtf8(bytes: Uint8Array, options: { readonly stream: boolean }): void {
    try {
      if (this.#isUtf8) this.#decoder.decode(bytes, options);
    } catch {
      this.#isUtf8 = false;
    }
  }

  #switchToStreaming(): void {
    for (const bytes of this.#bufferedChunks) this.#textFilter.write(bytes);
    this.#bufferedChunks = [];
    this.#mode = 'streaming';
  }

  #emitText(bytes: Uint8Array): void {
    if (!this.#isTooLarge) this.#streamedChunks.push(bytes);
    this.#emit(bytes);
  }

  #parseBufferedObject(): TaskResult | undefined {
    if (this.#mode === 'streaming' || !this.#isUtf8) return undefined;
    const json = readTaskJson(Buffer.concat(this.#bufferedChunks).toString());
    return isObject(json) ? json : undefined;
  }

  /** Sets `_sensitive` aside, and returns the other members. Emits them as JSON, or only `_output` if there is no `_error`. */
  #finishAsObject({ _sensitive: sensitive, ...nonSensitive }: TaskResult): TaskResult {
    if (sensitive !== undefined) this.#sensitiveJson = jsonText(sensitive);
    const { _output: text, _error: error } = nonSensitive;
    const shown = typeof text === 'string' && error === undefined ? text : jsonText(nonSensitive);
    this.#emit(Buffer.from(shown.endsWith('\n') ? shown : `${shown}\n`));
    return nonSensitive;
  }

  /** Emits the remaining text, and returns the whole text as `_output`. */
  #finishAsText(): TaskResult | 'too_large' {
    this.#switchToStreaming();
    this.#textFilter.end();
    if (!this.#isUtf8) return { _error: taskError('The task result contained invalid UTF-8 on stdout') };
    if (!this.#isTooLarge) return { _output: Buffer.concat(this.#streamedChunks).toString() };
    // Stdout was too large to parse. If it looks like an object with `_error`, the task must still fail.
    if (this.#firstNonSpace === '{' && this.#mentionsError)
      return { _error: taskError(`The task result contains _error, and exceeds ${this.#bytesMax} bytes`) };
    return 'too_large';
  }
}

const depthOf = (value: ParameterValue): number =>
  isObject(value) || isList(value) ? 1 + Math.max(0, ...Object.values(value).map(depthOf)) : 0;

/** As many whole members as fit into the outcome. The smallest are chosen first, and keep their original order. */
const storableMembers = (result: TaskResult): TaskResult => {
  const members = Object.entries(result);
  // The opening brace is counted once. A member's size includes the comma or closing brace after it.
  const openingBraceBytes = 1;
  const sized = members.map(([name, value]) => ({
    name,
    value,
    bytes: Buffer.byteLength(jsonText({ [name]: value })) - openingBraceBytes,
  }));
  const kept = new Set<string>();
  let total = openingBraceBytes;
  for (const { name, value, bytes } of sized.toSorted((a, b) => a.bytes - b.bytes)) {
    total += bytes;
    if (total > dataBytesMax) break;
    if (depthOf(value) < dataDepthMax) kept.add(name);
  }
  return Object.fromEntries(
    members.filter(([name]) => kept.has(name)).map(([name, value]) => [name, withoutLongNumbers(value)]),
  );
};

/** Turns numbers that a double cannot hold into strings, because the stored result cannot have one. */
const withoutLongNumbers = (value: ParameterValue): ParameterValue => {
  if (value instanceof LongNumber) return value.digits;
  if (isList(value)) return value.map(withoutLongNumbers);
  if (!isObject(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, withoutLongNumbers(one)]));
};
