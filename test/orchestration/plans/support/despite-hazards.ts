/** Random plans have hazards, and the engine must run those too, because a stored plan can have them. */
import {
  compilePlan,
  type CompiledPlan,
  type PlanContext,
  type PlanSources,
} from '../../../../src/orchestration/plans/language/index.ts';
import { withDefaults } from '../../../../src/orchestration/plans/language/stored-defaults.ts';

/** Compiles the plan as a stored copy with today's defaults. `texts` are by name. */
export const compiledDespiteHazards = (
  texts: Readonly<Record<string, string>>,
  plan: string,
  context: PlanContext,
  sources: Omit<PlanSources, 'read'> = {},
): CompiledPlan => {
  const files = Object.entries(texts).map(([name, text]) => [name, { file: `${name}.yaml`, text }] as const);
  const copy = withDefaults({ plan, files: Object.fromEntries(files), tasks: {} });
  if (typeof copy === 'string') throw new Error(copy);
  const read: PlanSources['read'] = (name) => {
    const found = copy.files[name];
    return found && { file: found.file, content: Buffer.from(found.text) };
  };
  return compilePlan({ ...sources, read }, plan, { ...context, isStored: true });
};
