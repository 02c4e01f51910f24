/** Adds overloaded gateways and dying producers to some runs, and draws the run that has nothing but producers and outages. */
import type { Fault, Plan } from '../plan.ts';
import { Random } from '../random.ts';
import { drawReadersPlan } from '../readers/plan.ts';

const outages = [
  'all gateways overloaded',
  'one gateway overloaded',
  'no majority',
  'all servers down',
  'all disks hung',
  'handovers',
  'rolling restarts',
] as const;

export type Outage = (typeof outages)[number];

/** One in this many seeds of the default mode ends with a run for producers. */
const sequelEvery = 10;

export const withProducers = (drawn: Plan): Plan => {
  const plan: Plan = drawn.seed % sequelEvery === 7 ? { ...drawn, hasProducersSequel: true } : drawn;
  const random = new Random(plan.seed, 'overloaded gateways');
  // A theme has its own sequence of faults, and nodes take the programs' numbers.
  if (!random.chance(0.7) || plan.theme !== undefined || plan.fleet !== undefined) return plan;
  const overloads = Array.from({ length: random.whole(1, 4) }, (): Fault => {
    const [atMs, forMs] = [random.whole(0, plan.durationMs - 1), random.whole(500, 6000)];
    return { atMs, kind: 'overloaded_gateway', target: random.pick(['leader', 'follower'] as const), forMs };
  });
  const faults = [...plan.faults, ...overloads].sort((one, other) => one.atMs - other.atMs);
  return {
    ...plan,
    faults,
    producerDiesAtMs: random.whole(Math.floor(plan.durationMs / 2), plan.durationMs - 1),
  };
};

/** The cluster is that of the readers: three servers with accurate clocks. */
export const drawProducersPlan = (seed: number): Plan => {
  const { readers: _readers, ...cluster } = drawReadersPlan(seed);
  return { ...cluster, encodesPeers: true, outages: new Random(seed, 'outages').shuffled(outages) };
};
