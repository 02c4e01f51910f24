/**
 * The history: who ran what, when, where and with which result, kept after the servers have deleted the runs.
 *
 * Guarantees:
 * - A reader gets only the entries whose keys the reader's current policies allow. No count or cursor depends on other entries.
 * - Each event is archived once, even if the console is killed.
 * - What the console has missed, deleted or lost to damage is reported as a gap or a partial entry.
 * - Output needs the same permission as on its node. Private streams are never read.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { dayMs, errorMessage } from '../../lib/values/index.ts';
import type { Logger } from '../part.ts';
import type { OutputSettings } from '../settings.ts';
import { Archiver, type ArchiveClient } from './archiver.ts';
import type { DamageLogger } from './checked-history.ts';
import { HistoryDatabase } from './database.ts';
import type { HistoryDetails } from './entries.ts';
import { exportOf, type HistoryExport, type HistoryFormat } from './export.ts';
import type { HistoryQuery } from './matching.ts';
import { OutputCollector, type CollectorClient } from './output/collector.ts';
import {
  nodeOutput,
  runLog,
  missingRunOutputNote,
  printedNodeOutput,
  type OutputEntry,
  type ShownNodeOutput,
} from './output/reading.ts';
import { OutputStore } from './output/store.ts';
import { isEntryId, shownDetails, shownEntry, type EntrySummary } from './records.ts';
import { searchPage, type HistoryPage, type PageQuery } from './search.ts';
import { mayRead, withVisibleActions, type HistoryReader } from './visibility.ts';
import { upgradeHistory } from './upgrade.ts';

/** The pause between rounds. It must be well below the 5 s for which the servers are sure to keep a finished run. */
const catchUpEachMs = 1000;
const pruneEachMs = 3600 * 1000;

interface ArchiveOptions {
  /** The console's own client, which is replaced if the servers refuse it. */
  readonly client: () => ArchiveClient & CollectorClient;
  readonly output: OutputSettings;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/** Repeats a round until the signal is aborted, without a pause while it returns true. Logs each new problem once. */
const repeat = async (
  subject: string,
  { logger, signal }: ArchiveOptions,
  round: () => Promise<boolean | void>,
): Promise<void> => {
  let problem: string | undefined;
  while (!signal.aborted) {
    try {
      const hasMore = await round();
      if (problem !== undefined) logger.info({}, `${subject} is current again`);
      problem = undefined;
      if (hasMore === true) continue;
    } catch (error) {
      const message = errorMessage(error);
      if (message !== problem && !signal.aborted)
        logger.warn({}, `${subject} is not being updated: ${message}`);
      problem = message;
    }
    await sleep(catchUpEachMs, undefined, { signal }).catch(() => undefined);
  }
};

export class History {
  readonly #database: HistoryDatabase;
  readonly #archiver: Archiver;
  readonly #output: OutputStore;
  readonly #retainDays: number;
  #prunedAtMs = -Infinity;

  private constructor(database: HistoryDatabase, retainDays: number) {
    this.#database = database;
    this.#archiver = new Archiver(database);
    this.#output = new OutputStore(database);
    this.#retainDays = retainDays;
  }

  static async open(directory: string, retainDays: number, logger?: DamageLogger): Promise<History> {
    return new History(await HistoryDatabase.open(directory, logger), retainDays);
  }

  /** True while damage is being repaired, and if it cannot be. */
  get isDamaged(): boolean {
    return this.#database.files.isDamaged;
  }

  close(): Promise<void> {
    return this.#database.close();
  }

  /** Copies runs and their output into the history, until the signal is aborted. */
  async archive(options: ArchiveOptions): Promise<void> {
    const { client, logger } = options;
    const collector = this.collector(options.output);
    await Promise.all([
      repeat('the history', options, () => this.catchUp(client())),
      repeat("the history's output from the servers", options, () => collector.readServers(client())),
      repeat("the history's output from the nodes", options, () => collector.readNodes(client(), logger)),
    ]);
  }

  /** The part of `archive` that copies output. Output never outlives its entry. */
  collector(settings: OutputSettings): OutputCollector {
    const days = Math.min(settings.retain_days, this.#retainDays);
    return new OutputCollector(this.#database, this.#output, { ...settings, retain_days: days });
  }

  /** One round of `archive`. */
  async catchUp(client: ArchiveClient): Promise<void> {
    await this.#database.files.recover();
    await upgradeHistory(client, this.#database, this.#output);
    // The archiver returns cluster time. Prune by the earlier of both clocks, so that one wrong clock cannot delete the history.
    const nowMs = Math.min(await this.#archiver.catchUp(client), Date.now());
    if (nowMs - this.#prunedAtMs < pruneEachMs) return;
    // Prune a little in each round, so that archiving continues.
    const hasMoreToPrune = await this.#database.prune(nowMs - this.#retainDays * dayMs);
    if (!hasMoreToPrune) this.#prunedAtMs = nowMs;
  }

  search(reader: HistoryReader, query: PageQuery): Promise<HistoryPage> {
    return searchPage(this.#database, reader, query);
  }

  export(reader: HistoryReader, query: HistoryQuery, format: HistoryFormat): HistoryExport {
    return exportOf(this.#database, reader, query, format);
  }

  /** Undefined if there is no such entry, or if the reader may not see it. */
  async entry(reader: HistoryReader, id: string): Promise<HistoryDetails | undefined> {
    return this.#detailsOf(reader, isEntryId(id) ? await this.#database.summary(id) : undefined);
  }

  /** The same for the latest run with this id. */
  async run(reader: HistoryReader, plan: string, run: string): Promise<HistoryDetails | undefined> {
    return this.#detailsOf(reader, await this.#database.latestRun(plan, run));
  }

  /** Why an entry has no output. This and the next three take an entry that was returned to the reader. */
  outputNote(entry: HistoryDetails): Promise<string | undefined> {
    return missingRunOutputNote(this.#output, entry);
  }

  output(reader: HistoryReader, entry: HistoryDetails, node: string): Promise<ShownNodeOutput> {
    return nodeOutput(this.#output, reader, entry, node);
  }

  /** The same with colours and other control characters. */
  printedOutput(reader: HistoryReader, entry: OutputEntry, node: string): Promise<ShownNodeOutput> {
    return printedNodeOutput(this.#output, reader, entry, node);
  }

  log(reader: HistoryReader, entry: HistoryDetails): AsyncIterable<string> {
    return runLog(this.#output, reader, entry);
  }

  async #detailsOf(
    reader: HistoryReader,
    summary: EntrySummary | undefined,
  ): Promise<HistoryDetails | undefined> {
    if (summary === undefined || !mayRead(reader, summary)) return undefined;
    return shownDetails(
      shownEntry(withVisibleActions(reader, summary)),
      await this.#database.details(summary.id),
    );
  }
}
