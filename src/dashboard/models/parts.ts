/**
 * Types that the views share.
 *
 * Strings may contain arbitrary user input, with invisible characters already escaped. All times are cluster time, in milliseconds since
 * 1970.
 */
import type { Topic } from './topics.ts';
import type { ApprovalReview } from './approvals.ts';

/** The visible part of a long list. */
export interface Rows<Row> {
  /** The length of the whole list. */
  readonly total: number;
  /** The index of the first row in `rows`. */
  readonly from: number;
  readonly rows: readonly Row[];
}

/** A count of names, and the first few of them. */
export interface NameSample {
  readonly total: number;
  readonly first: readonly string[];
}

/** Selects the colour and icon of a status. `off`: not started, or skipped. */
export type StatusTone = 'good' | 'busy' | 'waiting' | 'approval' | 'bad' | 'off';

export type ActionRequest =
  | { readonly name: 'drain' | 'end-drain'; readonly server: number }
  | { readonly name: 'revoke' | 'restore'; readonly principal: string }
  /** `run` and `step` identify the work that the dialog showed. */
  | { readonly name: 'rerun'; readonly node: string; readonly run: string; readonly step: string }
  /** Deletes the records of a decommissioned node. Without `values`, this is held if the node has published any. */
  | { readonly name: 'forget'; readonly node: string; readonly values?: 'delete' | 'keep' | undefined }
  /** Releases a turn (a permit that only a few nodes can hold) that a node has kept after a failure. */
  | { readonly name: 'release'; readonly turn: string; readonly node: string; readonly reason: string }
  /** Runs the Puppet agent on these nodes. */
  | { readonly name: 'run'; readonly nodes: readonly string[] }
  /** Adds a note to an incident, visible to all viewers. `forMs`: how long to snooze the incident. */
  | {
      readonly name: 'note';
      readonly incident: string;
      /** The viewer is handling the incident. */
      readonly isOnIt: boolean;
      readonly text: string;
      readonly forMs: number;
      /** How many nodes the page showed. A snooze is refused if the incident has more now. */
      readonly nodeCount?: number;
    }
  | { readonly name: 'take-back-note'; readonly incident: string }
  | { readonly name: 'pause-schedule' | 'resume-schedule' | 'remove-schedule'; readonly schedule: string }
  /** `checksum` identifies the version of the schedule that the dialog showed. */
  | { readonly name: 'run-schedule'; readonly schedule: string; readonly checksum: string }
  /** Without `nodes`, these apply to the whole site. */
  | { readonly name: 'pause-reruns' | 'unpause-reruns'; readonly nodes: readonly string[] }
  /** Unlike `unpause-reruns`, this also accepts the changes for which nodes are held. */
  | { readonly name: 'resume-reruns'; readonly nodes: readonly string[] }
  | { readonly name: 'name-cluster'; readonly text: string }
  | { readonly name: 'cancel' | 'resume'; readonly plan: string; readonly run: string }
  /** For a step with an approval rule, `question` is the id of the request for approval that the page showed. */
  | {
      readonly name: 'approve';
      readonly plan: string;
      readonly run: string;
      readonly step: string;
      readonly question?: number;
    }
  | {
      readonly name: 'refuse';
      readonly plan: string;
      readonly run: string;
      readonly step: string;
      readonly reason: string;
    };

/** An action that the viewer is permitted to take. */
export interface Action {
  readonly request: ActionRequest;
  /** For the button: 'Drain server-2'. */
  readonly label: string;
  /** The confirmation text: what will happen, and who is affected. */
  readonly question: string;
  /** The work that nodes will do, with all parameters, for review: another user may have written it. */
  readonly work?: readonly string[];
  /** What the viewer should know before confirming. */
  readonly warnings?: readonly string[];
  /** For an approval: what the viewer approves. */
  readonly review?: ApprovalReview;
  /** The equivalent command, if there is one. */
  readonly command?: string;
  /** A text field in the dialog. Its value is appended to the command, after `option`. */
  readonly text?: { readonly label: string; readonly option?: string; readonly isNeeded: boolean };
  /** A choice of durations. The first is the default. */
  readonly spans?: readonly { readonly text: string; readonly ms: number }[];
  /** For a note: the end of an earlier snooze, which the note keeps. */
  readonly snoozedUntilMs?: number;
  /** The actions that replace this one if it is held. */
  readonly choices?: readonly Action[];
  /** The action cannot be undone. */
  readonly isFinal: boolean;
}

export interface ActionOutcome {
  /** What was done. */
  readonly text: string;
  /** A new run, which the page opens. */
  readonly opens?: { readonly plan: string; readonly run: string };
  /** The warnings that the viewer has not seen yet. */
  readonly warnings?: readonly string[];
  /** Nothing was done. The viewer can confirm again after reading the warnings, or take one of the action's `choices`. */
  readonly isHeld?: true;
}

/** Where to read more. */
export interface Link {
  readonly text: string;
  readonly topic: Topic;
}

/** An entry in a list of recent events. */
export interface RecentEvent {
  readonly id: string;
  readonly atMs: number;
  readonly who: string;
  readonly text: string;
  readonly more?: Link;
}
