/** Keeps secrets out of a task's output when that output is not parsed as a JSON object, for example because the JSON is malformed. */

const sensitiveName = Buffer.from('"_sensitive"');
const withheldNotice = Buffer.from(
  '\n(the remaining output is withheld, because it contains "_sensitive" and is not a JSON object)\n',
);

/** Emits text up to the first `"_sensitive"`, even if that name spans two chunks. A notice replaces the name and all that follows. */
export class SensitiveTextFilter {
  readonly #emit: (bytes: Uint8Array) => void;
  #hasSeenName = false;
  /** The end of the previous chunk, which is held back if it could be the start of the name, such as `"_sens`. */
  #partialMatch: Uint8Array = new Uint8Array();

  constructor(emit: (bytes: Uint8Array) => void) {
    this.#emit = emit;
  }

  write(bytes: Uint8Array): void {
    if (this.#hasSeenName) return;
    const text = Buffer.concat([this.#partialMatch, bytes]);
    const nameAt = text.indexOf(sensitiveName);
    if (nameAt >= 0) {
      this.#emit(Buffer.concat([text.subarray(0, nameAt), withheldNotice]));
      this.#hasSeenName = true;
      return;
    }
    const safeLength = text.length - partialMatchLength(text);
    this.#emit(text.subarray(0, safeLength));
    this.#partialMatch = text.subarray(safeLength);
  }

  /** Emits what was held back, which can no longer become the name. */
  end(): void {
    if (!this.#hasSeenName) this.#emit(this.#partialMatch);
  }
}

/** How many bytes at the end of the text are a prefix of `sensitiveName`. */
const partialMatchLength = (text: Buffer): number => {
  const quoteAt = text.lastIndexOf('"');
  if (quoteAt < 0) return 0;
  const tail = text.subarray(quoteAt);
  return tail.equals(sensitiveName.subarray(0, tail.length)) ? tail.length : 0;
};
