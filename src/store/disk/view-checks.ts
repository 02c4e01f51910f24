/**
 * Reads the directory of a running server, and trusts nothing that does not match the stored totals.
 *
 * `where` names the directory in errors. `batchNumber` is that of a synced write that had completed before the view was made.
 */
import { absent, RunningTotal, summandOf, verifyChecksum } from '../../lib/checksums/index.ts';
import type { PackedRecords } from '../../protocol/index.ts';
import type { Configuration, LogIndex } from '../raft/index.ts';
import { BatchChain } from './batch-chain.ts';
import { checkedState } from './checked-state.ts';
import { damaged } from './damage.ts';
import type { View } from './engine.ts';
import { keys, logPrefix } from './keyspaces.ts';
import { checkTotal, type StoredTotals } from './ledger.ts';
import { MetaRecords } from './meta-records.ts';
import { decodePair, decodePosition } from './records.ts';
import { checkNoSnapshotPartsLost, emptyLogPosition, type Position } from './recovery.ts';
import { PageSnapshotReader } from './snapshot-parts.ts';
import type { SnapshotReader } from './types.ts';

interface CheckedView {
  readonly totals: StoredTotals;
  readonly applied: Position;
  /** The number of batches that received snapshots had when the state was installed. */
  readonly stagedBatches: number;
  readonly state: AsyncGenerator<PackedRecords, void, undefined>;
}

const checkMetaRecords = async (where: string, view: View, batchNumber: number): Promise<CheckedView> => {
  const writes = await BatchChain.recover(where, view, 'writes');
  if (writes.number < batchNumber)
    throw damaged(where, `the last synced write found is number ${writes.number} of ${batchNumber}`);
  const meta = await MetaRecords.read(where, view);
  const totals = meta.checkedTotals(writes);
  const [generation, stagedBatches = 0] = meta.get(keys.generation, decodePair) ?? [];
  // This process has written both.
  if (totals === undefined || generation === undefined)
    throw damaged(where, 'its totals or its generation number are missing or outdated');
  return {
    totals,
    applied: meta.get(keys.applied, decodePosition) ?? emptyLogPosition,
    stagedBatches,
    state: checkedState(where, view, generation, totals.state),
  };
};

/** Closing the snapshot closes the view. */
export const snapshotOfView = async (
  where: string,
  view: View,
  batchNumber: number,
  configuration: Configuration | ((applied: LogIndex) => Configuration),
): Promise<SnapshotReader> => {
  const { applied, state } = await checkMetaRecords(where, view, batchNumber);
  const point = {
    ...applied,
    configuration: typeof configuration === 'function' ? configuration(applied.index) : configuration,
  };
  return new PageSnapshotReader(point, state, () => view.close());
};

/** Checks all records, and yields the size of each page. */
export async function* checkView(
  where: string,
  view: View,
  batchNumber: number,
): AsyncGenerator<number, void, undefined> {
  const { totals, stagedBatches, state } = await checkMetaRecords(where, view, batchNumber);
  checkNoSnapshotPartsLost(where, await BatchChain.recover(where, view, 'staging'), stagedBatches);
  const log = new RunningTotal();
  for await (const page of view.rows(logPrefix)) {
    for (const { key, record } of page) {
      if (verifyChecksum(logPrefix + key, record) === undefined)
        throw damaged(where, `the record "${logPrefix}${key}" has a wrong checksum`);
      log.replace(absent, summandOf(record.readUInt32BE(0)));
    }
    yield page.bytes.length;
  }
  checkTotal(where, 'log entries', log.total, totals.log);
  for await (const page of state) yield page.bytes.length;
}
