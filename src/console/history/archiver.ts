/**
 * Copies events and runs from the store into the database.
 *
 * The database has an entry for each run, which is built from two sources. Events say who did what, and stay in the store for a long time.
 * The run's futures add its nodes and their outcomes, but may be deleted seconds after it finishes. A periodic sweep over these futures
 * finds the runs that have no events: those that were stored without any, and those whose events are gone.
 *
 * If something was deleted before it was copied, a gap is recorded: a period for which the history may be incomplete.
 */
import {
  awaitRecord,
  ifAllowed,
  isRerunRetry,
  listEvents,
  type StoreClient,
} from '../../orchestration/operations/index.ts';
import { awaitsRecord, readRunFacts } from '../../orchestration/plans/engine/index.ts';
import { lastEventKey, type RunEvent } from '../../protocol/events/index.ts';
import type { Future } from '../../protocol/index.ts';
import { parsePlanKey, planRunKey, planRunsPattern, resultKeyOfRun } from '../../protocol/keys/index.ts';
import { denialCause } from './denials.ts';
import type { HistoryDatabase } from './database.ts';
import {
  entryOfEvent,
  isEntryOfRun,
  isPartial,
  newRun,
  timePrefix,
  withEvent,
  withResult,
  withRun,
} from './records.ts';
import type { EntrySummary, StoredEntry } from './records.ts';
import { RerunChanges } from './rerun-changes.ts';
import type { Gap, Progress } from './rows.ts';

export interface ArchiveClient extends Pick<StoreClient, 'get' | 'list' | 'await'> {
  readonly state: { readonly kind: string; readonly server?: { readonly clusterId: string } };
  clock(options: { readonly timeoutMs: number }): Promise<number>;
}

const timeoutMs = 10_000;
/** How many events or runs are saved in one write. It is small, because each can add a run with thousands of nodes. */
const batchSize = 50;
/** The database index of the entries that are still running. */
const runningIndex = 'o';
const sweepEachMs = 60_000;
/** While nothing happens, the progress is saved only this often. */
const saveEachMs = 10_000;

/** Unlike `listAll`, this fails if the list is denied: the runs would seem to be deleted. */
const listOrThrow = async (client: ArchiveClient, pattern: string): Promise<readonly Future[]> => {
  const futures: Future[] = [];
  for (let after: string | undefined = ''; after !== undefined;) {
    const page = await client.list(pattern, { timeoutMs, after, limit: 1000 });
    futures.push(...page.futures);
    after = page.next;
  }
  return futures;
};

/** Whether the run's future has been copied into the entry. Only that sets the generation. */
const hasRunDetails = ({ generation }: EntrySummary): boolean => generation !== undefined;

/** Adds what the run's futures say to its entry. Futures that are missing, unreadable or of another run with the same id add nothing. */
const withFutures = (
  entry: StoredEntry,
  runFuture: Future | undefined,
  resultFuture: Future | undefined,
): StoredEntry => {
  if (runFuture === undefined || !isEntryOfRun(entry.summary, runFuture)) return entry;
  const futures = new Map([[runFuture.key, runFuture]]);
  if (resultFuture !== undefined) futures.set(resultFuture.key, resultFuture);
  const facts = readRunFacts(futures);
  if (facts === undefined) return entry;
  const detailedEntry = hasRunDetails(entry.summary)
    ? entry
    : withRun(entry.summary, facts.run, runFuture.generation);
  if (facts.result === undefined || facts.endedAtMs === undefined) return detailedEntry;
  return withResult(detailedEntry, facts.result, facts.endedAtMs, facts.run.plan);
};

/** One catch-up with the servers. */
class Round {
  readonly #database: HistoryDatabase;
  readonly #client: ArchiveClient;
  readonly #nowMs: number;
  readonly #changes: RerunChanges;
  /** `after` is the id of the last archived event, and `currentAsOfMs` the time of the last complete catch-up. */
  #progress: Progress;
  /** The unsaved entries, by id. They are written atomically with the event cursor. */
  readonly #unsavedEntries = new Map<string, StoredEntry>();
  #gaps: Gap[] = [];
  /** Why the history may lack what happened before its first catch-up: it is new, or a repair has deleted its progress. */
  firstGapReason: 'before_first_start' | 'damaged' = 'before_first_start';
  readonly #reopeningsAtStart: number;

  constructor(
    database: HistoryDatabase,
    client: ArchiveClient,
    nowMs: number,
    progress: Progress,
    changes: RerunChanges,
  ) {
    this.#changes = changes;
    this.#reopeningsAtStart = database.files.reopenings;
    this.#database = database;
    this.#client = client;
    this.#nowMs = nowMs;
    this.#progress = progress;
  }

  /**
   * Records that the history may be incomplete. The gap covers all the time since the last catch-up, because a narrower one could reveal
   * a run that a reader may not see.
   */
  addGap(reason: Gap['reason']): void {
    const { currentAsOfMs: fromMs } = this.#progress;
    const untilMs = this.#nowMs;
    this.#gaps.push(
      fromMs === undefined ? { reason: this.firstGapReason, untilMs } : { reason, fromMs, untilMs },
    );
  }

  /** Writes the unsaved entries, gaps and progress. Finished runs are also queued to have their output copied. */
  async save(progress: Partial<Progress> = {}): Promise<void> {
    // A repair deletes the progress, so that the next round restores what the servers still have.
    if (this.#database.files.reopenings !== this.#reopeningsAtStart)
      throw new Error('it has just been reopened');
    const entries = [...this.#unsavedEntries.values()];
    this.#progress = { ...this.#progress, ...progress };
    const finished = entries
      .filter(({ summary }) => summary.run !== undefined && summary.status !== 'running')
      .map(({ summary }) => summary.id);
    await this.#database.write({ entries, finished, gaps: this.#gaps, progress: this.#progress });
    this.#unsavedEntries.clear();
    this.#gaps = [];
  }

  async archiveNewEvents(): Promise<void> {
    for (let isMore = true; isMore;) {
      const request = { after: this.#progress.after, limit: batchSize };
      const { events, missed, isRewound } = await listEvents({ client: this.#client, timeoutMs }, request);
      if (isRewound) {
        // A cluster that has started over uses the same ids again, so no position is valid.
        this.addGap('restored');
        await this.save({ after: 'start' });
        continue;
      }
      if (missed > 0) this.addGap('runs_missing');
      for (const event of events) await this.#applyEvent(event);
      for (const entry of this.#unsavedEntries.values())
        await this.#fillInFromStore(entry, { wasResultListed: false });
      await this.save({ after: events.at(-1)?.id ?? request.after });
      isMore = events.length === batchSize;
    }
  }

  /** Archives the runs in the store. Returns the finished ones as `KEY REVISION`, to be passed to the next sweep as `versionsToSkip`. */
  async sweep(versionsToSkip: ReadonlySet<string>): Promise<ReadonlySet<string>> {
    const runFutures = await listOrThrow(this.#client, planRunsPattern);
    const runsByKey = new Map(
      runFutures
        .toSorted((one, other) => one.changedAtMs - other.changedAtMs)
        .map((future) => [future.key, future]),
    );
    const results = await listOrThrow(this.#client, resultKeyOfRun(planRunsPattern));
    const settledResultKeys = new Set(
      results.filter(({ state }) => state !== 'pending').map(({ key }) => key),
    );
    const finishedVersions = new Set<string>();
    for (const [key, future] of runsByKey) {
      const version = `${key} ${future.revision}`;
      const isFinished = settledResultKeys.has(resultKeyOfRun(key));
      if (isFinished) finishedVersions.add(version);
      if (versionsToSkip.has(version) || future.state !== 'resolved') continue;
      const entry = await this.#entryOfRun(future);
      const lacksDetails = !hasRunDetails(entry.summary);
      const lacksEnd = isFinished && entry.summary.endedAtMs === undefined;
      if (lacksDetails || lacksEnd) {
        await this.#fillInFromStore(entry, { wasResultListed: isFinished });
        if (this.#unsavedEntries.size >= batchSize) await this.save();
      }
    }
    await this.save();
    for await (const batch of this.#database.find([runningIndex]))
      for (const { summary } of batch) this.#markUnknownIfDeleted(summary, runsByKey);
    await this.save();
    return finishedVersions;
  }

  /** If the store no longer has the run of an entry that is still running, its outcome is unknown. */
  #markUnknownIfDeleted(summary: EntrySummary, runsByKey: ReadonlyMap<string, Future>): void {
    const future = runsByKey.get(planRunKey(summary.plan, summary.run ?? ''));
    if (future !== undefined && isEntryOfRun(summary, future)) return;
    this.#stage({ summary: { ...summary, status: 'unknown' } });
    this.addGap('details_missing');
  }

  /** Adds the entry to the next `save`. */
  #stage(entry: StoredEntry): void {
    this.#unsavedEntries.set(entry.summary.id, entry);
  }

  /** Returns undefined if access is denied, as it is for a sensitive future, so that one such run does not stop the archiving. */
  #getIfAllowed(key: string): Promise<Future | undefined> {
    return ifAllowed(this.#client.get(key, { timeoutMs }));
  }

  /** A run id can be reused. Finds the latest entry with this id that had started by `atMs`. Without `plan`, any plan matches. */
  async #latestEntry(plan: string | undefined, run: string, atMs: number): Promise<StoredEntry | undefined> {
    const summaries = [...this.#unsavedEntries.values()].map(({ summary }) => summary);
    // The index `r/RUN` has the saved entries with this run id.
    for await (const batch of this.#database.find([`r/${run}`], { before: timePrefix(atMs + 1) }))
      summaries.push(...batch.map(({ summary }) => summary));
    const [latest] = summaries
      .filter((summary) => summary.run === run && summary.startedAtMs <= atMs)
      .filter((summary) => plan === undefined || summary.plan === plan)
      .sort((one, other) => other.startedAtMs - one.startedAtMs);
    if (latest === undefined) return undefined;
    return (
      this.#unsavedEntries.get(latest.id) ?? {
        summary: latest,
        details: await this.#database.details(latest.id),
      }
    );
  }

  /** Finds or creates the entry for a run's future. */
  async #entryOfRun(future: Future): Promise<StoredEntry> {
    const { plan = '', run = '' } = parsePlanKey(future.key) ?? {};
    const existing = await this.#latestEntry(plan, run, future.changedAtMs);
    if (existing !== undefined && isEntryOfRun(existing.summary, future)) return existing;
    return { summary: newRun(plan, run, future.changedAtMs, future.producer) };
  }

  /** Finds or creates the entry of the event's run. Undefined if the event has no run, or names no plan to create the entry with. */
  async #runEntryForEvent(event: RunEvent): Promise<StoredEntry | undefined> {
    const { kind, plan, run, atMs, by } = event;
    if (run === undefined) return undefined;
    const existing = await this.#latestEntry(plan, run, atMs);
    if (plan === undefined) return existing;
    if (kind === 'started') {
      // An entry with another start time belongs to an earlier run with the same id.
      if (existing?.summary.startedAtMs === atMs) return existing;
      return { summary: newRun(plan, run, atMs, by) };
    }
    if (existing !== undefined) return existing;
    // The run's start was not archived. Take it from the run's future, unless that is gone or newer than the event.
    const future = await this.#getIfAllowed(planRunKey(plan, run));
    if (future !== undefined && future.changedAtMs <= atMs) return this.#entryOfRun(future);
    return { summary: { ...newRun(plan, run, atMs), status: 'unknown' } };
  }

  /** Updates the entry of the event's run. An event without a run, such as a publication, becomes an entry of its own. */
  async #applyEvent(event: RunEvent): Promise<void> {
    const entry = await this.#runEntryForEvent(event);
    if (entry !== undefined) {
      this.#stage(withEvent(entry, event));
    } else if (event.run === undefined) {
      const summary = entryOfEvent(event);
      if (summary === undefined) return;
      const cause = event.kind === 'denied' ? await denialCause(this.#client, event) : undefined;
      this.#stage({ summary: cause === undefined ? summary : { ...summary, cause } });
    }
  }

  /** Adds what the entry lacks from the run's futures, and stages it. `wasResultListed`: a sweep has seen the run's result in the store. */
  async #fillInFromStore(
    entry: StoredEntry,
    { wasResultListed }: { readonly wasResultListed: boolean },
  ): Promise<void> {
    const { plan, run, endedAtMs, resultAtMs } = entry.summary;
    const isFinished = wasResultListed || endedAtMs !== undefined;
    const lacksResult = isFinished && resultAtMs === undefined;
    const isUpToDate = hasRunDetails(entry.summary) && !lacksResult;
    if (run === undefined || isUpToDate) {
      this.#stage(entry);
      return;
    }
    const runKey = planRunKey(plan, run);
    const keys = lacksResult ? [runKey, resultKeyOfRun(runKey)] : [runKey];
    const [runFuture, resultFuture] = await Promise.all(keys.map((key) => this.#getIfAllowed(key)));
    const finalResult = awaitsRecord(resultFuture)
      ? await awaitRecord(this.#client, resultFuture, await this.#client.clock({ timeoutMs }))
      : resultFuture;
    const filledEntry = withFutures(entry, runFuture, finalResult);
    // If no start was seen, the run either never existed or falls into a gap that is already recorded.
    const wasStartSeen = filledEntry.summary.startedBy !== undefined;
    if (wasStartSeen && isPartial(filledEntry.summary)) this.addGap('details_missing');
    const { summary } = filledEntry;
    const { rerun } = summary;
    const isNewRerun = rerun !== undefined && rerun.change === undefined;
    const isRetry = isNewRerun && (await isRerunRetry(this.#client, rerun.node, run, timeoutMs));
    this.#stage({ ...filledEntry, summary: this.#changes.assign(summary, isRetry) });
  }
}

export class Archiver {
  readonly #database: HistoryDatabase;
  /** The finished runs that the last sweep saw, each as `KEY REVISION`. */
  #finishedRunVersions: ReadonlySet<string> = new Set();
  #sweptAtMs = -Infinity;
  readonly #changes = new RerunChanges();
  /** Identifies the last event at the end of the last round. */
  #lastEventVersion: string | undefined;

  constructor(database: HistoryDatabase) {
    this.#database = database;
  }

  /** Archives everything that has happened so far, and returns cluster time. If it fails, the next call continues. */
  async catchUp(client: ArchiveClient): Promise<number> {
    const nowMs = await client.clock({ timeoutMs });
    const stored = await this.#database.progress();
    const clusterId = client.state.server?.clusterId ?? stored?.clusterId ?? '';
    // A restore gives the cluster another id. Its events are then read from the start.
    const isSameCluster = stored?.clusterId === clusterId;
    const progress = isSameCluster ? stored : { ...stored, clusterId, after: 'start' };
    const round = new Round(this.#database, client, nowMs, progress, this.#changes);
    if (progress.currentAsOfMs === undefined) {
      const gaps = await this.#database.gaps();
      if (gaps.some(({ reason }) => reason === 'damaged')) round.firstGapReason = 'damaged';
      round.addGap(round.firstGapReason);
    } else if (!isSameCluster) round.addGap('restored');

    const lastEvent = await client.get(lastEventKey, { timeoutMs });
    const lastEventVersion = `${clusterId} ${lastEvent?.revision} ${lastEvent?.changedAtMs}`;
    const isSweepDue = !isSameCluster || Math.abs(nowMs - this.#sweptAtMs) >= sweepEachMs;
    const hasNewEvents = !isSameCluster || lastEventVersion !== this.#lastEventVersion;
    const isSaveDue = nowMs - (progress.currentAsOfMs ?? 0) >= saveEachMs;
    const hasWork = isSweepDue || hasNewEvents || isSaveDue;
    if (!hasWork) return nowMs;

    // Sweep first, because more runs could be deleted while a long list of events is read.
    if (isSweepDue) {
      this.#finishedRunVersions = await round.sweep(isSameCluster ? this.#finishedRunVersions : new Set());
      this.#sweptAtMs = nowMs;
    }
    if (hasNewEvents) await round.archiveNewEvents();
    await round.save({ currentAsOfMs: nowMs });
    this.#lastEventVersion = lastEventVersion;
    return nowMs;
  }
}
