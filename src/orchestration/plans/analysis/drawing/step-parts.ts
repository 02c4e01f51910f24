/**
 * Building blocks for one step's part of the Petri net: its places, its targets' transitions, and the outputs that report outcomes.
 *
 * The net records only as much of an outcome as later steps test. For example, if a later step requires `deploy` to succeed, it asks the
 * yes/no question `ok` about `deploy`. The transitions that finish `deploy` then output a token for the answer. A question concerns either
 * the whole step or one target.
 */
import { approvalRuleOf, ruleText, isOk, type Step } from '../../model/index.ts';
import { limitsOf, type StepEnd } from '../../engine/index.ts';
import type { Event, TargetEvent } from './events.ts';
import type { Output, NetBuilder, PlannedTransition, Tokens } from './net-builder.ts';
import {
  allQuestions,
  answerTo,
  approvalPlaceholderTarget,
  targetsOf,
  type Question,
  type StepReport,
} from './step-report.ts';

/**
 * A target's outcome. `ok` is used where no later step distinguishes `changed` from `unchanged`. `left out` means that the step's condition
 * is false.
 */
export type TargetOutcome = Exclude<TargetEvent['what'], 'begins'>;

/** Converts an outcome of the net into the engine's form. */
const toStepEnd = (outcome: TargetOutcome): StepEnd => {
  if (outcome === 'left out') return { outcome: 'skipped', isExcluded: true };
  // The engine has no plain `ok`. Either successful outcome would do, since no later step tells them apart.
  if (outcome === 'ok') return { outcome: 'changed', isExcluded: false };
  return { outcome, isExcluded: false };
};

const oneTokenIn = (place: string): Tokens => [place, 1];

export const isSuccess = (outcome: TargetOutcome): boolean => isOk(toStepEnd(outcome).outcome);

export class StepParts {
  readonly builder: NetBuilder;
  readonly step: Step;
  /** An approval step has one placeholder target. */
  readonly targets: readonly string[];
  /** How many targets may fail without failing the step. */
  readonly failuresMax: number;
  /** Has a "fact" for each question that later steps ask: the places that hold its answer. */
  readonly #report: StepReport;

  constructor(builder: NetBuilder, report: StepReport) {
    this.builder = builder;
    this.#report = report;
    this.step = report.step;
    this.targets = targetsOf(this.step);
    this.failuresMax = Math.min(limitsOf(this.step).failuresMaxToSucceed, this.targets.length);
  }

  /** The id of one of the step's places or transitions. It omits an approval's placeholder target. */
  id(...parts: readonly string[]): string {
    return [this.step.name, ...parts].filter((part) => part !== approvalPlaceholderTarget).join('/');
  }

  /** Adds a place of this step to the net, and returns its id. */
  declarePlace(id: string, name = id): string {
    return this.builder.place(this.id(id), `${this.step.name}: ${name}`);
  }

  /** The token that marks a target as running. */
  declareRunningToken(node: string): Tokens {
    const subject = this.#labelOf(node);
    const approvalRule = approvalRuleOf(this.step);
    const { work } = this.step;
    const working = work.kind === 'for_each' ? `in the plan ${work.plan}` : 'at work';
    const activity = approvalRule === undefined ? working : ruleText(approvalRule);
    return oneTokenIn(this.builder.place(this.id(node, 'working'), `${subject}: ${activity}`));
  }

  #labelOf(node: string): string {
    return this.targets.length === 1 ? this.step.name : `${this.step.name} on ${node}`;
  }

  /** A transition for one target. `skips` lists the targets that are skipped as a result. */
  targetTransition(
    node: string,
    what: TargetEvent['what'],
    arcs: Pick<PlannedTransition, 'inputs' | 'outputs' | 'needs'>,
    skips: readonly string[] = [],
  ): PlannedTransition {
    const step = this.step.name;
    const event: Event = { kind: 'target', what, step, node, ...(skips.length > 0 && { skips }) };
    return { id: this.id(node, what), name: `${this.#labelOf(node)} ${what}`, event, ...arcs };
  }

  /** Whether a later step reads the answer for this target or, without `node`, for the whole step. */
  isAsked(question: Question, node?: string): boolean {
    return this.#report.factIfAsked(question, node)?.isRead === true;
  }

  /** The outputs that report this target's outcome to later steps. */
  targetOutcomeOutputs(node: string, outcome: TargetOutcome): readonly Output[] {
    if (node === approvalPlaceholderTarget) return [];
    return this.#outputsFor((question) => answerTo(question, toStepEnd(outcome)), node);
  }

  /** The outputs that report the whole step's outcome, if all its targets have this one. */
  stepOutcomeOutputs(outcome: TargetOutcome): readonly Output[] {
    const hasFailed = outcome !== 'left out' && !isSuccess(outcome);
    const mayAllTargetsFail = this.targets.length <= this.failuresMax;
    const answer = (question: Question): string => {
      // A step whose failures are all tolerated is still ok.
      if (question === 'ok' && hasFailed && mayAllTargetsFail) return 'yes';
      return answerTo(question, toStepEnd(outcome));
    };
    return [...this.#outputsFor(answer), ...this.planEndTokens];
  }

  /** The outputs for a step that has lost all its targets, which no `max_failures` tolerates. */
  get allSparedOutputs(): readonly Output[] {
    return [
      ...this.#outputsFor((question) => answerTo(question, toStepEnd('skipped'))),
      ...this.planEndTokens,
    ];
  }

  /** The output that answers one question about the whole step. */
  answerOutputs(question: Question, value: 'yes' | 'no'): readonly Output[] {
    const fact = this.#report.factIfAsked(question);
    return fact === undefined ? [] : [fact.output(value)];
  }

  /** The outputs that answer all asked questions about one target or, without `node`, about the whole step. */
  #outputsFor(answer: (question: Question) => string, node?: string): readonly Output[] {
    return allQuestions.flatMap((question) => {
      const fact = this.#report.factIfAsked(question, node);
      return fact === undefined ? [] : [fact.output(answer(question))];
    });
  }

  /** The token that makes the plan's end wait for this step. None is needed if a later step already waits for this step's outcome. */
  get planEndTokens(): readonly Tokens[] {
    if (this.#isAnyQuestionAsked()) return [];
    // Waiting for the only target amounts to waiting for the whole step.
    if (this.targets.length === 1 && this.#isAnyQuestionAsked(this.targets[0])) return [];
    return [oneTokenIn(this.declarePlace('over'))];
  }

  #isAnyQuestionAsked(node?: string): boolean {
    return allQuestions.some((question) => this.isAsked(question, node));
  }
}
