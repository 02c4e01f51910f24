/** A symptom is one observed problem. Symptoms that share a root cause form one incident. */
import type { Action, Link } from '../../models/index.ts';
import type { ActionOffers } from '../actions/offers.ts';

/**
 * What a symptom is about. `run` is a plan run, and `circle` a deadlock. Stored incident ids are hashes of
 * these strings, so they must not change.
 */
export type Subject =
  | 'the cluster'
  | `server ${string}`
  | `node ${string}`
  | `run ${string}`
  | `failure ${string}`
  | `circle ${string}`
  | `key ${string}`
  /** The code of a hold. */
  | `reruns ${string}`
  /** The turn's name, and the node that keeps it. */
  | `turn ${string}`
  /** The values that a node has declared. */
  | `values of ${string}`;

export interface Symptom {
  /** Symptoms with the same subject belong to one incident. */
  readonly subject: Subject;
  /** `caution`: no harm yet. */
  readonly severity: 'bad' | 'caution';
  /** Subjects whose problems would explain this symptom, most likely first. */
  readonly because: readonly Subject[];
  /** The nodes that have failed. Symptoms caused by one of them join this incident. */
  readonly broken: readonly string[];
  /** The clients that wait because of it. Symptoms share these sets, which can be large. */
  readonly blocked: readonly ReadonlySet<string>[];
  /** What has happened, without a time: 'db9 is offline'. A verb in the present tense needs an entry in `past-tense.ts`. */
  readonly what: string;
  /** The word between `what` and the time: 'since 02:41' for a state, 'at 02:41' for an event. */
  readonly moment: 'since' | 'at';
  /** When the problem started. A restart of a server, a waiter or the dashboard can move this forward. */
  readonly sinceMs?: number;
  /**
   * The latest time at which the store shows that the problem was absent. Unlike `sinceMs`, a restart never moves it, so it decides which
   * notes are about an earlier occurrence. Without it, the incident history decides.
   */
  readonly wasOverAtMs?: number;
  /** Set if the problem is that this node is offline. */
  readonly offlineNode?: string;
  /** The impact, in whole sentences. */
  readonly effect: string;
  /** Replaces `what` and `effect` on the page. It is never recorded, because others can read the incident history. */
  readonly forViewer?: { readonly what: string; readonly effect?: string };
  /** Replaces `effect` when this symptom is listed under another root cause. */
  readonly consequence?: string;
  /** When the waiters get an error. */
  readonly failsAtMs?: number;
  /** What an operator should do next, as a sentence. */
  readonly advice: string;
  readonly detailsLink: Link;
  /** Computed on demand: there can be a thousand incidents, shared by viewers with different permissions. */
  readonly actions?: (offers: ActionOffers) => readonly Action[];
}
