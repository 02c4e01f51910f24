/** Reads a step with `for_each`: a sub-plan that runs once for each node. `model/loops.ts` describes what it compiles to. */
import { stepsWithLoopsMax, forMessage } from '../model/index.ts';
import type { SelectedNodes } from './nodes.ts';
import type { Loop, SubPlan } from './outline.ts';
import { isMap, type YamlPart } from './parts.ts';
import { listedOrderOf, selectedBy } from './step-targets.ts';
import { commonFieldsOf, concurrencyIn, maxFailuresOf } from './step.ts';

interface LoopContext {
  readonly select: (selectors: readonly string[]) => SelectedNodes;
  /** Reads the sub-plan with the node as the value of a parameter. Undefined if it has an error. */
  readonly readFor: (
    parameter: string,
    node: string,
  ) => { readonly group: SubPlan; readonly stepCount: number } | undefined;
}

/** The sub-plan's parameter that gets each node, and the selectors. */
const variableOf = (step: YamlPart): readonly [string, YamlPart] | undefined => {
  const part = step.field('for_each');
  const [variable, ...others] = part !== undefined && isMap(part.value) ? part.fields() : [];
  if (variable === undefined || others.length > 0)
    return part?.reportProblem(
      'must name one parameter of the sub-plan and the nodes for it, such as for_each: { node: web* }',
    );
  const duplicate = step.field('parameters')?.field(variable[0]);
  return duplicate === undefined
    ? variable
    : duplicate.reportProblem(`for_each already sets ${forMessage(variable[0])}: remove it here`);
};

/** Undefined if the step or its sub-plan is invalid, which is reported. */
export const readLoop = (
  step: YamlPart,
  plan: string,
  { select, readFor }: LoopContext,
): Loop | undefined => {
  const [parameter, selectors] = variableOf(step) ?? [];
  const nodes = selectors && selectedBy(selectors, select);
  const concurrency = concurrencyIn(step.field('concurrency'), nodes?.length ?? 0) ?? 1;
  const maxFailures = maxFailuresOf(step.field('max_failures'), nodes?.length ?? 0) ?? 0;
  if (parameter === undefined || nodes === undefined) return undefined;

  const groups: SubPlan[] = [];
  for (const node of nodes) {
    const read = readFor(parameter, node);
    if (read === undefined) return undefined;
    if (read.stepCount * nodes.length > stepsWithLoopsMax)
      return selectors?.reportProblem(
        `${nodes.length} nodes with ${read.stepCount} steps each exceed the limit of ${stepsWithLoopsMax} steps: select fewer nodes for each run`,
      );
    groups.push(read.group);
  }
  // The steps inside have their own timeouts.
  const limits = { concurrency, maxFailures, timeoutMs: 0 };
  return {
    groups,
    draft: {
      work: { kind: 'for_each', plan },
      targets: nodes,
      waitForAll: true,
      ...listedOrderOf(selectors),
      ...limits,
      ...commonFieldsOf(step),
    },
  };
};

/** Reports the keywords of a sub-plan that make sense only with `for_each`. */
export const reportLoopKeywords = (step: YamlPart): void => {
  for (const keyword of ['concurrency', 'max_failures'])
    step
      .field(keyword)
      ?.reportProblem(
        'applies to a sub-plan only if it runs once for each node: add for_each: { node: SELECTOR }, or set it on the steps of the sub-plan',
      );
};
