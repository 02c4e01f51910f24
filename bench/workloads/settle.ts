/** Measures writes: new futures, and values that replace others. */
import { percentile } from '../statistics.ts';
import { h2load } from '../load/h2load.ts';
import { grpcFrame } from '../load/etcd-client.ts';
import { keyOf, value, type LoadOperation } from '../load/operations.ts';
import { whenDone } from '../load/key-value-client.ts';
import { connectKeyValue } from '../load/key-value-clients.ts';
import { keyValueLoad } from '../load/key-value-load.ts';
import type { LoadResult, LoadShape } from '../load/load.ts';
import type { RunningKeyValue } from '../systems/system.ts';
import type { Conditions, FigureDescription, Measured, SystemsWorkload } from '../workload.ts';
import { processorSeconds } from '../machine.ts';

export const throughput = 'throughput (peak, closed loop)';

const measuredOf = (
  { operations, seconds, latenciesMs, generatorSeconds }: LoadResult,
  serverSeconds: number,
): Measured => ({
  [throughput]: operations / seconds,
  'latency p50': percentile(latenciesMs, 0.5),
  'latency p99': latenciesMs,
  'processor of the servers': (serverSeconds / operations) * 1e6,
  'processor of the load': (generatorSeconds / operations) * 1e6,
});

type Goal = Pick<FigureDescription, 'ratioGoal' | 'headline'>;

/** Goals for the ratios to etcd. Figures without a goal are reported too. */
export interface LoadGoals {
  readonly throughput?: Goal;
  readonly p50?: Goal;
  readonly p99?: Goal;
  readonly processor?: Goal;
}

export const loadFigures = (goals: LoadGoals): readonly FigureDescription[] => [
  { name: throughput, unit: '/s', better: 'more', ...goals.throughput },
  { name: 'latency p50', unit: 'ms', better: 'less', ...goals.p50 },
  { name: 'latency p99', unit: 'ms', better: 'less', ...goals.p99 },
  { name: 'processor of the servers', unit: 'µs each', better: 'less', ...goals.processor },
  { name: 'processor of the load', unit: 'µs each', better: 'less' },
];

/** Runs the load, and adds the processor time that the servers use meanwhile. */
export const withProcessors = async (
  pids: readonly number[],
  load: () => Promise<LoadResult>,
): Promise<Measured> => {
  const before = processorSeconds(pids);
  const result = await load();
  return measuredOf(result, processorSeconds(pids) - before);
};

/** Also for --quick: each round starts a new load process with new connections, and a round of 2 s reads a fifth too low. */
const roundSeconds = 8;

export const shapeOf = (connections: number, outstanding: number, conditions: Conditions): LoadShape =>
  conditions.warming ?? { connections, outstanding, seconds: roundSeconds };

/**
 * A single client asks another server in each round. Otherwise it would be luck whether that server leads, which saves two
 * messages for each write.
 */
const inTurn = <Endpoint>(endpoints: readonly Endpoint[], { round }: Conditions): readonly Endpoint[] => {
  const first = round % endpoints.length;
  return [...endpoints.slice(first), ...endpoints.slice(0, first)];
};

const putFrame = (): Buffer =>
  grpcFrame('PutRequest', { key: Buffer.from(keyOf('bench', 0, 0)), value: Buffer.from(value) });

const settleWorkload = (
  name: string,
  about: string,
  connections: number,
  outstanding: number,
  goals: LoadGoals,
  operation: (round: number) => LoadOperation = (round) => ({ kind: 'settle', prefix: `b${round}` }),
): SystemsWorkload => ({
  name,
  about: `${connections} connections × ${outstanding} outstanding, ${about}`,
  warm: 'loads',
  figures: loadFigures(goals),
  futurestore: (system, conditions) =>
    withProcessors(system.pids, () =>
      keyValueLoad({
        endpoints: inTurn(system.loadEndpoints, conditions),
        operation: operation(conditions.round),
        ...shapeOf(connections, outstanding, conditions),
      }),
    ),
  etcd: (system, conditions) =>
    withProcessors(system.pids, () =>
      h2load(
        inTurn(system.endpoints, conditions),
        { method: 'etcdserverpb.KV/Put', body: putFrame() },
        shapeOf(connections, outstanding, conditions),
      ),
    ),
  keyValue: async (system, conditions) => {
    const wanted = operation(conditions.round);
    if (wanted.kind === 'overwrite') await putAll(system, wanted.keys);
    return await putting(system, wanted, connections, outstanding, conditions);
  },
  // For the bare parts, replacing a value is the same as writing a new one.
  parts: (system, conditions) =>
    putting(system, { kind: 'settle', prefix: `b${conditions.round}` }, connections, outstanding, conditions),
});

const putting = (
  { pids, endpoints }: RunningKeyValue,
  operation: LoadOperation,
  connections: number,
  outstanding: number,
  conditions: Conditions,
): Promise<Measured> =>
  withProcessors(pids, () =>
    keyValueLoad({
      endpoints: inTurn(endpoints, conditions),
      operation,
      ...shapeOf(connections, outstanding, conditions),
    }),
  );

/** Writes the keys first, so that the load can use `overwrite`, which is cheaper in some stores. */
const putAll = async ({ endpoints }: RunningKeyValue, keys: number): Promise<void> => {
  const [endpoint] = endpoints;
  if (endpoint === undefined) throw new Error('the store has no server');
  const client = await connectKeyValue(endpoint);
  const numbers = Array.from({ length: keys }, (_, number) => number);
  await Promise.all(
    numbers.map((number) => whenDone((done) => client.put(keyOf('overwrite', number, 0), value, done))),
  );
  client.close();
};

const newFuture = 'a new future each (etcd: put)';

export const manySettles = settleWorkload('settle-1000', newFuture, 100, 10, {
  throughput: { headline: 'Plain put, 100 × 10' },
});

/** These have no goals, because etcd does less: it overwrites one key for an anonymous client. */
export const settleWorkloads: readonly SystemsWorkload[] = [
  settleWorkload('settle-1', newFuture, 1, 1, { p50: { headline: 'Plain put, one at a time: median' } }),
  settleWorkload('settle-100', newFuture, 100, 1, { throughput: { headline: 'Plain put, 100 × 1' } }),
  manySettles,
  settleWorkload('settle-wide', newFuture, 1000, 1, {}),
  settleWorkload('overwrite', 'the values of 1,000 keys replaced', 100, 10, {}, () => ({
    kind: 'overwrite',
    keys: 1000,
  })),
];
