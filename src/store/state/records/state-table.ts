/**
 * What every table of the state offers, so that the state can be written to disk, loaded and compared without knowing
 * its tables. `tables.ts` has the one list of them.
 *
 * To add a kind of record: write a file with its type and codec, as `ticket-keys.ts` does, and add one line to the list.
 */
import { FuturestoreError } from '../../../protocol/index.ts';
import { asBuffer } from '../bytes.ts';

/** Receives a record as bytes. `undefined` means that the record is gone. */
export type WriteRecord = (recordKey: string, value: Uint8Array | undefined) => void;

/** `Others` holds the other tables, which `finishLoad` can check against. */
export interface StateTable<Others = unknown> {
  /** Every record whose key begins with this prefix belongs to this table. */
  readonly prefix: string;

  /** Takes one record from disk or from a snapshot. Throws DATA_DAMAGED if it cannot be part of a state. */
  load(recordKey: string, value: Uint8Array): void;

  /**
   * Called once, when all records of all tables are loaded. Checks what the tables must agree on, and builds what is
   * not in the records. Tables that are earlier in the list have finished. A large table does it in steps of a few
   * milliseconds and yields between them, so that it does not block the event loop.
   */
  finishLoad?(tables: Others): Iterable<void> | void;

  /** Writes each record that has changed since the last call, once, as it is at present. */
  writeChanged(write: WriteRecord): void;

  /** Writes all records, except for the futures that `FutureTable.freezeEncoded` returns. */
  writeAll(write: WriteRecord): void;
}

/** The message has the record's key, and never its content, which may be secret. */
export const damaged = (recordKey: string, problem: string, cause?: unknown): FuturestoreError =>
  new FuturestoreError(
    'DATA_DAMAGED',
    `The state record ${JSON.stringify(recordKey)} ${problem}`,
    cause === undefined ? undefined : { cause },
  );

/** Throws DATA_DAMAGED unless the condition holds. */
export const checkRecord = (recordKey: string, condition: boolean, problem: string): void => {
  if (!condition) throw damaged(recordKey, problem);
};

/** Returns what `decode` returns. Whatever `decode` throws becomes DATA_DAMAGED. */
export const decodeOrThrowDamaged = <T>(
  recordKey: string,
  value: Uint8Array,
  decode: (value: Buffer) => T,
): T => {
  try {
    return decode(asBuffer(value));
  } catch (cause) {
    if (cause instanceof FuturestoreError && cause.code === 'DATA_DAMAGED') throw cause;
    throw damaged(recordKey, 'cannot be decoded', cause);
  }
};
