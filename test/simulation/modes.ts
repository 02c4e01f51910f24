/** The kinds of run that a seed can stand for. */
import type { FleetTheme } from './fleet/themes.ts';
import { drawLivenessPlan } from './liveness/scenario.ts';
import { drawLocksPlan } from './locks/plan.ts';
import type { Plan } from './plan.ts';
import { withProducers } from './producers/plan.ts';
import { drawReadersPlan, withReadersSequel } from './readers/plan.ts';
import { drawPlan, drawRelaysPlan } from './scenario.ts';
import { withClocksSequel } from './wrong-clocks.ts';

export interface Mode {
  readonly liveness?: boolean | undefined;
  readonly locks?: boolean | undefined;
  readonly readers?: boolean | undefined;
  readonly relays?: boolean | undefined;
  readonly theme?: FleetTheme | undefined;
}

export const planOf = (seed: number, { liveness, locks, readers, relays, theme }: Mode): Plan => {
  if (liveness === true) return drawLivenessPlan(seed);
  if (locks === true) return drawLocksPlan(seed);
  if (readers === true) return drawReadersPlan(seed);
  return withReadersSequel(
    relays === true ? drawRelaysPlan(seed, theme) : withClocksSequel(withProducers(drawPlan(seed))),
  );
};

/** The options of `npm run simulate` that choose the mode. */
export const flagsOf = ({ liveness, locks, readers, relays, theme }: Mode): readonly string[] => [
  ...(liveness === true ? ['--liveness'] : []),
  ...(locks === true ? ['--locks'] : []),
  ...(readers === true ? ['--readers'] : []),
  ...(relays === true ? ['--relays'] : []),
  ...(theme === undefined ? [] : ['--theme', theme]),
];

/** One run. */
export interface Case {
  readonly seed: number;
  readonly mode: Mode;
}

/** The options of `npm run simulate` that repeat it. */
export const nameOfCase = ({ seed, mode }: Case): string => [...flagsOf(mode), '--seed', seed].join(' ');
