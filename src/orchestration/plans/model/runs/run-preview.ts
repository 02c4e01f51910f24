/** What a request for a published plan would do, for a requester who cannot read the node records. */
import { listedSteps } from '../listed-steps.ts';
import type { Plan } from '../plan.ts';
import { stepText } from '../orders/work-text.ts';

export interface RunPreview {
  /** The version of the published plan. */
  readonly version: number;
  /** All targets. The lists may be shortened, but the counts are exact. */
  readonly nodes: readonly string[];
  readonly nodeCount: number;
  readonly steps: readonly {
    readonly name: string;
    readonly work: string;
    readonly targets: readonly string[];
    readonly targetCount: number;
  }[];
  readonly stepCount: number;
  /** Some nodes, steps or text are omitted. */
  readonly isShortened: boolean;
}

/** Keeps the whole answer within the size limit of a request. */
const bytesMax = 15 * 1024;

interface DetailLevel {
  readonly nodesMax: number;
  /** The most characters in the description of a step's work. */
  readonly workLengthMax: number;
  readonly stepsMax: number;
}

const fullDetail: DetailLevel = { nodesMax: Infinity, workLengthMax: Infinity, stepsMax: Infinity };
const detailLevels: readonly DetailLevel[] = [
  fullDetail,
  { nodesMax: 100, workLengthMax: 1000, stepsMax: Infinity },
  { nodesMax: 10, workLengthMax: 200, stepsMax: Infinity },
  { nodesMax: 3, workLengthMax: 80, stepsMax: 40 },
  { nodesMax: 1, workLengthMax: 80, stepsMax: 10 },
];
const countsOnly: DetailLevel = { nodesMax: 0, workLengthMax: 0, stepsMax: 0 };

/** If the cut splits a surrogate pair, the remaining half is removed. */
const truncate = (text: string, lengthMax: number): string =>
  text.slice(0, lengthMax).replaceAll(/\p{Surrogate}/gu, '');

/** The most detailed preview that fits in `bytesMax`. */
export const runPreview = (plan: Plan, version: number): RunPreview => {
  const steps = listedSteps(plan.steps);
  const nodes = [...new Set(steps.flatMap(({ targets }) => targets))];
  const previewAt = (level: DetailLevel): RunPreview => ({
    version,
    nodes: nodes.slice(0, level.nodesMax),
    nodeCount: nodes.length,
    steps: steps.slice(0, level.stepsMax).map((step) => ({
      name: step.name,
      work: truncate(stepText(step), level.workLengthMax),
      targets: step.targets.slice(0, level.nodesMax),
      targetCount: step.targets.length,
    })),
    stepCount: steps.length,
    isShortened: level !== fullDetail,
  });
  for (const level of detailLevels) {
    const preview = previewAt(level);
    if (new TextEncoder().encode(JSON.stringify(preview)).length <= bytesMax) return preview;
  }
  return previewAt(countsOnly);
};
