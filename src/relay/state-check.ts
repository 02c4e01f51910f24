/**
 * Verifies all of the relay's records at its start, and decides what else must go if some are damaged, missing or outdated.
 *
 * Leases, turns and orders need no rule here. They cope with a directory that was lost or restored from a copy, and so with a single record.
 */
import { hasTextChecksum, verifyText } from '../lib/checksums/index.ts';
import { batchRecordPrefix, type CheckedLevel } from '../lib/leveldb/index.ts';
import { reportDamage } from './damage-report.ts';
import { countIn, kindOf, type RecordTotals } from './record-totals.ts';

/** These decide whether a cached value may be served. A queued write may have replaced it. */
const cacheKinds = ['cache', 'queue', 'identity', 'refused', 'anchor'];
/** These say which queued writes may have been sent. */
const sendingKinds = ['outcome', 'mark', 'doubtful', 'next'];

/** What to write before any record is used. */
interface Repairs {
  /** Undefined deletes the record. */
  readonly changes: Map<string, string | undefined>;
  /** As bytes, because a damaged name may be no valid text. */
  readonly damagedKeys: Buffer[];
}

interface Scan extends Repairs {
  /** The names of the intact records. */
  readonly names: string[];
  /** The number of the next write, as stored. */
  next: number;
}

const isJson = (text: string): boolean => {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
};

const scanRecords = async (
  { level }: CheckedLevel,
  totals: RecordTotals,
  mayLackChecksums: boolean,
): Promise<Scan> => {
  const scan: Scan = { changes: new Map(), damagedKeys: [], names: [], next: 1 };
  for await (const [key, record] of level.iterator<Buffer, string>({ keyEncoding: 'buffer' })) {
    const name = key.toString();
    if (name.startsWith(batchRecordPrefix)) continue;
    const isUnchecked = !hasTextChecksum(record);
    const text = verifyText(name, record);
    if (text === undefined || (isUnchecked && !(mayLackChecksums && isJson(text)))) {
      scan.damagedKeys.push(key);
      continue;
    }
    // Writing it again adds its checksum.
    if (isUnchecked) scan.changes.set(name, text);
    totals.set(name, text);
    scan.names.push(name);
    if (name === 'next') scan.next = Number(text);
  }
  return scan;
};

/** Adds the changes that make the remaining records safe to use. Returns how many writes stay queued. */
const dropUntrusted = ({ names, changes, next }: Scan, isSuspect: (kind: string) => boolean): number => {
  const namesOf = (kind: string): readonly string[] => names.filter((name) => kindOf(name) === kind);
  /** The names of writes and outcomes end with their numbers, and are sorted by them. */
  const numberOf = (name = ''): number => Number(name.slice(name.indexOf('/') + 1));

  if (cacheKinds.some(isSuspect)) for (const name of namesOf('cache')) changes.set(name, undefined);

  // Writes finish in order. One that has finished is back if the damage has hit its deletion.
  const writes = namesOf('queue');
  const lastFinished = numberOf(namesOf('outcome').at(-1));
  const finished = writes.filter((name) => numberOf(name) <= lastFinished);
  for (const name of finished) changes.set(name, undefined);

  if (sendingKinds.some(isSuspect)) {
    const unused = JSON.stringify(Math.max(next, lastFinished + 1, numberOf(writes.at(-1)) + 1));
    changes.set('next', unused);
    // The sender then checks each queued write against its key, as in a copied directory.
    changes.set('doubtful', unused);
  }
  return writes.length - finished.length;
};

/** Fills `totals` with the intact records, and reports damage. `storedTotals` is undefined if there are none that are valid. */
export const checkRecords = async (
  database: CheckedLevel,
  totals: RecordTotals,
  storedTotals: string | undefined,
): Promise<Repairs> => {
  const { damage } = database;
  const scan = await scanRecords(database, totals, storedTotals === undefined);
  const changedKinds = storedTotals === undefined ? [] : totals.kindsUnlike(storedTotals);
  if (changedKinds.length > 0)
    await damage.addFinding(
      `records of these kinds are not as they were written: ${changedKinds.join(', ')}`,
    );
  else if (scan.damagedKeys.length > 0) await damage.addFinding('records have a wrong checksum');
  if ((await damage.findings()).length === 0) return scan;

  const queued = dropUntrusted(scan, (kind) => storedTotals === undefined || changedKinds.includes(kind));
  // Without the outcomes, a finished write that is back could hide a lost one.
  const isCountUnknown =
    storedTotals === undefined || ['queue', 'outcome'].every((kind) => changedKinds.includes(kind));
  await reportDamage(damage, isCountUnknown ? null : Math.max(0, countIn(storedTotals, 'queue') - queued));
  return scan;
};
