/** The kinds of run that a seed can stand for. */
import type { FleetTheme } from './fleet/themes.ts';
import { drawLivenessPlan } from './liveness/scenario.ts';
import type { Plan } from './plan.ts';
import { drawPlan, drawRelaysPlan } from './scenario.ts';

export interface Mode {
  readonly liveness?: boolean | undefined;
  readonly relays?: boolean | undefined;
  readonly theme?: FleetTheme | undefined;
}

export const planOf = (seed: number, { liveness, relays, theme }: Mode): Plan => {
  if (liveness === true) return drawLivenessPlan(seed);
  return relays === true ? drawRelaysPlan(seed, theme) : drawPlan(seed);
};

/** The options of `npm run simulate` that choose the mode. */
export const flagsOf = ({ liveness, relays, theme }: Mode): readonly string[] => [
  ...(liveness === true ? ['--liveness'] : []),
  ...(relays === true ? ['--relays'] : []),
  ...(theme === undefined ? [] : ['--theme', theme]),
];
