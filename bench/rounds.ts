/** How often a workload runs, and what warms up the servers before its first round. */
import type { LoadShape } from './load/load.ts';
import { p99SamplesMin } from './statistics.ts';
import type { Conditions, SystemsWorkload, Workload } from './workload.ts';

/** Many requests in flight soon get the code for requests compiled, but not the code that runs once in a server's turn. */
const manyAtOnce: LoadShape = { connections: 100, outstanding: 10, seconds: 6 };

/** Single requests do that, within about 3,000 of them. */
const oneByOne: LoadShape = { connections: 1, outstanding: 1, seconds: 15 };

/** What each system does before the measured rounds: rounds with these loads, or with the workload's own. */
export const warmUpOf = (
  warm: SystemsWorkload['warm'],
  quick: boolean,
): readonly Pick<Conditions, 'warming'>[] => {
  if (warm === undefined) return [];
  if (warm === 'round') return [quick ? { warming: manyAtOnce } : {}];
  return [{ warming: manyAtOnce }, { warming: quick ? { ...oneByOne, seconds: 10 } : oneByOne }];
};

/** How long each round has to last at this rate, so that all rounds together support a p99. A single quick round does not try. */
export const secondsForP99 = (
  perSecond: number,
  { quick, rounds }: Pick<Conditions, 'quick' | 'rounds'>,
): number => (quick && rounds === 1 ? 0 : Math.ceil(p99SamplesMin / perSecond / rounds));

/** `asked` is the number that the command gives, if it gives one. */
export const roundsOf = (
  { rounds = 3 }: Pick<Workload, 'rounds'>,
  { quick, asked }: { readonly quick: boolean; readonly asked?: number | undefined },
): number => asked ?? (quick ? 1 : rounds);
