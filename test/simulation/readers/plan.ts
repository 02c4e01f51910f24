/** Draws a run for the readers: three servers, the programs of `test/workloads`, and one fault after the other. */
import type { Plan } from '../plan.ts';
import { Random } from '../random.ts';

const episodes = [
  'rolling restart',
  'relay restart',
  'outage',
  'lost claim answer',
  'lonely restart',
  'leader crash',
] as const;

export type Episode = (typeof episodes)[number] | 'restore';

export interface ReadersPlan {
  readonly episodes: readonly Episode[];
  /** The speed of the distant reader's link. The registry changes by about 100 KB a second. */
  readonly distantBytesPerSecond: number;
  /** After the faults, the writers continue until the slowest reader has caught up. */
  readonly hasCalm: boolean;
}

/** One in this many seeds of the other modes ends with such a run. It has its own cluster, so it changes nothing before it. */
const sequelEvery = 10;

export const withReadersSequel = (plan: Plan): Plan =>
  plan.seed % sequelEvery === 3 ? { ...plan, hasReadersSequel: true } : plan;

export const drawReadersPlan = (seed: number): Plan => {
  const random = new Random(seed, 'readers');
  const drawn = random.shuffled(episodes).slice(0, 4);
  const plan: Plan = {
    seed,
    durationMs: 0,
    servers: Array.from({ length: 3 }, () => ({
      wallOffsetMs: random.whole(-20, 20),
      clockRate: 1,
      diskLatencyMs: random.pick([1, 3, 10]),
    })),
    electionTimeoutMs: 1000,
    heartbeatIntervalMs: 250,
    logRetainBytes: random.pick([20_000, 1_000_000]),
    raft: {},
    store: random.chance(0.3) ? { tombstonesMax: 5, tombstoneAgeMs: 500 } : {},
    network: {
      latencyMs: random.pick([1, 3]),
      jitterMs: 0,
      loss: 0,
      duplication: 0,
      reordering: 0,
      reorderMs: 5,
    },
    agentsLatencyMs: random.pick([1, 5, 20]),
    keys: 0,
    valueBytesMax: 0,
    agents: [],
    faults: [],
  };
  return {
    ...plan,
    readers: {
      episodes: random.chance(0.6) ? [...drawn, 'restore'] : drawn,
      distantBytesPerSecond: random.pick([60_000, 90_000, 300_000]),
      // A store that forgets deletions within a second resets the slowest reader for as long as keys are deleted.
      hasCalm: random.chance(0.5) && plan.store.tombstonesMax === undefined,
    },
  };
};
