/**
 * Copies the output of finished runs into the history, and deletes it when it expires or space runs out.
 *
 * `readServers` first copies the tail of the output from the orders' results. `readNodes` then fetches the rest from the nodes. They run in
 * separate loops, because the servers soon delete a run's orders, while a node can be slow or offline for days. Both queues are in the
 * database, so they survive a restart.
 */
import { dayMs } from '../../../lib/values/index.ts';
import type { StoreReader } from '../../../orchestration/operations/index.ts';
import { autoRerunPlanName } from '../../../orchestration/plans/model/index.ts';
import type { Logger } from '../../part.ts';
import type { OutputSettings } from '../../settings.ts';
import type { ArchiveClient } from '../archiver.ts';
import type { HistoryDatabase } from '../database.ts';
import { timePrefix } from '../records.ts';
import { fetchOutputFromNode, type FetchClient } from './from-nodes.ts';
import { readOutputFromServers } from './from-servers.ts';
import { deniedAdvice } from './reading.ts';
import { needsFetch, type NodeOutput } from './records.ts';
import type { OutputStore, OutputToSave } from './store.ts';

export type CollectorClient = StoreReader & FetchClient & Pick<ArchiveClient, 'clock'>;

const timeoutMs = 10_000;
const runsAtOnce = 50;
/** Each fetch opens a stream to its node. The flow-control window of one connection has room for this many streams. */
const nodesAtOnce = 32;
/** Relays keep output this long. */
const retryForMs = 3 * dayMs;
const retryMsMin = 2000;
const hourMs = 3600 * 1000;

/** The pause between fetches grows with the run's age, up to an hour. Undefined once the relay no longer has the output. */
const nextRetryAtMs = (endedAtMs: number, nowMs: number): number | undefined => {
  const ageMs = nowMs - endedAtMs;
  if (ageMs >= retryForMs) return undefined;
  return nowMs + Math.min(Math.max(retryMsMin, ageMs / 4), hourMs);
};

export class OutputCollector {
  readonly #database: HistoryDatabase;
  readonly #outputStore: OutputStore;
  readonly #settings: OutputSettings;
  #warnedAtMs = -Infinity;

  constructor(database: HistoryDatabase, store: OutputStore, settings: OutputSettings) {
    this.#database = database;
    this.#outputStore = store;
    this.#settings = settings;
  }

  #reasonNotToKeep(id: string, nowMs: number): 'disabled' | 'expired' | undefined {
    const days = this.#settings.retain_days;
    if (days === 0) return 'disabled';
    // Use the earlier of the cluster's time and this machine's, so that one clock that runs ahead cannot delete the output.
    const keptSinceMs = Math.min(nowMs, Date.now()) - days * dayMs;
    // The id of a history entry starts with its time, so ids sort by age.
    return id < timePrefix(keptSinceMs) ? 'expired' : undefined;
  }

  /** Reads the orders of some finished runs. Returns whether more are waiting. */
  async readServers(client: CollectorClient): Promise<boolean> {
    const ids = await this.#outputStore.queuedRunIds(runsAtOnce);
    if (ids.length === 0) return false;
    const nowMs = await client.clock({ timeoutMs });
    for (const id of ids) {
      const summary = await this.#database.summary(id);
      // A later event can queue a run again. Its output is then already stored, and must not be replaced.
      const isNew = summary !== undefined && (await this.#outputStore.status(id)) === 'queued';
      if (!isNew) {
        await this.#outputStore.dequeue(id);
        continue;
      }
      const outputsOrProblem =
        this.#reasonNotToKeep(id, nowMs) ??
        (await readOutputFromServers(client, summary, this.#settings, nowMs));
      const hasOutput = typeof outputsOrProblem !== 'string' && outputsOrProblem.length > 0;
      if (hasOutput && summary.plan === autoRerunPlanName) await this.#outputStore.markAsRerun(id);
      // Dequeuing also stores the output, or the reason why there is none.
      await this.#outputStore.dequeue(id, outputsOrProblem);
    }
    return ids.length === runsAtOnce;
  }

  /** Applies the retention and the total limit, and fetches output from some nodes. Returns whether more fetches are due. */
  async readNodes(client: CollectorClient, logger: Logger): Promise<boolean> {
    const nowMs = await client.clock({ timeoutMs });
    await this.#prune(nowMs);
    const fetches = await this.#outputStore.dueFetches(nowMs, nodesAtOnce);
    if (fetches.length === 0) return false;
    const fetched = await Promise.all(
      fetches.map(async ({ id, node }): Promise<readonly OutputToSave[]> => {
        const output = await this.#fetch(client, id, node, nowMs);
        return output === undefined ? [] : [{ id, output }];
      }),
    );
    const toSave = fetched.flat();
    this.#warnHourlyIfDenied(toSave, nowMs, logger);
    await this.#outputStore.finishFetches(fetches, toSave);
    return fetches.length === nodesAtOnce;
  }

  #warnHourlyIfDenied(records: readonly OutputToSave[], nowMs: number, logger: Logger): void {
    // A node's record has one output for each of its orders.
    const orderOutputs = records.flatMap(({ output }) => output.outputs);
    const denied = orderOutputs.find(({ problem }) => problem === 'denied');
    if (denied === undefined || nowMs - this.#warnedAtMs < hourMs) return;
    this.#warnedAtMs = nowMs;
    logger.warn({ order: denied.order }, `the history lacks output: ${deniedAdvice}`);
  }

  /** Asks a node for its missing output, and returns the node's updated record. Undefined if the record has been deleted. */
  async #fetch(
    client: FetchClient,
    id: string,
    node: string,
    nowMs: number,
  ): Promise<NodeOutput | undefined> {
    const [record, summary] = await Promise.all([
      this.#outputStore.node(id, node),
      this.#database.summary(id),
    ]);
    if (record === undefined || summary === undefined) return undefined;
    const { plan, run = '', startedAtMs, endedAtMs = startedAtMs } = summary;
    // A run id can be reused, unlike an entry's `id`. The later run has then overwritten the output on the node.
    const isReplaced = (await this.#database.latestRun(plan, run))?.id !== id;
    const outputs = isReplaced
      ? record.outputs.map((output) =>
          needsFetch(output) ? { ...output, problem: 'gone' as const } : output,
        )
      : await fetchOutputFromNode(client, record);
    const dueAtMs = outputs.some(needsFetch) ? nextRetryAtMs(endedAtMs, nowMs) : undefined;
    return { ...record, outputs, dueAtMs };
  }

  /** Deletes output until the rest is within the retention and the total limit. Reruns are frequent, so their output goes first. */
  async #prune(nowMs: number): Promise<void> {
    const store = this.#outputStore;
    for (let id = await store.oldest('runs'); id !== undefined; id = await store.oldest('runs')) {
      const problem = this.#reasonNotToKeep(id, nowMs);
      if (problem !== undefined) await store.delete(id, problem);
      else if ((await store.totalBytes()) <= this.#settings.total_size) return;
      else await store.delete((await store.oldest('reruns')) ?? id, 'evicted');
    }
  }
}
