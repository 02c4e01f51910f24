/** Finds the highest rate at which thousands of agents, each subscribed to its own scope, get their changes in time. */
import process from 'node:process';
import { fileURLToPath } from 'node:url';
import { loadProfile, type Client } from '../../src/client/index.ts';
import { createAuthority } from '../../src/lib/issuing/index.ts';
import { planAgent } from '../../test/agents/plan.ts';
import { machineMs } from '../../test/support/light-client.ts';
import { sleep } from '../../test/support/process-cluster.ts';
import { ProcessObject } from '../../test/support/process-object.ts';
import { highestRate } from '../highest-rate.ts';
import { changeKey, type FleetOptions } from '../load/fleet.ts';
import { openLoop } from '../load/open-loop.ts';
import type { SubscriberFleet } from '../load/subscriber-fleet.ts';
import { changeValue } from '../load/told-times.ts';
import { processorSeconds, residentBytes } from '../machine.ts';
import { percentile } from '../statistics.ts';
import { giveScopes } from '../systems/scopes.ts';
import type { Measured, SystemsWorkload } from '../workload.ts';

interface Site {
  readonly agents: number;
  readonly pids: readonly number[];
  readonly fleet: ProcessObject<SubscriberFleet, FleetOptions>;
  /** Spread over the servers in turn, like the agents. */
  readonly writers: readonly Client[];
  /** How many changes were written so far. */
  changes: number;
}

const p99MsMax = 250;
const firstRate = 500;
const writerCount = 12;
/** Limited, because a server gives up a handshake after five seconds. */
const handshakesAtOnce = 32;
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
const trial = async (site: Site, perSecond: number, seconds: number): Promise<Measured> => {
  const { agents, fleet, pids, writers } = site;
  const count = perSecond * seconds;
  await fleet.call('expect', count);
  await sleep(settleMs);
  const loadPids = [process.pid, fleet.processId];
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
  for (let told = await fleet.call('told'); told < count; told = await fleet.call('told')) {
    if (performance.now() > endMs) throw new Error(`${count - told} changes were lost at ${perSecond}/s`);
    await sleep(100);
  }
  const afterMs = await fleet.call('toldAfterMs');
  return {
    [figures.half]: percentile(afterMs, 0.5),
    [figures.most]: percentile(afterMs, 0.99),
    [figures.servers]: ((processorSeconds(pids) - serversBefore) * 1e6) / count,
    [figures.load]: ((processorSeconds(loadPids) - loadBefore) * 1e6) / count,
  };
};

const measure = async (site: Site, trialSeconds: number): Promise<Measured> => {
  const { agents, fleet, pids } = site;
  await fleet.call('prepare');
  await sleep(settleMs);
  const bytesBefore = residentBytes(pids);
  await fleet.call('connect');
  await sleep(settleMs);
  const bytes = residentBytes(pids) - bytesBefore;
  // The warm-up, so that the servers' code is compiled.
  await trial(site, 2 * firstRate, 2 * trialSeconds);
  const trials = new Map<number, Measured>();
  const rate = await highestRate(firstRate, async (perSecond) => {
    const measured = await trial(site, perSecond, trialSeconds);
    trials.set(perSecond, measured);
    const p99Ms = measured[figures.most] ?? Number.NaN;
    console.log(`  ${perSecond}/s: p99 ${p99Ms.toFixed(0)} ms`);
    return p99Ms <= p99MsMax;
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
  futurestore: async ({ cluster, endpoints, pids, profile }, { quick, agents = quick ? 500 : 5_000 }) => {
    const authority = await createAuthority('agents', Date.now());
    await giveScopes(cluster, authority);
    const writers = await Promise.all(
      Array.from({ length: writerCount }, (_, index) =>
        cluster.connect({ server: 1 + (index % pids.length) }),
      ),
    );
    const worker = fileURLToPath(new URL('../load/subscriber-fleet-worker.js', import.meta.url));
    const options = { agents, endpoints, ca: loadProfile(profile).ca, authority, handshakesAtOnce };
    const fleet: Site['fleet'] = new ProcessObject('a process of agents', worker, [], options);
    try {
      return await measure({ agents, pids, fleet, writers, changes: 0 }, quick ? 2 : 10);
    } finally {
      await fleet.close();
    }
  },
};
