/** What the pages show of a step that waits for approval. */

/** The status of such a step, and of its run. */
export const awaitingApproval = 'waiting for approval';

/** A parameter's value: a string as it is, and anything else as JSON. */
export interface RunParameter {
  readonly name: string;
  readonly text: string;
}

/** Who asks for what. */
export interface PendingApproval {
  readonly id: string;
  readonly plan: string;
  readonly run: string;
  readonly step: string;
  readonly question: string;
  readonly requester: string;
  /** The account that triggered the CI job that requested the run. */
  readonly triggeredBy?: string;
  readonly askedAtMs: number;
  /** The rule, and who has approved so far. Absent for a step without a rule. */
  readonly needs?: string;
  readonly isNoop: boolean;
  /** The run that this one resumes. */
  readonly resumes?: string;
  readonly parameters: readonly RunParameter[];
  /** The nodes on which the run has work, as a count and as ranges. */
  readonly nodes: { readonly total: number; readonly text: string };
  /** The work that waits for this approval. */
  readonly next: string;
  readonly warnings: readonly string[];
  /** Why the viewer's approval would not count. */
  readonly ineligible?: string;
}

/** All that the run does. Nothing is shortened. */
export interface ApprovalReview extends PendingApproval {
  /** Phrases that describe what applies to the whole run. */
  readonly terms: readonly string[];
  readonly steps: readonly {
    readonly name: string;
    readonly work: string;
    readonly targets: readonly string[];
    /** When the step runs, and its limits. */
    readonly terms: readonly string[];
    readonly ifFails?: string;
  }[];
}
