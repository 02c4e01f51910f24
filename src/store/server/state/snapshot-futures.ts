/** Reads the futures of a snapshot file without building its state, so that a file of any size needs little memory. */
import { PackedCursor, type Future } from '../../../protocol/index.ts';
import { SnapshotFileReader } from '../../disk/index.ts';
import { decodeKeyRecord, keyRecordPrefix, visibleAt } from '../../state/index.ts';

interface SnapshotPage {
  /** In the order of their keys, as a reader saw them when the snapshot was saved. */
  readonly futures: readonly Future[];
  /** The share of the file that has been read, from 0 to 1. */
  readonly shareRead: number;
}

/** Ends normally only if every byte of the file is intact. Throws as `SnapshotFileReader` does. */
export async function* snapshotFutures(
  file: string,
  secretKeys: readonly string[] | undefined,
  isWanted: (key: string) => boolean,
): AsyncGenerator<SnapshotPage, void, undefined> {
  const reader = await SnapshotFileReader.open(file, secretKeys);
  try {
    for (let part = await reader.next(); part !== undefined; part = await reader.next()) {
      const { buffer, byteOffset, byteLength } = part.records;
      const cursor = new PackedCursor({ bytes: Buffer.from(buffer, byteOffset, byteLength) });
      const futures: Future[] = [];
      while (cursor.next()) {
        const recordKey = cursor.key();
        if (!recordKey.startsWith(keyRecordPrefix) || !isWanted(cursor.key(keyRecordPrefix.length))) continue;
        const { future } = decodeKeyRecord(recordKey, cursor.bytes.subarray(cursor.from, cursor.to));
        if (future !== undefined)
          futures.push(visibleAt(future, reader.info.savedAtMs + (reader.info.timeAheadMs ?? 0)));
      }
      yield { futures, shareRead: reader.shareRead };
    }
  } finally {
    await reader.close();
  }
}
