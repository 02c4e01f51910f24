/** Compiles a plan at every entrance, which must all agree about its hazards. */
import { expect } from 'vitest';
import {
  compilePlan,
  nodesWithoutCluster,
  type CompiledPlan,
  type PlanContext,
} from '../../../../../src/orchestration/plans/language/index.ts';
import { planProblemText } from '../../../../../src/orchestration/plans/model/index.ts';
import { provePlan } from '../../../../../src/orchestration/plans/analysis/index.ts';
import { sourcesOf, type PlanTexts } from './stand-in-site.ts';

const errorsIn = (result: CompiledPlan | ReturnType<typeof provePlan>): readonly string[] =>
  result.ok ? [] : result.problems.map(planProblemText);

/** Why the plan `main` is refused: by a run, by a check without a cluster, and by publishing. Stored text must compile nevertheless. */
export const hazardsOf = (
  texts: PlanTexts,
  { nodes, parameters }: PlanContext = { nodes: ['a', 'b', 'c'].map((name) => ({ name })), parameters: {} },
): readonly string[] => {
  const sources = sourcesOf(texts);
  const errors = errorsIn(compilePlan(sources, 'main', { parameters, nodes }));
  expect({
    offline: errorsIn(compilePlan(sources, 'main', { parameters, nodes: nodesWithoutCluster })),
    published: errorsIn(provePlan(sources, 'main', { fixed: parameters, nodes })),
    stored: errorsIn(compilePlan(sources, 'main', { parameters, nodes, isStored: true })),
  }).toEqual({ offline: errors, published: errors, stored: [] });
  return errors;
};
