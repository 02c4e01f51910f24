/** Tells the orchestrator, when it asks, whether PuppetDB has stored all the catalogs and deactivations that it was sent. */
import { resolveOperation, type Client } from '../../client/index.ts';
import { rerunQueueReportKey, rerunQueueRequestKey } from '../../protocol/keys/index.ts';
import { recordContentType } from '../plans/records/index.ts';
import { readQueueRequest, type QueueReport, type QueueRequest } from '../reruns/index.ts';
import { PuppetDbError } from './connection.ts';
import type { PuppetDb } from './puppet-db.ts';
import { isHarmless } from './store-writes.ts';

export interface QueueServiceOptions {
  readonly client: Pick<Client, 'subscribe' | 'batch' | 'clock'>;
  readonly puppetDb: Pick<PuppetDb, 'queueDepth' | 'storedNodes'>;
  readonly sleep: (delayMs: number, signal: AbortSignal) => Promise<void>;
}

/** The queue of a busy PuppetDB is empty only now and then, so it is read several times for one report. */
const readsPerReport = 10;
const readPauseMs = 200;
/** The orchestrator asks again at once if a report does not satisfy it. */
const reportPauseMs = 1000;

const isQueueEmptySoon = async (
  { puppetDb, sleep }: QueueServiceOptions,
  checksCatalogs: boolean,
  signal: AbortSignal,
): Promise<boolean> => {
  for (let reads = 0; reads < readsPerReport; reads += 1) {
    if ((await puppetDb.queueDepth(signal, checksCatalogs)) === 0) return true;
    await sleep(readPauseMs, signal);
  }
  return false;
};

const reportFor = async (
  options: QueueServiceOptions,
  { afterMs, nodes, checksCatalogs }: QueueRequest,
  signal: AbortSignal,
): Promise<QueueReport> => {
  // The time comes first, so that the report is at least this recent.
  const asOfMs = Math.max(afterMs, await options.client.clock({ signal }));
  try {
    if (await isQueueEmptySoon(options, checksCatalogs === true, signal))
      return { asOfMs, nodes: await options.puppetDb.storedNodes(nodes, signal) };
    return { asOfMs, nodes: [], problem: 'its queue has commands that it has not stored yet' };
  } catch (error) {
    if (error instanceof PuppetDbError) return { asOfMs, nodes: [], problem: error.message };
    throw error;
  }
};

/** Tries until the report is stored, because the orchestrator does not ask again before that. */
const answer = async (
  options: QueueServiceOptions,
  request: QueueRequest,
  signal: AbortSignal,
): Promise<void> => {
  for (let isStored = false; !isStored; await options.sleep(reportPauseMs, signal))
    try {
      const value = JSON.stringify(await reportFor(options, request, signal));
      const operation = resolveOperation(rerunQueueReportKey, value, {
        contentType: recordContentType,
        supersede: true,
      });
      await options.client.batch([operation], { signal });
      isStored = true;
    } catch (error) {
      if (!isHarmless(error)) throw error;
    }
};

/** Runs until the signal aborts. Rejects if the servers refuse what it needs. */
export const serveQueueChecks = async (options: QueueServiceOptions, signal: AbortSignal): Promise<void> => {
  try {
    for await (const event of options.client.subscribe([rerunQueueRequestKey], { signal })) {
      const request = event.kind === 'future' ? readQueueRequest(event.future.value) : undefined;
      if (request?.ok === true) await answer(options, request.value, signal);
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  }
};
