/** A symptom is one observed problem. Symptoms that share a root cause form one incident. */
import type { Action, Link } from '../../models/index.ts';
import type { Offers } from '../actions/offers.ts';

/** What can be in trouble. `run` is the run of a plan. */
export type Thing =
  | 'the cluster'
  | `server ${string}`
  | `node ${string}`
  | `run ${string}`
  | `question ${string}`
  | `failure ${string}`
  | `circle ${string}`
  | `key ${string}`
  /** Its name, and the node that keeps it. */
  | `turn ${string}`
  /** Those that the node has promised. */
  | `values of ${string}`;

export interface Symptom {
  /** Symptoms of the same thing belong to one incident. */
  readonly of: Thing;
  /** `caution`: no harm yet. `question`: a person has to decide. */
  readonly weight: 'bad' | 'question' | 'caution';
  /** Things whose own trouble would explain this symptom, the likeliest first. */
  readonly because: readonly Thing[];
  /** Nodes that are in trouble themselves. What is wrong because of one of them belongs to this incident. */
  readonly broken: readonly string[];
  /** Who waits because of it. Symptoms may share these sets, since thousands can wait for a thousand things. */
  readonly held: readonly ReadonlySet<string>[];
  /** What has happened, without a time: 'db9 is offline'. */
  readonly what: string;
  /** How a moment is added to `what`: 'since 02:41' for a state, 'at 02:41' for an event. */
  readonly moment: 'since' | 'at';
  /** When the trouble began. */
  readonly sinceMs?: number;
  /** True if it is known that this trouble was not there just before `sinceMs`. */
  readonly wasOverBefore?: boolean;
  /** What follows from it, in whole sentences. */
  readonly effect: string;
  /** Replaces `what` and `effect` on the page. It is never recorded, because others can read the incident history. */
  readonly forViewer?: { readonly what: string; readonly effect?: string };
  /** The same as a part of another incident, where the reader knows nothing of this symptom. Absent: `effect`. */
  readonly consequence?: string;
  /** When those who wait get an error. */
  readonly failsAtMs?: number;
  /** The next step of an operator, as a sentence. */
  readonly next: string;
  readonly more: Link;
  /** Made when somebody sees them: there can be a thousand incidents, and viewers with different rights share them. */
  readonly actions?: (offers: Offers) => readonly Action[];
}
