/** Three real servers and a real question service, with a PuppetDB in memory. */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, loadProfile, type Client } from '../../src/client/index.ts';
import { QuestionService } from '../../src/orchestration/puppetdb/index.ts';
import { secret, type MemoryPuppetDb } from '../../test/orchestration/reruns/support/memory-puppet-db.ts';
import { futurestore, type RunningFuturestore } from '../systems/futurestore.ts';

export const withSite = async <T>(
  puppetDb: MemoryPuppetDb,
  measure: (cluster: RunningFuturestore, client: Client) => Promise<T>,
): Promise<T> => {
  const cluster = await futurestore.start();
  const client = connect(loadProfile(cluster.profile));
  const stopped = new AbortController();
  const service = new QuestionService({
    client,
    send: (request) => Promise.resolve(puppetDb.answer(request)),
    secret,
    queriesPerMinute: 600,
    recheckMs: 300_000,
    monotonicMs: () => performance.now(),
    sleep: (delayMs, signal) => sleep(delayMs, undefined, { signal }),
    logger: console,
  }).run(stopped.signal);
  try {
    return await measure(cluster, client);
  } finally {
    stopped.abort();
    await service;
    await client.close();
    await cluster.stop();
  }
};
