/** Finds the highest rate at which thousands of agents, each subscribed to its own scope, get their changes in time. */
import process from 'node:process';
import type { Client } from '../../src/client/index.ts';
import { createAuthority } from '../../src/lib/issuing/index.ts';
import { Crowd } from '../../test/agents/crowd.ts';
import { planAgent } from '../../test/agents/plan.ts';
import { machineMs } from '../../test/support/light-client.ts';
import { sleep } from '../../test/support/process-cluster.ts';
import { highestRate } from '../highest-rate.ts';
import { changeKey } from '../load/fleet.ts';
import { openLoop } from '../load/open-loop.ts';
import { SubscriberFleet } from '../load/subscriber-fleet.ts';
import { changeValue } from '../load/told-times.ts';
import { processorSeconds, residentBytes } from '../machine.ts';
import { percentile } from '../statistics.ts';
import { giveScopes } from '../systems/scopes.ts';
import type { Measured, SystemsWorkload } from '../workload.ts';

interface Site {
  readonly agents: number;
  readonly pids: readonly number[];
  /** Has a single process. */
  readonly crowd: Crowd<SubscriberFleet>;
  /** Spread over the servers in turn, like the agents. */
  readonly writers: readonly Client[];
  /** How many changes were written so far. */
  changes: number;
}

interface Trial {
  readonly measured: Measured;
  /** The share of the changes that took longer than `p99MsMax`. */
  readonly lateShare: number;
}

const p99MsMax = 250;
const firstRate = 500;
const writerCount = 12;
/** The pause before memory is measured, and before each trial. */
const settleMs = 2_000;
/** Changes that have not arrived this long after the last write was acknowledged are lost. */
const patienceMs = 30_000;

const figures = {
  rate: `highest rate with p99 within ${p99MsMax} ms`,
  half: 'at that rate: scheduled → told p50',
  most: 'at that rate: scheduled → told p99',
  servers: 'at that rate: processor of the servers',
  load: 'at that rate: processor of the load',
  memory: 'memory of the servers',
} as const;

/** Writes each change on another server than its agent's. Returns when all have arrived, so that no backlog reaches the next trial. */
const trial = async (site: Site, perSecond: number, seconds: number): Promise<Trial> => {
  const { agents, crowd, pids, writers } = site;
  const count = perSecond * seconds;
  await crowd.call('expect', count);
  await sleep(settleMs);
  const loadPids = [process.pid, ...crowd.processIds];
  const [serversBefore, loadBefore] = [processorSeconds(pids), processorSeconds(loadPids)];
  // Both clocks run at the same rate, and only start at different values.
  const offsetMs = machineMs() - performance.now();
  await openLoop(perSecond, count, (index, atMs) => {
    site.changes += 1;
    const agent = planAgent(site.changes % agents);
    const writer = writers[(agent.index + 1) % writers.length];
    const value = changeValue(index, atMs + offsetMs);
    return writer?.resolve(changeKey(agent, site.changes), value, { timeoutMs: 4 * patienceMs });
  });
  const endMs = performance.now() + patienceMs;
  for (;;) {
    const [told = 0] = await crowd.call('told');
    if (told >= count) break;
    if (performance.now() > endMs) throw new Error(`${count - told} changes were lost at ${perSecond}/s`);
    await sleep(100);
  }
  const [afterMs = []] = await crowd.call('toldAfterMs');
  const measured = {
    [figures.half]: percentile(afterMs, 0.5),
    [figures.most]: [...afterMs],
    [figures.servers]: ((processorSeconds(pids) - serversBefore) * 1e6) / count,
    [figures.load]: ((processorSeconds(loadPids) - loadBefore) * 1e6) / count,
  };
  return { measured, lateShare: afterMs.filter((ms) => ms > p99MsMax).length / count };
};

const measure = async (site: Site, trialSeconds: number): Promise<Measured> => {
  const { agents, crowd, pids } = site;
  await crowd.call('prepare');
  await sleep(settleMs);
  const bytesBefore = residentBytes(pids);
  await crowd.call('connect');
  await sleep(settleMs);
  const bytes = residentBytes(pids) - bytesBefore;
  // The warm-up, so that the servers' code is compiled.
  await trial(site, 2 * firstRate, 2 * trialSeconds);
  const trials = new Map<number, Measured>();
  const rate = await highestRate(firstRate, async (perSecond) => {
    const { measured, lateShare } = await trial(site, perSecond, trialSeconds);
    trials.set(perSecond, measured);
    console.log(`  ${perSecond}/s: ${(100 * lateShare).toFixed(1)}% took over ${p99MsMax} ms`);
    return lateShare < 0.01;
  });
  return { [figures.rate]: rate, ...trials.get(rate), [figures.memory]: bytes / 1024 / agents };
};

/** Without etcd, in which each new user takes longer to create than the last: 5,000 take minutes. */
export const scopedWorkload: SystemsWorkload = {
  name: 'scoped',
  about:
    '5,000 agents (--quick: 500; or --agents) with a certificate each follow their own scopes, in which new keys are written on another server; 10 s at each rate (--quick: 2 s)',
  rounds: 1,
  freshServers: true,
  figures: [
    { name: figures.rate, unit: '/s', better: 'more' },
    { name: figures.half, unit: 'ms', better: 'less' },
    { name: figures.most, unit: 'ms', better: 'less' },
    { name: figures.servers, unit: 'µs each', better: 'less' },
    { name: figures.load, unit: 'µs each', better: 'less' },
    { name: figures.memory, unit: 'KiB each', better: 'less' },
  ],
  futurestore: async ({ cluster, pids }, { quick, agents = quick ? 500 : 5_000 }) => {
    const authority = await createAuthority('agents', Date.now());
    await giveScopes(cluster, authority);
    const writers = await Promise.all(
      Array.from({ length: writerCount }, (_, index) =>
        cluster.connect({ server: 1 + (index % pids.length) }),
      ),
    );
    const crowd = new Crowd(SubscriberFleet, cluster, { authority, agents, agentsPerProcess: agents });
    try {
      return await measure({ agents, pids, crowd, writers, changes: 0 }, quick ? 2 : 10);
    } finally {
      await crowd.close();
    }
  },
};
