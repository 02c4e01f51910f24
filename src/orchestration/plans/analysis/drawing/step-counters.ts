/**
 * The part of a step's Petri net that counts the outcomes of its targets, and finishes the step once all are counted.
 *
 * A counter is a place that gets one token from each target with a certain outcome. An arc has a fixed weight, so each possible count needs
 * its own transition. With three targets, "deploy failed on 1 of 3" consumes one token from `failed` and two from `ok`.
 *
 * Later steps ask yes/no questions about this step, such as `ok` or `changed`. Only the questions that are asked get counters.
 */
import { silentEvent } from './events.ts';
import type { PlannedTransition, Tokens } from './net-builder.ts';
import { isSuccess, type StepParts, type TargetOutcome } from './step-parts.ts';
import type { Scheduling } from './step-scheduling.ts';

/** Questions whose answer is yes if any target has the outcome. `failed itself` distinguishes a failure from being skipped. */
const anyTargetQuestions = [
  { question: 'changed', yesOutcome: 'changed' },
  { question: 'failed itself', yesOutcome: 'failed' },
] as const;

export class StepCounters {
  readonly #parts: StepParts;
  readonly #scheduling: Scheduling;

  constructor(parts: StepParts, scheduling: Scheduling) {
    this.#parts = parts;
    this.#scheduling = scheduling;
  }

  /**
   * A step that can stop early must test that at most N targets have failed, but a Petri net can only test for a minimum. So the place
   * `not failed` starts with one token per target, and loses one with each failure. Other steps have no such place.
   */
  #notFailedTokens(count: number): readonly Tokens[] {
    return this.#scheduling.canStopEarly ? [[this.#parts.declarePlace('not failed'), count]] : [];
  }

  /** The tokens with which the counters start. */
  initialTokens(): readonly Tokens[] {
    return this.#notFailedTokens(this.#parts.targets.length);
  }

  /** The tokens that are present while further targets may start. */
  withinFailureLimit(): readonly Tokens[] {
    return this.#notFailedTokens(this.#parts.targets.length - this.#scheduling.failuresMaxToContinue);
  }

  /** The tokens that are present once too many targets have failed. */
  overFailureLimit(): readonly Tokens[] {
    return [[this.#parts.declarePlace('failed'), this.#scheduling.failuresMaxToContinue + 1]];
  }

  /** The arcs that count one target's outcome, and report it to later steps. */
  arcsFor(node: string, outcome: TargetOutcome): Pick<PlannedTransition, 'inputs' | 'outputs'> {
    const parts = this.#parts;
    const outputs = [...parts.targetOutcomeOutputs(node, outcome)];
    if (outcome === 'left out') {
      outputs.push([parts.declarePlace('targets left out'), 1]);
      return { inputs: [], outputs };
    }
    outputs.push(...this.#countTokens(outcome));
    return { inputs: isSuccess(outcome) ? [] : this.#notFailedTokens(1), outputs };
  }

  /** A target whose failure an earlier step has tolerated is counted later, by `addSparedTransitions`. */
  arcsForSpared(node: string): Pick<PlannedTransition, 'inputs' | 'outputs'> {
    const parts = this.#parts;
    return {
      inputs: [],
      outputs: [...parts.targetOutcomeOutputs(node, 'skipped'), [parts.declarePlace('spared'), 1]],
    };
  }

  /** A spared target counts like an unchanged one, as soon as another target has been counted. If all are spared, the step fails. */
  addSparedTransitions(leftoverTokens: readonly Tokens[]): void {
    const parts = this.#parts;
    const spared = parts.declarePlace('spared');
    for (const other of new Set([this.#counterOf('ok'), this.#counterOf('failed')]))
      parts.builder.addTransition({
        id: parts.id('spared beside', other),
        name: `${parts.step.name} continues without a node`,
        event: silentEvent,
        inputs: [[spared, 1]],
        needs: [[parts.declarePlace(other), 1]],
        outputs: this.#countTokens('unchanged'),
      });
    parts.builder.addTransition({
      id: parts.id('all spared'),
      name: `${parts.step.name} has no node left`,
      event: silentEvent,
      inputs: [[spared, parts.targets.length], ...leftoverTokens],
      outputs: parts.allSparedOutputs,
    });
  }

  #countTokens(outcome: TargetOutcome): readonly Tokens[] {
    const parts = this.#parts;
    const tokens: Tokens[] = [];
    for (const { question, yesOutcome } of anyTargetQuestions) {
      const answer = outcome === yesOutcome ? 'yes' : 'no';
      if (parts.isAsked(question)) tokens.push([parts.declarePlace(`${question}: ${answer}`), 1]);
    }
    return [...tokens, [parts.declarePlace(this.#counterOf(outcome)), 1]];
  }

  get #countsFailures(): boolean {
    return this.#scheduling.canStopEarly || this.#parts.isAsked('ok');
  }

  #counterOf(outcome: TargetOutcome): 'ended' | 'ok' | 'failed' {
    if (!this.#countsFailures) return 'ended';
    return isSuccess(outcome) ? 'ok' : 'failed';
  }

  /** Adds the transitions that finish the step. They also consume the step's `leftoverTokens`, so that none stays in the net. */
  addEndTransitions(leftoverTokens: readonly Tokens[]): void {
    const parts = this.#parts;
    const targetCount = parts.targets.length;
    if (this.#countsFailures) {
      for (let failures = 0; failures <= targetCount; failures += 1) {
        const successes = targetCount - failures;
        this.#addEndTransition(failures, [
          ...leftoverTokens,
          [parts.declarePlace('failed'), failures],
          [parts.declarePlace('ok'), successes],
          ...this.#notFailedTokens(successes),
        ]);
      }
    } else {
      this.#addEndTransition(0, [...leftoverTokens, [parts.declarePlace('ended'), targetCount]]);
    }
    for (const { question } of anyTargetQuestions)
      if (parts.isAsked(question)) this.#addAnswerTransitions(question);
  }

  #addEndTransition(failures: number, inputs: readonly Tokens[]): void {
    const parts = this.#parts;
    const ending = failures === 0 ? 'ended' : `failed on ${failures} of ${parts.targets.length}`;
    parts.builder.addTransition({
      id: parts.id('ended', String(failures)),
      name: `${parts.step.name} ${ending}`,
      event: silentEvent,
      inputs,
      outputs: [
        ...parts.answerOutputs('ended', 'yes'),
        ...parts.answerOutputs('ok', failures <= parts.failuresMax ? 'yes' : 'no'),
        ...parts.planEndTokens,
      ],
    });
  }

  #addAnswerTransitions(question: 'changed' | 'failed itself'): void {
    const parts = this.#parts;
    const targetCount = parts.targets.length;
    for (let yesCount = 0; yesCount <= targetCount; yesCount += 1)
      parts.builder.addTransition({
        id: parts.id(question, String(yesCount)),
        name: `${parts.step.name} ${question} on ${yesCount}`,
        event: silentEvent,
        inputs: [
          [parts.declarePlace(`${question}: yes`), yesCount],
          [parts.declarePlace(`${question}: no`), targetCount - yesCount],
        ],
        outputs: parts.answerOutputs(question, yesCount > 0 ? 'yes' : 'no'),
      });
  }

  /** Adds the transition that finishes the step if its `when` condition has left out every target. */
  addLeftOutTransition(leftoverTokens: readonly Tokens[]): void {
    const parts = this.#parts;
    parts.builder.addTransition({
      id: parts.id('left out'),
      name: `${parts.step.name} left out`,
      event: silentEvent,
      inputs: [[parts.declarePlace('targets left out'), parts.targets.length], ...leftoverTokens],
      outputs: parts.stepOutcomeOutputs('left out'),
    });
  }
}
