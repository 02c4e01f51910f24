/** Measures how a server catches up by a snapshot, because it was down for longer than the log reaches back. */
import { eventually } from '../../test/support/process-cluster.ts';
import { fill } from '../load/fill.ts';
import { value } from '../load/operations.ts';
import { clientOf, otherThan } from '../systems/futurestore.ts';
import type { SystemsWorkload } from '../workload.ts';

/** The time of the last log line with this text, in ms since 1970. */
const saidAtMs = (log: string, what: string): number => {
  const line = log.split('\n').findLast((candidate) => candidate.includes(`"msg":"${what}"`));
  if (line === undefined) throw new Error(`the server's log has no line '${what}'`);
  const { time } = JSON.parse(line) as { time: string };
  return Date.parse(time);
};

export const catchUpWorkload: SystemsWorkload = {
  name: 'catch-up',
  about:
    '1,000,000 futures (--quick: 300,000) made while a follower is away: it is sent a snapshot; megabytes are those of keys and values alone',
  rounds: 1,
  figures: [
    {
      name: 'snapshot, begun → installed',
      unit: 'MB/s',
      better: 'more',
      limit: 60,
      headline: '– sent to a follower and installed',
    },
    { name: 'start → has everything', unit: 'ms', better: 'less' },
  ],
  futurestore: async (system, { quick, round }) => {
    const futures = quick ? 300_000 : 1_000_000;
    const { cluster } = system;
    const leader = await system.leader();
    const away = otherThan(leader);
    await system.kill(away);
    const client = clientOf(system, leader);
    // Every round writes the same keys, so the number of futures stays the same.
    await (round === 0 ? fill(client, futures) : fill(client, futures, { supersede: true }));
    await client.close();
    const target = (await cluster.metric(leader + 1, 'futurestore_applied_index')) ?? 0;
    const startedMs = performance.now();
    cluster.startServer(away + 1);
    await eventually(
      'the server has caught up',
      async () => ((await cluster.metric(away + 1, 'futurestore_applied_index')) ?? 0) >= target,
      120_000,
    );
    const tookMs = performance.now() - startedMs;
    const log = cluster.log(away + 1);
    const snapshotMs = saidAtMs(log, 'installed the snapshot') - saidAtMs(log, 'receiving a snapshot');
    const bytes = futures * (value.length + `fill/${futures - 1}`.length);
    return {
      'snapshot, begun → installed': bytes / 1e6 / (snapshotMs / 1000),
      'start → has everything': tookMs,
    };
  },
};
