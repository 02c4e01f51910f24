/** All tables of the replicated state, and how they are loaded and written. */
import { NamedRecords, RunningTotal } from '../../../lib/checksums/index.ts';
import { PackedCursor, PackedRecords } from '../../../protocol/index.ts';
import { assert } from '../assert.ts';
import { Digest } from '../digest.ts';
import type { StateRecord, StateRecords, StateWrite, StoreOptions } from '../types.ts';
import { AccessControl } from './access.ts';
import { CounterTable } from './counters.ts';
import { ExpiryGroups } from './expiry-groups.ts';
import { inKeyOrder } from './frozen-records.ts';
import { FutureTable } from './futures.ts';
import { keyRecordPrefix } from './key-record-codec.ts';
import { MemberTable } from './members.ts';
import { PolicyTable } from './policies.ts';
import { RenumberingTable, RestoreWriteTable, TimeDoubtTable } from './renumbering.ts';
import { RevocationTable } from './revocations.ts';
import { ServerTable } from './servers.ts';
import { SessionTable } from './sessions.ts';
import { damaged, type StateTable, type WriteRecord } from './state-table.ts';
import { TicketKeyTable } from './ticket-keys.ts';

const futurePrefix = Buffer.from(keyRecordPrefix);

export type StoreLimits = Required<Omit<StoreOptions, 'clusterId'>>;

export class Tables {
  readonly limits: StoreLimits;
  readonly #all: StateTable<Tables>[] = [];
  /** The table of the record that was loaded last. */
  #lastLoadedTable: StateTable | undefined;
  /** The total of the records that were loaded or written. It is not replicated, because the servers' bytes differ. */
  readonly written = new RunningTotal();
  /** The part of all tables in that total, except for the futures, which keep theirs by row. */
  readonly #otherWritten = new NamedRecords(this.written);

  // The list of all kinds of records. Loading finishes in this order, so a table may use those above it.
  readonly counterTable = this.#add(new CounterTable());
  readonly counters = this.counterTable.values;
  readonly sessions = this.#add(new SessionTable());
  readonly expiries = this.#add(new ExpiryGroups());
  readonly futures = this.#add(new FutureTable(this.expiries, this.written));
  readonly servers = this.#add(new ServerTable());
  readonly members = this.#add(new MemberTable(this.counters));
  readonly policies = this.#add(new PolicyTable());
  readonly revocations = this.#add(new RevocationTable());
  readonly ticketKeys = this.#add(new TicketKeyTable());
  readonly renumbering = this.#add(new RenumberingTable());
  readonly restoreWrites = this.#add(new RestoreWriteTable());
  readonly timeDoubt = this.#add(new TimeDoubtTable());

  readonly access = new AccessControl(this.counters, this.policies, this.revocations);

  // These three fields are not stored. They describe the log entry that is being applied, for the commands that open sessions.
  entryIndex = 0;
  /** The position of the current command in the entry. */
  commandPosition = 0;
  /** The positions of the entry's commands that gave a session a new connection. */
  newConnectionPositions: number[] = [];

  constructor(limits: StoreLimits) {
    this.limits = limits;
  }

  #add<Table extends StateTable<Tables>>(table: Table): Table {
    this.#all.push(table);
    return table;
  }

  /** `finishLoad` must follow when all records are loaded. */
  load(records: StateRecords): void {
    if (records instanceof PackedRecords) this.#loadPacked(new PackedCursor(records));
    else for (const { key, value } of records) this.#load(key, value);
  }

  /** Loads records that share one buffer. The cursor holds the offsets of the current key and value. */
  #loadPacked(cursor: PackedCursor): void {
    const { bytes } = cursor;
    while (cursor.next()) {
      // Nearly all records are futures. Recognise them by their two-byte prefix, and try the fast path, which creates no objects.
      const isFuture =
        bytes[cursor.keyFrom] === futurePrefix[0] && bytes[cursor.keyFrom + 1] === futurePrefix[1];
      if (isFuture) {
        const keyWithoutPrefix = cursor.key(futurePrefix.length);
        const checksum = bytes.readUInt32BE(cursor.recordFrom);
        const isLoaded = this.futures.loadPlain(keyWithoutPrefix, cursor, checksum);
        if (isLoaded) continue;
      }
      // The value is copied, because a table may keep a part of it.
      this.#load(cursor.key(), Buffer.from(bytes.subarray(cursor.from, cursor.to)));
    }
  }

  #load(key: string, value: Uint8Array): void {
    // Records come in the order of their keys, so the next one is mostly of the same table.
    if (this.#lastLoadedTable === undefined || !key.startsWith(this.#lastLoadedTable.prefix))
      this.#lastLoadedTable = this.#all.find(({ prefix }) => key.startsWith(prefix));
    if (this.#lastLoadedTable === undefined) throw damaged(key, 'is of no kind that this version knows');
    this.#lastLoadedTable.load(key, value);
    if (this.#lastLoadedTable !== this.futures) this.#otherWritten.set(key, value);
  }

  /** Lets each table complete its loading. It yields between slices of work, so that the caller can pause. */
  *finishLoad(): Generator<void, void, undefined> {
    if (!this.counterTable.isLoaded) throw damaged(this.counterTable.prefix, 'is missing');
    for (const table of this.#all) {
      const steps = table.finishLoad?.(this);
      if (steps !== undefined) yield* steps;
    }
  }

  /** Frees the memory of cancelled timers. */
  tidyTimers(): void {
    this.futures.timers.tidy();
    this.sessions.timers.tidy();
  }

  /**
   * All records that have changed since the last call. Futures that expire together are first stored as one group record. Their own records
   * are rewritten later, at most `deferredMax` in each call.
   */
  takeStateWrites(deferredMax: number): readonly StateWrite[] {
    const writes: StateWrite[] = [];
    this.futures.rewriteExpired(deferredMax);
    for (const table of this.#all) {
      table.writeChanged((key, value) => {
        if (table !== this.futures) this.#otherWritten.set(key, value);
        writes.push({ key, value });
      });
    }
    return writes;
  }

  /** All records as they are now, in the order of their keys. They can be iterated once. */
  freeze(): Iterable<StateRecord> {
    const records: StateRecord[] = [];
    const add: WriteRecord = (key, value) => {
      assert(value !== undefined, 'a record that is gone is written');
      records.push({ key, value });
    };
    for (const table of this.#all) table.writeAll(add);
    return inKeyOrder(this.futures.freezeEncoded(), records);
  }

  /** A hash of all records. It is the same on all replicas that have applied the same entries. */
  digest(): string {
    const digest = new Digest();
    for (const { key, value } of this.freeze()) {
      digest.addText(key);
      digest.addBytes(value);
    }
    return digest.hex();
  }
}
