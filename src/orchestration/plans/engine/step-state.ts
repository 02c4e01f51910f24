/** The types of a run's state, which `run-state.ts` derives from the run's records in the store. */
import type { Outcome, Step } from '../model/index.ts';
import type { RerunWaitProgress } from './rerun-waits.ts';
import type { Probe, UnclaimedOrder } from './rolling.ts';
import type { TargetStates } from './target-state.ts';
import type { WithheldBy } from './unknown-results.ts';

export interface RunState {
  /** In the order of the plan. */
  readonly steps: readonly StepState[];
  /** Omits the steps of the nodes that are not inside their loop now, so that a decision need not visit thousands of them. */
  readonly currentSteps: readonly StepState[];
  /** Why the plan can't run at all. */
  readonly problem?: string;
}

export interface StepState extends Pick<RerunWaitProgress, 'awaitsReruns'> {
  readonly step: Step;
  readonly targets: TargetStates;
  readonly hasStarted: boolean;
  /** Some targets are waiting only for a free concurrency slot or turn. */
  readonly hasQueue: boolean;
  /** In a rolling step, which takes its targets down a few at a time: the health probes to send before the next target starts. */
  readonly probes?: readonly Probe[];
  /** In a rolling step: the orders that their nodes have not started yet. */
  readonly unclaimed?: readonly UnclaimedOrder[] | undefined;
  /** Set once the step has finished. */
  readonly outcome?: Outcome;
  readonly reason?: string;
  /** The question of an approval step that is waiting for an answer. */
  readonly asks?: string;
  /** The operator skipped the step, or its condition is false. This is not a failure. */
  readonly isExcluded: boolean;
  /** The option of the run that keeps the step from running, so that its result is unknown. */
  readonly withheldBy?: WithheldBy | undefined;
  /** Its condition cannot be evaluated yet. Meanwhile, later steps ignore the outcomes that it has inherited from a resumed run. */
  readonly mayBeExcluded?: boolean;
  /** Steps that depend on an excluded step inherit its needs, which preserves the ordering. */
  readonly needs: readonly ResolvedNeed[];
  /** Only for a loop. */
  readonly loop?: LoopProgress;
}

/** A dependency on an earlier step, with that step's state. */
export interface ResolvedNeed {
  readonly state: StepState;
  /** True if the earlier step must have succeeded; false if it merely must have finished. */
  readonly ok: boolean;
}

export interface LoopProgress {
  /** The steps of the nodes that are inside the loop. */
  readonly currentSteps: readonly StepState[];
  /** The steps of all iterations, in the order of the plan. */
  readonly allSteps: () => readonly StepState[];
  /** The nodes inside the loop on whose behalf no work has started yet. The window still applies to their orders. */
  readonly startingNodes: ReadonlySet<string>;
  /** Whether the node's pass through the sub-plan has ended in this run, or the loop has given the node up. */
  readonly hasDealtWith: (node: string) => boolean;
  /** No loop will finish a node that an earlier run has left half-way. Neither `max_failures` nor `catch_errors` tolerates that. */
  readonly hasStrandedNode: boolean;
}
