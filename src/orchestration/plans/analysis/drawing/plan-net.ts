/**
 * A plan as a workflow net: what can happen in its runs, by the rules of the engine.
 *
 * A workflow net is a Petri net with one start place and one end place. `StepNet` adds the part for one step, `Gates` builds the tests that
 * let it start, and its `StepReport` records which of its outcomes later steps test.
 *
 * A loop is drawn as one step. Each of its targets stands for that node's pass through the sub-plan.
 */
import { withUsualNeeds } from '../../engine/index.ts';
import type { Plan } from '../../model/index.ts';
import { Gates } from './gates.ts';
import { NetBuilder, type PlanNet, type Tokens } from './net-builder.ts';
import { StepNet } from './step-net.ts';
import { StepReport } from './step-report.ts';

/** The plan must be valid. */
export const planNet = (plan: Plan): PlanNet => {
  const builder = new NetBuilder();
  const start = builder.place('start', 'start');
  const reports = new Map(
    withUsualNeeds(plan)
      .filter(({ iteration }) => iteration === undefined)
      .map((step) => [step.name, new StepReport(builder, step)]),
  );
  const gates = new Gates(builder, reports);
  // The tokens that the plan's first transition produces, and those that its last one consumes.
  const startTokens: Tokens[] = [];
  const endTokens: Tokens[] = [];
  // In reverse order, because a step's net depends on which outcomes later steps test.
  for (const report of [...reports.values()].reverse()) {
    builder.currentStep = report.step.name;
    const stepTokens = new StepNet(builder, report, gates).add(gates);
    startTokens.push(...stepTokens.begin);
    endTokens.push(...stepTokens.over);
  }
  // The remaining elements belong to no step.
  builder.currentStep = '';
  builder.addTransition({
    id: 'begin',
    name: `${plan.name} begins`,
    event: { kind: 'plan', what: 'begins' },
    inputs: [[start, 1]],
    outputs: startTokens,
  });
  builder.addTransition({
    id: 'over',
    name: `${plan.name} is over`,
    event: { kind: 'plan', what: 'ends' },
    inputs: endTokens,
    outputs: [[builder.place('end', 'end'), 1]],
  });
  return builder.build(plan.name, start);
};
