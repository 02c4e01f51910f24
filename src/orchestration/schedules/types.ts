/** The input and the results of building a run from a stored plan. */
import type { SelectorData, MissingSelectorData } from '../plans/language/index.ts';
import type { KnownNode, PlanRun, RequestRefusal } from '../plans/model/index.ts';

/** What the store knows about nodes. */
export interface Inventory {
  readonly nodes: readonly KnownNode[];
  /** Groups and classes. They are read only for plans that need them. */
  readonly further?: SelectorData;
}

export interface Refused {
  readonly refusal: RequestRefusal;
}

/** The caller must add these facts to the inventory, and build again. */
export interface MissingFacts {
  readonly wanted: readonly MissingSelectorData[];
}

export type BuiltRun =
  { readonly run: PlanRun; readonly allowedNodes: readonly KnownNode[] } | Refused | MissingFacts;

export const refused = (reason: RequestRefusal['reason'], ...problems: readonly string[]): Refused => ({
  refusal: { reason, problems },
});
