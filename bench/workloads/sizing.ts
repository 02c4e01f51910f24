/** Measures the CPU time, memory and disk syncs that each server needs for a site's everyday load. Reruns and plans add to them. */
import { randomBytes } from 'node:crypto';
import { resolveOperation, type Client } from '../../src/client/index.ts';
import { createAuthority } from '../../src/lib/issuing/index.ts';
import { limits } from '../../src/protocol/index.ts';
import { nodeRunKey, rerunSettingsKey } from '../../src/protocol/keys/index.ts';
import { planAgents } from '../../test/agents/plan.ts';
import { sleep } from '../../test/support/process-cluster.ts';
import { failAfter, LibraryCrowd } from '../load/library-crowd.ts';
import { scopeOf } from '../load/fleet.ts';
import type { SiteLoad } from '../load/library-fleet.ts';
import { value } from '../load/operations.ts';
import { peakResidentBytes, processorSeconds, residentBytes } from '../machine.ts';
import { registerNodes } from '../plans/register-nodes.ts';
import { median } from '../statistics.ts';
import { highestTerm, otherThan, type RunningFuturestore } from '../systems/futurestore.ts';
import { giveScopes } from '../systems/scopes.ts';
import type { Measured, SystemsWorkload } from '../workload.ts';

const names = (prefix: string, length: number): string[] =>
  Array.from({ length }, (_, at) => `${prefix}${at}`);

const load: SiteLoad = { runIntervalMs: 30 * 60_000, values: names('value', 20) };
const recordedRuns = names('r', 5);
const retainedLogBytes = 64 * 1024 * 1024;
const scrapeIntervalMs = 15_000;
const handshakesAtOnce = 32;

const figures = {
  leaderTime: 'processor of the leader',
  followerTime: 'processor of a follower',
  leaderMemory: 'memory of the leader',
  followerMemory: 'memory of a follower',
  peak: 'peak memory of a server, with the set-up',
  syncs: 'disk syncs of the leader',
} as const;

/** Gives the servers what they hold after some days. */
const fill = async (client: Client, nodes: number): Promise<void> => {
  const fillerBytes = 256 * 1024;
  for (let bytes = 0; bytes < retainedLogBytes; bytes += fillerBytes)
    await client.resolve('filler', randomBytes(fillerBytes), { supersede: true });
  // This starts the orchestrator's thread, as any plan would.
  await client.resolve(rerunSettingsKey, { json: { mode: 'off' } });
  const agents = planAgents(0, nodes);
  await registerNodes(
    client,
    agents.map(({ name }) => name),
  );
  const writes = agents.flatMap((agent) => {
    const keys = load.values.map((name) => `${scopeOf(agent)}out/${name}`);
    const json = { outcome: 'unchanged', used: keys.map((key) => ({ key, generation: 1 })) };
    return [
      ...keys.map((key) => resolveOperation(key, value)),
      ...recordedRuns.map((run) => resolveOperation(nodeRunKey(agent.name, run), { json })),
    ];
  });
  while (writes.length > 0) await client.batch(writes.splice(0, limits.operationsPerWriteMax));
};

const observe = async (system: RunningFuturestore, forMs: number): Promise<Measured> => {
  const { cluster, pids } = system;
  const [term, at] = [await highestTerm(cluster), await system.leader()];
  const only = (index: number): readonly number[] => pids.slice(index, index + 1);
  const [leader, follower] = [only(at), only(otherThan(at))];
  const counters = async (): Promise<Record<'ms' | 'leader' | 'follower' | 'syncs', number>> => ({
    syncs: (await cluster.metric(at + 1, 'futurestore_disk_sync_seconds_count')) ?? Number.NaN,
    ms: performance.now(),
    leader: processorSeconds(leader),
    follower: processorSeconds(follower),
  });
  const before = await counters();
  // A single reading could fall into a survey for the metrics.
  const bytes = { leader: [] as number[], follower: [] as number[] };
  for (; performance.now() < before.ms + forMs; await sleep(1000)) {
    bytes.leader.push(residentBytes(leader));
    bytes.follower.push(residentBytes(follower));
  }
  const after = await counters();
  if ((await highestTerm(cluster)) !== term) throw new Error('there was an election during the measurement');
  const perSecond = (name: keyof typeof after): number =>
    ((after[name] - before[name]) * 1000) / (after.ms - before.ms);
  return {
    [figures.leaderTime]: 100 * perSecond('leader'),
    [figures.followerTime]: 100 * perSecond('follower'),
    [figures.leaderMemory]: median(bytes.leader) / 1e6,
    [figures.followerMemory]: median(bytes.follower) / 1e6,
    [figures.peak]: Math.max(...pids.map(peakResidentBytes)) / 1e6,
    [figures.syncs]: perSecond('syncs'),
  };
};

const measure = async (
  system: RunningFuturestore,
  crowd: LibraryCrowd,
  nodes: number,
  quick: boolean,
): Promise<Measured> => {
  // The first 100 s still have the work and the garbage of the set-up.
  const [settlingMs, measuredMs] = quick ? [5_000, 15_000] : [100_000, 72_000];
  await fill(await system.cluster.connect(), nodes);
  await crowd.call('prepare');
  await crowd.connect(handshakesAtOnce);
  const [measured] = await Promise.all([
    sleep(settlingMs).then(() => observe(system, measuredMs)),
    crowd.call('playSite', load, nodes, settlingMs + measuredMs),
  ]);
  return measured;
};

const sizingWorkload = (nodes: number): SystemsWorkload => ({
  name: `sizing-${nodes}`,
  about: `${nodes} connected nodes, each with ${load.values.length} values and ${recordedRuns.length} recorded runs, await and replace their values every 30 minutes; the retained log is full, and metrics are read every 15 s`,
  rounds: 1,
  freshServers: true,
  figures: [
    { name: figures.leaderTime, unit: '%', better: 'less' },
    { name: figures.followerTime, unit: '%', better: 'less' },
    { name: figures.leaderMemory, unit: 'MB', better: 'less' },
    { name: figures.followerMemory, unit: 'MB', better: 'less' },
    { name: figures.peak, unit: 'MB', better: 'less' },
    { name: figures.syncs, unit: '/s', better: 'less' },
  ],
  futurestore: async (system, { quick }) => {
    const { cluster } = system;
    const authority = await createAuthority('agents', Date.now());
    await giveScopes(cluster, authority);
    const crowd = new LibraryCrowd(cluster, authority, 0, nodes);
    const scrapes = setInterval(() => {
      for (const id of cluster.ids) void cluster.adminGet(id, '/metrics');
    }, scrapeIntervalMs);
    try {
      return await Promise.race([measure(system, crowd, nodes, quick), failAfter(600_000 + 200 * nodes)]);
    } finally {
      clearInterval(scrapes);
      await crowd.close();
    }
  },
});

export const sizingWorkloads: readonly SystemsWorkload[] = [50, 500, 5_000].map(sizingWorkload);
