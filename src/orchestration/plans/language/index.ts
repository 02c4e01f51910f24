/**
 * The plan language: from YAML to a plan, with its selectors and hazards.
 *
 * Guarantees:
 * - An invalid plan is refused as a whole, with the line number and what to do.
 * - Stored text keeps its meaning.
 */
export { compilePlan, type CompiledPlan, type PlanContext } from './compile.ts';
export type { Keyword } from './keywords.ts';
export {
  nodesWithoutCluster,
  selectGroup,
  selectNodes,
  type MissingSelectorData,
  type SelectedNodes,
  type SelectorData,
} from './nodes.ts';
export { alreadyReported, Interpolated, isMap, YamlPart } from './parts.ts';
export { PlanReader, type PlanFile, type PlanSources, type ReaderHooks } from './plan-reader.ts';
export { anyOf, languages, programMatcher, shells, unmistakableWrappers, wrappers } from './programs.ts';
export { readPlanHeader, type DeclaredParameter } from './publish-settings.ts';
export { producersMax, selectProducers } from './rerun-wait.ts';
export { selectorParameters, selectorUses, sensitiveParameters } from './parameter-uses.ts';
export { wildcardMatcher } from './selector-terms.ts';
export type { StepDraft } from './step.ts';
export { defaultsGained, filesAsWritten, withDefaults } from './stored-defaults.ts';
export { parseItems } from './selection.ts';
export { noScripts, storedSources, type PlanHolder } from './stored-sources.ts';
