/** Reads the state's records from a view, and checks that they are those that were written. */
import { absent, RunningTotal, summandOf, type Total } from '../../lib/checksums/index.ts';
import { PackedCursor, type PackedRecords } from '../../protocol/index.ts';
import { checkedRecords } from './checked-records.ts';
import { damaged } from './damage.ts';
import type { View } from './engine.ts';
import { KeyOrderChecker } from './key-order.ts';
import { statePrefix } from './keyspaces.ts';
import { checkTotal } from './ledger.ts';

/** The records' checksums must have been verified. */
export const addPage = (total: RunningTotal, page: PackedRecords): void => {
  for (const cursor = new PackedCursor(page); cursor.next();)
    total.replace(absent, summandOf(cursor.bytes.readUInt32BE(cursor.recordFrom)));
};

/** Throws DATA_DAMAGED instead of ending if the pages do not add up to `expected`. */
export async function* checkedState(
  where: string,
  view: View,
  generation: number,
  expected: Total | undefined,
): AsyncGenerator<PackedRecords, void, undefined> {
  const refuse = (what: string): never => {
    throw damaged(where, `it ${what}`);
  };
  const found = new RunningTotal();
  // Receivers check the order too. But if one ended the transfer first, this server would never notice its damage.
  const order = new KeyOrderChecker();
  for await (const { bytes } of view.rows(statePrefix(generation))) {
    const page = checkedRecords(bytes, refuse);
    order.check(page, refuse);
    addPage(found, page);
    yield page;
  }
  checkTotal(where, 'state records', found.total, expected);
}
