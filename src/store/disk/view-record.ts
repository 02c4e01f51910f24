/** Reads a single record from a frozen view of the engine. */
import type { View } from './engine.ts';
import { decodeRecord } from './records.ts';

/** Undefined if there is no such record. `where` names the data directory in errors. */
export const readRecord = async <Value>(
  view: View,
  where: string,
  key: string,
  decode: (content: Buffer) => Value,
): Promise<Value | undefined> => {
  // A view can only list the rows under a prefix, which it removes from their keys. The exact match therefore has an empty suffix.
  for await (const page of view.rows(key)) {
    for (const { key: suffix, record } of page)
      if (suffix === '') return decodeRecord(where, key, record, decode);
  }
  return undefined;
};
