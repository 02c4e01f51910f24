/**
 * Types that the views share.
 *
 * Strings may contain arbitrary user input, with invisible characters already escaped. All times are cluster time, in milliseconds since
 * 1970.
 */
import type { Topic } from './topics.ts';

/** The seen part of a long list. */
export interface Rows<Row> {
  /** How many there are in all. */
  readonly total: number;
  /** The number of the first row here. */
  readonly from: number;
  readonly rows: readonly Row[];
}

/** Some names of many. */
export interface Names {
  readonly total: number;
  readonly first: readonly string[];
}

/** How something stands, for its colour and its sign. `off`: not begun, or left out. */
export type Tone = 'good' | 'busy' | 'waiting' | 'bad' | 'off';

export type ActionRequest =
  | { readonly name: 'drain' | 'end-drain'; readonly server: number }
  | { readonly name: 'revoke' | 'restore'; readonly principal: string }
  /** `run` and `step`: the work that the question has shown. */
  | { readonly name: 'rerun'; readonly node: string; readonly run: string; readonly step: string }
  /** Deletes what is known of a node that is gone for good. */
  | { readonly name: 'forget'; readonly node: string }
  /** Takes a turn from the node that keeps it. */
  | { readonly name: 'release'; readonly turn: string; readonly node: string; readonly reason: string }
  /** Lets the agents of these nodes run. */
  | { readonly name: 'run'; readonly nodes: readonly string[] }
  /** What the viewer says about an incident, for everybody. `forMs`: how long it is snoozed. */
  | {
      readonly name: 'note';
      readonly incident: string;
      readonly isOnIt: boolean;
      readonly text: string;
      readonly forMs: number;
    }
  | { readonly name: 'take-back-note'; readonly incident: string }
  | { readonly name: 'pause-schedule' | 'resume-schedule' | 'remove-schedule'; readonly schedule: string }
  /** `checksum`: of the schedule that the question has shown. */
  | { readonly name: 'run-schedule'; readonly schedule: string; readonly checksum: string }
  | { readonly name: 'name-cluster'; readonly text: string }
  | { readonly name: 'cancel' | 'resume'; readonly plan: string; readonly run: string }
  /** `question`: for a step with a rule, the id of what the page has shown. */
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

/** Something that the viewer may do. What the viewer may not do is not in the model. */
export interface Action {
  readonly request: ActionRequest;
  /** For the button: 'Drain server-2'. */
  readonly label: string;
  /** What is asked before it is done: what will happen, and whom it concerns. */
  readonly question: string;
  /** What nodes will do, with all parameters: somebody else may have written it. */
  readonly work?: readonly string[];
  /** The command that does the same, if there is one for people. */
  readonly command?: string;
  /** What a person writes. `option`: what stands before it at the end of the command. */
  readonly text?: { readonly label: string; readonly option?: string; readonly isNeeded: boolean };
  /** For how long: the first one is chosen at first. */
  readonly spans?: readonly { readonly text: string; readonly ms: number }[];
  /** It can't be taken back. */
  readonly isFinal: boolean;
}

/** Where to read more. */
export interface Link {
  readonly text: string;
  readonly topic: Topic;
}

/** Something that happened while this dashboard was looking, or that the store remembers. */
export interface Happening {
  readonly id: string;
  readonly atMs: number;
  readonly who: string;
  readonly text: string;
  readonly more?: Link;
}

/** For a shell: quoted if anything in it could mean something else there. */
export const argument = (text: string): string =>
  /^[A-Za-z0-9_./:@=+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
