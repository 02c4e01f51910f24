/**
 * Reads a disk, and checks everything that can be checked without reading the state.
 *
 * A generation here is the numbered key prefix of one copy of the state. Each received snapshot gets a new one. Lost writes are detected
 * by batch numbers (see batch-chain.ts), and by the synced mark: the last synced number, which is kept outside of LevelDB.
 */
import { asLogIndex, asTerm } from '../raft/index.ts';
import type { Entry, HardState, LogIndex, SnapshotPoint, Term } from '../raft/index.ts';
import { FuturestoreError, allocateLongLived } from '../../protocol/index.ts';
import { BatchChain } from './batch-chain.ts';
import { damaged } from './damage.ts';
import type { Engine, View } from './engine.ts';
import { generationOf, keys, logKey, logPrefix, stateRange, wholeRange } from './keyspaces.ts';
import { checkTotal, type Ledger } from './ledger.ts';
import { MetaRecords } from './meta-records.ts';
import { decodeHardState, decodeSnapshotPoint } from './points.ts';
import {
  decodeEntry,
  decodeIdentity,
  decodeNumbers,
  decodePair,
  decodePosition,
  formatVersion,
} from './records.ts';
import type { DiskIdentity } from './records.ts';
import type { StorageIdentity } from './types.ts';

export interface Position {
  readonly index: LogIndex;
  readonly term: Term;
}

export const emptyLogPosition: Position = { index: asLogIndex(0), term: asTerm(0) };

/** Generations start at 1. */
const noGeneration = 0;

export interface DiskContents {
  readonly identity: DiskIdentity;
  /** How often it was opened before. */
  readonly starts: number;
  /** The incarnations (process lifetimes) of the server that have used this disk. */
  readonly lineage: readonly number[];
  /** What this server remembers about its peers. */
  readonly peerRecords: ReadonlyMap<string, Uint8Array>;
  /** The batch numbers of ordinary writes. */
  readonly writes: BatchChain;
  /** The batch numbers of received snapshots. */
  readonly staging: BatchChain;
  readonly hardState: HardState | undefined;
  /** The point after which the log starts. */
  readonly snapshot: SnapshotPoint | undefined;
  readonly entries: readonly Entry[];
  readonly applied: Position;
  readonly generation: number;
  /** The highest generation that any record belongs to. */
  readonly generationHighest: number;
  /** Its total of the state has not been compared with the records yet. */
  readonly ledger: Ledger;
}

const checkIdentity = (where: string, found: DiskIdentity, expected: StorageIdentity): void => {
  if (found.formatVersion !== formatVersion) {
    throw new FuturestoreError(
      'DATA_FOREIGN',
      `The data in ${where} has format version ${found.formatVersion}; this program reads ${formatVersion}. ` +
        'Use the version of futurestore that wrote it.',
    );
  }
  if (found.clusterId !== expected.clusterId || found.member !== expected.member) {
    throw new FuturestoreError(
      'DATA_FOREIGN',
      `The data in ${where} belongs to member ${found.member} of cluster ${found.clusterId}, but ` +
        `this server is member ${expected.member} of cluster ${expected.clusterId}. ` +
        'Give this server its own data directory, or an empty one.',
    );
  }
};

/** A refused server cannot tell whether it has lost its disk, or was given the files of a member that is running elsewhere. */
export const outdatedDataAdvice = (member: number): string =>
  `Move the data directory aside, and run futurestore member list. If member ${member} is reachable, it runs on another host: ` +
  "keep it, and install this host's own files (futurestore host-files NAME). " +
  'Otherwise replace the member (futurestore member replace NAME), or restore a snapshot if the other servers have no leader.';

const checkNotOutdated = (where: string, { member }: StorageIdentity, why: string | undefined): void => {
  if (why === undefined) return;
  throw new FuturestoreError(
    'DATA_OUTDATED',
    `The data in ${where} must no longer be used: ${why}. ${outdatedDataAdvice(member)}`,
  );
};

/** Throws if LevelDB has silently lost batches of ordinary writes. */
const checkNoWritesLost = ({ where, syncedMark }: Engine, writes: BatchChain): void => {
  if (syncedMark === undefined) {
    // The mark is written right after the first batch. So it can be missing only if there is no other batch.
    if (writes.number > 1) throw damaged(where, 'the file that counts its synced writes is missing');
  } else if (writes.number < syncedMark) {
    throw damaged(
      where,
      `synced writes are missing: the last one found is number ${writes.number} of ${syncedMark}`,
    );
  }
};

/** Throws if LevelDB has silently lost batches of the installed snapshot. `stagedBatches` is the count recorded at its installation. */
export const checkNoSnapshotPartsLost = (where: string, staging: BatchChain, stagedBatches: number): void => {
  if (staging.number < stagedBatches) {
    throw damaged(
      where,
      `parts of an installed snapshot are missing: found ${staging.number} of ${stagedBatches}`,
    );
  }
};

/** Copies a record out of its reusable page, because log entries stay in memory. */
const lastingCopy = (record: Buffer): Buffer => {
  const copy = allocateLongLived(record.length);
  copy.set(record);
  return copy;
};

/** `base` is the position just before the log's first entry. */
const readLog = async (where: string, view: View, base: Position, ledger: Ledger): Promise<Entry[]> => {
  const entries: Entry[] = [];
  for await (const page of view.rows(logPrefix)) {
    for (const { key, record } of page) {
      const index = asLogIndex(base.index + entries.length + 1);
      if (logPrefix + key !== logKey(index)) {
        throw damaged(where, `log entry ${index} is missing: found the record "${logPrefix}${key}" instead`);
      }
      const entry = decodeEntry(where, index, lastingCopy(record));
      const previousTerm = entries.at(-1)?.term ?? base.term;
      if (entry.term < previousTerm) {
        throw damaged(
          where,
          `log entry ${index} has term ${entry.term}, but the previous entry has the later term ${previousTerm}`,
        );
      }
      entries.push(entry);
      ledger.appendEntry(record);
    }
  }
  return entries;
};

/** The log must end at the index that the last synced batch has stored as its `note`. */
const checkLogEnd = (where: string, last: number, writes: BatchChain): void => {
  if (last !== writes.note) {
    throw damaged(where, `the log ends at entry ${last}, but the last batch recorded ${writes.note}`);
  }
};

const checkAppliedIsInLog = (
  where: string,
  base: Position,
  entries: readonly Entry[],
  applied: Position,
): void => {
  const last = base.index + entries.length;
  if (applied.index < base.index || applied.index > last) {
    throw damaged(
      where,
      `the state is at entry ${applied.index}, but the log covers ${base.index} to ${last}`,
    );
  }
  const expected = applied.index === base.index ? base.term : entries[applied.index - base.index - 1]?.term;
  if (applied.term !== expected) {
    throw damaged(
      where,
      `the state is at entry ${applied.index} of term ${applied.term}, but that entry has term ${expected} in the log`,
    );
  }
};

const checkHardStateMatchesLog = (
  where: string,
  base: Position,
  entries: readonly Entry[],
  hardState: HardState | undefined,
): void => {
  const last = base.index + entries.length;
  if (hardState === undefined) {
    if (last > 0)
      throw damaged(
        where,
        `the record "${keys.hardState}" is missing, but the log has entries up to ${last}`,
      );
    return;
  }
  if (hardState.commit > last) {
    throw damaged(where, `entry ${hardState.commit} was committed, but the log ends at ${last}`);
  }
  const lastTerm = entries.at(-1)?.term ?? base.term;
  if (hardState.term < lastTerm) {
    throw damaged(
      where,
      `the term is ${hardState.term}, but the last log entry has the later term ${lastTerm}`,
    );
  }
};

/** `view` has everything that is on the disk. Returns `undefined` for a new disk. Throws DATA_DAMAGED, DATA_FOREIGN or DATA_OUTDATED. */
export const readDisk = async (
  engine: Engine,
  view: View,
  expected: StorageIdentity,
): Promise<DiskContents | undefined> => {
  const { where } = engine;
  const meta = await MetaRecords.read(where, view);
  const identity = meta.get(keys.identity, decodeIdentity);
  if (identity === undefined) {
    if (engine.syncedMark !== undefined || (await engine.lastKey(wholeRange)) !== undefined) {
      throw damaged(where, `the record "${keys.identity}" is missing, but other records exist`);
    }
    return undefined;
  }
  checkIdentity(where, identity, expected);
  // This record exists if the disk was found to be an old copy.
  const outdatedReason = meta.get(keys.outdated, (content) => content.toString());
  checkNotOutdated(where, identity, outdatedReason);

  const writes = await BatchChain.recover(where, view, 'writes');
  const staging = await BatchChain.recover(where, view, 'staging');
  const [generation, stagedBatches] = meta.get(keys.generation, decodePair) ?? [noGeneration, 0];
  const { starts, peerRecords } = meta;
  const lineage = meta.get(keys.lineage, decodeNumbers) ?? [];
  checkNoWritesLost(engine, writes);
  checkNoSnapshotPartsLost(where, staging, stagedBatches);
  if (starts === undefined || generation === noGeneration)
    throw damaged(where, 'its start count or generation number is missing');

  const snapshot = meta.get(keys.logBase, decodeSnapshotPoint);
  const applied = meta.get(keys.applied, decodePosition) ?? emptyLogPosition;
  const base = snapshot ?? emptyLogPosition;
  const ledger = meta.toLedger();
  const entries = await readLog(where, view, base, ledger);
  checkLogEnd(where, base.index + entries.length, writes);
  const hardState = meta.get(keys.hardState, decodeHardState);
  checkAppliedIsInLog(where, base, entries, applied);
  checkHardStateMatchesLog(where, base, entries, hardState);
  const totals = meta.checkedTotals(writes);
  checkTotal(where, 'log entries', ledger.log, totals?.log);
  ledger.state = totals?.state;

  // A snapshot that was received but not installed leaves keys of a later generation, which sort last.
  const lastStateKey = await engine.lastKey(stateRange);
  const lastGeneration = lastStateKey === undefined ? undefined : generationOf(lastStateKey);
  const generationHighest = Math.max(generation, lastGeneration ?? noGeneration);
  return {
    identity,
    starts,
    lineage,
    peerRecords,
    writes,
    staging,
    hardState,
    snapshot,
    entries,
    applied,
    generation,
    generationHighest,
    ledger,
  };
};
