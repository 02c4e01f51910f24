/**
 * The views of plan runs, their approvals and their output.
 *
 * `run` is a run's id, and a `tone` selects the colour and icon of a status.
 */
import type { PendingApproval, RunParameter } from './approvals.ts';
import type { Action, NameSample, Rows, StatusTone } from './parts.ts';

export interface PlanRunRow {
  readonly id: string;
  readonly plan: string;
  /** The plan's name, or what an ad hoc run does. */
  readonly title: string;
  readonly run: string;
  readonly tone: StatusTone;
  readonly status: string;
  readonly detail: string;
  /** The start of the run's parameters, on one line. */
  readonly parameters: string;
  readonly isNoop: boolean;
  readonly startedAtMs: number;
  readonly endedAtMs?: number;
  readonly startedBy: string;
  /** The account that triggered the CI job that requested the run. */
  readonly triggeredBy?: string;
}

/** A run that a schedule will start. */
export interface UpcomingRun {
  readonly schedule: string;
  readonly plan: string;
  readonly by: string;
  /** The time in the schedule's zone. */
  readonly time: string;
  readonly atMs: number;
  /** Why the last start was skipped. */
  readonly leftOut?: string;
}

export interface PlanRunsView {
  readonly kind: 'plan-runs';
  /** The next few scheduled runs, earliest first. */
  readonly coming: readonly UpcomingRun[];
  /** The newest first. */
  readonly runs: Rows<PlanRunRow>;
}

/** Whether output starts expanded or collapsed. */
export type OutputExpansion = 'open' | 'closed';

/** A part of a line. `style` has the names of its colour and weight, separated by spaces. */
export interface StyledText {
  readonly text: string;
  readonly style: string;
}

export interface PrintedLine {
  /** Counts from 0, at the first line that is available. */
  readonly id: number;
  readonly text: string;
  /** The same text in its colours. Absent if it has none. */
  readonly parts?: readonly StyledText[];
}

/** Finished nodes with identical output, one running node, or one attempt of a single node. */
export interface NodeOutputGroup {
  readonly id: string;
  readonly nodes: NameSample;
  readonly tone: StatusTone;
  readonly status: string;
  /** Names the attempt, reboot or check, if the node has several outputs in this step. */
  readonly title?: string;
  /** The last lines. */
  readonly lines: readonly PrintedLine[];
  /** The lines' ids count from the start of the output. */
  readonly isNumbered: boolean;
  /** Why there are no lines. */
  readonly none?: string;
  /** What is missing from the lines, and why. */
  readonly note?: string;
  /** The node has printed more than these lines. */
  readonly isTruncated: boolean;
}

export interface OutputView {
  readonly kind: 'output';
  /** Failed nodes first. */
  readonly groups: readonly NodeOutputGroup[];
  /** How many nodes are not shown. */
  readonly others: number;
  /** The step's first targets, as suggestions for choosing one. */
  readonly nodes: readonly string[];
}

export interface TargetRow {
  readonly id: string;
  readonly node: string;
  readonly tone: StatusTone;
  readonly status: string;
  readonly reason: string;
  readonly attempt: number;
  readonly sinceMs?: number;
  /** For a node of a loop: the `step` in the page's address that shows the node's steps. */
  readonly steps?: string;
  /** From the start of the first attempt to the end of the last. */
  readonly beganAtMs?: number;
  readonly endedAtMs?: number;
}

export interface StepRow {
  readonly id: string;
  readonly name: string;
  /** The step is inside the loop above it. The page gets such steps for one node, and those that wait for approval. */
  readonly isInLoop?: true;
  readonly tone: StatusTone;
  readonly status: string;
  readonly reason: string;
  /** The step's work, or an approval's prompt. */
  readonly work: string;
  /** The times below cannot tell, because they are deleted with the run's orders. */
  readonly hasStarted: boolean;
  /** The steps that must succeed first. */
  readonly require: readonly string[];
  /** The number of targets with each status. Empty for an approval. */
  readonly counts: readonly { readonly status: string; readonly tone: StatusTone; readonly count: number }[];
  /** All targets if there are few. Otherwise the first few that need attention. */
  readonly notable: readonly TargetRow[];
  /** From the start of the first target to the end of the last. */
  readonly beganAtMs?: number;
  readonly endedAtMs?: number;
  readonly actions: readonly Action[];
  /** Set while the step waits for approval. `actions` then has the viewer's answers. */
  readonly approval?: PendingApproval;
  /** Absent if the step has no output, or has not started. */
  readonly output?: OutputExpansion;
}

/** What a person did to a run, such as 'approved gate'. */
export interface RunEventRow {
  readonly id: string;
  readonly by: string;
  readonly text: string;
  readonly atMs: number;
}

export interface PlanRunView {
  readonly kind: 'plan-run';
  readonly plan: string;
  /** The plan's name, or what an ad hoc run does. */
  readonly title: string;
  readonly run: string;
  /** False if the run does not exist, or the viewer may not see it. */
  readonly isKnown: boolean;
  readonly tone: StatusTone;
  readonly status: string;
  readonly cause?: string;
  readonly description?: string;
  readonly isNoop: boolean;
  readonly startedAtMs?: number;
  readonly startedBy?: string;
  readonly triggeredBy?: string;
  readonly endedAtMs?: number;
  /** Only runs of published plans record their parameters, and these are never sensitive. */
  readonly parameters: readonly RunParameter[];
  readonly publication?: { readonly version: number; readonly commit?: string };
  readonly mayRunAgain: boolean;
  /** The run that this one resumes. */
  readonly resumes?: string;
  /** The latest run that resumes this one. */
  readonly resumedAs?: string;
  /** Why the run cannot be resumed, although it has work left. */
  readonly whyNotResumable?: string;
  /** The run that this one is queued behind. */
  readonly waitsForRun?: string;
  /** Absent if the viewer may not read that run. */
  readonly awaitedPlan?: string;
  readonly steps: readonly StepRow[];
  /** The targets of the step that the viewer has expanded. */
  readonly targets?: Rows<TargetRow>;
  /** From a console's history. */
  readonly events: readonly RunEventRow[];
  /** Set if only the history still has the run. `isPartial`: the servers deleted it before the console had read all of it. */
  readonly archived?: { readonly entry: string; readonly isPartial: boolean };
  readonly actions: readonly Action[];
}

export interface ApprovalRow extends PendingApproval {
  readonly actions: readonly Action[];
}

export interface ApprovalsView {
  readonly kind: 'approvals';
  /** Those that the viewer can give come first, and then the oldest. */
  readonly approvals: Rows<ApprovalRow>;
}
