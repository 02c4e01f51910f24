/** Three real servers and a real question service, with a PuppetDB in memory. */
import { connect, loadProfile, type Client } from '../../src/client/index.ts';
import type { MemoryPuppetDb } from '../../test/orchestration/reruns/support/memory-puppet-db.ts';
import { futurestore, type RunningFuturestore } from '../systems/futurestore.ts';
import { questionService } from './question-service.ts';

export const withSite = async <T>(
  puppetDb: MemoryPuppetDb,
  measure: (cluster: RunningFuturestore, client: Client) => Promise<T>,
): Promise<T> => {
  const cluster = await futurestore.start();
  const client = connect(loadProfile(cluster.profile));
  const stopped = new AbortController();
  const service = questionService({
    client,
    send: (request) => Promise.resolve(puppetDb.answer(request)),
    recheckMs: 300_000,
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
