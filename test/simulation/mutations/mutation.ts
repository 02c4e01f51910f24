import type { FleetTheme } from '../fleet/themes.ts';
import type { LastingFault, LivenessPlan } from '../liveness/plan.ts';
import type { LockFault } from '../locks/plan.ts';
import type { AgentPlan, FaultKind, FleetPlan, NodeFault, Plan, StoreTheme } from '../plan.ts';
import type { Episode, ReadersPlan } from '../readers/plan.ts';

/** Something that a scenario may have: a theme, a kind of fault, or an option that is set. */
export type Feature =
  | StoreTheme
  | FaultKind
  | NodeFault['kind']
  | keyof Plan
  | keyof AgentPlan
  | keyof FleetPlan
  | LastingFault['kind']
  | keyof LivenessPlan
  | keyof ReadersPlan
  | Episode
  | LockFault;

export interface Mutation {
  readonly name: string;
  /** The rule that the mutation breaks. */
  readonly rule: string;
  /** Path below src. */
  readonly file: string;
  /** Occurs exactly once in the file. */
  readonly find: string;
  readonly replace: string;
  /** It is tried with the runs of `npm run simulate -- --relays`, or only with those of the theme that provokes it. */
  readonly relays?: true | FleetTheme;
  /** It is tried with the runs of `npm run simulate -- --liveness`. */
  readonly liveness?: true;
  /** It is tried with the runs of `npm run simulate -- --readers`. */
  readonly readers?: true;
  /** It is tried with the runs of `npm run simulate -- --locks`. */
  readonly locks?: true;
  /** Seeds whose scenario lacks one of these are skipped, because they can hardly reveal the bug. */
  readonly needs?: readonly Feature[];
  /** Found within a few seeds, so --short tries it too. */
  readonly quick?: true;
  /** A seed that has found it, where the first few do not. It is tried first, and joins the slice. */
  readonly likelySeed?: number;
}

/** `text` is the content of the mutation's file. */
export const mutatedText = ({ name, file, find, replace }: Mutation, text: string): string => {
  if (!text.includes(find)) throw new Error(`${name}: "${find}" is not in ${file} any more`);
  return text.replace(find, () => replace);
};
