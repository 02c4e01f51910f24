/** What a plan would do, step by step. */
import { withUsualNeeds } from '../../orchestration/plans/engine/index.ts';
import {
  comparisonText,
  concurrencyOf,
  isLoop,
  listedSteps,
  nodePlaceholder,
  stepsNamedBy,
  workText,
  type Condition,
  type ListedStep,
  type Plan,
  type Step,
} from '../../orchestration/plans/model/index.ts';
import type { OutputStream } from '../command/environment.ts';
import { Table, escapeForTerminal } from '../command/output.ts';

const conditionText = (condition: Condition): string =>
  `if ${stepsNamedBy(condition).join(', ')} is ${condition.is}`;

/** More names than this are only counted. */
const nodesNamedMax = 5;

export const nodesText = (nodes: readonly string[]): string =>
  nodes.length <= nodesNamedMax
    ? nodes.join(', ')
    : `${nodes.slice(0, nodesNamedMax).join(', ')} and ${nodes.length - nodesNamedMax} more`;

/** Describes a dependency. A node that is a target of both steps waits only for itself, unless the step has `waitForAll`. */
const dependencyText = (
  { targets, waitForAll = false, always = false }: ListedStep,
  dependency: ListedStep | undefined,
  name: string,
): string => {
  if (dependency === undefined || dependency.targets.length < 2 || dependency.runsOnLoopNode === true)
    return name;
  if (waitForAll || always || isLoop(dependency)) return `${name} on all nodes`;
  return targets.some((node) => dependency.targets.includes(node)) ? `${name} on the same node` : name;
};

const doesCell = ({ work, reboot }: Step): string =>
  reboot === undefined ? workText(work) : `${workText(work)}, then ${workText(reboot)}`;

/** For example: `install on the same node, if smoke is ok`. */
const afterCell = (step: Step, stepsByName: ReadonlyMap<string, ListedStep>): string => {
  const dependencyNames = new Set([...step.require, ...step.after]);
  const dependencies = [...dependencyNames].map((name) => dependencyText(step, stepsByName.get(name), name));
  const conditions = step.when.map(conditionText);
  const cleanup = step.always === true ? ['also after a failure'] : [];
  return [...dependencies, ...conditions, ...cleanup].join(', ') || '-';
};

/** For example: `db1, db2 where role.output == replica (1 at a time)`. */
const nodesCell = (step: ListedStep): string => {
  const { turn, only = [] } = step;
  const targets = step.runsOnLoopNode === true ? [nodePlaceholder] : step.targets;
  const concurrency = concurrencyOf(step);
  const limits: string[] = [];
  if (concurrency < targets.length || isLoop(step)) limits.push(`${concurrency} at a time`);
  if (turn !== undefined) limits.push(`each holding turn ${turn.name}`);
  if (step.leavesOutFailed === true) limits.push('except those that have failed above');
  const nodes =
    only.length === 0
      ? nodesText(targets)
      : `${nodesText(targets)} where ${only.map(comparisonText).join(' and ')}`;
  return limits.length === 0 ? nodes : `${nodes} (${limits.join(', ')})`;
};

export const writePlan = (output: OutputStream, plan: Plan): void => {
  const steps = listedSteps(withUsualNeeds(plan));
  const stepsByName = new Map(steps.map((step) => [step.name, step]));
  const rows = steps.map((step) =>
    [step.name, doesCell(step), afterCell(step, stepsByName), nodesCell(step)].map(escapeForTerminal),
  );
  new Table(output, ['STEP', 'DOES', 'AFTER', 'NODES']).write(rows);
};
