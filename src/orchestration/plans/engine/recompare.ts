/**
 * The targets that a resumed run compares again, because a false comparison had left them without work.
 *
 * For example, `replicas` updates the nodes whose role is "replica", and `primary` then updates the leader, db1. The run fails in
 * `replicas`, and db1 becomes a replica before it is resumed. If db1 counted as done in `replicas`, neither step would update it.
 *
 * A target that now does the work also repeats the dependent steps that it had passed, such as one that enables it again.
 */
import { workedTargets, type PlanResult, type PlanRun, type Resumes } from '../model/index.ts';
import { dependenciesOf } from './rules.ts';

type NodesByStep = NonNullable<Resumes['recompare']>;

/** By step and node: the earlier steps in which the node is compared again, and on which the step depends directly or indirectly. */
export const recomparedBefore = ({
  plan,
  resumes,
}: PlanRun): ReadonlyMap<string, ReadonlyMap<string, readonly string[]>> => {
  const recompared = new Map(Object.entries(resumes?.recompare ?? {}));
  const byStep = new Map<string, ReadonlyMap<string, readonly string[]>>();
  if (recompared.size === 0) return byStep;
  const comparingAncestors = new Map<string, ReadonlySet<string>>();
  for (const step of plan.steps) {
    const ancestors = new Set(
      dependenciesOf(step)
        .flatMap((name) => [name, ...(comparingAncestors.get(name) ?? [])])
        .filter((name) => recompared.has(name)),
    );
    comparingAncestors.set(step.name, ancestors);
    const byNode = new Map<string, readonly string[]>();
    for (const name of ancestors)
      for (const node of recompared.get(name) ?? []) byNode.set(node, [...(byNode.get(node) ?? []), name]);
    if (byNode.size > 0) byStep.set(step.name, byNode);
  }
  return byStep;
};

/** By step, the targets whose success in the earlier runs no longer applies, because a comparison above it has since become true. */
export const outdatedTargets = (
  run: PlanRun,
  result: PlanResult,
): ReadonlyMap<string, ReadonlySet<string>> => {
  const worked = new Map(result.steps.map((step) => [step.name, workedTargets(step)]));
  const outdated = new Map<string, ReadonlySet<string>>();
  for (const [name, byNode] of recomparedBefore(run)) {
    const nodes = [...byNode].filter(([node, steps]) => steps.some((step) => worked.get(step)?.has(node)));
    outdated.set(name, new Set(nodes.map(([node]) => node)));
  }
  return outdated;
};

/** By step, the targets that the run which resumes this one compares again. */
export const recompareAfter = (run: PlanRun, result: PlanResult): NodesByStep => {
  const inherited = new Map(Object.entries(run.resumes?.recompare ?? {}));
  const resultByStep = new Map(result.steps.map((step) => [step.name, step]));
  const byStep = new Map<string, readonly string[]>();
  for (const step of run.plan.steps) {
    const own = resultByStep.get(step.name);
    if (step.only === undefined || own === undefined) continue;
    const decided = new Set([...own.done, ...(own.due ?? [])]);
    const notReached = (inherited.get(step.name) ?? []).filter((node) => !decided.has(node));
    const nodes = [...notReached, ...(own.recompare ?? [])];
    if (nodes.length > 0) byStep.set(step.name, nodes);
  }
  return Object.fromEntries(byStep);
};

/** By step, the targets that a resumed run certainly does not repeat. */
export const settledTargets = (run: PlanRun): ReadonlyMap<string, ReadonlySet<string>> => {
  const mayRepeat = recomparedBefore(run);
  return new Map(
    Object.entries(run.resumes?.done ?? {}).map(([step, nodes]) => [
      step,
      new Set(nodes.filter((node) => mayRepeat.get(step)?.has(node) !== true)),
    ]),
  );
};
