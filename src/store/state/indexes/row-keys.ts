/**
 * How indexes access the keys of rows, which are stored either as strings or as bytes in slabs.
 *
 * A row is the number that stands for a key. Indexes store only rows.
 */
export interface RowKeys {
  keyOf(row: number): string;
  hasKey(row: number, key: string): boolean;
}

/** For keys in ASCII. */
export interface SortableKeys extends RowKeys {
  /**
   * Below 0 if the row's key comes before `key`, above 0 if it comes after it. The characters before the index `from` are known to be
   * equal, so an implementation may skip them.
   */
  compare(row: number, key: string, from: number): number;
  /** Four characters of the row's key, starting at `from`, packed into a number as by the function below. */
  charactersAt(row: number, from: number): number;
}

/** Packs four characters into an unsigned number that sorts like the text. A short text is padded with zeros: 'ab' becomes 0x61620000. */
export const charactersAt = (text: string, from: number): number => {
  if (from + 4 > text.length) return charactersAt(`${text.slice(from)}\0\0\0\0`, 0);
  const packed =
    (text.charCodeAt(from) << 24) |
    (text.charCodeAt(from + 1) << 16) |
    (text.charCodeAt(from + 2) << 8) |
    text.charCodeAt(from + 3);
  return packed >>> 0;
};

export const compareTexts = (one: string, other: string): number => {
  if (one === other) return 0;
  return one < other ? -1 : 1;
};

/** For rows whose keys are strings. */
export const textKeys = (keyOf: (row: number) => string): SortableKeys => ({
  keyOf,
  hasKey: (row, key) => keyOf(row) === key,
  compare: (row, key) => compareTexts(keyOf(row), key),
  charactersAt: (row, from) => charactersAt(keyOf(row), from),
});
