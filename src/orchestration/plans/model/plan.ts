/** A plan that is ready to run: sub-plans, parameters and targets are filled in. It is stored as JSON with each run. */
import type { OrderResult, Outcome, SignedStep } from './orders/order.ts';
import { isProgramWork, type RebootWork, type Work } from './orders/work.ts';
import type { Parameters } from './parameters/parameter-values.ts';

export interface Plan {
  readonly name: string;
  readonly description?: string;
  readonly steps: readonly Step[];
  readonly timeoutMs: number;
}

/** A condition on the outcomes of earlier steps, such as `when: smoke.failed`. */
export interface Condition {
  /** One step, or all steps of a sub-plan. */
  readonly steps: readonly string[];
  /** 'ok' must hold for all of the steps; the other values for at least one. */
  readonly is: 'ok' | 'changed' | 'unchanged' | 'failed' | 'skipped';
  /** The steps whose errors are caught inside the sub-plan: the condition waits for them, but their failures are not the sub-plan's. */
  readonly caught?: readonly string[];
}

/** The steps to name in a message about the condition. Caught steps are omitted, unless all of the steps are caught. */
export const stepsNamedBy = ({ steps, caught = [] }: Condition): readonly string[] =>
  caught.length < steps.length ? steps.filter((name) => !caught.includes(name)) : steps;

/** Refers to a value in a target's result from an earlier step. */
export interface ValuePath {
  readonly step: string;
  /** Property names into a task's data. If empty, the value is the whole output. */
  readonly path: readonly string[];
}

/** Tests whether the value equals `text`, or differs if `isEqual` is false. Both count as strings. A missing value equals nothing. */
export interface Comparison extends ValuePath {
  readonly isEqual: boolean;
  readonly text: string;
}

export const resultReferenceText = ({ step, path }: ValuePath): string =>
  path.length === 0 ? `${step}.output` : `${step}.data.${path.join('.')}`;

/** As a plan writes it: `role.output == leader`. */
export const comparisonText = (comparison: Comparison): string =>
  `${resultReferenceText(comparison)} ${comparison.isEqual ? '==' : '!='} ${comparison.text}`;

/** Binds a parameter of the step's task or class to a value from an earlier step. */
export interface ValueBinding extends ValuePath {
  readonly parameter: string;
}

/** A health check, which is repeated until it succeeds or has used its tries. */
export interface Check {
  readonly work: Work;
  readonly tries: number;
  readonly trySleepMs: number;
}

/** A named permit that only a few nodes can hold at once. It is shared with ordinary Puppet runs, `futurestore turn` and other plans. */
export interface StepTurn {
  readonly name: string;
  /** How many nodes may have it at a time. */
  readonly atMost: number;
}

/** Makes an approval an enforced control: only eligible users can answer, and no option skips it. */
export interface ApprovalRule {
  /** 'realm:name'. Without users and roles, anyone who may write an answer is eligible. */
  readonly users: readonly string[];
  /** Names of policies. A person is eligible if one of them is bound to that person. */
  readonly roles: readonly string[];
  /** How many different people must approve. */
  readonly count: number;
  readonly requesterMayAnswer: boolean;
}

/** Waits until the consumers have applied the present state of the producers. */
export interface RerunWaitWork {
  readonly kind: 'reruns';
  readonly producers: readonly string[];
  /** Absent: all nodes that use something from the producers. */
  readonly consumers?: readonly string[];
}

/**
 * The work of a loop: a step whose targets each go through a sub-plan. `loops.ts` describes how the plan lists those steps.
 *
 * @public The declaration file of `planRunSchema` names it.
 */
export interface LoopWork {
  readonly kind: 'for_each';
  /** The name of the sub-plan. */
  readonly plan: string;
}

/** One pass through a loop's sub-plan. */
export interface Iteration {
  /** The name of the loop's step. */
  readonly loop: string;
  readonly node: string;
}

export interface Step {
  /** Unique in the plan, and one segment of a key. A step of a sub-plan begins with the name of that step: `undo.stop`. */
  readonly name: string;
  /** The line in the plan file, for messages. */
  readonly line: number;
  /** Set for the steps inside a loop. */
  readonly iteration?: Iteration;
  /** What each target does, or an approval or a wait. Those two have no targets. */
  readonly work:
    | Work
    | LoopWork
    | RerunWaitWork
    | { readonly kind: 'approve'; readonly text: string; readonly rule?: ApprovalRule };
  readonly targets: readonly string[];
  /**
   * Steps that must succeed first. A target that is also in the required step continues as soon as it has succeeded there itself.
   * Both `require` and `after` can name only earlier steps.
   */
  readonly require: readonly string[];
  /**
   * Like `require`, but these steps only have to finish, with any outcome. A required step that has `catch_errors` is listed here
   * instead of in `require`.
   */
  readonly after: readonly string[];
  /** No target starts until the required steps have finished on all their targets. */
  readonly waitForAll?: boolean;
  /** A node that is slow to start is overtaken only as far as `maxFailures` allows. */
  readonly keepsOrder?: boolean;
  /**
   * With `waitForAll`: a node is left out if a step that this one or its loop requires has succeeded without it. That is no failure of
   * this step, unless all its nodes are left out. Set only below a step that tolerates failures, because such a run needs an envelope.
   */
  readonly leavesOutFailed?: boolean;
  /** In a loop or a limited step: the plan lists the nodes in an order, so a half-way node cannot be taken first. */
  readonly listsOrder?: true;
  /** A cleanup: it starts when all steps that it depends on have ended, and neither the plan's timeout nor the window stops it. */
  readonly always?: boolean;
  /** A resumed run repeats the step even where it succeeded, because it checks something that may have changed. */
  readonly repeatOnResume?: boolean;
  /** If any of these is false, the step is skipped, and later steps still run. A sub-plan's steps inherit its conditions. */
  readonly when: readonly Condition[];
  /** Tests on the results of required steps. If any is false for a target, that target skips the work and continues with later steps. */
  readonly only?: readonly Comparison[];
  readonly values?: readonly ValueBinding[];
  /** Each target acquires this turn before it starts, and releases it afterwards. See `protocol/waiting/turns.ts`. */
  readonly turn?: StepTurn;
  /** How many targets work on it at the same time. Absent: all. */
  readonly concurrency?: number;
  /** Follows the work on each target, before the check. Until the machine is back, the target counts as working on the step. */
  readonly reboot?: RebootWork;
  /** Done on each target after its work. Until it is ok, the target counts as working on the step. */
  readonly check?: Check;
  /**
   * With more failures than this, no further target starts and the step fails. If absent, all targets start, and any failure fails
   * the step.
   */
  readonly maxFailures?: number;
  readonly tries: number;
  readonly trySleepMs: number;
  /** The time limit for one try. */
  readonly timeoutMs: number;
  /** How long a node may take to start, for example while it is offline. */
  readonly beginWithinMs: number;
  /** Makes this step a dry run, even if the run is not. */
  readonly noop: boolean;
  /** A failure of this step does not fail the plan. */
  readonly catchErrors: boolean;
  /** Lets a node verify that its order comes from a signed plan. Set if a target demands a signature. */
  readonly signedPlan?: SignedStep;
}

/** Whether the step's targets get orders for this work. */
export const isNodeWork = (work: Step['work']): work is Work =>
  work.kind !== 'approve' && work.kind !== 'reruns' && work.kind !== 'for_each';

/** Whether an operator signed any of the step's work. A signature is valid for one order per node, so such work cannot be repeated. */
export const isSigned = ({ work }: Pick<Step, 'work'>): boolean =>
  work.kind === 'update' ||
  (isProgramWork(work) && work.signed !== undefined) ||
  (work.kind === 'apply' && work.sections.some(({ kind }) => kind === 'catalog'));

/** The value of `plans/PLAN/runs/RUN`. Writing it starts the run, whose orders are issued with the writer's permissions. */
export interface PlanRun {
  readonly plan: Plan;
  readonly noop: boolean;
  /** The steps that the operator asked to skip. */
  readonly skip: readonly string[];
  /** The run stays outside the queue (`engine/queue.ts`). */
  readonly beside?: true;
  readonly resumes?: Resumes;
  /**
   * Who else counts as a requester under approval rules, as 'realm:name': those who started the runs that this one resumes, and the person
   * who triggered the requesting CI job.
   */
  readonly requesters?: readonly string[];
  /** The end of the run's maintenance window, if any, in cluster time. No further node starts after it. */
  readonly untilMs?: number;
  /** Only in a run of a published plan. */
  readonly publication?: RunPublication;
}

/** What a run inherits from the run that it resumes, and from the runs that one has resumed. */
export interface Resumes {
  readonly run: string;
  /** By step: the targets that have succeeded, or for which `Step.only` stays false. */
  readonly done: Readonly<Record<string, readonly string[]>>;
  /** The steps that have made a change, among those that a `changed` or `unchanged` condition tests. */
  readonly changed?: readonly string[];
  /** By step: the targets that still have to do the work, without testing `Step.only` again. */
  readonly due?: Readonly<Record<string, readonly string[]>>;
  /** By step: the targets for which `Step.only` was false, and is tested again. */
  readonly recompare?: Readonly<Record<string, readonly string[]>>;
  /** By loop, or by step with a limit: the nodes that were left half-way there (`engine/half-way.ts`). */
  readonly halfWay?: Readonly<Record<string, readonly string[]>>;
}

/** The value of `plans/PLAN/runs/RUN/result`. */
export interface PlanResult {
  readonly outcome: 'ok' | 'failed' | 'cancelled' | 'timed_out';
  readonly cause?: string;
  /** The window closed before all nodes had started. The schedule's next run resumes this one. */
  readonly isUnfinished?: true;
  /** The user who cancelled the run has written this result, and its steps may be out of date. See `engine/cancellation.ts`. */
  readonly isProvisional?: true;
  /** Set in the record that replaces such a result: the cluster time at which that was written. */
  readonly cancelledAtMs?: number;
  /** A restore has cancelled the run, and `steps` are as of the snapshot. */
  readonly isRestored?: true;
  /** A release before 0.6 has dropped, or may have dropped, the outcomes of single targets (`records/cut-results.ts`). */
  readonly isCut?: true;
  /** The run has stopped for these nodes. A resume says that they are back in service. */
  readonly stoppedFor?: readonly LeftHalfWay[];
  /** The run has stopped for the work of this newer run, and so would a resume. */
  readonly newerRun?: string;
  /** The cause has advice, which the steps' causes may lack: a large result shortens them. */
  readonly hasAdvice?: boolean;
  readonly steps: readonly StepResult[];
}

/** Nodes that a run has left half-way. */
export interface LeftHalfWay {
  readonly run: string;
  /** Where it has left them. For a run of another plan, this is the loop that should take them instead. */
  readonly step: string;
  readonly nodes: readonly string[];
}

export interface StepResult {
  readonly name: string;
  readonly outcome: Outcome;
  readonly cause?: string;
  /** The targets that succeeded. A resumed run skips them. */
  readonly done: readonly string[];
  /** The subset of `done` that needed no change. */
  readonly unchanged?: readonly string[];
  /** In a step with `only`: the unfinished targets that passed its comparisons. A resumed run does not test them again. */
  readonly due?: readonly string[];
  /** In a step with `only`: the subset of `unchanged` whose comparisons were false, and which a resumed run tests again. */
  readonly recompare?: readonly string[];
  /** In a step with `only`: the targets whose comparisons stay false, although `done` does not carry them into a resumed run. */
  readonly ruledOut?: readonly string[];
  /** In a rollback or a cleanup: the targets that the run's end stopped before they had an order. Nothing was undone on them. */
  readonly unordered?: readonly string[];
  /** In a loop: the nodes for which an order was given, and that did not succeed. It is present in every loop's result. */
  readonly halfDone?: readonly string[];
  /** In a loop or a step with a limit: the targets whose work may have begun, and was stopped before its end. */
  readonly interrupted?: readonly string[];
  /** The other targets of such a step whose work may have begun, and did not succeed. */
  readonly failed?: readonly string[];
  /** The targets that failed or were skipped, with the cause. */
  readonly leftOut: Readonly<Record<string, Pick<OrderResult, 'outcome' | 'cause'>>>;
  /** Only in a cut result: the number of targets that `leftOut` lacks. */
  readonly unlisted?: number;
}

/** Which version of a published plan was started, and with which values. The run's future records the requester and the publisher. */
interface RunPublication {
  readonly version: number;
  readonly commit?: string;
  /** The requester's values, and then the fixed ones and the defaults. Runs from before 0.6 have only the requester's. */
  readonly parameters: Parameters;
}

/** The targets on which the step has changed something, or still has to. */
export const workedTargets = ({ done, unchanged, due = [] }: StepResult): ReadonlySet<string> => {
  const idle = new Set(unchanged);
  return new Set([...done.filter((node) => !idle.has(node)), ...due]);
};
