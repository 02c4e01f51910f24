/** The view and moves of the token game, in which the user chooses which of a net's transitions fire. */
import type { NetShapes } from './net-shapes.ts';

/** The layout of a larger net takes long, and nobody finds a way through the picture. */
export const drawnNodesMax = 500;

export type GameMove =
  | { readonly name: 'fire'; readonly transition: number }
  /** `next`: the next step of a trace, or any transition by chance. */
  | { readonly name: 'back' | 'next' | 'restart' }
  /** Starts again, and takes the same chances for the same seed. */
  | { readonly name: 'seed'; readonly seed: number }
  /** Starts again with this trace: ids or names of transitions, or what `net check --json` prints. */
  | { readonly name: 'replay'; readonly trace: string };

interface NamedTransition {
  /** Its number in the net. */
  readonly id: number;
  readonly name: string;
}

interface MarkedPlace {
  readonly id: number;
  readonly name: string;
  readonly tokens: number;
}

/** Of a long list, only the beginning is here. */
interface Beginning<Row> {
  readonly total: number;
  readonly first: readonly Row[];
}

export interface NetGameView {
  readonly kind: 'net-game';
  readonly name: string;
  readonly places: number;
  readonly transitions: number;
  /** The shapes have the ids `p0`, `p1`, … and `t0`, `t1`, …. Absent for a net that is too large. */
  readonly picture?: NetShapes & { readonly width: number; readonly height: number };
  readonly marked: Beginning<MarkedPlace>;
  readonly enabled: Beginning<NamedTransition>;
  /** How many steps there are, also those that were taken back or are still to come. */
  readonly steps: number;
  /** How many of them have been taken. */
  readonly taken: number;
  /** The last ones that were taken. */
  readonly latest: readonly { readonly id: number; readonly name: string }[];
  /** What has fired last. `count` grows with each firing. */
  readonly fired: { readonly count: number; readonly transitions: readonly number[] };
  readonly seed: number;
  /** The same steps in a terminal. */
  readonly command: string;
  /** Why the last move was not possible. */
  readonly problem?: string;
}
