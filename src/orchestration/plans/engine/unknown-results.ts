/**
 * The steps that an option of the run keeps from running. Such a step's result is unknown, which is not the same as missing: a missing
 * result differs from every string, but an unknown one decides nothing.
 */
import type { PlanRun, Step } from '../model/index.ts';
import { conditionHolds, voteOf } from './rules.ts';

/** `skip`: `--skip` or `--from`. `dry_run`: `--noop` or `noop: true`. `window`: the run's window has closed. */
export type WithheldBy = 'skip' | 'dry_run' | 'window';

type RunOptions = Pick<PlanRun, 'plan' | 'noop' | 'skip'>;

/** The names of the steps whose results this step compares, or uses as parameters. */
export const resultSourcesOf = ({ only = [], values = [] }: Step): readonly string[] =>
  [...only, ...values].map((reference) => reference.step);

/** A dry run only lists a command, a script, or a task without `supports_noop`. */
const isOnlyListed = ({ work }: Step): boolean =>
  work.kind === 'command' || work.kind === 'script' || (work.kind === 'task' && work.supportsNoop !== true);

/** By name, the steps whose results are known to be unknown before the run starts. */
export const withheldSteps = ({ plan, noop, skip }: RunOptions): ReadonlyMap<string, WithheldBy> => {
  const skipped = new Set(skip);
  const withheld = new Map<string, WithheldBy>();
  for (const step of plan.steps) {
    const isRuledOut = step.when.some(
      (condition) =>
        condition.steps.every((name) => withheld.get(name) === 'skip') &&
        !conditionHolds(
          condition.steps.map((name) =>
            voteOf(condition, { name }, { outcome: 'skipped', isExcluded: true }),
          ),
        ),
    );
    const lacksInput = resultSourcesOf(step).some((name) => withheld.has(name));
    if (skipped.has(step.name) || isRuledOut) withheld.set(step.name, 'skip');
    else if ((noop || step.noop) && (isOnlyListed(step) || lacksInput)) withheld.set(step.name, 'dry_run');
  }
  return withheld;
};

/** Returns an error message if a step would have to act on an unknown result. */
export const unknownResultProblem = (run: RunOptions): string | undefined => {
  const withheld = withheldSteps(run);
  for (const step of run.plan.steps) {
    if (withheld.get(step.name) === 'skip') continue;
    for (const source of resultSourcesOf(step)) {
      const uses = `step ${step.name} uses the result of step ${source}`;
      if (run.skip.includes(source))
        return `${uses}, which would be skipped: start a run that includes ${source} (--skip skips single steps), or skip ${step.name} too`;
      if (withheld.get(source) === 'skip')
        return `${uses}, whose condition tests a skipped step: start a run that includes that step, or skip ${step.name} too`;
      if (withheld.has(source) && !run.noop && !step.noop)
        return `${uses}, which does not run because it has noop: remove noop from ${source}, or add it to ${step.name}`;
    }
  }
  return undefined;
};
