/** Damages files of a stopped server. Only synced data that the server needs is hit, so it must notice the damage. */
import { openSync, closeSync, readdirSync, readFileSync, readSync, truncateSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import {
  footerBytes,
  manifestNamedIn,
  SyncedMark,
  tableName,
  tablesIn,
} from '../../src/lib/leveldb/index.ts';
import type { LiveTable } from '../../src/lib/leveldb/index.ts';
import { batchKey, batchPrefix } from '../../src/store/disk/keyspaces.ts';

export interface Damage {
  readonly file: string;
  readonly what: string;
}

interface Log {
  readonly file: string;
  readonly bytes: number;
  /** Offsets within the batches that the synced mark counts. */
  readonly counted: readonly number[];
}

/** LevelDB writes its log in blocks. It drops a damaged record together with the rest of its block. */
const logBlockBytes = 32 * 1024;
/** In a log of several blocks, a flipped bit leaves a gap between batches. */
const countedBytesMin = 4 * logBlockBytes;

const flip = (path: string, at: number, bit: number): void => {
  const file = openSync(path, 'r+');
  const byte = Buffer.alloc(1);
  readSync(file, byte, 0, 1, at);
  byte[0] = (byte[0] ?? 0) ^ (1 << bit);
  writeSync(file, byte, 0, 1, at);
  closeSync(file);
};

/**
 * The latest log, if the synced mark counts one of its batches. The content of older logs may already be in a table.
 *
 * The size does not tell what is counted: megabytes can be a snapshot that is not synced yet, or the entries with which the server has
 * caught up in its last 0.1 s.
 */
const countedLog = (directory: string): Log | undefined => {
  const mark = new SyncedMark(directory).numberAtStartup;
  const file = readdirSync(directory)
    .filter((name) => /^\d+\.log$/.test(name))
    .sort()
    .at(-1);
  if (mark === undefined || file === undefined) return undefined;
  const content = readFileSync(join(directory, file), 'latin1');
  // A batch has its own key and the previous one, so the marked batch's key is also in a batch that is not counted.
  const markedKey = batchKey('writes', mark);
  const counted = content
    .matchAll(new RegExp(`${batchPrefix('writes')}\\d+`, 'g'))
    // The end of a block can split a key.
    .filter(([key]) => key.length === markedKey.length && key < markedKey)
    .map(({ index }) => index)
    .toArray();
  return counted.length === 0 ? undefined : { file, bytes: content.length, counted };
};

/** The tables in the manifest. A compaction that was interrupted leaves others. */
const liveTables = (directory: string): readonly LiveTable[] => {
  const read = (name: string): Buffer => readFileSync(join(directory, name));
  const refuse = (what: string): Error => new Error(`before any damage, a file in ${directory} ${what}`);
  return tablesIn(read(manifestNamedIn(read('CURRENT'), refuse)), refuse);
};

export const isWorthDamage = (directory: string): boolean =>
  (countedLog(directory)?.counted.at(-1) ?? 0) >= countedBytesMin;

/** Returns undefined if there is not enough data on this disk yet. */
export const damageSomething = (directory: string, random: () => number): Damage | undefined => {
  const below = (count: number): number => Math.floor(random() * count);
  const hit = (file: string, bytes: number, cutAt: number, flipAt: number): Damage => {
    const path = join(directory, file);
    if (random() < 0.5) {
      truncateSync(path, cutAt);
      return { file, what: `cut at byte ${cutAt} of ${bytes}` };
    }
    flip(path, flipAt, below(8));
    return { file, what: `a bit flipped at byte ${flipAt} of ${bytes}` };
  };
  const tables = liveTables(directory);
  const table = tables[below(tables.length)];
  if (table !== undefined && random() < 0.5) {
    const file = tableName(table.number, new Set(readdirSync(directory)));
    // Most of the footer is padding, which nothing reads.
    return hit(file, table.bytes, below(table.bytes), below(table.bytes - footerBytes));
  }
  const log = countedLog(directory);
  const at = log?.counted[below(log.counted.length)];
  if (log === undefined || at === undefined) return undefined;
  return hit(log.file, log.bytes, at, at - below((at % logBlockBytes) + 1));
};
