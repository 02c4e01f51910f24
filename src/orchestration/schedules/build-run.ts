/**
 * Builds the run of a schedule or of a published plan for the given nodes.
 *
 * The result is a run, a refusal, or `wanted`: further facts about nodes, such as groups, with which the caller must try again.
 */
import { nodeRecordsByName, unfitNodesProblem, type PlanRun, type Schedule } from '../plans/model/index.ts';
import { unknownResultProblem } from '../plans/engine/index.ts';
import { newPublishedRun, resumedPublishedRun } from './published-run.ts';
import type { PublishedResume, PublishedStart } from './published-run.ts';
import { refused, type BuiltRun, type Inventory } from './types.ts';
import { scheduledPlan } from './stored-plan.ts';

interface ScheduledStart {
  readonly kind: 'schedule';
  readonly schedule: Schedule;
  /** What the previous run has done, if its window closed too early. */
  readonly resumes: PlanRun['resumes'];
}

export type RunSource = ScheduledStart | PublishedStart | PublishedResume;

/** Refuses the run if one of its targets would not accept its work. */
export const buildRun = (source: RunSource, inventory: Inventory): BuiltRun => {
  const built = uncheckedRun(source, inventory);
  if (!('run' in built)) return built;
  const unknownResult = unknownResultProblem(built.run);
  if (unknownResult !== undefined) return refused('invalid_plan', unknownResult);
  const { steps } = built.run.plan;
  const records = nodeRecordsByName(built.allowedNodes);
  const unfit = unfitNodesProblem(steps, records);
  return unfit === undefined ? built : refused('unfit_nodes', unfit);
};

const uncheckedRun = (source: RunSource, inventory: Inventory): BuiltRun => {
  if (source.kind === 'schedule') return scheduledRun(source, inventory);
  return source.kind === 'start'
    ? newPublishedRun(source, inventory)
    : resumedPublishedRun(source, inventory);
};

const scheduledRun = ({ schedule, resumes }: ScheduledStart, { nodes, further }: Inventory): BuiltRun => {
  const compiled = scheduledPlan(schedule, nodes, further);
  if ('wanted' in compiled) return compiled;
  if ('problems' in compiled) return refused('invalid_plan', ...compiled.problems);
  const { noop, beside } = schedule;
  const run = { plan: compiled.plan, noop, skip: [], ...(beside && { beside }), ...(resumes && { resumes }) };
  return { run, allowedNodes: nodes };
};
