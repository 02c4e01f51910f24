/** The totals of the relay's records, by kind. They show which kinds lack a record, or have one that was deleted or replaced. */
import { NamedRecords, RunningTotal } from '../lib/checksums/index.ts';

/** The part of a name before the first slash, or all of it. */
export const kindOf = (name: string): string => name.split('/', 1)[0] ?? '';

type StoredTotals = Readonly<Record<string, readonly [count: number, sum: number] | undefined>>;

export class RecordTotals {
  readonly #kinds = new Map<string, { readonly total: RunningTotal; readonly records: NamedRecords }>();

  /** Undefined removes the record. */
  set(name: string, text: string | undefined): void {
    const kind = kindOf(name);
    let tracked = this.#kinds.get(kind);
    if (tracked === undefined) {
      const total = new RunningTotal();
      tracked = { total, records: new NamedRecords(total) };
      this.#kinds.set(kind, tracked);
    }
    tracked.records.set(name, text);
  }

  toText(): string {
    const stored: Record<string, readonly [number, number]> = {};
    for (const [kind, { total }] of this.#kinds) {
      const { count, sum } = total.total;
      if (count > 0) stored[kind] = [count, sum];
    }
    return JSON.stringify(stored);
  }

  /** The kinds whose records are not those from which `toText` made this text. */
  kindsUnlike(text: string): readonly string[] {
    const [found = {}, expected = {}] = [this.toText(), text].map((json) => JSON.parse(json) as StoredTotals);
    return Object.keys({ ...found, ...expected }).filter(
      (kind) => found[kind]?.join() !== expected[kind]?.join(),
    );
  }
}

/** How many records of the kind there were when `toText` made this text. */
export const countIn = (text: string, kind: string): number =>
  (JSON.parse(text) as StoredTotals)[kind]?.[0] ?? 0;
