/**
 * Keeps what the nodes of finished runs have printed, in the history's LevelDB.
 *
 * A finished run is queued until its orders' results have been read from the servers. Further output is then fetched from the nodes.
 */
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import type { Batch } from '../checked-history.ts';
import { putRecord, type HistoryDatabase } from '../database.ts';
import { timePrefix } from '../records.ts';
import {
  fetchKey,
  keptStatus,
  outputKey,
  prefixes,
  queuedKey,
  rerunKey,
  runSizeKey,
  statusKey,
  totalSizeKey,
  uncompressOutput,
} from './keys.ts';
import type { NodeOutput, RunProblem } from './records.ts';

/** A node that is due to be asked for a run's output. `key` is the database key that scheduled the fetch. */
export interface DueFetch {
  readonly key: string;
  readonly id: string;
  readonly node: string;
}

export interface OutputToSave {
  readonly id: string;
  readonly output: NodeOutput;
}

const withoutPrefix = (key: string): string => key.slice(key.indexOf('/') + 1);

const binary = { valueEncoding: 'buffer' } as const;
/** LevelDB frees deleted values only in a compaction, and would seldom start one for its oldest keys. */
const compactEachBytes = 16 * 1024 * 1024;

/** The range of all keys under `prefix/`. `0` is the character after `/`. */
const keysUnder = (prefix: string) => ({ gt: `${prefix}/`, lt: `${prefix}0` });

export class OutputStore {
  readonly #database: HistoryDatabase;
  /** Since the last compaction. It starts at the threshold, so that the first deletion also frees what an earlier process has deleted. */
  #deletedBytes = compactEachBytes;
  /** All deleted output lies before this key. */
  #deletedBefore = '';

  constructor(database: HistoryDatabase) {
    this.#database = database;
  }

  #get(key: string): Promise<string | undefined> {
    return this.#database.files.reading((level) => level.get(key));
  }

  #getBytes(key: string): Promise<Buffer | undefined> {
    return this.#database.files.reading((level) => level.get<string, Buffer>(key, binary));
  }

  #keys(range: { readonly gt: string; readonly lt: string }, limit = Infinity): Promise<string[]> {
    return this.#database.files.reading((level) => level.keys({ ...range, limit }).all());
  }

  async #getNumber(key: string): Promise<number> {
    return (await this.#database.read<number>(key)) ?? 0;
  }

  totalBytes(): Promise<number> {
    return this.#getNumber(totalSizeKey);
  }

  /** Undefined if the run is in progress, or if it was archived without output. */
  async status(id: string): Promise<RunProblem | 'kept' | 'queued' | undefined> {
    // The order of the reads matters: if the run is dequeued between them, at least one of the keys is seen.
    const isQueued = (await this.#get(queuedKey(id))) !== undefined;
    const status = (await this.#get(statusKey(id))) as RunProblem | typeof keptStatus | undefined;
    if (status === undefined) return isQueued ? 'queued' : undefined;
    return status === keptStatus ? 'kept' : status;
  }

  node(id: string, node: string): Promise<NodeOutput | undefined> {
    const key = outputKey(id, node);
    return this.#database.files.reading(async (level) => {
      const bytes: Buffer | undefined = await level.get<string, Buffer>(key, binary);
      return bytes === undefined
        ? undefined
        : (JSON.parse((await uncompressOutput(key, bytes)).toString()) as NodeOutput);
    });
  }

  /** Makes the run's output the first to be deleted when space runs out. */
  markAsRerun(id: string): Promise<void> {
    return this.#database.files.commit({ sync: false }, (batch) => void batch.put(rerunKey(id), ''));
  }

  async queuedRunIds(limit: number): Promise<readonly string[]> {
    return (await this.#keys(keysUnder(prefixes.queued), limit)).map(withoutPrefix);
  }

  /** The oldest run that has output, or the oldest such rerun. */
  async oldest(among: 'runs' | 'reruns'): Promise<string | undefined> {
    const [key] = await this.#keys(keysUnder(among === 'runs' ? prefixes.runSize : prefixes.rerun), 1);
    return key === undefined ? undefined : withoutPrefix(key);
  }

  async dueFetches(nowMs: number, limit: number): Promise<readonly DueFetch[]> {
    const upToNow = { gt: `${prefixes.fetch}/`, lt: `${prefixes.fetch}/${timePrefix(nowMs + 1)}` };
    return (await this.#keys(upToNow, limit)).map((key) => {
      const [, , id = '', node = ''] = key.split('/');
      return { key, id, node };
    });
  }

  /** Removes the run from the queue, and stores its nodes' output or why there is none. Given neither, it leaves the status as it is. */
  dequeue(id: string, outputsOrProblem?: RunProblem | readonly NodeOutput[]): Promise<void> {
    const saveAndDequeue = (outputs: readonly OutputToSave[], status?: string): Promise<void> =>
      this.#save(outputs, (batch) => {
        batch.del(queuedKey(id));
        if (status !== undefined) batch.put(statusKey(id), status);
      });
    if (outputsOrProblem === undefined) return saveAndDequeue([]);
    if (typeof outputsOrProblem === 'string') return saveAndDequeue([], outputsOrProblem);
    const outputsOfRun = outputsOrProblem.map((output) => ({ id, output }));
    return saveAndDequeue(outputsOfRun, keptStatus);
  }

  finishFetches(fetches: readonly DueFetch[], outputs: readonly OutputToSave[]): Promise<void> {
    return this.#save(outputs, (batch) => {
      for (const { key } of fetches) batch.del(key);
    });
  }

  /**
   * Stores the outputs, schedules their next fetches, and updates the sizes. `markDone` removes the finished work from its queue in the
   * same batch. So no sync is needed: if a crash loses the batch, the work is repeated.
   */
  async #save(outputs: readonly OutputToSave[], markDone: (batch: Batch) => void): Promise<void> {
    const values = new Map<string, Buffer>();
    const growthBySizeKey = new Map<string, number>();
    for (const { id, output } of outputs) {
      const key = outputKey(id, output.node);
      const bytes = await promisify(gzip)(JSON.stringify(output));
      const previous = await this.#getBytes(key);
      const added = bytes.length - (previous?.length ?? 0);
      values.set(key, bytes);
      for (const sizeKey of [runSizeKey(id), totalSizeKey])
        growthBySizeKey.set(sizeKey, (growthBySizeKey.get(sizeKey) ?? 0) + added);
    }
    await this.#database.files.commit({ sync: false }, async (batch) => {
      markDone(batch);
      for (const [key, bytes] of values) batch.put(key, bytes, binary);
      for (const { id, output } of outputs)
        if (output.dueAtMs !== undefined) batch.put(fetchKey(output.dueAtMs, id, output.node), '');
      for (const [key, added] of growthBySizeKey) putRecord(batch, key, (await this.#getNumber(key)) + added);
    });
  }

  /** Deletes the run's output, and records why. No fetch may be in progress. */
  async delete(id: string, problem: RunProblem): Promise<void> {
    const range = keysUnder(`${prefixes.output}/${id}`);
    const bytes = await this.#getNumber(runSizeKey(id));
    await this.#database.files.commit({ sync: false }, async (batch) => {
      for (const key of await this.#keys(range)) batch.del(key);
      batch.del(runSizeKey(id));
      batch.del(rerunKey(id));
      putRecord(batch, totalSizeKey, (await this.totalBytes()) - bytes);
      const isRunInHistory = (await this.#database.summary(id)) !== undefined;
      if (isRunInHistory) batch.put(statusKey(id), problem);
      else batch.del(statusKey(id));
    });
    this.#deletedBytes += bytes;
    if (range.lt > this.#deletedBefore) this.#deletedBefore = range.lt;
    if (this.#deletedBytes < compactEachBytes) return;
    this.#deletedBytes = 0;
    await this.#database.files.compact(`${prefixes.output}/`, this.#deletedBefore);
  }
}
