/**
 * Builds one step's part of a plan's Petri net: its targets start, each reaches an outcome, and the step finishes when all have.
 *
 *     gate ─▶ (web1 running) ─▶ [web1 ok] or [web1 failed] ─▶ (counters) ─▶ [step ended] ─▶ the gates of later steps
 *
 * A gate reads the outcomes of earlier steps, and decides whether the step or one target starts. A transition consumes its `inputs`,
 * produces its `outputs`, and only tests its `needs`. These are lists of `Tokens`: `[place, count]`.
 */
import { addGateTransitions, type Gates, type GateState } from './gates.ts';
import type { NetBuilder, PlannedTransition, Tokens } from './net-builder.ts';
import { StepCounters } from './step-counters.ts';
import { isSuccess, StepParts, type TargetOutcome } from './step-parts.ts';
import { approvalPlaceholderTarget, type StepReport } from './step-report.ts';
import { schedulingOf, type Scheduling } from './step-scheduling.ts';

/** What happens to the step or target behind a gate. */
const effectOfGate = {
  open: 'begins',
  /** A required step has failed. */
  closed: 'skipped',
  /** The step's `when` condition is false. */
  out: 'left out',
  spared: 'skipped',
} as const;

/** The arcs of a transition that finishes a target, apart from the one that consumes its running token. */
interface FinishArcs extends Pick<PlannedTransition, 'inputs' | 'outputs'> {
  /** The targets that are skipped as a result. */
  readonly skips?: readonly string[];
}

export class StepNet {
  /** Creates this step's places and transitions. */
  readonly #parts: StepParts;
  /** Whether each target starts as soon as it has finished the earlier steps itself. Otherwise all targets share one gate. */
  readonly #hasGatePerTarget: boolean;
  /** How the targets run: 'all at once', 'one by one', one by one 'until first failure', or limited by 'slots'. */
  readonly #scheduling: Scheduling;
  readonly #counters: StepCounters;

  constructor(builder: NetBuilder, report: StepReport, gates: Gates) {
    this.#parts = new StepParts(builder, report);
    this.#hasGatePerTarget = gates.isPerTarget(this.#parts.step);
    this.#scheduling = schedulingOf(this.#parts, this.#hasGatePerTarget);
    this.#counters = new StepCounters(this.#parts, this.#scheduling);
  }

  /** Adds the step to the net. Returns the tokens that the plan's start must produce (`begin`) and that its end consumes (`over`). */
  add(gates: Gates): { readonly begin: readonly Tokens[]; readonly over: readonly Tokens[] } {
    const { targets, planEndTokens } = this.#parts;
    const { concurrency } = this.#scheduling;
    for (const index of targets.keys()) {
      this.#addFinishTransitions(index);
      if (this.#hasQueue && index >= concurrency) this.#addStartFromQueue(index);
    }
    if (this.#usesCounters) this.#counters.addEndTransitions(this.#slotTokens(concurrency));
    const begin = this.#hasGatePerTarget ? this.#addTargetGates(gates) : this.#addSharedGate(gates);
    return { begin, over: planEndTokens };
  }

  /** Behind a shared gate, the targets that get no slot at first wait in a queue, so that they start in order. */
  get #hasQueue(): boolean {
    return this.#scheduling.kind === 'slots' && !this.#hasGatePerTarget;
  }

  /** No counters are needed if the last target to run decides the step's outcome. */
  get #usesCounters(): boolean {
    return this.#parts.targets.length > 1 && this.#scheduling.kind !== 'until first failure';
  }

  #targetAt(index: number): string {
    return this.#parts.targets[index] ?? approvalPlaceholderTarget;
  }

  /** A slot lets one target run. Empty if the step uses no slots. */
  #slotTokens(count: number): readonly Tokens[] {
    return this.#scheduling.kind === 'slots' ? [[this.#parts.declarePlace('free turns'), count]] : [];
  }

  #headOfQueueToken(index: number): Tokens {
    return [this.#parts.declarePlace(`next is ${this.#targetAt(index)}`), 1];
  }

  // ---- gates ----

  /** Returns the tokens that the plan's start must produce. */
  #addSharedGate(gates: Gates): readonly Tokens[] {
    const { step, targets, builder } = this.#parts;
    const onlyTarget = targets.length === 1 ? step.targets[0] : undefined;
    const gate = gates.gateOf(step, onlyTarget);
    const dependsOnNothing = gate.facts.length === 0;
    if (dependsOnNothing) return this.#stepStartTokens();
    addGateTransitions(builder, gate, (state) => [this.#sharedGateTransition(state)]);
    return [];
  }

  #sharedGateTransition(state: GateState): PlannedTransition {
    const parts = this.#parts;
    const effect = effectOfGate[state];
    const transition = {
      id: parts.id(state === 'spared' ? state : effect),
      name: `${parts.step.name} ${effect}`,
      event: { kind: 'step', what: effect, step: parts.step.name },
      inputs: [],
    } as const;
    if (effect === 'begins') return { ...transition, outputs: this.#stepStartTokens() };
    const targetOutputs = parts.targets.flatMap((node) => parts.targetOutcomeOutputs(node, effect));
    return {
      ...transition,
      outputs: [
        ...targetOutputs,
        ...(state === 'spared' ? parts.allSparedOutputs : parts.stepOutcomeOutputs(effect)),
      ],
    };
  }

  /** The tokens that start a step with a shared gate. As many targets as allowed start at once, so no slot is free. */
  #stepStartTokens(): readonly Tokens[] {
    const { concurrency } = this.#scheduling;
    const tokens = this.#parts.targets
      .slice(0, concurrency)
      .map((node) => this.#parts.declareRunningToken(node));
    if (this.#hasQueue) tokens.push(this.#headOfQueueToken(concurrency));
    if (this.#usesCounters) tokens.push(...this.#counters.initialTokens());
    return tokens;
  }

  /** Returns the tokens that the plan's start must produce: the step has no start of its own that could fill its slots and counters. */
  #addTargetGates(gates: Gates): readonly Tokens[] {
    const { step, targets, builder } = this.#parts;
    for (const node of targets)
      addGateTransitions(builder, gates.gateOf(step, node), (state) =>
        this.#targetGateTransitions(node, state),
      );
    const initialTokens = [
      ...this.#slotTokens(this.#scheduling.concurrency),
      ...this.#counters.initialTokens(),
    ];
    if (step.when.length > 0) this.#counters.addLeftOutTransition(initialTokens);
    if (step.leavesOutFailed === true) this.#counters.addSparedTransitions(initialTokens);
    return initialTokens;
  }

  #targetGateTransitions(node: string, state: GateState): readonly PlannedTransition[] {
    const parts = this.#parts;
    const effect = effectOfGate[state];
    if (effect === 'begins')
      return this.#startOrSkipTransitions(node, {
        earlierTargetsMax: parts.targets.length - 1,
        extraOutputs: [],
      });
    const arcs =
      state === 'spared' ? this.#counters.arcsForSpared(node) : this.#counters.arcsFor(node, effect);
    const transition = parts.targetTransition(node, effect, arcs);
    return [{ ...transition, id: parts.id(node, 'before', effect) }];
  }

  // ---- starting a target ----

  /** The target leaves the head of the queue, and the next one moves up. */
  #addStartFromQueue(index: number): void {
    const { targets, builder } = this.#parts;
    const isLast = index === targets.length - 1;
    const transitions = this.#startOrSkipTransitions(this.#targetAt(index), {
      earlierTargetsMax: index,
      extraOutputs: isLast ? [] : [this.#headOfQueueToken(index + 1)],
    });
    for (const transition of transitions)
      builder.addTransition({ ...transition, inputs: [this.#headOfQueueToken(index), ...transition.inputs] });
  }

  /** The transition that starts the target and, if too many earlier targets can have failed by then, the one that skips it instead. */
  #startOrSkipTransitions(
    node: string,
    { earlierTargetsMax, extraOutputs }: { earlierTargetsMax: number; extraOutputs: readonly Tokens[] },
  ): readonly PlannedTransition[] {
    const parts = this.#parts;
    const start = parts.targetTransition(node, 'begins', {
      inputs: this.#slotTokens(1),
      outputs: [parts.declareRunningToken(node), ...extraOutputs],
      needs: this.#counters.withinFailureLimit(),
    });
    const { canStopEarly, failuresMaxToContinue } = this.#scheduling;
    const canBeSkipped = canStopEarly && earlierTargetsMax > failuresMaxToContinue;
    if (!canBeSkipped) return [start];
    const { inputs, outputs } = this.#counters.arcsFor(node, 'skipped');
    const skip = parts.targetTransition(node, 'skipped', {
      inputs,
      outputs: [...outputs, ...extraOutputs],
      needs: this.#counters.overFailureLimit(),
    });
    return [start, skip];
  }

  // ---- finishing a target ----

  #addFinishTransitions(index: number): void {
    const parts = this.#parts;
    const node = this.#targetAt(index);
    for (const outcome of this.#possibleOutcomes(node)) {
      const { inputs, outputs, skips } = this.#finishArcs(index, outcome);
      const arcs = { inputs: [parts.declareRunningToken(node), ...inputs], outputs };
      parts.builder.addTransition(parts.targetTransition(node, outcome, arcs, skips));
    }
  }

  #possibleOutcomes(node: string): readonly TargetOutcome[] {
    // Successes are told apart only if a later step asks whether this one has changed anything.
    if (!this.#parts.isAsked('changed')) return ['ok', 'failed'];
    // An approval step has one placeholder target, and never changes anything.
    if (node === approvalPlaceholderTarget) return ['unchanged', 'failed'];
    return ['changed', 'unchanged', 'failed'];
  }

  #finishArcs(index: number, outcome: TargetOutcome): FinishArcs {
    const nextNode = this.#parts.targets[index + 1];
    const nextRunning = nextNode === undefined ? [] : [this.#parts.declareRunningToken(nextNode)];
    if (!this.#usesCounters) return this.#finishArcsWithoutCounters(index, outcome, nextRunning);
    const { inputs, outputs } = this.#counters.arcsFor(this.#targetAt(index), outcome);
    if (this.#scheduling.kind === 'one by one') return { inputs, outputs: [...outputs, ...nextRunning] };
    return { inputs, outputs: [...outputs, ...this.#slotTokens(1)] };
  }

  /** A success starts the next target, if there is one. Otherwise the step finishes with this outcome, and skips any later targets. */
  #finishArcsWithoutCounters(
    index: number,
    outcome: TargetOutcome,
    nextRunning: readonly Tokens[],
  ): FinishArcs {
    const parts = this.#parts;
    const ownOutputs = parts.targetOutcomeOutputs(this.#targetAt(index), outcome);
    const laterTargets = parts.targets.slice(index + 1);
    if (isSuccess(outcome) && laterTargets.length > 0)
      return { inputs: [], outputs: [...ownOutputs, ...nextRunning] };
    const skippedOutputs = laterTargets.flatMap((node) => parts.targetOutcomeOutputs(node, 'skipped'));
    const outputs = [...ownOutputs, ...skippedOutputs, ...parts.stepOutcomeOutputs(outcome)];
    return { inputs: [], outputs, skips: laterTargets };
  }
}
