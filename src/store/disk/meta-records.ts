/** The single records of a view: the hard state, and those under meta/. */
import type { BatchChain } from './batch-chain.ts';
import { damaged } from './damage.ts';
import { allRows, type View } from './engine.ts';
import { keys, metaPrefix, peerPrefix } from './keyspaces.ts';
import { checkTotal, decodeTotals, Ledger, type StoredTotals } from './ledger.ts';
import { decodeNumbers, decodePair, decodeRecord } from './records.ts';

export class MetaRecords {
  readonly #where: string;
  readonly #records: ReadonlyMap<string, Buffer>;

  private constructor(where: string, records: ReadonlyMap<string, Buffer>) {
    this.#where = where;
    this.#records = records;
  }

  /** `where` names the data directory in errors. */
  static async read(where: string, view: View): Promise<MetaRecords> {
    const rows = [...(await allRows(view, keys.hardState)), ...(await allRows(view, metaPrefix))];
    return new MetaRecords(where, new Map(rows));
  }

  /** Undefined if there is no such record. */
  get<Value>(key: string, decode: (content: Buffer) => Value): Value | undefined {
    const record = this.#records.get(key);
    return record === undefined ? undefined : decodeRecord(this.#where, key, record, decode);
  }

  /** How often the directory was opened. Only the first number of the pair is used. */
  get starts(): number | undefined {
    return this.get(keys.starts, decodePair)?.[0];
  }

  get peerRecords(): ReadonlyMap<string, Uint8Array> {
    const records = new Map<string, Uint8Array>();
    for (const [key, record] of this.#records) {
      if (!key.startsWith(peerPrefix)) continue;
      const content = decodeRecord(this.#where, key, record, (bytes) => bytes);
      records.set(key.slice(peerPrefix.length), content);
    }
    return records;
  }

  /** A ledger with these records, and without the log and the state. */
  toLedger(): Ledger {
    const ledger = new Ledger();
    for (const [key, record] of this.#records) if (key !== keys.totals) ledger.setMeta(key, record);
    return ledger;
  }

  /**
   * The stored totals, after comparing these records with them. Undefined if a release without totals has used the directory last.
   * `writes` is the chain of the same view.
   */
  checkedTotals(writes: BatchChain): StoredTotals | undefined {
    const where = this.#where;
    const totals = this.get(keys.totals, decodeTotals);
    const [lastStartWithTotals = 0] = this.get(keys.lastStartWithTotals, decodeNumbers) ?? [];
    if (Math.max(lastStartWithTotals, totals?.starts ?? 0) < (this.starts ?? 0)) return undefined;
    if (totals === undefined) throw damaged(where, `the record "${keys.totals}" is missing`);
    if (totals.batchNumber !== writes.number)
      throw damaged(where, `its totals are those of write ${totals.batchNumber}, not of ${writes.number}`);
    for (const key of this.#records.keys()) this.get(key, () => undefined);
    checkTotal(where, 'records of its term, vote and other metadata', this.toLedger().meta, totals.meta);
    return totals;
  }
}
