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

export type LockFault = (typeof faults)[number] | 'restore' | 'flood';

export interface LocksPlan {
  readonly faults: readonly LockFault[];
  readonly ttlMs: number;
  /** Holders write in bulk during all faults, and not only in a `flood`. */
  readonly areHoldersBusy: boolean;
}

/** The cluster is that of the readers: three servers with accurate clocks. */
export const drawLocksPlan = (seed: number): Plan => {
  const { readers: _readers, ...cluster } = drawReadersPlan(seed);
  const random = new Random(seed, 'locks');
  const drawn = random.shuffled(faults).slice(0, 4);
  const ttlMs = random.pick([2000, 4000, 10_000]);
  const ending = random.chance(0.6) ? (['restore'] as const) : [];
  const areHoldersBusy = random.chance(0.5);
  return { ...cluster, locks: { faults: [...drawn, 'flood', ...ending], ttlMs, areHoldersBusy } };
};
