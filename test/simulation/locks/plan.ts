/** Draws a run for `lock` and `register`: three servers, a few programs, and one fault after the other. */
import type { Plan } from '../plan.ts';
import { Random } from '../random.ts';
import { drawReadersPlan } from '../readers/plan.ts';

const faults = [
  'election',
  'isolated leader',
  'isolated holder',
  'lost answers',
  'paused holder',
  'killed holder',
  'closed holder',
  'all servers down',
  'time jump',
] as const;

export type LockFault = (typeof faults)[number] | 'restore';

export interface LocksPlan {
  readonly faults: readonly LockFault[];
  readonly ttlMs: number;
}

/** The cluster is that of the readers: three servers with accurate clocks. */
export const drawLocksPlan = (seed: number): Plan => {
  const { readers: _readers, ...cluster } = drawReadersPlan(seed);
  const random = new Random(seed, 'locks');
  const drawn = random.shuffled(faults).slice(0, 4);
  const ttlMs = random.pick([2000, 4000, 10_000]);
  return { ...cluster, locks: { faults: random.chance(0.6) ? [...drawn, 'restore'] : drawn, ttlMs } };
};
