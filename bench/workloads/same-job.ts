/** Gives Futurestore and etcd the same job: agents with certificates and scopes create keys that must not exist yet, and await them. */
import { createAuthority, type Credentials } from '../../src/lib/issuing/index.ts';
import { AgentIssuer } from '../../test/agents/certificates.ts';
import { planAgents } from '../../test/agents/plan.ts';
import { sleep } from '../../test/support/process-cluster.ts';
import { EtcdClient } from '../load/etcd-client.ts';
import { FuturestoreClient } from '../load/futurestore-client.ts';
import type { LoadResult } from '../load/load.ts';
import { SameJob, type AgentConnection, type JobAgent } from '../load/same-job.ts';
import { writeAllToDisk } from '../machine.ts';
import { secondsForP99, warmUpOf } from '../rounds.ts';
import { startEtcdWithAgents } from '../systems/etcd.ts';
import { giveScopes } from '../systems/scopes.ts';
import type { RunningSystem } from '../systems/system.ts';
import type { Conditions, FigureDescription, Measured, SystemsWorkload } from '../workload.ts';
import { loadFigures, withProcessors, type LoadGoals } from './settle.ts';

interface Row {
  readonly name: string;
  readonly figures: readonly FigureDescription[];
  /** The servers stand idle for this long before the row, instead of warming up with its load. */
  readonly idleMs?: number;
  /** The least duration of a round, if the usual one has too few writes for a p99 that is published. */
  readonly secondsMin?: (conditions: Conditions) => number;
  load(job: SameJob, seconds: number): Promise<LoadResult>;
}

type Connect = (
  server: number,
  identity: { readonly cert: string; readonly key: string },
) => Promise<AgentConnection>;

const agentCount = 100;
const perSecond = 200;
const serversTime = '– processor time of the servers';

const closedLoop = (connections: number, outstanding: number, goals: LoadGoals): Row => ({
  name: `${connections} × ${outstanding}`,
  figures: loadFigures(goals),
  load: (job, seconds) => job.closedLoop({ connections, outstanding, seconds }),
});

const fixedRateFigures = (goals: LoadGoals): readonly FigureDescription[] =>
  loadFigures(goals).filter(({ unit }) => unit !== '/s');

/** The heavy loads come last, because they leave compactions behind. */
const busyRows: readonly Row[] = [
  closedLoop(1, 1, { p50: { ratioGoal: 1.2, headline: 'Same job, one write at a time: median' } }),
  {
    name: `${perSecond}/s`,
    figures: fixedRateFigures({
      p50: { ratioGoal: 1.15, headline: `Same job, ${perSecond} writes a second: median` },
      processor: { ratioGoal: 1.1, headline: serversTime },
    }),
    load: (job, seconds) => job.fixedRate(perSecond, seconds),
  },
  {
    name: `awaited, ${perSecond}/s`,
    figures: fixedRateFigures({
      p50: { headline: 'Same job, from a write to its waiter: median' },
      p99: { headline: '– p99' },
    }),
    secondsMin: (conditions) => secondsForP99(perSecond, conditions),
    load: (job, seconds) => job.awaited(perSecond, seconds),
  },
  closedLoop(agentCount, 1, {
    throughput: { headline: 'Same job, 100 × 1' },
    processor: { ratioGoal: 0.7, headline: serversTime },
  }),
  closedLoop(agentCount, 10, {
    throughput: { headline: 'Same job, 100 × 10' },
    processor: { ratioGoal: 0.5, headline: serversTime },
  }),
];

/** A real server writes in bursts, and V8 may discard its optimised code between them. */
const idleRows: readonly Row[] = [
  closedLoop(1, 1, {}),
  {
    ...closedLoop(1, 1, { p50: { headline: 'Same job, after two idle minutes: median' } }),
    name: 'the first second after two idle minutes',
    idleMs: 120_000,
    load: (job) => job.closedLoop({ connections: 1, outstanding: 1, seconds: 1 }),
  },
];

const figureName = (row: Row, figure: string): string => `${row.name}: ${figure}`;

const measure = async (
  rows: readonly Row[],
  { pids }: RunningSystem,
  authority: Credentials,
  conditions: Conditions,
  connect: Connect,
): Promise<Measured> => {
  const { quick } = conditions;
  const issuer = await AgentIssuer.of(authority);
  const agents: JobAgent[] = [];
  try {
    for (const plan of planAgents(0, agentCount)) {
      const { certificate: cert, privateKey: key } = await issuer.issue(plan);
      const writer = await connect(plan.index % pids.length, { cert, key });
      agents.push({ plan, writer, waiter: await connect((plan.index + 1) % pids.length, { cert, key }) });
    }
    const job = new SameJob(agents);
    console.log('    warming up');
    await job.awaited(1000, quick ? 1 : 3);
    for (const { warming } of warmUpOf('loads', quick)) if (warming) await job.closedLoop(warming);
    const measured: Record<string, Measured[string]> = {};
    for (const row of rows) {
      console.log(`    measuring ${row.name}`);
      // V8 compiles other code for each kind of load, which a server in service has long since done.
      if (row.idleMs !== undefined) await sleep(row.idleMs);
      else await row.load(job, quick ? 2 : 4);
      writeAllToDisk();
      const seconds = Math.max(quick ? 3 : 5, row.secondsMin?.(conditions) ?? 0);
      const result = await withProcessors(pids, () => row.load(job, seconds));
      for (const [figure, value] of Object.entries(result)) measured[figureName(row, figure)] = value;
    }
    return measured;
  } finally {
    for (const connection of agents.flatMap(({ writer, waiter }) => [writer, waiter])) connection.close();
  }
};

const workloadOf = (name: string, about: string, rows: readonly Row[]): SystemsWorkload => ({
  name,
  about,
  freshServers: true,
  figures: rows.flatMap((row) => row.figures.map((one) => ({ ...one, name: figureName(row, one.name) }))),
  futurestore: async (system, conditions) => {
    const authority = await createAuthority('agents', Date.now());
    await giveScopes(system.cluster, authority);
    const { loadEndpoints } = system;
    return await measure(rows, system, authority, conditions, (server, identity) => {
      const endpoint = loadEndpoints[server];
      if (endpoint === undefined) throw new Error(`there is no server at ${server}`);
      return FuturestoreClient.connect({ ...endpoint, identity });
    });
  },
  etcd: async (anonymous, conditions) => {
    // Agents are known by their certificates.
    if (anonymous.ca === undefined) return {};
    await anonymous.stop();
    const authority = await createAuthority('agents', Date.now());
    const system = await startEtcdWithAgents(authority, agentCount);
    try {
      return await measure(rows, system, authority, conditions, async (server, identity) => {
        const client = new EtcdClient(system.endpoints[server] ?? '', { ca: system.ca ?? '', ...identity });
        return {
          create: (key, value) => client.create(key, value),
          watch: (keys, told) => client.watch(keys, ({ key }) => told(key)),
          close: () => client.close(),
        };
      });
    } finally {
      await system.stop();
    }
  },
});

export const sameJobWorkloads: readonly SystemsWorkload[] = [
  workloadOf(
    'same-job',
    `${agentCount} agents with a certificate and a scope each create keys that must not exist, and await them on another server (etcd: users, transactions and watches)`,
    busyRows,
  ),
  { ...workloadOf('after-idle', 'the same job, before and after a pause', idleRows), rounds: 1 },
];
