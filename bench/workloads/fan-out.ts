/** Measures the delivery of changes to one key that very many connections follow. */
import type { FollowerJob, FollowerJobDone } from '../load/follower-jobs.ts';
import { childProcess } from '../load/load-process.ts';
import type { Conditions, Measured, SystemsWorkload } from '../workload.ts';

const key = 'fan/out'.padEnd(32, '_');

type Shape = Pick<FollowerJob, 'key' | 'connections' | 'each' | 'changes'>;

const shape = ({ warming }: Conditions): Shape => ({
  key,
  connections: warming?.connections ?? 1000,
  each: 10,
  changes: 100,
});

const figures = {
  deliveries: 'deliveries',
  servers: 'processor of the servers',
  load: 'processor of the load',
} as const;

const run = async (job: FollowerJob): Promise<Measured> => {
  const done = await childProcess<FollowerJobDone>('follower-worker.js', job);
  const { changesMs, serverSeconds, loadSeconds } = done;
  const deliveries = job.connections * job.each * job.changes;
  const seconds = changesMs.reduce((sum, ms) => sum + ms, 0) / 1000;
  return {
    [figures.deliveries]: deliveries / seconds,
    [figures.servers]: (serverSeconds / deliveries) * 1e6,
    [figures.load]: (loadSeconds / deliveries) * 1e6,
  };
};

export const fanOutWorkload: SystemsWorkload = {
  name: 'fan-out',
  about:
    'one key, 10,000 subscriptions on 1,000 connections, 100 changes one after the other, each when all have received the last',
  warm: 'round',
  figures: [
    {
      name: figures.deliveries,
      unit: '/s',
      better: 'more',
      headline: 'Changes told to 10,000 subscriptions',
    },
    { name: figures.servers, unit: 'µs each', better: 'less' },
    { name: figures.load, unit: 'µs each', better: 'less' },
  ],
  futurestore: ({ pids, endpoints, profile }, conditions) =>
    run({ ...shape(conditions), system: 'futurestore', pids, endpoints, profile }),
  etcd: ({ pids, endpoints, ca }, conditions) =>
    run({ ...shape(conditions), system: 'etcd', pids, endpoints, ca }),
};
