/** Starts a model run, and reads what a user would see of it. */
import { planView } from '../../../../../src/orchestration/plans/engine/index.ts';
import type { Step, TargetView } from '../../../../../src/orchestration/plans/model/index.ts';
import { ModelRun } from './model.ts';
import { planOf, runOf } from './plans.ts';

export const start = (...steps: readonly Step[]): ModelRun => new ModelRun(runOf(planOf(...steps)));

export const targetOf = (model: ModelRun, step: string, node: string): TargetView | undefined =>
  planView(model)
    .steps.find(({ name }) => name === step)
    ?.targets.find((target) => target.node === node);

export const stepIn = (model: ModelRun, name: string): object | undefined =>
  planView(model).steps.find((step) => step.name === name);
