/**
 * Finds the steps that could start even though an approval was not given.
 *
 * The search goes through the plan in order, assumes that the approval never succeeds, and collects the ways in which each step can end.
 * Every other step may succeed or fail, on any nodes. A step is excluded if one of its conditions (`when`) is false.
 */
import { isMetBy, needsOf, voteOf, type Need, type StepEnd } from '../../engine/index.ts';
import type { Outcome, Condition, Step } from '../../model/index.ts';

interface PossibleEnds {
  readonly step: Step;
  /** The step's possible outcomes. This over-approximates: some may never occur together with other steps' outcomes. */
  readonly ends: readonly StepEnd[];
}

type EarlierSteps = ReadonlyMap<string, PossibleEnds>;

const asEnds = (...outcomes: readonly Outcome[]): readonly StepEnd[] =>
  outcomes.map((outcome) => ({ outcome, isExcluded: false }));

/**
 * Whether the condition can be true. A condition tests one or more earlier steps, and the way each of them ends votes for it, against it,
 * or neither. The condition holds with at least one vote for it and none against.
 */
const mayHold = (condition: Condition, earlier: EarlierSteps): boolean => {
  const votesByStep = condition.steps
    .flatMap((name) => earlier.get(name) ?? [])
    .map(({ step, ends }) => ends.map((end) => voteOf(condition, step, end)));
  const someMayVoteFor = votesByStep.some((votes) => votes.includes('for'));
  const someMustVoteAgainst = votesByStep.some((votes) => votes.every((vote) => vote === 'against'));
  return someMayVoteFor && !someMustVoteAgainst;
};

/** Whether all of the step's needs, its dependencies on earlier steps, can be met while its conditions hold. */
const mayMeetNeeds = (step: Step, earlier: EarlierSteps): boolean => {
  const trueConditions = new Set(step.when.map((condition) => JSON.stringify(condition)));
  /** Only a condition that `step` does not share can be false. */
  const mayBeExcluded = (dependency: Step): boolean =>
    dependency.when.some((condition) => !trueConditions.has(JSON.stringify(condition)));

  const resultByDependency = new Map<string, boolean>();
  const mayBeMet = (need: Need): boolean => {
    const dependency = earlier.get(need.step);
    const requiresSuccess = need.ok;
    if (!requiresSuccess || dependency === undefined) return true;
    const cachedResult = resultByDependency.get(need.step);
    if (cachedResult !== undefined) return cachedResult;
    const maySucceed = dependency.ends.some(({ outcome }) => isMetBy(need, outcome));
    // An excluded step is bypassed: if C needs B and B needs A, then C needs A when B is excluded.
    const result = maySucceed || (mayBeExcluded(dependency.step) && needsOf(dependency.step).every(mayBeMet));
    resultByDependency.set(need.step, result);
    return result;
  };
  return needsOf(step).every(mayBeMet);
};

/** A step whose needs are not met skips its targets. These count as failures, so a step that tolerates failures may still succeed. */
const endsOfBlockedStep = ({ maxFailures = 0 }: Step): readonly StepEnd[] =>
  maxFailures > 0 ? asEnds('skipped', 'unchanged') : asEnds('skipped');

const endsOfWithheldApproval = asEnds('skipped', 'failed');
const endsOfStartableStep = asEnds('skipped', 'failed', 'changed', 'unchanged');

/** The names of the steps that can start while `approval` is unanswered, refused or excluded. */
export const stepsStartableWithout = (approval: Step, steps: readonly Step[]): ReadonlySet<string> => {
  const earlier = new Map<string, PossibleEnds>();
  const startable = new Set<string>();
  for (const step of steps) {
    const ends: StepEnd[] = [];
    // Any condition may turn out false.
    if (step.when.length > 0) ends.push({ outcome: 'skipped', isExcluded: true });
    if (step.when.every((condition) => mayHold(condition, earlier))) {
      if (mayMeetNeeds(step, earlier)) {
        startable.add(step.name);
        ends.push(...(step === approval ? endsOfWithheldApproval : endsOfStartableStep));
      } else ends.push(...endsOfBlockedStep(step));
    }
    earlier.set(step.name, { step, ends });
  }
  return startable;
};
