/** Measures the loss of the leader, the restart of a server, and the expiry of many futures at once. */
import { sleep } from '../../test/support/process-cluster.ts';
import { fill } from '../load/fill.ts';
import { value } from '../load/operations.ts';
import { residentBytes } from '../machine.ts';
import { clientOf, otherThan } from '../systems/futurestore.ts';
import type { EtcdClient } from '../load/etcd-client.ts';
import type { SystemsWorkload } from '../workload.ts';

export const failoverWorkload: SystemsWorkload = {
  name: 'failover',
  about:
    'SIGKILL of the leader, election timeout 1 s on both: time until a write to another server is acknowledged',
  figures: [
    {
      name: 'next acknowledged write',
      unit: 'ms',
      better: 'less',
      headline: 'Next write after the leader was killed',
    },
  ],
  futurestore: async (system, { round }) => {
    const leader = await system.leader();
    const client = clientOf(system, otherThan(leader));
    await client.resolve(`failover/${round}/before`, value);
    await system.kill(leader);
    const startedMs = performance.now();
    await client.resolve(`failover/${round}/after`, value);
    const tookMs = performance.now() - startedMs;
    await client.close();
    await system.restart(leader);
    return { 'next acknowledged write': tookMs };
  },
  etcd: async (system, { round }) => {
    const leader = await system.leader();
    const client = system.client(otherThan(leader));
    await client.put(`failover/${round}/before`, value);
    await system.kill(leader);
    const startedMs = performance.now();
    await firstOf(() => client.put(`failover/${round}/after`, value));
    const tookMs = performance.now() - startedMs;
    client.close();
    await system.restart(leader);
    return { 'next acknowledged write': tookMs };
  },
};

/** Makes a new attempt every 50 ms until one succeeds. In etcd, a write that is sent during the election times out. */
const firstOf = (attempt: () => Promise<void>): Promise<void> =>
  new Promise((resolve) => {
    const tries = setInterval(() => {
      attempt().then(
        () => {
          clearInterval(tries);
          resolve();
        },
        () => {
          // A later attempt may succeed.
        },
      );
    }, 50);
  });

export const restartWorkload: SystemsWorkload = {
  name: 'restart',
  about:
    '1,000,000 futures (--quick: 200,000): SIGKILL of a follower, its start, a linearizable read answered by it',
  rounds: 1,
  figures: [
    {
      name: 'resident memory',
      unit: 'MB',
      better: 'less',
      limit: 650,
      headline: 'A million futures: memory of a server',
    },
    { name: 'resident memory of the others', unit: 'MB', better: 'less' },
    { name: 'start → serves', unit: 's', better: 'less', limit: 6, headline: '– its start after a kill' },
  ],
  futurestore: async (system, { quick, round }) => {
    const futures = quick ? 200_000 : 1_000_000;
    if (round === 0) {
      const client = clientOf(system, await system.leader());
      await fill(client, futures);
      await client.close();
    }
    const index = otherThan(await system.leader());
    await system.kill(index);
    const startedMs = performance.now();
    system.cluster.startServer(index + 1);
    // Wait until the server is ready. A client that cannot connect would wait for seconds before its next attempt.
    await system.cluster.ready([index + 1], 60_000);
    const client = clientOf(system, index);
    await client.get(`fill/${futures - 1}`);
    const tookMs = performance.now() - startedMs;
    await client.close();
    const megabytes = system.pids.map((pid) => residentBytes([pid]) / 1e6);
    const own = megabytes[index] ?? Number.NaN;
    megabytes.splice(index, 1);
    return {
      'start → serves': tookMs / 1000,
      'resident memory': own,
      'resident memory of the others': Math.max(...megabytes),
    };
  },
};

/** The time for writing the keys of `ttl-storm`. */
const stormLeadSeconds = 40;

/** Keys that were written later would not expire together, and the time for writing them would count as expiry. */
const sleepUntilExpiry = (atMs: number): Promise<void> => {
  if (Date.now() > atMs)
    throw new Error(`writing the keys took over ${stormLeadSeconds} s: repeat the run on a quiet machine`);
  return sleep(atMs - Date.now());
};

export const stormWorkload: SystemsWorkload = {
  name: 'ttl-storm',
  about:
    '100,000 futures that end at one instant, and one write after the other meanwhile (etcd: all on one lease, which it checks by the second)',
  figures: [
    { name: 'all expired after', unit: 'ms', better: 'less', limit: 2000 },
    { name: 'longest other write', unit: 'ms', better: 'less' },
  ],
  futurestore: async (system) => {
    const futures = 100_000;
    const leader = await system.leader();
    const client = clientOf(system, leader);
    const { cluster } = system;
    const expired = async (): Promise<number> =>
      (await cluster.metric(leader + 1, 'futurestore_expired_total')) ?? 0;
    const before = await expired();
    const atMs = Date.now() + stormLeadSeconds * 1000;
    await fill(client, futures, { ttlMs: () => Math.max(1, atMs - Date.now()) });
    await sleepUntilExpiry(atMs);
    const probe = startProbe((number) => client.resolve('probe', `${number}`, { supersede: true }));
    while ((await expired()) - before < futures) await sleep(50);
    const tookMs = Date.now() - atMs;
    const longest = await probe.stop();
    await client.close();
    return { 'all expired after': tookMs, 'longest other write': longest };
  },
  etcd: async (system) => {
    const futures = 100_000;
    const client: EtcdClient = system.client(await system.leader());
    const lease = await client.lease(stormLeadSeconds);
    const atMs = Date.now() + stormLeadSeconds * 1000;
    const perTransaction = 100;
    for (let from = 0; from < futures; from += 8 * perTransaction) {
      const parts = Array.from({ length: 8 }, (_, part) => from + part * perTransaction);
      await Promise.all(
        parts.map((start) =>
          client.putAll(
            Array.from({ length: perTransaction }, (_, index) => `fill/${start + index}`),
            value,
            lease,
          ),
        ),
      );
    }
    await sleepUntilExpiry(atMs);
    const probe = startProbe((number) => client.put('probe', `${number}`));
    while ((await client.count('fill/')) > 0) await sleep(50);
    const tookMs = Date.now() - atMs;
    const longest = await probe.stop();
    client.close();
    return { 'all expired after': tookMs, 'longest other write': longest };
  },
};

/** Writes again and again until stopped. Returns the time of the slowest write, in ms. */
const startProbe = (write: (number: number) => Promise<unknown>): { stop(): Promise<number> } => {
  const over = new AbortController();
  const longest = (async () => {
    let most = 0;
    for (let number = 0; !over.signal.aborted; number += 1) {
      const startedMs = performance.now();
      await write(number);
      most = Math.max(most, performance.now() - startedMs);
      await sleep(5);
    }
    return most;
  })();
  return {
    stop: () => {
      over.abort();
      return longest;
    },
  };
};
