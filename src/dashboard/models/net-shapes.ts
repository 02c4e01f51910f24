/** The shapes in a drawing of a net. */
import type { Tone } from './parts.ts';

export interface Point {
  readonly x: number;
  readonly y: number;
}

export interface PlaceShape {
  readonly id: string;
  readonly at: Point;
  readonly radius: number;
  readonly name: string;
  readonly nameIs: 'above' | 'below';
  /** For its tokens, as long as it has any. */
  readonly tone?: Tone;
}

export interface TransitionShape {
  readonly id: string;
  readonly at: Point;
  readonly width: number;
  readonly height: number;
  readonly name: string;
  /** Below the transition. */
  readonly note?: string;
}

export interface ArcShape {
  /** A place and a transition, in either order. */
  readonly from: string;
  readonly to: string;
  readonly points: readonly Point[];
  /** `both-ways`: the transition gives back what it takes. `gate`: the tokens must be there, and stay. */
  readonly kind: 'arc' | 'both-ways' | 'gate';
  /** How many tokens it moves. */
  readonly weight: number;
}

export interface NetShapes {
  readonly places: readonly PlaceShape[];
  readonly transitions: readonly TransitionShape[];
  readonly arcs: readonly ArcShape[];
}
