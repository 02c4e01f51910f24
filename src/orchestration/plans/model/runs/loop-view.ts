/** Shortens the view of a run with loops (`../loops.ts`), which lists every step of every node. */
import { namesText } from '../../../../lib/values/index.ts';
import { parseStepName } from '../loops.ts';
import { isOk, isOutcome } from '../orders/order.ts';
import type { StepView, TargetView } from './view.ts';

type Iteration = NonNullable<StepView['iteration']>;

const iterationId = ({ loop, node }: Iteration): string => `${loop}@${node}`;

/** A node can be at an approval, or have failed there, before it has any order. */
const hasEntered = ({ attempt, status }: TargetView): boolean =>
  attempt > 0 || status === 'working' || status === 'failed';

/** Omits the steps of the nodes that their loop has not started. The loop's own step reports on those nodes. */
export const withoutIdleIterations = (steps: readonly StepView[]): readonly StepView[] => {
  const entered = new Map<string, ReadonlySet<string>>();
  for (const { name, isLoop, targets } of steps)
    if (isLoop === true) entered.set(name, new Set(targets.filter(hasEntered).map(({ node }) => node)));
  return steps.filter(
    ({ iteration }) => iteration === undefined || entered.get(iteration.loop)?.has(iteration.node),
  );
};

const hasFailed = ({ status }: StepView): boolean =>
  isOutcome(status) && !isOk(status) && status !== 'skipped';

const namesMax = 3;

/** Gives a node inside a loop the status of the step that it is at. `steps` are the node's own. */
const atItsStep = (target: TargetView, steps: readonly StepView[]): TargetView => {
  const current = steps.find(({ name }) => name === target.step);
  if (current === undefined) return target;
  const unfinished = current.targets.filter(({ status }) => !isOutcome(status));
  const active = unfinished.filter(({ status }) => status !== 'waiting');
  const shown = active[0] ?? unfinished[0];
  const failed = steps.find(hasFailed);
  const details = [
    active.some(({ node }) => node !== target.node)
      ? `on ${namesText(
          active.slice(0, namesMax).map(({ node }) => node),
          active.length,
        )}`
      : undefined,
    current.asks === undefined ? (shown ?? current).reason : 'waiting for approval',
    failed && `${parseStepName(failed.name).shared}: ${failed.reason ?? failed.status}`,
  ].filter((detail) => detail !== undefined);
  return {
    ...target,
    // The node is inside the loop, so it must not look like one that is queued.
    ...(active[0] && { status: active[0].status, attempt: active[0].attempt }),
    reason: details.join('; '),
  };
};

/** The steps outside all loops. A loop's nodes each report on the step that they are at. */
export const withLoopsFolded = (steps: readonly StepView[]): readonly StepView[] => {
  const outer = steps.filter(({ iteration }) => iteration === undefined);
  // Of a loop's thousands of nodes, only a few are inside it.
  const inside = new Set<string>();
  for (const { isLoop, targets } of outer)
    if (isLoop === true) for (const { node, step } of targets) if (step !== undefined) inside.add(node);
  const inner = Map.groupBy(
    steps.filter(({ iteration }) => iteration !== undefined && inside.has(iteration.node)),
    ({ iteration }) => iteration && iterationId(iteration),
  );
  return outer.map((step) => {
    if (step.isLoop !== true) return step;
    const targets = step.targets.map((target) =>
      target.step === undefined
        ? target
        : atItsStep(target, inner.get(iterationId({ loop: step.name, node: target.node })) ?? []),
    );
    return { ...step, targets };
  });
};
