/** What a run has yet to do, for those who confirm or approve it. */
import {
  comparisonText,
  isLoop,
  listedSteps,
  nodeNamesText,
  stepsNamedBy,
  stepText,
  withLoopNode,
  type ListedStep,
  type PlanRun,
  type Step,
} from '../../plans/model/index.ts';
import { planView, settledTargets, withUsualNeeds } from '../../plans/engine/index.ts';

/** Undefined if no target is left. A step that never had targets, such as an approval, remains. */
const withoutTargets = (step: Step, isFinished: (node: string) => boolean): Step | undefined => {
  const targets = step.targets.filter((node) => !isFinished(node));
  return step.targets.length > 0 && targets.length === 0 ? undefined : { ...step, targets };
};

/** Returns a function that reduces a step to the targets that earlier runs have not completed, and omits a skipped step. */
const withoutCompleted = (run: PlanRun): ((step: Step) => Step | undefined) => {
  const completed = settledTargets(run);
  const skipped = new Set(run.skip);
  return (step) => {
    const { name, iteration } = step;
    if (skipped.has(name)) return undefined;
    if (
      iteration &&
      (skipped.has(iteration.loop) || completed.get(iteration.loop)?.has(iteration.node) === true)
    )
      return undefined;
    return withoutTargets(step, (node) => completed.get(name)?.has(node) === true);
  };
};

/** The steps that are not skipped, each without the targets that earlier runs have completed. A loop's steps are listed once. */
export const remainingSteps = (run: PlanRun): readonly ListedStep[] =>
  listedSteps(withUsualNeeds(run.plan), withoutCompleted(run));

/** The step's `when`, as phrases such as "if smoke is failed" and "where role.output == replica". */
export const conditionsOf = ({ when, only = [] }: Step): readonly string[] => [
  ...when.map((condition) => `if ${stepsNamedBy(condition).join(', ')} is ${condition.is}`),
  ...only.map((comparison) => `where ${comparisonText(comparison)}`),
];

export interface RemainingStep extends ListedStep {
  /** What decides whether the step runs. Empty if it runs on all its targets once the steps above have succeeded. */
  readonly conditions: readonly string[];
}

const needsNoWork = (status: string | undefined): boolean =>
  status === 'changed' || status === 'unchanged' || status === 'skipped';

/** The targets of a loop's step on a controller do not show for which nodes it is left. So it names them, and has the first one's work. */
const withControllerWork = (
  step: ListedStep,
): { readonly step: ListedStep; readonly forNodes: readonly string[] } => {
  const [first, ...others] = step.loopNodes ?? [];
  if (first === undefined || step.runsOnLoopNode === true) return { step, forNodes: [] };
  const likewise = others.length === 0 ? '' : `, and likewise for ${nodeNamesText(new Set(others))}`;
  return { step: withLoopNode(step, first), forNodes: [`for ${nodeNamesText(new Set([first]))}${likewise}`] };
};

/** What a resumed run will do. It omits what the engine settles without an order, such as the rollback of a step that has succeeded. */
export const remainingWork = (run: PlanRun): readonly RemainingStep[] => {
  const atStart = { run: { ...run }, plan: run.plan.name, id: 'next', startedAtMs: 0 };
  const { steps } = planView({ ...atStart, orders: new Map(), approvals: new Map() });
  const views = new Map(steps.map((view) => [view.name, view]));
  const uncompleted = withoutCompleted(run);
  const doneByStep = new Map(Object.entries(run.resumes?.done ?? {}));
  const loops = new Map(run.plan.steps.filter(isLoop).map((loop) => [loop.name, loop]));
  return listedSteps(run.plan.steps, (step) => {
    const { status, targets = [] } = views.get(step.name) ?? {};
    const settled = new Set(targets.filter((target) => needsNoWork(target.status)).map(({ node }) => node));
    const rest = needsNoWork(status) ? undefined : uncompleted(step);
    return rest && withoutTargets(rest, (node) => settled.has(node));
  }).map((listed) => {
    const { step, forNodes } = withControllerWork(listed);
    const done = new Set(doneByStep.get(step.name));
    const doneBefore = new Set(step.targets.filter((node) => done.has(node)));
    const loop = loops.get(step.iteration?.loop ?? '');
    const conditions = [
      ...forNodes,
      ...(loop === undefined ? [] : conditionsOf(loop)),
      ...conditionsOf(step),
    ];
    if (doneBefore.size > 0)
      conditions.push(`again on ${nodeNamesText(doneBefore)} only if a step above now has work there`);
    if (step.always === true) conditions.push('also after a failure');
    return { ...step, conditions };
  });
};

/** For example `undo, web1, web2 (if deploy is failed): rollback`. */
export const remainingStepLine = (step: RemainingStep): string => {
  const { name, targets, conditions } = step;
  const nodes = targets.length === 0 ? '' : `, ${nodeNamesText(new Set(targets))}`;
  return `${name}${nodes}${conditions.length === 0 ? '' : ` (${conditions.join('; ')})`}: ${stepText(step)}`;
};
