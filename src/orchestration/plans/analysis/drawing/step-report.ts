/**
 * Part of turning a plan into a Petri net: represents a step's outcome for the later steps whose conditions test it.
 *
 * To keep the net small, it does not hold the whole outcome, but only the answers to a few yes/no questions. Each answer is a `Fact`: a
 * value in the net that is set once. For example, if the step `restart` runs only after `deploy` has succeeded:
 * 1. The code that draws `restart` calls `decide` on the report of `deploy`. This creates one fact, `deploy/ok`.
 * 2. The code that draws `deploy` finds that fact with `factIfAsked`, and adds the arcs that set it.
 */
import { isOk, isNodeWork, type Outcome, type Step } from '../../model/index.ts';
import type { StepEnd } from '../../engine/index.ts';
import type { Fact, NetBuilder } from './net-builder.ts';

/** An approval or a wait has no nodes. It gets this one target, so that it can be modelled like other steps. */
export const approvalPlaceholderTarget = '';

export const targetsOf = ({ targets, work }: Step): readonly string[] =>
  isNodeWork(work) || work.kind === 'for_each' ? targets : [approvalPlaceholderTarget];

/**
 * The questions about an outcome. `yes` and `no` label the answers in the drawing. For a whole step, `ok` tests the step's outcome, and the
 * other questions test whether any target matches.
 */
const questions = {
  ok: { isTrue: isOk, yes: 'ok', no: 'not ok' },
  changed: { isTrue: (outcome: Outcome) => outcome === 'changed', yes: 'changed', no: 'not changed' },
  'failed itself': {
    isTrue: (outcome: Outcome) => !isOk(outcome) && outcome !== 'skipped',
    yes: 'failed',
    no: 'not failed by itself',
  },
  // For a later step that only waits for this one, whatever its outcome.
  ended: { isTrue: () => true, yes: 'ended', no: undefined },
} as const;

export type Question = keyof typeof questions;
export const allQuestions = Object.keys(questions) as readonly Question[];

/** A step that its `when` condition has excluded gives this answer to every question, instead of 'yes' or 'no'. */
const excludedAnswer = 'out';
const excludedEnd: StepEnd = { outcome: 'skipped', isExcluded: true };

export const answerTo = (question: Question, { outcome, isExcluded }: StepEnd): string => {
  if (isExcluded) return excludedAnswer;
  return questions[question].isTrue(outcome) ? 'yes' : 'no';
};

/** A value that is computed from facts. */
export interface Decision<T> {
  readonly facts: readonly Fact[];
  /** Takes one value per fact. Returns undefined for an impossible combination. */
  readonly from: (...answers: readonly string[]) => T | undefined;
}

/** All the ways to finish that a later step can tell apart. */
const possibleEnds: readonly StepEnd[] = [
  { outcome: 'changed', isExcluded: false },
  { outcome: 'unchanged', isExcluded: false },
  { outcome: 'failed', isExcluded: false },
  { outcome: 'skipped', isExcluded: false },
  excludedEnd,
];

/** Smallest first. `decide` uses the first set that distinguishes all outcomes that matter. */
const questionSets: readonly (readonly Question[])[] = [
  ['ended'],
  ['ok'],
  ['ok', 'changed'],
  ['ok', 'failed itself'],
  ['ok', 'changed', 'failed itself'],
];

/**
 * The reverse of `answerTo`: picks one way to finish that gives these answers, one per question. Undefined if they contradict each other.
 * A question outside the set is treated as answered with 'yes'. For example, 'yes' to the single question `ok` gives 'changed'.
 */
const endFrom = (questionSet: readonly Question[], answers: readonly string[]): StepEnd | undefined => {
  if (answers.includes(excludedAnswer))
    return answers.every((answer) => answer === excludedAnswer) ? excludedEnd : undefined;
  const answeredNo = new Set(questionSet.filter((_, index) => answers[index] === 'no'));
  if (answeredNo.has('ok'))
    return { outcome: answeredNo.has('failed itself') ? 'skipped' : 'failed', isExcluded: false };
  return { outcome: answeredNo.has('changed') ? 'unchanged' : 'changed', isExcluded: false };
};

/** Whether the answers to these questions are enough to compute `valueOf`, however the step finishes. */
const isSufficient = (questionSet: readonly Question[], valueOf: (end: StepEnd) => unknown): boolean =>
  possibleEnds.every((end) => {
    const answers = questionSet.map((question) => answerTo(question, end));
    const reconstructed = endFrom(questionSet, answers);
    return reconstructed !== undefined && valueOf(reconstructed) === valueOf(end);
  });

export class StepReport {
  readonly step: Step;
  readonly #builder: NetBuilder;
  readonly #facts = new Map<string, Fact>();

  constructor(builder: NetBuilder, step: Step) {
    this.#builder = builder;
    this.step = step;
  }

  /** Creates the fewest facts from which the net can compute `valueOf`, for the outcome on `node` or else that of the whole step. */
  decide<T>(valueOf: (end: StepEnd) => T, node?: string): Decision<T> {
    const questionSet = questionSets.find((candidate) => isSufficient(candidate, valueOf));
    if (questionSet === undefined)
      throw new Error(`${this.step.name} is asked for more than how it has ended`);
    return {
      facts: questionSet.map((question) => this.#factFor(question, node)),
      from: (...answers) => {
        const end = endFrom(questionSet, answers);
        return end && valueOf(end);
      },
    };
  }

  /** The fact for a question about one target or, without `node`, about the whole step. It is created on first use. */
  #factFor(question: Question, node: string | undefined): Fact {
    const { name, when } = this.step;
    const id = this.#idOf(question, node);
    const existing = this.#facts.get(id);
    if (existing !== undefined) return existing;
    const subject = node === undefined ? name : `${name} on ${node}`;
    const { yes, no } = questions[question];
    const labels: Record<string, string> = { yes: `${subject}: ${yes}` };
    if (no !== undefined) labels['no'] = `${subject}: ${no}`;
    if (when.length > 0) labels[excludedAnswer] = `${subject}: left out`;
    const fact = this.#builder.fact(id, labels);
    this.#facts.set(id, fact);
    return fact;
  }

  #idOf(question: Question, node: string | undefined): string {
    const { name } = this.step;
    return node === undefined ? `${name}/${question}` : `${name}/${node}/${question}`;
  }

  /** Undefined if no later step tests this. */
  factIfAsked(question: Question, node?: string): Fact | undefined {
    return this.#facts.get(this.#idOf(question, node));
  }
}
