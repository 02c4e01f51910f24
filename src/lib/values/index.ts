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

/** Like `Map.groupBy`, which Node.js 20 lacks. */
export const groupBy = <Item, Key>(items: Iterable<Item>, keyOf: (item: Item) => Key): Map<Key, Item[]> => {
  const groups = new Map<Key, Item[]>();
  for (const item of items) {
    const key = keyOf(item);
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [item]);
    else group.push(item);
  }
  return groups;
};
