/** Agents with the client library connect a few at a time, and then all at once. Then a follower is killed, and then all servers. */
import { createAuthority } from '../../src/lib/issuing/index.ts';
import type { ProcessCluster } from '../../test/support/process-cluster.ts';
import { failAfter, LibraryCrowd } from '../load/library-crowd.ts';
import { processorSeconds } from '../machine.ts';
import { highestTerm } from '../systems/futurestore.ts';
import { giveScopes } from '../systems/scopes.ts';
import type { Measured, SystemsWorkload } from '../workload.ts';

const figures = {
  paced: 'paced',
  storm: 'all at once',
  share: 'all at once, of the paced rate',
  serverShare: "the same, per second of the servers' CPU time",
  killed: 'kill a follower → all served again',
  elections: 'elections until then',
  restarted: 'restart all servers → all served again',
  lost: 'living producers reported as lost',
} as const;

/** Enough to keep three servers busy, and too few for a queue. */
const pacedAtOnce = 30;
/** The paced rate is the yardstick, so it must not include the time to compile the code. */
const warmUpAgents = 1_000;

/** The agents' failed attempts take CPU time from the servers only because they share a machine. `cpuSeconds` leaves that out. */
const timeConnecting = async (
  cluster: ProcessCluster,
  crowd: LibraryCrowd,
  atOnce: number,
): Promise<Record<'seconds' | 'cpuSeconds', number>> => {
  const pids = cluster.ids.map((id) => cluster.processId(id));
  const cpuSecondsBefore = processorSeconds(pids);
  const seconds = await crowd.connect(atOnce);
  return { seconds, cpuSeconds: processorSeconds(pids) - cpuSecondsBefore };
};

const measure = async (cluster: ProcessCluster, crowd: LibraryCrowd, agents: number): Promise<Measured> => {
  await crowd.call('prepare');
  await crowd.connect(pacedAtOnce, warmUpAgents);
  await crowd.call('disconnect');
  const termBefore = await highestTerm(cluster);
  const paced = await timeConnecting(cluster, crowd, pacedAtOnce);
  await crowd.call('disconnect');
  const storm = await timeConnecting(cluster, crowd, Infinity);

  const follower = ((await cluster.someLeader()) % cluster.ids.length) + 1;
  const killedAtMs = performance.now();
  await cluster.kill(follower);
  await crowd.countLost();
  const killedMs = performance.now() - killedAtMs;
  const elections = (await highestTerm(cluster)) - termBefore;

  await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
  const restartedAtMs = performance.now();
  for (const id of cluster.ids) cluster.startServer(id);
  const lost = await crowd.countLost();
  return {
    [figures.paced]: agents / paced.seconds,
    [figures.storm]: agents / storm.seconds,
    [figures.share]: (100 * paced.seconds) / storm.seconds,
    [figures.serverShare]: (100 * paced.cpuSeconds) / storm.cpuSeconds,
    [figures.killed]: killedMs,
    [figures.elections]: elections,
    [figures.restarted]: performance.now() - restartedAtMs,
    [figures.lost]: lost,
  };
};

const withCrowd = async (cluster: ProcessCluster, agents: number): Promise<Measured> => {
  const authority = await createAuthority('agents', Date.now());
  const crowd = new LibraryCrowd(cluster, authority, 0, agents);
  try {
    await giveScopes(cluster, authority);
    return await Promise.race([measure(cluster, crowd, agents), failAfter(600_000 + 200 * agents)]);
  } finally {
    await crowd.close();
  }
};

export const connectStormWorkload: SystemsWorkload = {
  name: 'connect-storm',
  about:
    '5,000 agents (--quick: 300; or --agents) with the client library, each with a certificate, a subscription and a tied future',
  freshServers: true,
  rounds: 1,
  figures: [
    { name: figures.paced, unit: '/s', better: 'more' },
    { name: figures.storm, unit: '/s', better: 'more' },
    { name: figures.share, unit: '%', better: 'more', limit: 70 },
    { name: figures.serverShare, unit: '%', better: 'more' },
    { name: figures.killed, unit: 'ms', better: 'less' },
    { name: figures.elections, unit: '', better: 'less', limit: 0, everyRound: true },
    { name: figures.restarted, unit: 'ms', better: 'less' },
    { name: figures.lost, unit: '', better: 'less', limit: 0, everyRound: true },
  ],
  futurestore: ({ cluster }, { quick, agents = quick ? 300 : 5_000 }) => withCrowd(cluster, agents),
};
