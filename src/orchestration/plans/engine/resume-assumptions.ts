/** What a resumed run assumes of the nodes that were left half-way (`half-way.ts`): that nobody has touched them since. */
import { escapeForTerminal } from '../../../lib/text/index.ts';
import { namesText, shortened } from '../../../lib/values/index.ts';
import {
  isLoop,
  parseStepName,
  withIterations,
  nodeNamesText,
  type PlanResult,
  type PlanRun,
  type Step,
} from '../model/index.ts';
import { settledTargets } from './recompare.ts';
import { isRecoveryStep, stepsToRepeat } from './rules.ts';

interface Continuation {
  /** The step at which the node continues. */
  readonly at: string;
  /** The steps that it does not repeat. */
  readonly omitted: readonly string[];
}

const sharedName = ({ name }: Step): string => parseStepName(name).shared;

/** Returns a function that tells how a node continues that was left half-way in the loop or step `leftIn`. */
const continuationsIn = (run: PlanRun): ((leftIn: Step, node: string) => Continuation) => {
  const [settled, skipped] = [settledTargets(run), new Set(run.skip)];
  const repeated = stepsToRepeat(run.plan.steps);
  const isWork = (step: Step): boolean =>
    !skipped.has(step.name) && !isRecoveryStep(step) && step.targets.length > 0;
  const outline = withIterations(run.plan.steps).map(({ step, iterations }) => ({
    step,
    targets: new Set(step.targets),
    passes: new Map(iterations.map(({ node, steps }) => [node, steps.filter(isWork)])),
  }));

  /** `targetsOf` gives the targets of a step that concern the node. In a loop, they can be others, such as a balancer. */
  const continuation = (
    steps: readonly Step[],
    targetsOf: (step: Step) => readonly string[],
  ): Continuation | undefined => {
    const doneOn = (step: Step): readonly string[] =>
      targetsOf(step).filter((node) => settled.get(step.name)?.has(node));
    const isDone = (step: Step): boolean => doneOn(step).length === targetsOf(step).length;
    const omitted = steps.filter((step) => doneOn(step).length > 0);
    // Above the work that is done, a probe or a step with a condition is not where the node has stopped.
    const lastOmitted = steps.findLastIndex((step) => omitted.includes(step));
    const isOwed = (step: Step, index: number): boolean =>
      index >= lastOmitted || (!repeated.has(step.name) && step.when.length === 0 && step.only === undefined);
    const remaining = steps.filter((step) => !isDone(step));
    const next = remaining.find((step) => isOwed(step, steps.indexOf(step))) ?? remaining[0];
    const nameOf = (step: Step): string =>
      isDone(step) ? sharedName(step) : `${sharedName(step)} (on ${doneOn(step).join(', ')})`;
    return next && { at: sharedName(next), omitted: omitted.map(nameOf) };
  };

  return (leftIn, node) => {
    const own = outline.filter(({ step, targets }) => targets.has(node) && isWork(step));
    // After a rollback, the node starts over in the plan's normal course.
    const place = isRecoveryStep(leftIn)
      ? (own.find(({ step }) => !repeated.has(step.name)) ?? own[0])
      : own.find(({ step }) => step === leftIn);
    if (place === undefined) return { at: leftIn.name, omitted: [] };
    const { step, passes } = place;
    const above = own.slice(0, own.indexOf(place)).map((one) => one.step);
    const found = isLoop(step)
      ? continuation(passes.get(node) ?? [], ({ targets }) => targets)
      : continuation([...above.filter(({ name }) => !repeated.has(name)), step], () => [node]);
    return found ?? { at: step.name, omitted: [] };
  };
};

interface HalfWayNode extends Continuation {
  readonly node: string;
  readonly leftIn: Step;
}

/** A dry run has taken no node out of service. */
const halfWayNodesOf = (run: PlanRun): readonly HalfWayNode[] => {
  const halfWay = new Map(Object.entries(run.resumes?.halfWay ?? {}));
  if (run.noop || halfWay.size === 0) return [];
  const continuationOf = continuationsIn(run);
  return run.plan.steps
    .filter(({ noop }) => !noop)
    .flatMap((leftIn) =>
      (halfWay.get(leftIn.name) ?? []).map((node) => ({ node, leftIn, ...continuationOf(leftIn, node) })),
    );
};

/** The console sends the warnings back with the confirmation, in a message of limited size. */
const namedMax = 200;

const warningOf = (nodes: readonly string[], { at, omitted }: Continuation): string => {
  const [was, s, subject] = nodes.length === 1 ? ['was', 's', 'it'] : ['were', '', 'one'];
  const start = `${namesText(nodes.slice(0, namedMax), nodes.length)} ${was} left half-way`;
  if (omitted.length === 0)
    return `${start}, and start${s} over at step ${at}, which also works if ${subject} is back in service`;
  return `${start}, and continue${s} at step ${at} without repeating ${omitted.join(', ')}: if ${subject} is back in service, start a new run instead, or take it out of service again before you resume`;
};

/** For the run that `resumedRun` returns. Nodes that continue alike share a warning. */
export const halfWayWarnings = (run: PlanRun): readonly string[] => {
  const groups = Map.groupBy(halfWayNodesOf(run), ({ at, omitted }) => [at, ...omitted].join('/'));
  return [...groups.values()].flatMap((group) => {
    const nodes = [...new Set(group.map(({ node }) => node))];
    return group[0] === undefined ? [] : [escapeForTerminal(warningOf(nodes, group[0]))];
  });
};

const startsOverAfterRestore =
  'a restore has cancelled this run, and what it did after the snapshot is unknown, so all steps run again on all nodes: first check that it has left no node out of service, and that its steps can be repeated';

/** What a user must know before `run` starts, which `resumedRun` has made from `result`. */
export const resumeWarnings = (run: PlanRun, result: PlanResult): readonly string[] => [
  ...(result.isRestored === true ? [startsOverAfterRestore] : []),
  ...halfWayWarnings(run),
];

/** The warning for resuming a run that had already ended in the snapshot of a restored cluster. Undefined if no step is omitted. */
export const omittedAfterRestore = (run: PlanRun): string | undefined => {
  const settled = settledTargets(run);
  const steps = run.plan.steps.filter((step) => !isLoop(step) && (settled.get(step.name)?.size ?? 0) > 0);
  const names = [...new Set(steps.map(sharedName))];
  if (names.length === 0) return undefined;
  return escapeForTerminal(
    `this run ended before the cluster was restored, and its resume omits ${namesText(names.slice(0, namedMax), names.length)} where that had succeeded: if the run was resumed after the snapshot, or its nodes were changed, start a new run instead`,
  );
};

const adviceFor = (halfWay: readonly HalfWayNode[]): string => {
  const nodes = new Set(halfWay.map(({ node }) => node));
  const then = halfWay.some(({ omitted }) => omitted.length > 0)
    ? 'start a new run, because a resume would omit steps'
    : 'resume again';
  return `an earlier run left ${shortened(nodeNamesText(nodes), 100)} half-way: if that is the cause, put ${nodes.size === 1 ? 'it' : 'them'} back in service, then ${then}`;
};

/**
 * By step, how to continue if it fails. A step that a resumed run repeats, such as a health check, fails on a node that the earlier run has
 * stopped below that step.
 */
export const adviceOnRepeatedSteps = (run: PlanRun): ReadonlyMap<string, string> => {
  const advice = new Map<string, string>();
  const byPlace = Map.groupBy(halfWayNodesOf(run), ({ leftIn }) => leftIn.name);
  if (byPlace.size === 0) return advice;
  const [repeated, settled] = [stepsToRepeat(run.plan.steps), settledTargets(run)];
  // The failure of a step that catches it is an answer.
  const isCheck = ({ name, always, catchErrors }: Step): boolean =>
    repeated.has(name) && always !== true && !catchErrors;
  const below: HalfWayNode[] = [];
  for (const { step, iterations } of withIterations(run.plan.steps).toReversed()) {
    if (isCheck(step) && below.length > 0) advice.set(step.name, adviceFor(below));
    const here = byPlace.get(step.name) ?? [];
    for (const one of here) {
      below.push(one);
      const steps = iterations.find(({ node }) => node === one.node)?.steps ?? [];
      const lastDone = steps.findLastIndex(({ name }) => (settled.get(name)?.size ?? 0) > 0);
      for (const { name } of steps.slice(0, lastDone + 1).filter(isCheck)) advice.set(name, adviceFor([one]));
    }
  }
  return advice;
};
