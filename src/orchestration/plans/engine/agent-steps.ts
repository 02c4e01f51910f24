/** The nodes on which a run has yet to run the Puppet agent. An automatic rerun there would apply new code ahead of the plan. */
import { isOk, type Outcome, type PlanResult, type PlanRun, type Step } from '../model/index.ts';
import type { RunFacts } from './facts.ts';
import { runStateOf } from './run-state.ts';

/** By node: the name of its first unfinished `agent` step. */
export type AgentStepsLeft = ReadonlyMap<string, string>;

/** Whether the step applies a node's catalog in this run. */
export const runsAgent = (run: PlanRun, { name, work, noop }: Step): boolean =>
  work.kind === 'agent' && work.onlyCompile !== true && !noop && !run.noop && !run.skip.includes(name);

/** A failed Puppet run has applied the new code too, and a rerun may be what repairs it. */
const hasRun = (outcome: Outcome | undefined): boolean =>
  outcome !== undefined && (isOk(outcome) || outcome === 'failed');

const isRefusal = ({ work }: Step, outcome: Outcome | undefined): boolean =>
  work.kind === 'approve' && outcome === 'failed';

const firstStepsLeft = (run: PlanRun, isLeft: (step: Step) => (node: string) => boolean): AgentStepsLeft => {
  const stepByNode = new Map<string, string>();
  for (const step of run.plan.steps.filter((one) => runsAgent(run, one)))
    for (const node of step.targets.filter(isLeft(step)))
      if (!stepByNode.has(node)) stepByNode.set(node, step.name);
  return stepByNode;
};

/** For a run in progress. A step whose condition is false is finished, unless a refused approval may be the reason. */
export const agentStepsLeft = (facts: RunFacts): AgentStepsLeft => {
  const { steps } = runStateOf(facts);
  const stateByStep = new Map(steps.map((state) => [state.step, state]));
  const wasRefused = steps.some(({ step, outcome }) => isRefusal(step, outcome));
  return firstStepsLeft(facts.run, (step) => {
    const state = stateByStep.get(step);
    if (state === undefined) return () => false;
    return state.isExcluded ? () => wasRefused : (node) => !hasRun(state.targets.get(node)?.outcome);
  });
};

/** For a finished run. Nothing is left if it succeeded without a refusal. */
export const agentStepsLeftBy = (run: PlanRun, result: PlanResult): AgentStepsLeft => {
  const resultByStep = new Map(result.steps.map((step) => [step.name, step]));
  const wasRefused = run.plan.steps.some((step) => isRefusal(step, resultByStep.get(step.name)?.outcome));
  if (result.outcome === 'ok' && !wasRefused) return new Map();
  return firstStepsLeft(run, ({ name }) => {
    const { done = [], leftOut = {} } = resultByStep.get(name) ?? {};
    const finished = new Set(done);
    for (const [node, { outcome }] of Object.entries(leftOut)) if (hasRun(outcome)) finished.add(node);
    return (node) => !finished.has(node);
  });
};
