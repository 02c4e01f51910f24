/** A step as users see it before they confirm a run. */
import { stepText, type Step } from '../../plans/model/index.ts';

export interface StepSummary {
  readonly name: string;
  readonly targets: readonly string[];
  /** What the step does, for people. */
  readonly work: string;
}

export const stepSummary = (step: Step): StepSummary => ({
  name: step.name,
  targets: step.targets,
  work: stepText(step),
});
