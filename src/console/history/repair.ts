/**
 * Verifies all of the history's records after a sign of damage. It deletes the damaged ones, and makes the rest agree again: indexes and
 * sizes are rebuilt, and nothing remains of a lost entry, since retention would never find it. An interrupted repair can be repeated.
 */
import { withoutSnapshot, type CheckedLevel } from '../../lib/leveldb/index.ts';
import { isOutputKey, prefixes, runSizeKey, totalSizeKey, uncompressOutput } from './output/keys.ts';
import type { EntryDetails, EntrySummary } from './records.ts';
import { DamagedRecordError, decodeRecord, encodeRecord, gapKey, indexRowsOf, type Gap } from './rows.ts';

const changesAtOnce = 1000;

/** The entry that a row belongs to. Undefined for other rows, which include those that only a later release knows. */
const entryIdIn = (key: string): string | undefined => {
  const [kind = '', ...parts] = key.split('/');
  if (kind === prefixes.output) return parts[0];
  if (kind === prefixes.fetch) return parts[1];
  return /^[sdnpurbcoqzxy]$/.test(kind) ? parts.at(-1) : undefined;
};

class Repair {
  readonly #database: CheckedLevel;
  readonly #isStopped: () => boolean;
  /** Keys are bytes, because a damaged one may be no valid text. Undefined deletes the row. */
  readonly #changes: (readonly [key: Buffer, value: string | undefined])[] = [];
  readonly #entryIds = new Set<string>();
  #hasFoundDamage = false;

  constructor(database: CheckedLevel, isStopped: () => boolean) {
    this.#database = database;
    this.#isStopped = isStopped;
  }

  async run(): Promise<readonly string[]> {
    for await (const [key, value] of this.#rows({ gt: Buffer.from('s/'), lt: Buffer.from('s0') }))
      await this.#repairEntry(key, value);
    await this.#write();
    await this.#repairOtherRows();
    const findings = await this.#database.damage.findings();
    if (findings.length > 0) {
      // Nobody knows the time of a lost entry. The archiver corrects `untilMs` to cluster time.
      const gap: Gap = { reason: 'damaged', untilMs: Date.now() };
      this.#put(gapKey(gap), gap);
      // The archiver then reads all that the servers still have.
      this.#changes.push([Buffer.from('progress'), undefined]);
    }
    await this.#write();
    return findings;
  }

  async *#rows(range: { readonly gt?: Buffer; readonly lt?: Buffer }): AsyncGenerator<[Buffer, Buffer]> {
    const { level } = this.#database;
    const options = { ...range, keyEncoding: 'buffer', valueEncoding: 'buffer' };
    for await (const row of withoutSnapshot(level, (snapshot) =>
      level.iterator<Buffer, Buffer>({ ...options, snapshot }),
    )) {
      if (this.#isStopped()) throw new Error('the console is stopping');
      yield row;
      if (this.#changes.length >= changesAtOnce) await this.#write();
    }
  }

  #put(key: string, value: unknown): void {
    this.#changes.push([Buffer.from(key), encodeRecord(key, value)]);
  }

  async #write(): Promise<void> {
    const batch = this.#database.level.batch();
    const options = { keyEncoding: 'buffer' };
    for (const [key, value] of this.#changes.splice(0))
      if (value === undefined) batch.del<Buffer>(key, options);
      else batch.put<Buffer, string>(key, value, options);
    await this.#database.write(batch, { sync: true });
  }

  /** Deletes the row, and returns undefined, if `decode` finds it damaged. */
  async #verified<Value>(
    key: Buffer,
    decode: (name: string) => Value | Promise<Value>,
  ): Promise<Value | undefined> {
    try {
      return await decode(key.toString());
    } catch (error) {
      if (!(error instanceof DamagedRecordError)) throw error;
      if (!this.#hasFoundDamage) await this.#database.damage.addFinding(error.message);
      this.#hasFoundDamage = true;
      this.#changes.push([key, undefined]);
      return undefined;
    }
  }

  #record(key: Buffer, value: Buffer | string): Promise<unknown> {
    return this.#verified(key, (name) => decodeRecord(name, value.toString()));
  }

  async #repairEntry(key: Buffer, value: Buffer): Promise<void> {
    const summary = (await this.#record(key, value)) as EntrySummary | undefined;
    if (summary === undefined) return;
    const { level } = this.#database;
    const detailsKey = `d/${summary.id}`;
    const record: string | undefined = await level.get(detailsKey);
    const details = record === undefined ? undefined : await this.#record(Buffer.from(detailsKey), record);
    this.#entryIds.add(summary.id);
    if (details === undefined && summary.generation !== undefined) {
      // The entry is partial again, until the archiver finds its run.
      const { generation: _generation, resultAtMs: _resultAtMs, ...partial } = summary;
      this.#put(key.toString(), partial);
    }
    const rows = indexRowsOf(summary, details as EntryDetails | undefined);
    const stored = await level.getMany(rows.map(([indexKey]) => indexKey));
    for (const [position, [indexKey, indexValue]] of rows.entries())
      if (stored[position] !== indexValue) this.#changes.push([Buffer.from(indexKey), indexValue]);
  }

  async #repairOtherRows(): Promise<void> {
    const outputBytes = new Map<string, number>();
    for await (const [key, value] of this.#rows({})) {
      const name = key.toString();
      const id = entryIdIn(name);
      if (id === undefined) {
        const isRecord = name.startsWith('g/') || name === 'progress' || name === totalSizeKey;
        if (isRecord) await this.#record(key, value);
      } else if (!this.#entryIds.has(id)) this.#changes.push([key, undefined]);
      else if (isOutputKey(name)) {
        const isIntact = (await this.#verified(key, () => uncompressOutput(name, value))) !== undefined;
        if (isIntact) outputBytes.set(id, (outputBytes.get(id) ?? 0) + value.length);
      } else if (name === runSizeKey(id)) {
        await this.#record(key, value);
        this.#changes.push([key, undefined]);
      }
    }
    for (const [id, bytes] of outputBytes) this.#put(runSizeKey(id), bytes);
    this.#put(
      totalSizeKey,
      [...outputBytes.values()].reduce((sum, bytes) => sum + bytes, 0),
    );
  }
}

/** Nothing else may use the database meanwhile. Returns what was damaged, which is then recorded as a gap. */
export const repairRecords = (database: CheckedLevel, isStopped: () => boolean): Promise<readonly string[]> =>
  new Repair(database, isStopped).run();
