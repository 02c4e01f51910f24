/** Small helpers for plain JavaScript values. They use nothing from Node, so pure modules and the web page can import them. */

/** The message of anything that was thrown. */
export const errorMessage = (error: unknown): string => {
  // If all addresses of a name fail, Node.js gives only the inner errors a message.
  if (error instanceof AggregateError && error.message === '')
    return error.errors.map(errorMessage).join(', ');
  return error instanceof Error ? error.message : String(error);
};

/** The `code` of anything that was thrown, if it has one. */
export const codeOf = (error: unknown): unknown =>
  error instanceof Error && 'code' in error ? error.code : undefined;

/** `ms`: milliseconds since 1970. */
export const isoTime = (ms: number): string => new Date(ms).toISOString();

/** Whether a value parsed from JSON or YAML is an object, and not an array or null. */
export const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** A shared empty byte array. */
export const noBytes = new Uint8Array(0);

/** For a command that people copy: quoted if anything in the text could mean something else to a shell. */
export const shellWord = (text: string): string =>
  /^[A-Za-z0-9_./:@=+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;

/** Unlike `Array.isArray`, it narrows to a read-only array, and keeps the type of the elements. */
export const isList = (value: unknown): value is readonly unknown[] => Array.isArray(value);

export const dayMs = 24 * 3600 * 1000;

/** Whether the work ends without an error. */
export const succeeds = (work: Promise<unknown>): Promise<boolean> =>
  work.then(
    () => true,
    () => false,
  );

/** Cuts the text to `length`. If the cut splits a surrogate pair, the remaining half is removed. */
export const shortened = (text: string, length: number): string =>
  text.length <= length ? text : `${text.slice(0, length - 1)}…`.replaceAll(/\p{Surrogate}/gu, '');

/** The first of `total` names: 'a, b, c', or 'a, b and 3 more'. */
export const namesText = (first: readonly string[], total: number): string =>
  first.join(', ') + (total > first.length ? ` and ${total - first.length} more` : '');

/** Like `namesText`, but a complete list reads 'a, b and c'. */
export const namesInSentence = (first: readonly string[], total: number): string =>
  total > first.length || total < 2
    ? namesText(first, total)
    : `${first.slice(0, -1).join(', ')} and ${first.at(-1) ?? ''}`;
