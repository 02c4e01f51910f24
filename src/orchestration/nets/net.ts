/** A place/transition net as people draw it: nodes with ids, names and positions, and arcs with weights. */

export interface Position {
  readonly x: number;
  readonly y: number;
}

export interface NetPlace {
  readonly id: string;
  /** What people call it; the id where the net gives no name. */
  readonly name: string;
  /** The initial marking. */
  readonly tokens: number;
  readonly position?: Position;
}

export interface NetTransition {
  readonly id: string;
  readonly name: string;
  readonly position?: Position;
  /** Among the transitions with enough input tokens, only those with the highest priority can fire. Absent in nets without priorities. */
  readonly priority?: number;
}

export interface NetArc {
  readonly id: string;
  /** Ids of a place and a transition, in either order. */
  readonly source: string;
  readonly target: string;
  readonly weight: number;
}

export interface Net {
  readonly id: string;
  /** '' where it has none. */
  readonly name: string;
  readonly places: readonly NetPlace[];
  readonly transitions: readonly NetTransition[];
  readonly arcs: readonly NetArc[];
  /** The file mixes timed and immediate transitions, and that distinction was dropped. */
  readonly isUntimed?: true;
}

/** The limit for a place's initial tokens and for an arc's weight. The analysis uses 32-bit integers, which must hold their sum. */
export const tokensMax = 2 ** 30 - 1;

/** A net that cannot be analysed or written: the message says which node or arc is wrong. */
export class NetError extends Error {
  override readonly name = 'NetError';
}

/** The limit for the tokens that accumulate in a place as transitions fire: the largest signed 32-bit integer. */
export const countedTokensMax = 2 ** 31 - 1;

/** Thrown before a 32-bit token count overflows, which would make all later results wrong. */
export class TooManyTokens extends NetError {
  constructor() {
    super(`a place would exceed the limit of ${countedTokensMax} tokens`);
  }
}
