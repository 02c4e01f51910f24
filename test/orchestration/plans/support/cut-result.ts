import type { PlanResult, StepResult } from '../../../../src/orchestration/plans/model/index.ts';

const cutStep = (step: StepResult): StepResult => {
  const { unchanged: _unchanged, unordered: _unordered, recompare = [], cause, ...kept } = step;
  const unselected = new Set([...recompare, ...(step.ruledOut ?? [])]);
  const count = Object.keys(step.leftOut).length;
  const short = cause?.slice(0, 30);
  const summary = count === 0 ? short : `${short ?? ''} (${count} targets did not succeed: too many to list)`;
  return {
    ...kept,
    ...(summary !== undefined && { cause: summary }),
    done: step.done.filter((node) => !unselected.has(node)),
    leftOut: {},
  };
};

/** What 0.5 stores of a result that is too large. */
export const cutResult = (result: PlanResult): Uint8Array =>
  Buffer.from(JSON.stringify({ ...result, steps: result.steps.map(cutStep) }));
