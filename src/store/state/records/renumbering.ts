/**
 * The records by which a restored cluster avoids the revisions and generations of the cluster that it replaces. A cluster that was never
 * restored has none of them. `commands/renumber.ts` uses them.
 */
import {
  encodeMessage,
  messages,
  numberToSend,
  operationFromMessage,
  operationToMessage,
  receivedNumber,
  type Operation,
} from '../../../protocol/index.ts';
import type { StateWrite } from '../types.ts';
import { KeyedRecords } from './keyed-records.ts';
import { SingleRecord } from './single-record.ts';
import { checkRecord } from './state-table.ts';

type Renumbering =
  /** The state is restored, and waits for its first log entry. */
  | { readonly kind: 'due'; readonly hasNewPolicies: boolean }
  /** Every revision and generation since the restore is above `floor`. */
  | { readonly kind: 'done'; readonly floor: number };

export class RenumberingTable extends SingleRecord<Renumbering> {
  constructor() {
    super({
      recordKey: 'restored-by-a-newer-release',
      encode: (row) =>
        encodeMessage(
          messages.log.RenumberingRecord,
          row.kind === 'due'
            ? { due: true, hasNewPolicies: row.hasNewPolicies }
            : { floor: numberToSend(row.floor) },
        ),
      decode: (value, recordKey) => {
        const message = messages.log.RenumberingRecord.decode(value);
        const floor = receivedNumber(message.floor, 'floor');
        checkRecord(recordKey, !message.due || floor === 0, 'has a floor before the first log entry');
        return message.due
          ? { kind: 'due', hasNewPolicies: message.hasNewPolicies }
          : { kind: 'done', floor };
      },
    });
  }

  /** A future whose generation is at most this dates from before the restore. 0 if there was none. */
  get floor(): number {
    const { current } = this;
    return current?.kind === 'done' ? current.floor : 0;
  }
}

/** The snapshot's cluster time and its servers' clocks disagreed. The state has the earlier time, and the first log entry may choose the other. */
export class TimeDoubtTable extends SingleRecord<{ readonly laterByMs: number }> {
  constructor() {
    super({
      recordKey: 'time-corrected-by-a-newer-release',
      encode: ({ laterByMs }) =>
        encodeMessage(messages.log.TimeDoubtRecord, { laterByMs: numberToSend(laterByMs) }),
      decode: (value) => ({
        laterByMs: receivedNumber(messages.log.TimeDoubtRecord.decode(value).laterByMs, 'later_by_ms'),
      }),
    });
  }
}

/** A change that a restore makes, such as cancelling a run. It waits for the first log entry, which gives it a revision. */
interface RestoreWrite {
  /** The writes are applied in this order. */
  readonly number: number;
  readonly operation: Operation;
}

export class RestoreWriteTable extends KeyedRecords<number, RestoreWrite> {
  constructor() {
    super({
      prefix: 'restored-write/',
      idOf: ({ number }) => number,
      encode: ({ number, operation }) =>
        encodeMessage(messages.log.RestoreWriteRecord, {
          number: numberToSend(number),
          operation: operationToMessage(operation),
        }),
      decode: (value) => {
        const { number, operation } = messages.log.RestoreWriteRecord.decode(value);
        return { number: receivedNumber(number, 'number'), operation: operationFromMessage(operation ?? {}) };
      },
    });
  }
}

/** The records that make the first log entry apply these operations, in this order. */
export const restoreWriteRecords = (operations: readonly Operation[]): readonly StateWrite[] => {
  const table = new RestoreWriteTable();
  for (const [number, operation] of operations.entries()) table.put({ number, operation });
  const records: StateWrite[] = [];
  table.writeAll((key, value) => records.push({ key, value }));
  return records;
};
