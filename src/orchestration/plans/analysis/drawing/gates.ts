/**
 * Builds gates: the parts of a plan's Petri net that decide whether a step, or one of its targets, may start. A gate is open if the step's
 * conditions (`when`) hold and its needs, the dependencies on earlier steps, are met.
 *
 * A gate reads facts: values that the net determines once per run, such as whether a step succeeded. It is a `Decision`: a list of `facts`,
 * and a function `from` that maps their values (answers) to a result, or to undefined if that combination is impossible. For example, a
 * step that requires `db` has this gate:
 *
 *   facts: [db/ok]     from: yes → open, no → closed
 */
import {
  advancesPerTarget,
  conditionHolds,
  isMetBy,
  limitsOf,
  maySpareNodes,
  needsOf,
  toleratesFailures,
  voteOf,
  type StepEnd,
  type Vote,
} from '../../engine/index.ts';
import { isLoop, type Condition, type Step } from '../../model/index.ts';
import type { Fact, NetBuilder, PlannedTransition } from './net-builder.ts';
import { targetsOf, type Decision, type StepReport } from './step-report.ts';

/**
 * `open`: it may start. `closed`: a required step failed. `out`: its condition excludes it. `spared`: a required step has succeeded without
 * this target, which is skipped, but does not count as failed.
 */
export type GateState = 'open' | 'closed' | 'out' | 'spared';

export interface Gate extends Decision<GateState> {
  /** `STEP` or `STEP/TARGET`: identifies this gate among the consumers of a fact. */
  readonly reader: string;
}

/** A dependency on an earlier step. With `ok` that step must have succeeded, and otherwise only have finished. */
interface StepNeed {
  /** Supplies the facts about the earlier step. `report.decide` turns a function of its outcome into a `Decision`. */
  readonly report: StepReport;
  readonly ok: boolean;
  /** It concerns the earlier step as a whole, even for a target that both steps have. */
  readonly isWhole?: boolean;
}

/** More facts than this are first combined into one, because a gate has a transition for each combination of values. */
const factsMax = 2;

/** Such as 'db, web changed'. `caught` has the steps whose errors a sub-plan catches. */
const conditionText = ({ steps, is, caught = [] }: Condition): string =>
  `${steps.map((name) => (caught.includes(name) ? `${name} (caught)` : name)).join(', ')} ${is}`;

/** A string that is equal for steps with the same conditions. */
const conditionsText = ({ when }: Step): string => [...new Set(when.map(conditionText))].join(' and ');

const yesOrNo = (isTrue: boolean): string => (isTrue ? 'yes' : 'no');

/** Only `no` blocks: a fact about an excluded step has the third value `out`. */
const yesUnlessAnyNo = (...answers: readonly string[]): string => yesOrNo(!answers.includes('no'));

const canBeExcluded = (step: Step): boolean => step.when.length > 0;

/** Siblings have the same conditions, so either both are excluded or neither is. */
const areSiblings = (step: Step, other: Step): boolean =>
  canBeExcluded(step) && conditionsText(step) === conditionsText(other);

/** Whether the step's gate can differ by target. A loop skips a node whose failure an earlier step has tolerated. */
const hasGatesByNode = (step: Step): boolean =>
  advancesPerTarget(step) || isLoop(step) || step.leavesOutFailed === true;

/** A loop starts and finishes as a whole, and a cleanup waits until the steps above have ended everywhere. */
const waitsForWhole = (reader: Step, earlier: Step): boolean =>
  isLoop(reader) || isLoop(earlier) || reader.always === true;

/** Only a cleanup can start on one node although the whole of a required step has failed. */
const mustSucceedAsWhole = ({ report, ok }: StepNeed, reader: Step): boolean =>
  ok && (isLoop(reader) || isLoop(report.step));

/** Whether a node's own outcome can close a gate that has waited for the whole step. */
const hasOutcomeByNode = (need: StepNeed, reader: Step): boolean =>
  need.ok && (!mustSucceedAsWhole(need, reader) || maySpareNodes(need.report.step));

/** Splits a need into one for the whole earlier step and one for the node's own outcome, where the `reader` has both. */
const partsOf = (need: StepNeed, reader: Step, node: string | undefined): readonly StepNeed[] => {
  const earlier = need.report.step;
  if (node === undefined || !waitsForWhole(reader, earlier) || !earlier.targets.includes(node)) return [need];
  const whole = { ...need, ok: mustSucceedAsWhole(need, reader), isWhole: true };
  return hasOutcomeByNode(need, reader) ? [whole, need] : [whole];
};

/** Whether the outcome of `earlier`, as a whole and on each target of `reader`, also tells if the steps that it requires are ok there. */
const relaysNeeds = (earlier: Step, reader: Step): boolean =>
  earlier.leavesOutFailed === true &&
  // A step that tolerates the loss of all targets is ok even behind a closed gate.
  limitsOf(earlier).failuresMaxToSucceed < earlier.targets.length &&
  new Set(reader.targets).isSubsetOf(new Set(earlier.targets));

/** A vote is how one step's outcome counts towards a condition. Returns the one vote that has the same effect as all of these. */
const combinedVote = (votes: readonly Vote[]): Vote => {
  if (votes.includes('against')) return 'against';
  return votes.includes('for') ? 'for' : 'neither';
};

const alwaysOpen: Decision<GateState> = { facts: [], from: () => 'open' };

const excludedUnless = (fact: Fact): Decision<GateState> => ({
  facts: [fact],
  from: (answer) => (answer === 'yes' ? 'open' : 'out'),
});

export class Gates {
  readonly #builder: NetBuilder;
  readonly #reports: ReadonlyMap<string, StepReport>;
  /** Derived facts by id, so that steps can share them. */
  readonly #derived = new Map<string, Fact>();
  readonly #reducedSteps = new Map<Step, Step>();

  constructor(builder: NetBuilder, reports: ReadonlyMap<string, StepReport>) {
    this.#builder = builder;
    this.#reports = reports;
  }

  /** The gate of one target or, without `target`, of the whole step. */
  gateOf(step: Step, target?: string): Gate {
    if (step.leavesOutFailed === true && target !== undefined) return this.#sparingGateOf(step, target);
    // With a `node`, needs refer to that node's outcome in the earlier steps. Without one, they refer to those steps as a whole.
    const node = hasGatesByNode(step) ? target : undefined;
    // One fact about a sibling's outcome decides both the conditions and that need.
    const isSibling = ({ report }: StepNeed): boolean => areSiblings(step, report.step);
    const needs = this.#needsOf(step).flatMap((need) => partsOf(need, step, node));
    const siblings = needs.filter(isSibling);
    const otherNeeds = needs.filter((need) => !isSibling(need));

    const factPerNeed = otherNeeds.map((need) => this.#needMetFact(need, node, step));
    const conditions =
      siblings.length > 0 ? this.#decisionFromSiblings(siblings, node) : this.#decisionFromConditions(step);
    const needFacts =
      factPerNeed.length > factsMax ? [this.#conjunction(step, factPerNeed, node)] : factPerNeed;
    return {
      reader: target === undefined ? step.name : `${step.name}/${target}`,
      facts: [...conditions.facts, ...needFacts],
      from: (...answers) => {
        const conditionAnswers = answers.slice(0, conditions.facts.length);
        const needAnswers = answers.slice(conditions.facts.length);
        const state = conditions.from(...conditionAnswers);
        return state === 'open' && needAnswers.includes('no') ? 'closed' : state;
      },
    };
  }

  /** The gate of the whole step, and behind it the node's own outcomes in the required steps. */
  #sparingGateOf(planned: Step, node: string): Gate {
    const step = this.#withoutRelayedNeeds(planned);
    const reader = `${step.name}/${node}`;
    const [first, ...others] = this.#needsOf(step)
      .filter(
        ({ ok, report: { step: earlier } }) =>
          ok && (canBeExcluded(earlier) || (maySpareNodes(earlier) && earlier.targets.includes(node))),
      )
      // If a sibling is excluded, so is this step, which then inherits nothing.
      .flatMap((need) =>
        areSiblings(step, need.report.step)
          ? this.#decisionFromNeed(need, node).facts
          : this.#needMetFact(need, node, step),
      );
    if (first === undefined) return { ...this.gateOf(step), reader };
    return {
      reader,
      facts: [this.#conjunction(step, [first, ...others], node), this.#wholeGateFact(step)],
      from: (own, state) => (state === 'open' && own === 'no' ? 'spared' : (state as GateState)),
    };
  }

  /** A step that leaves out failed nodes requires every tolerant step above. Reading them all would make the net quadratic. */
  #withoutRelayedNeeds(step: Step): Step {
    return this.#reducedSteps.getOrInsertComputed(step, () => {
      const relayed = new Set(
        this.#needsOf(step).flatMap(({ ok, report }) =>
          ok && relaysNeeds(report.step, step) ? report.step.require : [],
        ),
      );
      return { ...step, require: step.require.filter((name) => !relayed.has(name)) };
    });
  }

  /** The state of the whole step's gate, decided once for all of its targets. */
  #wholeGateFact(step: Step): Fact {
    // No node has a space in its name.
    const id = `${step.name}/whole gate`;
    return this.#derived.getOrInsertComputed(id, () => {
      const labels = {
        open: `before ${step.name}: ok`,
        closed: `before ${step.name}: not ok`,
        ...(canBeExcluded(step) && { out: `not ${conditionsText(step)}` }),
      };
      const { facts, from } = this.gateOf(step);
      return this.#builder.derive(this.#builder.fact(id, labels, { isPooled: true }), facts, from);
    });
  }

  /** Whether the step's targets can start at different times, because each waits for its own part of an earlier step. */
  isPerTarget(step: Step): boolean {
    if (step.targets.length < 2 || !hasGatesByNode(step)) return false;
    return this.#needsStepOnAnyOf(step, new Set(step.targets), step);
  }

  /** Whether the step needs an earlier step in which one of the `nodes` has an outcome of its own. */
  #needsStepOnAnyOf(step: Step, nodes: ReadonlySet<string>, reader: Step): boolean {
    for (const need of this.#needsOf(step)) {
      const earlier = need.report.step;
      // A step's only target has the same outcome as the whole step, unless the step tolerates its failure.
      const hasSingleOutcome = earlier.targets.length === 1 && !toleratesFailures(earlier);
      const isByNode = !waitsForWhole(reader, earlier) || hasOutcomeByNode(need, reader);
      if (isByNode && !hasSingleOutcome && earlier.targets.some((node) => nodes.has(node))) return true;
      // If the earlier step is excluded, its own needs apply instead.
      if (canBeExcluded(earlier) && this.#needsStepOnAnyOf(earlier, nodes, reader)) return true;
    }
    return false;
  }

  /** The earlier steps that this one waits for, each once. */
  #needsOf(step: Step): readonly StepNeed[] {
    const stepsInConditions = new Set(step.when.flatMap(({ steps }) => steps));
    const needsByStep = new Map<string, StepNeed>();
    for (const { step: name, ok } of needsOf(step)) {
      const report = this.#reports.get(name);
      if (report === undefined) continue;
      // A need without `ok` only waits for the step to finish, as a condition on that step or another need already does.
      const isAlreadyAwaited = stepsInConditions.has(name) || needsByStep.has(name);
      if (ok || !isAlreadyAwaited) needsByStep.set(name, { report, ok });
    }
    return [...needsByStep.values()];
  }

  /** The needs of an excluded step, without those that a required sibling passes on. */
  #needsPassedOnBy(step: Step): readonly StepNeed[] {
    const needs = this.#needsOf(step);
    const throughSiblings = new Set(
      needs.flatMap(({ ok, report }) => (ok && areSiblings(step, report.step) ? report.step.require : [])),
    );
    return needs.filter(({ report }) => !throughSiblings.has(report.step.name));
  }

  /** Whether the needed step meets the need (`open`), fails it (`closed`) or is excluded (`out`). The decision has exactly one fact. */
  #decisionFromNeed(
    { report, ok, isWhole = false }: StepNeed,
    node: string | undefined,
  ): Decision<GateState> {
    const stateAfter = ({ outcome, isExcluded }: StepEnd): GateState => {
      if (isExcluded) return 'out';
      return isMetBy({ ok }, outcome) ? 'open' : 'closed';
    };
    const runsOnNode = !isWhole && node !== undefined && targetsOf(report.step).includes(node);
    return runsOnNode ? report.decide(stateAfter, node) : report.decide(stateAfter);
  }

  #decisionFromSiblings(siblings: readonly StepNeed[], node: string | undefined): Decision<GateState> {
    const decisions = siblings.map((need) => this.#decisionFromNeed(need, node));
    return {
      facts: decisions.flatMap(({ facts }) => facts),
      from: (...answers) => {
        const states = decisions.map(({ from }, index) => from(answers[index] ?? ''));
        if (states.every((state) => state === 'out')) return 'out';
        // Impossible: either all siblings are excluded, or none is.
        if (states.includes('out')) return undefined;
        return states.includes('closed') ? 'closed' : 'open';
      },
    };
  }

  /** A fact that is `no` if the need cannot be met. If the needed step is excluded, that step's own needs are inherited instead. */
  #needMetFact(need: StepNeed, node: string | undefined, reader: Step): Fact {
    const direct = this.#decisionFromNeed(need, node);
    const [directFact] = direct.facts;
    if (directFact === undefined) throw new Error('a need asks one question');
    const { step } = need.report;
    const inheritedNeeds = canBeExcluded(step) ? this.#needsPassedOnBy(step) : [];
    if (inheritedNeeds.length === 0) return directFact;

    // What a loop or a cleanup inherits differs from what other steps do.
    const owner = isLoop(reader) || reader.always === true ? ` in ${reader.name}` : '';
    const id = `${directFact.id}/or instead${node === undefined ? '' : ` for ${node}`}${owner}`;
    const labels = { yes: `${step.name} or before: ok`, no: `${step.name} or before: not ok` };
    return this.#sharedFact(id, labels, (fact) => {
      // An inherited need requires success only if the direct need does too.
      const inheritedFacts = inheritedNeeds
        .flatMap(({ report, ok }) => partsOf({ report, ok: ok && need.ok }, reader, node))
        .map((inherited) => this.#needMetFact(inherited, node, reader));
      this.#builder.derive(
        fact,
        [directFact, ...inheritedFacts],
        (directAnswer = '', ...inheritedAnswers) => {
          const state = direct.from(directAnswer);
          return state === 'out' ? yesUnlessAnyNo(...inheritedAnswers) : yesOrNo(state === 'open');
        },
      );
    });
  }

  /** Combines the facts pairwise into one that is `yes` unless any of them is `no`. */
  #conjunction(step: Step, facts: readonly Fact[], node: string | undefined): Fact {
    const idPrefix = node === undefined ? step.name : `${step.name}/${node}`;
    const labels = { yes: `before ${step.name}: ok`, no: `before ${step.name}: not ok` };
    return facts.reduce((accumulated, next, index) => {
      // The targets of a step that spares nodes share the facts about the whole step.
      return this.#sharedFact(`${idPrefix}/all before/${index}`, labels, (fact) =>
        this.#builder.derive(fact, [accumulated, next], yesUnlessAnyNo),
      );
    });
  }

  /** `open` if all conditions of the step hold, and otherwise `out`. */
  #decisionFromConditions(step: Step): Decision<GateState> {
    const conditionsByText = new Map(step.when.map((condition) => [conditionText(condition), condition]));
    const conditions = [...conditionsByText.values()];
    const [first] = conditions;
    if (first === undefined) return alwaysOpen;
    if (conditions.length === 1) return this.#decisionFromCondition(first);

    const text = conditionsText(step);
    const facts = conditions.map((condition) => this.#conditionFact(condition));
    const allHold = this.#sharedFact(`when/${text}`, { yes: text, no: `not ${text}` }, (fact) =>
      this.#builder.derive(fact, facts, yesUnlessAnyNo),
    );
    return excludedUnless(allHold);
  }

  #decisionFromCondition(condition: Condition): Decision<GateState> {
    const onlyVoter = condition.steps.length === 1 ? this.#votersOf(condition)[0] : undefined;
    if (onlyVoter === undefined) return excludedUnless(this.#conditionFact(condition));
    // A condition on a single step needs no derived fact: the gate reads that step's facts directly.
    return {
      facts: onlyVoter.facts,
      from: (...answers) => {
        const vote = onlyVoter.from(...answers);
        if (vote === undefined) return undefined;
        return conditionHolds([vote]) ? 'open' : 'out';
      },
    };
  }

  /** One decision for each step that the condition tests, which gives that step's vote. */
  #votersOf(condition: Condition): readonly Decision<Vote>[] {
    return condition.steps.flatMap((name) => {
      const report = this.#reports.get(name);
      return report === undefined ? [] : [report.decide((end) => voteOf(condition, report.step, end))];
    });
  }

  /**
   * A fact that says whether the condition holds. Votes are added to a running tally one at a time, so that the net grows linearly with
   * their number. For three steps: a → tally 0; tally 0 and b → tally 1; tally 1 and c → the result.
   */
  #conditionFact(condition: Condition): Fact {
    const text = conditionText(condition);
    return this.#sharedFact(`when/${text}`, { yes: text, no: `not ${text}` }, (result) => {
      const voters = this.#votersOf(condition);
      const lastVoter = voters.at(-1);
      if (lastVoter === undefined) return;
      let tally: Fact | undefined;
      for (const [index, voter] of voters.slice(0, -1).entries()) {
        const nextTally = this.#builder.fact(`${result.id}/${index}`, {
          neither: text,
          for: text,
          against: text,
        });
        this.#deriveFromVotes(nextTally, tally, voter, combinedVote);
        tally = nextTally;
      }
      this.#deriveFromVotes(result, tally, lastVoter, (votes) => yesOrNo(conditionHolds(votes)));
    });
  }

  /** Derives `fact` from one step's vote and, unless that step is the first, the tally of the earlier votes. */
  #deriveFromVotes(
    fact: Fact,
    tally: Fact | undefined,
    voter: Decision<Vote>,
    valueOf: (votes: readonly Vote[]) => string,
  ): void {
    const tallyFacts = tally === undefined ? [] : [tally];
    this.#builder.derive(fact, [...tallyFacts, ...voter.facts], (...answers) => {
      const earlierVotes = answers.slice(0, tallyFacts.length) as Vote[];
      const vote = voter.from(...answers.slice(tallyFacts.length));
      return vote === undefined ? undefined : valueOf([vote, ...earlierVotes]);
    });
  }

  /** The yes/no fact with this id. `define` adds its transitions on first use. */
  #sharedFact(id: string, labels: Record<'yes' | 'no', string>, define: (fact: Fact) => void): Fact {
    const cached = this.#derived.get(id);
    if (cached !== undefined) return cached;
    const fact = this.#builder.fact(id, labels);
    this.#derived.set(id, fact);
    define(fact);
    return fact;
  }
}

/** Adds the gate's transitions for each combination of its facts' values. */
export const addGateTransitions = (
  builder: NetBuilder,
  { reader, facts, from }: Gate,
  transitionsFor: (state: GateState) => readonly PlannedTransition[],
): void =>
  builder.branchOnFacts(reader, facts, (...answers) => {
    const state = from(...answers);
    if (state === undefined) return [];
    return transitionsFor(state).map((transition) => ({
      ...transition,
      id: [transition.id, ...answers].join('/'),
    }));
  });
